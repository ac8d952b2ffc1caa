#include "appliance/gateway/fleet/fleet_monitor.h"

#include <fmt/format.h>

#include <utility>

#include "appliance/base/progress.h"
#include "crypto/text.h"
#include "forwarder/net/backoff.h"
#include "spool/base/error_code.h"

namespace holdfast {
namespace {

constexpr Nanoseconds kReaderCheckEvery = std::chrono::seconds(1);
constexpr BackoffOptions kReadBackoff{.first = std::chrono::milliseconds(250), .cap = std::chrono::seconds(30)};
// At the first start, the bucket is still being created.
constexpr unsigned kQuietFailures = 3;

constexpr int kControlStatus = 100;                                 // a heartbeat, or a request for flow control
constexpr Nanoseconds kReaderSilence = std::chrono::seconds(10);    // ten missed heartbeats
constexpr Nanoseconds kReaderPoll = std::chrono::milliseconds(50);  // between checks for a lost connection
// For minutes after a member has crashed, a cluster may still place a new consumer there, and then does not respond.
constexpr int kReaderAttempts = 6;
// Four times what a devices file can hold. The entries of revoked devices stay in the bucket.
constexpr std::size_t kMostFleetEntries = 250'000;

}  // namespace

Result<std::unique_ptr<FleetReader>> FleetReader::open(const NatsOptions& server, const std::string& bucket,
                                                       const std::stop_token& stop) {
  for (int attempt = 1;; ++attempt) {
    auto reader = try_open(server, bucket, stop);
    if (reader || reader.error().kind != ErrorKind::out_of_reach) return reader;
    if (attempt == kReaderAttempts) return with_kind(ErrorKind::unavailable, reader.error());
  }
}

Result<std::unique_ptr<FleetReader>> FleetReader::try_open(const NatsOptions& server, const std::string& bucket,
                                                           const std::stop_token& stop) {
  std::unique_ptr<FleetReader> reader(new FleetReader);
  FleetReader* const self = reader.get();
  auto session =
      BucketSession::open(server, bucket, stop, [self](const std::string& subject) { self->refused(subject); });
  if (!session) return session.error();
  reader->session_ = std::move(*session);
  NatsConnection& connection = reader->session_->connection();
  const std::string inbox = connection.new_inbox();
  const auto receive = [self, &connection, prefix = reader->session_->key_prefix()](const NatsMessage& message) {
    self->receive(message, connection, prefix);
  };
  HOLDFAST_TRY(connection.subscribe(inbox, receive));
  const Result<bool> has_values = reader->session_->subscribe_to_values(inbox);
  if (!has_values) return has_values.error();
  {
    const std::lock_guard lock(reader->mutex_);
    reader->heard_at_ = Progress::now();
    if (!*has_values) reader->complete_ = true;
  }
  HOLDFAST_TRY(reader->wait_until_complete());
  return reader;
}

void FleetReader::receive(const NatsMessage& message, NatsConnection& connection, std::string_view key_prefix) {
  const int status = message.status();
  std::string answer_to;
  std::uint64_t sent = 0;
  if (const auto head = status == kControlStatus ? message.head() : std::nullopt) {
    answer_to = message.reply().empty() ? head->value("Nats-Consumer-Stalled") : message.reply();
    sent = parse_decimal<std::uint64_t>(head->value("Nats-Last-Consumer")).value_or(0);
    // A lost connection is noticed by check().
    if (!answer_to.empty()) (void)connection.publish(answer_to, "", {}, {});
  }

  const std::lock_guard lock(mutex_);
  heard_at_ = Progress::now();
  bool at_end = answer_to.empty();  // an idle heartbeat
  if (status != kControlStatus) {
    const auto place = status == 0 ? parse_ack_subject(message.reply()) : std::nullopt;
    ++received_;
    sent = place ? place->consumer_sequence : UINT64_MAX;
    at_end = place && has_caught_up(place->pending);
    if (place && message.subject().starts_with(key_prefix) && entries_.size() <= kMostFleetEntries)
      apply_fleet_value(entries_, message.subject().substr(key_prefix.size()), as_text(message.payload()));
  }
  if (sent > received_) failure_ = "the server interrupted the transfer";
  if (entries_.size() > kMostFleetEntries) failure_ = "it holds more than 250,000 devices";
  if (at_end && !std::exchange(complete_, true)) changed_.notify_all();
}

// The server's count of pending values can stay too high, and a busy bucket has no idle heartbeat. So the end is also
// where the count stops falling, after as many values as were announced.
bool FleetReader::has_caught_up(std::uint64_t pending) {
  if (received_ == 1) announced_ = pending + 1;
  const bool is_falling = pending < std::exchange(pending_, pending);
  return pending == 0 || (received_ > announced_ && !is_falling);
}

void FleetReader::refused(const std::string& subject) {
  const std::lock_guard lock(mutex_);
  failure_ = "the user may not publish to " + subject;
}

Result<void> FleetReader::wait_until_complete() {
  for (bool complete = false; !complete;) {
    {
      std::unique_lock lock(mutex_);
      complete = changed_.wait_for(lock, kReaderPoll, [this] { return complete_; });
    }
    HOLDFAST_TRY(check());
  }
  return {};
}

Result<void> FleetReader::check() const {
  if (!session_->connection().alive()) return Error{ErrorKind::unavailable, "connection lost"};
  const std::lock_guard lock(mutex_);
  if (!failure_.empty()) return Error{ErrorKind::unavailable, failure_};
  if (Progress::now() - heard_at_ > kReaderSilence) return Error{ErrorKind::unavailable, "the server stopped sending"};
  return {};
}

FleetEntry FleetReader::find(const std::string& fingerprint) const {
  const std::lock_guard lock(mutex_);
  const auto found = entries_.find(fingerprint);
  return found == entries_.end() ? FleetEntry() : found->second;
}

FleetView FleetReader::view(std::span<const FleetMember> members, Nanoseconds now) const {
  const std::lock_guard lock(mutex_);
  return make_fleet_view(members, entries_, now);
}

FleetMonitor::FleetMonitor(NatsOptions server, std::string bucket, bool alerts, Log* log)
    : server_(std::move(server)),
      bucket_(std::move(bucket)),
      alerts_(alerts),
      problem_(kFleetBucketAlert, log),
      thread_([this](const std::stop_token& stop) { run(stop); }) {}

void FleetMonitor::run(const std::stop_token& stop) {
  for (unsigned failures = 0; !stop.stop_requested();) {
    auto opened = FleetReader::open(server_, bucket_, stop);
    if (opened) {
      const std::shared_ptr<const FleetReader> reader = std::move(*opened);
      std::shared_ptr<const FleetReader> previous = reader;  // destroyed without the lock, which can take seconds
      {
        const std::lock_guard lock(mutex_);
        reader_.swap(previous);
      }
      previous.reset();
      problem_.set("");
      failures = 0;
      while (reader->check()) pause(stop, kReaderCheckEvery);
    } else if (++failures > kQuietFailures && alerts_ && !stop.stop_requested()) {
      problem_.set(fmt::format("cannot read the fleet bucket {} ({}), so the fleet view is out of date", bucket_,
                               opened.error().text));
    }
    pause(stop, Backoff::ceiling(kReadBackoff, std::max(failures, 1U)));
  }
}

void FleetMonitor::pause(const std::stop_token& stop, Nanoseconds time) {
  std::unique_lock lock(mutex_);
  if ((attempts_ == 0 || !reader_) && ++attempts_ == 1) changed_.notify_all();
  changed_.wait_for(lock, stop, time, [] { return false; });
}

void FleetMonitor::wait_for_attempt(Nanoseconds limit) {
  std::unique_lock lock(mutex_);
  changed_.wait_for(lock, limit, [this] { return attempts_ > 0; });
}

std::optional<unsigned> FleetMonitor::failures_before_first_read() const {
  const std::lock_guard lock(mutex_);
  return reader_ ? std::nullopt : std::optional(attempts_);
}

FleetEntry FleetMonitor::find(const std::string& fingerprint) const {
  const std::lock_guard lock(mutex_);
  return reader_ ? reader_->find(fingerprint) : FleetEntry();
}

FleetView FleetMonitor::view(std::span<const FleetMember> members, Nanoseconds now) const {
  std::unique_lock lock(mutex_);
  const std::shared_ptr<const FleetReader> reader = reader_;
  lock.unlock();
  if (!reader) return unknown_fleet_view(members.size(), now);
  FleetView view = reader->view(members, now);
  view.current = reader->check().ok();
  return view;
}

}  // namespace holdfast

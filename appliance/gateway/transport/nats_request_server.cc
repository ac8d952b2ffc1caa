#include "appliance/gateway/transport/nats_request_server.h"

#include <fmt/format.h>
#include <pthread.h>
#include <sys/stat.h>

#include <algorithm>
#include <ctime>
#include <random>
#include <utility>

#include "appliance/base/progress.h"
#include "forwarder/clients/nats/nats_config.h"
#include "forwarder/net/backoff.h"
#include "spool/record/subject.h"

namespace holdfast {
namespace {

constexpr Nanoseconds kHeartbeatInterval = std::chrono::seconds(5);
constexpr Nanoseconds kHeartbeatScanInterval = std::chrono::milliseconds(250);
constexpr Nanoseconds kSubscribeLimit = std::chrono::seconds(10), kLastFlushLimit = std::chrono::seconds(2);
constexpr Nanoseconds kSecondRefusalWait = std::chrono::seconds(1);  // it would end the connection
constexpr BackoffOptions kReconnectBackoff{.first = std::chrono::milliseconds(250), .cap = std::chrono::seconds(2)};
constexpr std::size_t kMostQueuedReplyBytes = std::size_t{4} << 20;  // about 15,000 receipts
constexpr std::size_t kMostQueuedAnswers = 16384;                    // a large fleet that starts at once
// By default an export passes one response. This is as late as devices allow, so that the receipt can be that one.
constexpr Nanoseconds kFirstHeartbeatAcrossAccounts = std::chrono::seconds(12);

// In milliseconds since 1970. The packaged unit hides /proc/sys, which has the boot's id.
std::int64_t boot_time() {
  const auto read = [](clockid_t clock) {
    timespec time{};
    (void)::clock_gettime(clock, &time);
    return std::chrono::seconds(time.tv_sec) + Nanoseconds(time.tv_nsec);
  };
  // A pause between the two readings can only make the result later.
  constexpr int kReadings = 3;
  Nanoseconds earliest = Nanoseconds::max();
  for (int reading = 0; reading < kReadings; ++reading) {
    const Nanoseconds uptime = read(CLOCK_BOOTTIME);
    earliest = std::min(earliest, read(CLOCK_REALTIME) - uptime);
  }
  return std::chrono::floor<std::chrono::milliseconds>(earliest).count();
}

// The server writes "_R_." in place of the inbox when a request crosses accounts.
bool crosses_accounts(std::string_view inbox) {
  return inbox.starts_with("_R_.");
}

// Between accounts, the server takes a message with neither payload nor headers for the last response.
std::vector<Header> reply_headers(std::string_view inbox, ByteView payload) {
  if (!payload.empty() || !crosses_accounts(inbox)) return {};
  return {{"Busy", "1"}};
}

}  // namespace

// A slot is unique only within one network namespace of one running kernel.
InstanceName::InstanceName(const std::string& service) : slot_(default_gateway_name(), service) {
  struct stat network{};
  std::string origin = fmt::format("{} {} {} ", slot_.text(), service, boot_time());
  if (::stat("/proc/self/ns/net", &network) == 0) {
    origin += std::to_string(network.st_ino);
  } else {
    origin += to_hex(fresh_nonce());
  }
  id_ = GatewayInstance{std::max(load_le<std::uint32_t>(short_digest(as_bytes(origin)).data()), 1U)};
}

bool is_inbox_subject(std::string_view subject) {
  constexpr std::size_t kLongestInbox = 256;
  const bool is_inbox = subject.starts_with("_INBOX") || crosses_accounts(subject);
  return is_inbox && subject.size() <= kLongestInbox && valid_subject(subject);
}

NatsRequestServer::NatsRequestServer(NatsOptions server, std::string subject, const GatewayReadiness& readiness,
                                     Log& log)
    : server_(std::move(server)),
      subject_(std::move(subject)),
      name_(server_.url + ' ' + subject_),
      readiness_(readiness),
      log_(log) {
  state_.transport = "nats";
  state_.alert = "not_subscribed";
}

void NatsRequestServer::start(Handler handler) {
  handler_ = std::move(handler);
  thread_ = std::thread([this] { run(); });
  (void)::pthread_setname_np(thread_.native_handle(), "replies");
}

NatsRequestServer::~NatsRequestServer() {
  stop_.request_stop();
  {
    const std::lock_guard lock(mutex_);
    changed_.notify_all();
  }
  if (thread_.joinable()) thread_.join();
}

void NatsRequestServer::receive_shared(const NatsMessage& message) {
  const ByteView payload = message.payload();
  if (!read_addressed(payload) && !read_roll_call(payload)) take(message.reply(), payload);
}

void NatsRequestServer::receive_broadcast(const NatsMessage& message) {
  if (const auto addressed = read_addressed(message.payload())) {
    if (addressed->to == name_.id()) take(message.reply(), addressed->message);
  } else if (const auto call = read_roll_call(message.payload())) {
    answer(message.reply(), *call);
  }
}

void NatsRequestServer::take(std::string_view inbox, ByteView message) {
  if (!is_inbox_subject(inbox)) {
    log_.warning("ignored a message whose reply subject is not an inbox; check who publishes to the gateway's subject");
    const std::lock_guard lock(mutex_);
    ++state_.ignored;
    return;
  }
  const Nanoseconds heartbeat_at =
      Progress::now() + (crosses_accounts(inbox) ? kFirstHeartbeatAcrossAccounts : kHeartbeatInterval);
  std::uint64_t request = 0;
  {
    const std::lock_guard lock(mutex_);
    request = ++last_request_;
    requests_.emplace(request, Request{std::string(inbox), heartbeat_at});
  }
  handler_(request, message);
}

void NatsRequestServer::answer(std::string_view inbox, const RollCall& call) {
  if (!is_inbox_subject(inbox)) return;
  const Readiness readiness = readiness_.for_device(call.device, call.gateway_key);
  const std::lock_guard lock(mutex_);
  if (answers_.size() >= kMostQueuedAnswers) return;
  answers_.emplace(Progress::now() + answer_delay(call, name_.id(), readiness),
                   Reply{std::string(inbox), encode_roll_answer({name_.id(), readiness == Readiness::ready})});
  changed_.notify_one();
}

void NatsRequestServer::reply(std::uint64_t request, Bytes payload) {
  {
    const std::lock_guard lock(mutex_);
    auto entry = requests_.extract(request);
    CHECK(!entry.empty());
    if (requests_.empty()) finished_.notify_all();
    if (reply_bytes_ > kMostQueuedReplyBytes) return;
    reply_bytes_ += sizeof(Reply) + entry.mapped().inbox.size() + payload.size();
    replies_.push_back({std::move(entry.mapped().inbox), std::move(payload)});
  }
  changed_.notify_one();
}

bool NatsRequestServer::finish_requests(Nanoseconds limit) {
  std::unique_lock lock(mutex_);
  return finished_.wait_for(lock, limit, [this] { return requests_.empty(); });
}

RequestServer::State NatsRequestServer::state() const {
  const std::lock_guard lock(mutex_);
  State state = state_;
  state.in_progress = requests_.size();
  return state;
}

void NatsRequestServer::end_connection(std::string why) {
  const std::lock_guard lock(mutex_);
  if (ended_.empty()) ended_ = std::move(why);
  changed_.notify_one();
}

void NatsRequestServer::run() {
  std::mt19937_64 random(std::random_device{}());
  Backoff backoff;
  while (!stop_.stop_requested()) {
    const Nanoseconds began = Progress::now();
    const Result<void> served = connect_and_serve();
    if (served || stop_.stop_requested()) return;
    std::unique_lock lock(mutex_);
    const bool is_news = state_.receiving && state_.error != served.error().text;
    if (state_.receiving && Progress::now() - began > kReconnectBackoff.cap) backoff.reset();
    state_.attempted = true;
    state_.receiving = false;
    state_.error = served.error().text;
    lock.unlock();
    // The alert logs failed attempts, but a short interruption can end before it is raised.
    if (is_news) log_.warning("not receiving bundles; reconnecting", {{"error", served.error()}});
    lock.lock();
    changed_.wait_for(lock, backoff.next(kReconnectBackoff, random()), [this] { return stop_.stop_requested(); });
    ended_.clear();
  }
}

// The server does not say which subscription it refused. If it refuses only one, the user is limited to the queue
// group.
void NatsRequestServer::on_subscription_refused() {
  if (!is_addressable_.exchange(false))
    end_connection("permission denied; allow the gateway's user to subscribe to " + subject_);
}

Result<void> NatsRequestServer::connect_and_serve() {
  NatsEvents events;
  events.lost = [this] { end_connection("the connection to the NATS server was lost"); };
  events.subscription_refused = [this] { on_subscription_refused(); };
  events.publish_refused = [this](const std::string&) {
    log_.error("a reply was not permitted; allow the gateway's user to publish to the devices' inboxes");
  };
  const auto connected = NatsConnection::connect(server_, std::move(events), stop_.get_token());
  if (!connected) return with_login_files(connected.error(), server_);
  NatsConnection& connection = **connected;
  is_addressable_ = true;
  HOLDFAST_TRY(connection.subscribe(subject_, [this](const NatsMessage& message) { receive_broadcast(message); }));
  HOLDFAST_TRY(connection.subscribe(
      subject_, [this](const NatsMessage& message) { receive_shared(message); }, kGatewayQueueGroup));
  HOLDFAST_TRY(connection.flush(kSubscribeLimit));
  {
    const std::lock_guard lock(mutex_);
    if (!ended_.empty()) return Error{ErrorKind::unavailable, ended_};
    state_.attempted = state_.receiving = true;
    state_.error.clear();
  }
  log_.info("receiving bundles", {{"subject", ConfigName{subject_}}});
  HOLDFAST_TRY(send_replies(connection));
  return connection.flush(kLastFlushLimit);
}

void NatsRequestServer::add_heartbeats(std::vector<Reply>& replies, Nanoseconds now) {
  for (auto& [number, request] : requests_) {
    if (request.heartbeat_at > now + kHeartbeatScanInterval) continue;
    request.heartbeat_at = now + kHeartbeatInterval;
    replies.push_back({request.inbox, {}});
  }
}

Result<void> NatsRequestServer::send_replies(NatsConnection& connection) {
  Nanoseconds scan_at{0};
  Nanoseconds warn_at = Progress::now() + kSecondRefusalWait;
  for (bool stopping = false; !stopping;) {
    std::vector<Reply> replies;
    {
      std::unique_lock lock(mutex_);
      if (replies_.empty() && ended_.empty() && !stop_.stop_requested())
        changed_.wait_for(lock,
                          std::min(scan_at, answers_.empty() ? scan_at : answers_.begin()->first) - Progress::now());
      if (!ended_.empty()) return Error{ErrorKind::unavailable, ended_};
      stopping = stop_.stop_requested();
      replies.swap(replies_);
      reply_bytes_ = 0;
      while (!answers_.empty() && answers_.begin()->first <= Progress::now())
        replies.push_back(std::move(answers_.extract(answers_.begin()).mapped()));
      if (const Nanoseconds now = Progress::now(); now >= scan_at) {
        add_heartbeats(replies, now);
        scan_at = now + kHeartbeatScanInterval;
      }
    }
    if (!connection.alive()) return Error{ErrorKind::unavailable, "the connection to the NATS server was lost"};
    if (!is_addressable_ && Progress::now() >= warn_at) {
      warn_at = Nanoseconds::max();
      log_.warning(
          "devices cannot choose this gateway; allow its user to subscribe to the subject outside the queue group");
    }
    for (const Reply& reply : replies) {
      const Result<void> sent =
          connection.publish(reply.inbox, "", reply_headers(reply.inbox, reply.payload), reply.payload);
      if (sent) continue;
      if (sent.error().kind != ErrorKind::invalid) return sent.error();
      log_.error("cannot send a receipt", {{"error", sent.error()}});
    }
  }
  return {};
}

}  // namespace holdfast

#include "forwarder/targets/gateway/nats_gateway_link.h"

#include <algorithm>
#include <utility>

#include "crypto/nonce.h"
#include "crypto/text.h"
#include "spool/base/error_code.h"

namespace holdfast {
namespace {

using std::chrono::steady_clock;

constexpr auto kReceivePoll = std::chrono::milliseconds(250);
constexpr int kTestsPerLimit = 5;  // the link is tested when nothing has moved for this fraction of the silence limit
constexpr int kStallLimits = 2;    // a full buffer on the path makes space in large steps
// Keep-alives are not authenticated, so they prolong a request only by so many silence limits.
constexpr int kKeepAliveLimits = 40;
// A proxy can acknowledge bytes long before it passes them on. This many earn one more silence limit, which by default
// is a little under 1 KiB a second.
constexpr double kBytesPerLimit = 12U << 10;
constexpr std::size_t kTlsRecordBytes = 16U << 10;  // the server may need this much before it can read any of it
constexpr int kNoResponders = 503;
// Without an answer, messages go to any gateway, so a slow link need not be waited for.
constexpr Nanoseconds kRollCallLimit = std::chrono::seconds(2);
constexpr const char* kSingleResponseHint =
    "the gateway's first keep-alive crossed NATS accounts, but nothing after it; check that the export has "
    "response_type: Stream";

// Half as long as the client library's. It has 66 random bits.
std::string short_inbox(const std::string& prefix) {
  constexpr std::string_view kInboxAlphabet = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz-_";
  constexpr std::size_t kLength = 11;
  const Nonce random = fresh_nonce();
  std::string inbox = prefix + '.';
  for (std::size_t at = 0; at < kLength; ++at) inbox += kInboxAlphabet[random.at(at) % kInboxAlphabet.size()];
  return inbox + '.';
}

}  // namespace

NatsGatewayLink::NatsGatewayLink(NatsOptions options, std::string subject, Nanoseconds silence_limit,
                                 GatewayPatience& patience)
    : options_(std::move(options)),
      subject_(std::move(subject)),
      inbox_(short_inbox(options_.inbox_prefix)),
      silence_limit_(silence_limit),
      patience_(patience) {}

Result<void> NatsGatewayLink::connect(const std::stop_token& stop) {
  NatsOptions options = options_;
  options.pings_time_out = false;
  options.stall_limit = std::max(options.stall_limit, kStallLimits * silence_limit_);
  NatsEvents events;
  events.lost = [this] { wake(); };
  events.publish_refused = [this](const std::string&) { on_denied(false); };
  events.subscription_refused = [this] { on_denied(true); };
  auto connection = NatsConnection::connect(options, std::move(events), stop, &patience_.connect_factor);
  if (!connection.ok()) return connection.error();
  connection_ = *std::move(connection);
  return connection_->subscribe(inbox_ + '*', [this](const NatsMessage& message) { on_reply(message); });
}

std::size_t NatsGatewayLink::max_payload() const {
  return std::max(connection_->max_payload(), kAddressBytes) - kAddressBytes;
}

void NatsGatewayLink::choose_gateway(const Channel& channel, bool last_call_failed) {
  device_ = channel.device();
  gateway_key_ = channel.gateway();
  std::unique_lock lock(mutex_);
  if (cannot_subscribe_ || !patience_.choice.should_choose(last_call_failed, steady_clock::now().time_since_epoch()))
    return;
  send_roll_call(RollCall::Purpose::choose, lock);
  changed_.wait_for(lock, std::min(kRollCallLimit, silence_limit_ / 2), [&] { return roll_call_ == 0 || !alive(); });
}

void NatsGatewayLink::send_roll_call(RollCall::Purpose purpose, std::unique_lock<std::mutex>& lock) {
  RollCall call = patience_.choice.begin(purpose, steady_clock::now().time_since_epoch());
  call.device = device_;
  call.gateway_key = gateway_key_;
  roll_call_ = ++last_number_;
  lock.unlock();
  if (!connection_->publish(subject_, inbox_ + std::to_string(last_number_), {}, encode_roll_call(call)).ok()) abort();
  lock.lock();
}

void NatsGatewayLink::on_roll_call_reply(const NatsMessage& message, Moment now) {
  GatewayChoice& choice = patience_.choice;
  const GatewayInstance former = choice.current();
  note_reached(roll_call_, now);
  ++replies_;
  changed_.notify_all();
  const auto answer = read_roll_answer(message.payload());
  if (message.status() == kNoResponders) {
    choice.note_no_gateway();
  } else if (answer && !choice.note_answer(*answer, now.time_since_epoch())) {
    return;
  }
  roll_call_ = 0;
  gateway_heard_at_ = now;
  if (former == GatewayInstance::none || former == choice.current()) return;
  for (auto next = requests_.begin(); next != requests_.end();) {
    const auto current = next++;
    if (current->second.to == former) finish(current->first, kGatewayNoAnswer);
  }
}

bool NatsGatewayLink::needs_check(Moment now) const {
  if (requests_.empty()) return false;
  const Request& oldest = requests_.begin()->second;
  const Moment silent_since = std::max(oldest.sent_at, gateway_heard_at_);
  return oldest.to == patience_.choice.current() &&
         patience_.choice.should_check(silent_since.time_since_epoch(), now.time_since_epoch());
}

Result<std::uint64_t> NatsGatewayLink::send(ByteView message, bool /*urgent*/) {
  const std::uint64_t number = ++last_number_;
  GatewayInstance to = GatewayInstance::none;
  {
    const std::lock_guard lock(mutex_);
    to = patience_.choice.current();
    requests_[number] = {message.size(), steady_clock::now(), std::nullopt, {}, to};
    if (cannot_subscribe_) {
      finish(number, kGatewayNotPermitted);
      return number;
    }
  }
  const Bytes addressed = to == GatewayInstance::none ? Bytes() : address_message(to, message);
  const auto sent = connection_->publish(subject_, inbox_ + std::to_string(number), {},
                                         addressed.empty() ? message : ByteView(addressed));
  if (!sent.ok()) {
    abort();
    return with_kind(ErrorKind::unavailable, sent.error());
  }
  const std::lock_guard lock(mutex_);
  moved_at_ = steady_clock::now();
  return number;
}

Result<std::vector<GatewayLink::Response>> NatsGatewayLink::receive(const std::function<void()>& meanwhile) {
  std::unique_lock lock(mutex_);
  changed_.wait_for(lock, kReceivePoll, [&] { return !responses_.empty() || !alive(); });
  if (!responses_.empty()) return std::exchange(responses_, {});
  if (!alive()) return Error{ErrorKind::unavailable, "the connection was lost before the gateway replied"};
  const Moment now = steady_clock::now();
  const std::uint64_t arrived = connection_->bytes_arrived();
  if (std::exchange(bytes_arrived_, arrived) != arrived) moved_at_ = now;
  if (needs_check(now)) {
    send_roll_call(RollCall::Purpose::check, lock);
    return std::exchange(responses_, {});
  }
  if (!needs_test(now)) return std::vector<Response>();
  lock.unlock();
  const Result<void> tested = test_link(meanwhile);
  lock.lock();
  if (!tested.ok() && responses_.empty()) return tested.error();
  return std::exchange(responses_, {});
}

std::vector<GatewayLink::Response> NatsGatewayLink::take_responses() {
  const std::lock_guard lock(mutex_);
  return std::exchange(responses_, {});
}

void NatsGatewayLink::abort() {
  connection_->abort();
  wake();
}

void NatsGatewayLink::wake() {
  const std::lock_guard lock(mutex_);
  changed_.notify_all();
}

void NatsGatewayLink::on_reply(const NatsMessage& message) {
  const std::string_view subject = message.subject();
  const auto number = parse_decimal<std::uint64_t>(subject.substr(std::min(inbox_.size(), subject.size())));
  const Moment now = steady_clock::now();
  const std::lock_guard lock(mutex_);
  if (roll_call_ != 0 && number == roll_call_) return on_roll_call_reply(message, now);
  const auto found = number ? requests_.find(*number) : requests_.end();
  if (found == requests_.end()) return;  // it has ended, and its records may be in another bundle by now
  note_reached(found->first, now);
  Request& request = found->second;
  const Moment sent_at = request.sent_at;
  const ByteView payload = message.payload();
  if (!payload.empty()) {
    finish(found->first, nullptr, payload);
  } else if (message.status() == kNoResponders) {
    patience_.choice.note_no_gateway();
    finish(found->first, kNoGateway);
  } else if (now - request.reached_at.value_or(now) < kKeepAliveLimits * silence_limit_) {
    request.heard_at = now;
    if (!message.head_bytes().empty()) ++request.keep_alives_across_accounts;
  } else {
    return;
  }
  gateway_heard_at_ = now;
  ++replies_;
  give_up_silent(sent_at);
}

// The server does not say which message it refused, but all have the same subject.
void NatsGatewayLink::on_denied(bool subscription) {
  const std::lock_guard lock(mutex_);
  if (subscription) cannot_subscribe_ = true;
  patience_.choice.note_no_gateway();
  roll_call_ = 0;
  changed_.notify_all();
  while (!requests_.empty()) finish(requests_.begin()->first, kGatewayNotPermitted);
  ++replies_;
}

// The server receives requests in order.
void NatsGatewayLink::note_reached(std::uint64_t last, Moment now) {
  for (auto& [number, request] : requests_) {
    if (number <= last && !request.reached_at) request.reached_at = request.heard_at = moved_at_ = now;
  }
}

// A round trip has ended, so a reply that was sent before it began would have arrived.
void NatsGatewayLink::give_up_silent(Moment round_trip_began) {
  for (auto next = requests_.begin(); next != requests_.end();) {
    const auto current = next++;
    const Request request = current->second;
    if (!request.reached_at || round_trip_began - request.heard_at < silence_limit_) continue;
    finish(current->first, kGatewayNoAnswer);
    if (request.keep_alives_across_accounts == 1) responses_.back().detail = kSingleResponseHint;
  }
}

void NatsGatewayLink::finish(std::uint64_t number, const char* failure, ByteView reply) {
  requests_.erase(number);
  responses_.push_back({number, failure, Bytes(reply.begin(), reply.end())});
  changed_.notify_all();
}

bool NatsGatewayLink::needs_test(Moment now) const {
  return std::ranges::any_of(requests_, [&](const auto& entry) {
    const Request& request = entry.second;
    if (request.reached_at) return now - request.heard_at >= silence_limit_;
    // Later requests keep the link moving, even if none of them gets a reply.
    const bool followed = entry.first != last_number_ && now - request.sent_at >= silence_limit_;
    return followed || now - moved_at_ >= silence_limit_ / kTestsPerLimit;
  });
}

// In silence limits: how long the bytes that precede the next reply may need on a slow link.
double NatsGatewayLink::transfer_limits() const {
  std::size_t first = 0, total = 0;
  for (const auto& [number, request] : requests_) {
    if (request.reached_at) continue;
    if (first == 0) first = request.bytes;
    total += request.bytes;
  }
  return static_cast<double>(std::min(total, first + kTlsRecordBytes)) / kBytesPerLimit;
}

// A ping queues behind the requests, and its pong behind the replies. So the pong proves that the server has every
// request, and that a silence was the gateway's and not the link's.
Result<void> NatsGatewayLink::test_link(const std::function<void()>& meanwhile) {
  std::unique_lock lock(mutex_);
  const std::uint64_t replies = replies_, last = last_number_;
  const double needed = transfer_limits();
  const auto limit =
      std::chrono::duration_cast<Nanoseconds>(silence_limit_ * (1 + std::min(needed, patience_.transfer_limits)));
  lock.unlock();
  const Moment began = steady_clock::now();
  const auto pong = connection_->ping(limit, [&] {
    meanwhile();
    const std::lock_guard inner(mutex_);
    return replies_ != replies || !responses_.empty();
  });
  const Moment now = steady_clock::now();
  if (!pong.ok()) {
    if (needed > patience_.transfer_limits && now - began >= limit) patience_.transfer_limits *= 2;
    return pong.error();
  }
  if (!*pong) return {};
  lock.lock();
  note_reached(last, now);
  give_up_silent(began);
  return {};
}

}  // namespace holdfast

#include "forwarder/targets/gateway/http_gateway_link.h"

#include <algorithm>
#include <utility>

#include "forwarder/bundle/bundle_path.h"
#include "forwarder/bundle/key_files.h"
#include "forwarder/bundle/part.h"
#include "forwarder/bundle/sealed_message.h"
#include "forwarder/clients/http/http_outcome.h"
#include "forwarder/clients/http/http_url.h"
#include "forwarder/clients/http/retry_after.h"

namespace holdfast {
namespace {

constexpr Nanoseconds kHttpPoll = std::chrono::milliseconds(250);
constexpr std::size_t kFirstHttpPayload = kMaxHttpMessageBytes - (std::size_t{64} << 10);
constexpr std::size_t kLeastHttpPayload = std::size_t{1} << 10;
// Halving stops here once, because the smallest part of a large record still fits.
constexpr std::size_t kPayloadForOnePart = kPartUnit + (std::size_t{1} << 10);
constexpr std::size_t kProbeTag = 0;  // the caller's messages are numbered from 1
// A lowered limit doubles after this time, in case the proxy has been changed. That wastes at most one upload.
constexpr Nanoseconds kPayloadRecovery = std::chrono::hours(1);
// A proxy can acknowledge bytes long before it passes them on. They get the time that they need at this rate, but at
// most kTransferStep for each of the patience's transfer limits.
constexpr std::size_t kSlowestHttpLink = 800;
constexpr Nanoseconds kTransferStep = std::chrono::seconds(15);

Nanoseconds longest_transfer(const GatewayPatience& patience) {
  return std::chrono::duration_cast<Nanoseconds>(kTransferStep * patience.transfer_limits);
}

HttpClientOptions link_client_options(const HttpGatewayOptions& options, const GatewayPatience& patience) {
  HttpClientOptions client = options.client;
  client.window += kSpareGatewayConnections;
  client.https_only = !is_http_in_the_clear(options.url);
  client.slowest_link = kSlowestHttpLink;
  client.longest_transfer = longest_transfer(patience);
  client.frugal = true;
  return client;
}

// Every reply of a gateway begins with a magic like kMessageMagic.
bool is_gateway_reply(std::string_view body) {
  return body.starts_with(kMessageMagic.substr(0, 2));
}

const char* code_of_http_status(int status, bool from_proxy) {
  constexpr int kCaptivePortal = 511;
  if (status == 407 || (from_proxy && (status == 401 || status == 403))) return "proxy_refused";
  if (status == 401 || status == 403) return kGatewayForbidden;
  if (status == 408) return "request_timeout";
  if (status == 429) return "throttled";
  if (status / 100 == 3) return "redirected";
  return status / 100 == 5 && status != kCaptivePortal ? kGatewayUnavailable : kNotAGateway;
}

}  // namespace

HttpGatewayLink::HttpGatewayLink(HttpGatewayOptions options, std::string key_file, GatewayPatience& patience)
    : options_(std::move(options)),
      key_file_(std::move(key_file)),
      patience_(patience),
      proxy_login_(options_.proxy_login_file, SecretKind::password),
      most_open_(kMaxHttpRequests),
      client_(link_client_options(options_, patience)) {}

Result<void> HttpGatewayLink::connect(const std::stop_token& /*stop*/) {
  HOLDFAST_TRY(proxy_login_.read_if_named());
  return {};
}

std::size_t HttpGatewayLink::max_payload() const {
  return std::min(kFirstHttpPayload, patience_.max_payload);
}

Result<std::uint64_t> HttpGatewayLink::send(ByteView message, bool urgent) {
  KeyId device{};
  if (const auto header = read_message_header(message); std::holds_alternative<MessageHeader>(header)) {
    device = std::get<MessageHeader>(header).device;
  } else {
    const auto own = read_key_pair_file(key_file_);
    if (!own.ok()) return own.error();
    device = own->public_key().id();
  }
  const auto place = urgent ? std::ranges::find(waiting_, false, &Message::urgent) : waiting_.end();
  waiting_.insert(place, {++last_number_, Bytes(message.begin(), message.end()), options_.url + bundle_path(device),
                          urgent, message.size() <= max_payload()});
  if (hold_) end_waiting(*hold_);
  advance(Nanoseconds(0));
  return last_number_;
}

Result<std::vector<GatewayLink::Response>> HttpGatewayLink::receive(const std::function<void()>& /*meanwhile*/) {
  advance(responses_.empty() ? kHttpPoll : Nanoseconds(0));
  if (!responses_.empty() || !failure_) return hand_over();
  end_waiting({.failure = code_of(*failure_), .reply = {}});
  return *failure_;
}

std::vector<GatewayLink::Response> HttpGatewayLink::take_responses() {
  advance(Nanoseconds(0));
  return hand_over();
}

std::vector<GatewayLink::Response> HttpGatewayLink::hand_over() {
  hold_.reset();
  return std::exchange(responses_, {});
}

void HttpGatewayLink::abort() {
  aborted_ = true;
  client_.interrupt();
}

void HttpGatewayLink::advance(Nanoseconds wait) {
  if (aborted_ && !failure_) failure_ = Error{ErrorKind::unavailable, "interrupted"};
  start_waiting();
  if (!failure_) {
    const Result<void> moved =
        client_.advance([this](std::size_t tag, const HttpResponse& response) { on_end(tag, response); }, wait);
    if (!moved.ok()) failure_ = moved.error();
  }
  if (failure_) client_.disconnect();
  if (open_.empty()) most_open_ = kMaxHttpRequests;
}

bool HttpGatewayLink::may_start(bool urgent) const {
  const HttpCapacity capacity = client_.capacity();
  if (capacity.open == 0) return true;
  if (capacity.open >= std::min(capacity.most, most_open_)) return false;
  const bool stalled = client_.time_without_progress() >= options_.stall;
  if (on_metered_uplink()) return urgent && stalled;
  // Until the first reply, a further connection would probably fail for the same reason.
  const std::size_t usual = replies_ > 0 || stalled ? std::min(capacity.advised, options_.client.window) : 1;
  return urgent ? capacity.open <= usual || stalled : capacity.open < usual && !capacity.link_is_full;
}

void HttpGatewayLink::start_waiting() {
  if (!failure_ && !forbidden_.empty() && !open_.contains(kProbeTag) && may_start(true)) {
    Message probe{kProbeTag, make_probe_(), forbidden_.front().first.url};
    start(probe);
  }
  while (!failure_ && forbidden_.empty() && !waiting_.empty() && may_start(waiting_.front().urgent)) {
    start(waiting_.front());
    if (!failure_) waiting_.pop_front();
  }
}

// Takes the message, unless it sets failure_.
void HttpGatewayLink::start(Message& message) {
  auto login = proxy_login_.read_if_named();
  if (!login.ok()) {
    failure_ = login.error();
    return;
  }
  HttpRequest request;
  request.tag = static_cast<std::size_t>(message.number);
  request.method = "POST";
  request.url = message.url;
  request.body = message.body;
  request.proxy_login = *std::move(login);
  if (const Result<void> begun = client_.begin(request); !begun.ok()) {
    failure_ = begun.error();
    return;
  }
  message.replies_before = replies_;
  open_.emplace(request.tag, std::move(message));  // the body's bytes stay where they are
}

void HttpGatewayLink::on_probe_end(bool has_passed) {
  for (const auto& [message, outcome] : std::exchange(forbidden_, {})) {
    if (has_passed) {
      on_too_large(message);
    } else {
      hold(message, outcome);
    }
  }
}

void HttpGatewayLink::on_end(std::size_t tag, const HttpResponse& response) {
  Message message = std::move(open_.extract(tag).mapped());
  const bool is_reply = response.status == 200 && is_gateway_reply(response.body);
  if (tag == kProbeTag) return on_probe_end(is_reply);
  if (is_reply && response.fault == HttpFault::none) {
    ++replies_;
    responses_.push_back({message.number, nullptr, Bytes(response.body.begin(), response.body.end())});
    const Nanoseconds now = system_clock().monotonic();
    if (max_payload() < kFirstHttpPayload && now - patience_.max_payload_set_at >= kPayloadRecovery) {
      patience_.max_payload *= 2;
      patience_.max_payload_set_at = now;
    }
    return;
  }
  const bool is_cut =
      response.status == 200 && response.fault != HttpFault::none && (is_reply || response.body.size() < 2);
  if (response.status == 0 || is_cut) return on_no_status(std::move(message), response);
  if (response.status == 413) return on_too_large(message);
  const bool from_proxy = !options_.client.proxy.empty() && is_http_in_the_clear(options_.url);
  Outcome outcome = with_http_status(hold_target(code_of_http_status(response.status, from_proxy)), response);
  outcome.retry_after = retry_after(response);
  const bool can_shrink = message.within_limit && message.body.size() > kLeastHttpPayload;
  if (response.status != 403 || outcome.retry_after || !can_shrink || !make_probe_) return hold(message, outcome);
  forbidden_.emplace_back(std::move(message), std::move(outcome));
}

void HttpGatewayLink::on_no_status(Message message, const HttpResponse& response) {
  if (response.fault == HttpFault::timeout) {
    if (time_on_slowest_link(message.body.size(), kSlowestHttpLink) > longest_transfer(patience_) && !outdated_) {
      patience_.transfer_limits *= 2;
      outdated_ = true;
    }
    if (replies_ == message.replies_before) return hold(message, hold_target(kGatewayNoAnswer));
    responses_.push_back({message.number, kGatewayNoAnswer, {}});
    return;
  }
  if (!response.may_have_arrived) {
    const auto place = message.urgent ? waiting_.begin() : std::ranges::find(waiting_, false, &Message::urgent);
    waiting_.insert(place, std::move(message));
    // A server or a proxy may allow only so many connections.
    most_open_ = open_.size();
    if (!open_.empty()) return;
  }
  const std::optional<Outcome> cause = outcome_of_fault(response);
  if (!cause) {
    failure_ = Error{ErrorKind::unavailable, http_fault_text(response.fault)};
  } else if (response.fault == HttpFault::proxy && is_outage(cause->state)) {
    failure_ = coded_error(
        ErrorKind::unavailable, kGatewayUnavailable,
        "HTTP " + std::to_string(response.proxy_status) + ", the proxy cannot reach the gateway; check that it runs");
  } else {
    failure_ = coded_error(ErrorKind::unavailable, cause->state, explanation(*cause));
  }
}

void HttpGatewayLink::on_too_large(const Message& message) {
  if (message.body.size() <= kLeastHttpPayload || !message.within_limit)
    return hold(message, with_http_status(hold_target(kRequestTooLarge), 413));
  const std::size_t least = message.body.size() > kPayloadForOnePart ? kPayloadForOnePart : kLeastHttpPayload;
  patience_.max_payload = std::min(max_payload(), std::max(least, message.body.size() / 2));
  patience_.max_payload_set_at = system_clock().monotonic();
  responses_.push_back({.request = message.number, .failure = kRequestTooLarge, .reply = {}, .too_large = true});
  std::erase_if(waiting_, [this](const Message& other) {
    if (other.body.size() <= max_payload()) return false;
    responses_.push_back(
        {.request = other.number, .failure = kRequestTooLarge, .reply = {}, .unsent = true, .too_large = true});
    return true;
  });
}

void HttpGatewayLink::hold(const Message& message, const Outcome& outcome) {
  responses_.push_back({message.number, outcome.state, {}, outcome.detail, outcome.retry_after});
  hold_ = responses_.back();
  end_waiting(responses_.back());
}

void HttpGatewayLink::end_waiting(Response response) {
  response.unsent = true;
  for (; !waiting_.empty(); waiting_.pop_front()) {
    response.request = waiting_.front().number;
    responses_.push_back(response);
  }
}

}  // namespace holdfast

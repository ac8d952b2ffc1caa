#include "forwarder/clients/mqtt/mqtt_connection.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <iterator>
#include <utility>

#include "forwarder/clients/http/http_outcome.h"
#include "forwarder/clients/mqtt/mqtt_topic.h"
#include "forwarder/clients/mqtt/mqtt_writer.h"
#include "forwarder/net/secret_file.h"
#include "forwarder/net/slowest_link.h"

namespace holdfast {
namespace {

constexpr std::size_t kSendBytes = 16U << 10U;  // one TLS record; a larger write would hide progress on a slow link
constexpr std::size_t kReceiveBytes = 32U << 10U;
constexpr std::size_t kMostBytesPerPoll = 1U << 20U;
constexpr std::size_t kMostPacketsPerPoll = 1024;      // decoded, a small packet is many times its size on the wire
constexpr std::size_t kKeptBufferBytes = 256U << 10U;  // a larger send buffer is freed once it is empty
constexpr std::chrono::milliseconds kTimerCheck{250};

std::chrono::steady_clock::time_point steady_now() {
  return std::chrono::steady_clock::now();
}

std::chrono::milliseconds next_wait(std::chrono::steady_clock::time_point until,
                                    std::chrono::milliseconds longest = kTimerCheck) {
  return std::clamp(std::chrono::ceil<std::chrono::milliseconds>(until - steady_now()), {}, longest);
}

Error broker_error(const char* code, std::string_view detail) {
  return coded_error(ErrorKind::unavailable, code, detail);
}

Error error_of_transport(const HttpResponse& response) {
  const char* text = http_fault_text(response.fault);
  if (const auto hold = outcome_of_fault(response); hold && response.fault != HttpFault::refused)
    return broker_error(hold->state, hold->detail.empty() ? std::string_view(text) : std::string_view(hold->detail));
  switch (response.fault) {
    case HttpFault::resolve:
    case HttpFault::connect:
    case HttpFault::tls:
      return broker_error("", text);
    default:
      return broker_error("", "cannot connect; check url and proxy");
  }
}

const char* other_protocol(MqttVersion version) {
  return version == MqttVersion::v5 ? "3.1.1" : "5";
}

Error error_of_connack(MqttReason reason, MqttVersion version) {
  const std::string refused = "the broker refused the connection: " + mqtt_reason_text(reason);
  switch (reason) {
    case MqttReason::unsupported_protocol_version:
      return broker_error(kMqttProtocolRefused.code,
                          fmt::format("the broker does not speak MQTT {}; set protocol = \"{}\"",
                                      mqtt_version_text(version), other_protocol(version)));
    case MqttReason::client_id_not_valid:
      return broker_error(kMqttClientIdRefused.code, refused + "; set client_id to one that it allows");
    case MqttReason::bad_user_or_password:
    case MqttReason::not_authorized:
    case MqttReason::banned:
    case MqttReason::bad_authentication_method:
      return broker_error("credentials_refused", refused + "; check user, password_file, tls_cert and client_id");
    case MqttReason::server_busy:
    case MqttReason::quota_exceeded:
    case MqttReason::connection_rate_exceeded:
      return broker_error("throttled", refused);
    case MqttReason::use_another_server:
    case MqttReason::server_moved:
      return broker_error("", refused + "; check url");
    default:
      return broker_error("", refused + "; see its log");
  }
}

}  // namespace

MqttConnection::MqttConnection(MqttClientOptions options) : options_(std::move(options)) {}

Result<MqttConnack> MqttConnection::connect(const MqttSessionOptions& session,
                                            const std::function<void()>& on_link_open) {
  close();
  disconnect_reason_.reset();
  reader_ = MqttReader(session.limits, version());
  keep_alive_ = std::chrono::ceil<std::chrono::seconds>(options_.keep_alive);
  HOLDFAST_TRY(queue_connect(session));
  if (const auto opened = open_link(); !opened) return fail(opened.error());
  if (on_link_open) on_link_open();
  Result<MqttConnack> connack = await_connack();
  if (!connack) return fail(connack.error());
  if (const auto seconds = connack->server_keep_alive_seconds.value_or(0); seconds > 0)
    keep_alive_ = std::min(keep_alive_, std::chrono::seconds(seconds));
  accepted_ = true;
  return connack;
}

Result<void> MqttConnection::open_link() {
  auto login = SecretFile(options_.proxy_login_file, SecretKind::password).read_if_named();
  if (!login) return login.error();
  const std::string url = (options_.url.tls ? "https://" : "http://") + options_.url.address();
  const auto opened = link_.open(mqtt_transport(options_), url, *login);
  wipe_secret(*login);
  if (!opened) return opened.error();
  if (opened->fault != HttpFault::none) return error_of_transport(*opened);
  open_ = true;
  sent_at_ = progress_at_ = steady_now();
  return {};
}

Result<void> MqttConnection::queue_connect(const MqttSessionOptions& session) {
  MqttConnect packet;
  packet.version = version();
  packet.clean_start = !session.lasting;
  packet.session_expiry_seconds = session.lasting ? kMqttSessionNeverExpires : 0;
  packet.receive_maximum = session.receive_maximum;
  packet.keep_alive_seconds = static_cast<std::uint16_t>(keep_alive_.count());
  packet.client_id = options_.client_id;
  if (!options_.user.empty()) packet.user = options_.user;
  if (SecretFile file(options_.user_file, SecretKind::password); file.is_named()) {
    const auto user = file.read();
    if (!user) return user.error();
    if (!is_mqtt_text(*user)) return unusable_secret(options_.user_file, "MQTT does not allow this user name");
    packet.user = *user;
  }
  if (SecretFile file(options_.password_file, SecretKind::password); file.is_named()) {
    const auto password = file.read();
    if (!password) return password.error();
    if (password->size() > kMqttMaxString) return unusable_secret(options_.password_file, "the password is too long");
    packet.password = *password;
  }
  append_mqtt(queued_, packet);
  if (packet.user) wipe_secret(*packet.user);
  if (packet.password) wipe_secret(*packet.password);
  return {};
}

Result<MqttConnack> MqttConnection::await_connack() {
  std::vector<MqttPacket> packets;
  Result<void> polled;
  const Time until = steady_now() + options_.connect_timeout;
  while (polled && packets.empty() && steady_now() < until) polled = poll(packets, until - steady_now());
  if (packets.empty()) {
    if (!polled) return polled.error();
    return broker_error("no_answer", "no CONNACK within connect_timeout; check that url names an MQTT broker");
  }
  const auto* connack = std::get_if<MqttConnack>(&packets.front());
  if (connack == nullptr) return invalid_input("the first packet is not CONNACK");
  if (is_failure(connack->reason)) return error_of_connack(connack->reason, version());
  // If the connection has ended since, the caller must still learn whether the session was present.
  if (!polled) late_error_ = polled.error();
  open_ = true;
  early_.assign(std::make_move_iterator(packets.begin() + 1), std::make_move_iterator(packets.end()));
  return *connack;
}

bool MqttConnection::is_stale() const {
  return steady_now() - sent_at_ > keep_alive_ + std::chrono::milliseconds(keep_alive_) / 4;
}

void MqttConnection::disconnect(Nanoseconds limit) {
  if (check_open().ok()) {
    append_mqtt(queued_, version(), MqttDisconnect{});
    const Time until = steady_now() + limit;
    std::vector<MqttPacket> ignored;
    while (send_some() == HttpFault::none && receive_some(ignored).ok() && steady_now() < until) {
      ignored.clear();
      link_.wait(unsent_bytes() > 0, next_wait(until));
    }
  }
  close();
}

void MqttConnection::close() {
  link_.close();
  open_ = accepted_ = sending_ping_ = false;
  reader_ = MqttReader({}, version());
  std::string().swap(queued_);
  std::string().swap(sending_);
  sent_ = sent_since_input_ = 0;
  blocked_at_.reset();
  pings_ = ping_responses_ = callers_ping_ = 0;
  pinged_at_.reset();
  early_.clear();
  late_error_.reset();
}

Result<void> MqttConnection::poll(std::vector<MqttPacket>& into, Nanoseconds wait, std::size_t unanswered_bytes) {
  const std::size_t before = into.size();
  const bool had_output = unsent_bytes() > 0;
  const Time until = steady_now() + wait;
  std::ranges::move(std::exchange(early_, {}), std::back_inserter(into));
  HOLDFAST_TRY(check_open());
  for (;;) {
    if (const auto running = link_.check_interrupt(); !running) return fail(running.error());
    queue_ping_if_due();
    const HttpFault send_fault = send_some();
    const auto more = receive_some(into);  // the reason for a failed send may be there
    if (!more) return fail(more.error());
    if (send_fault != HttpFault::none && !*more) return fail(connection_lost(send_fault));
    if (is_overdue(pinged_at_, unanswered_bytes) || is_overdue(blocked_at_, unanswered_bytes)) return fail_silent();
    if (woken_.exchange(false) || into.size() > before || (had_output && unsent_bytes() == 0) || steady_now() >= until)
      return {};
    if (*more) continue;
    // With no response due, the only timer is that of the next ping.
    const bool idle = accepted_ && unsent_bytes() == 0 && !pinged_at_;
    const Time ping_at = sent_at_ + keep_alive_;
    link_.wait(unsent_bytes() > 0, idle ? next_wait(std::min(until, ping_at), keep_alive_) : next_wait(until));
  }
}

Result<void> MqttConnection::flush() {
  HOLDFAST_TRY(check_open());
  queue_ping_if_due();
  for (;;) {
    if (const auto running = link_.check_interrupt(); !running) return fail(running.error());
    if (const HttpFault fault = send_some(); fault != HttpFault::none) return fail(connection_lost(fault));
    if (unsent_bytes() == 0) return {};
    if (is_overdue(blocked_at_, 0)) return fail_silent();
    link_.wait_to_send(kTimerCheck);
  }
}

bool MqttConnection::is_stalled(std::size_t unanswered_bytes) const {
  if (!queued_.empty() && !blocked_at_) return false;  // not attempted yet
  return steady_now() - progress_at_ >= options_.timeout + time_on_slowest_link(unanswered_bytes);
}

void MqttConnection::wake() {
  woken_ = true;
  link_.wake();
}

Result<void> MqttConnection::check_open() {
  if (late_error_) return fail(*late_error_);
  if (!open_) return broker_error("", "not connected");
  return {};
}

void MqttConnection::queue_ping() {
  append_mqtt(queued_, version(), MqttPingreq{});
  callers_ping_ = ++pings_;
  if (!pinged_at_) pinged_at_ = steady_now();
}

void MqttConnection::queue_ping_if_due() {
  if (!accepted_ || unsent_bytes() > 0 || steady_now() - sent_at_ < keep_alive_) return;
  append_mqtt(sending_, version(), MqttPingreq{});
  sending_ping_ = true;
  ++pings_;
  if (!pinged_at_) pinged_at_ = steady_now();
}

HttpFault MqttConnection::send_some() {
  while (unsent_bytes() > 0) {
    // TLS requires that a blocked write is repeated unchanged, so callers append to another buffer.
    if (sending_.empty()) sending_.swap(queued_);
    const auto [bytes, fault] = link_.send(std::string_view(sending_).substr(sent_, kSendBytes));
    if (bytes == 0) {
      if (!blocked_at_) blocked_at_ = steady_now();
      return fault;
    }
    blocked_at_.reset();
    sent_at_ = steady_now();
    if (!sending_ping_) progress_at_ = sent_at_;
    sent_since_input_ += bytes;
    sent_ += bytes;
    if (sent_ < sending_.size()) continue;
    if (!accepted_) wipe_secret(sending_);  // CONNECT holds the password
    sending_.clear();
    if (sending_.capacity() > kKeptBufferBytes) sending_.shrink_to_fit();
    sent_ = 0;
    sending_ping_ = false;
  }
  return HttpFault::none;
}

Result<bool> MqttConnection::receive_some(std::vector<MqttPacket>& into) {
  std::array<char, kReceiveBytes> buffer;
  const std::size_t enough = into.size() + kMostPacketsPerPoll;
  for (std::size_t total = 0; total < kMostBytesPerPoll && into.size() < enough;) {
    const auto [bytes, fault] = link_.receive(buffer);
    if (fault != HttpFault::none) return connection_lost(fault);
    if (bytes == 0) return false;
    total += bytes;
    sent_since_input_ = 0;
    pinged_at_.reset();  // any input shows that the broker is alive
    blocked_at_.reset();
    HOLDFAST_TRY(decode({buffer.data(), bytes}, into));
  }
  return true;
}

Result<void> MqttConnection::decode(std::string_view bytes, std::vector<MqttPacket>& into) {
  const std::size_t before = into.size();
  while (!bytes.empty()) {
    auto read = reader_.read(bytes);
    if (!read) return invalid_input(read.error().text);
    std::optional<MqttPacket>& packet = *read;
    if (!packet || (std::holds_alternative<MqttPingresp>(*packet) && ++ping_responses_ != callers_ping_)) continue;
    if (const auto* ended = std::get_if<MqttDisconnect>(&*packet)) {
      disconnect_reason_ = ended->reason;
      const bool taken_over = ended->reason == MqttReason::session_taken_over;
      return broker_error("", fmt::format("the broker disconnected: {}{}", mqtt_reason_text(ended->reason),
                                          taken_over ? "; give each client its own client_id" : ""));
    }
    if (std::holds_alternative<MqttConnack>(*packet)) accepted_ = true;
    into.push_back(std::move(*packet));
  }
  if (into.size() > before || reader_.is_within_packet()) progress_at_ = steady_now();
  return {};
}

bool MqttConnection::is_overdue(const std::optional<Time>& since, std::size_t unanswered_bytes) const {
  // A relay may accept bytes long before it passes them on.
  return since && steady_now() - *since >=
                      options_.timeout + time_on_slowest_link(std::max(unanswered_bytes, sent_since_input_));
}

Error MqttConnection::connection_lost(HttpFault fault) const {
  if (accepted_) return broker_error("", "the connection was closed; check the network and the broker's log");
  // Under TLS 1.3, a refusal of the client's certificate arrives after the handshake.
  if (fault == HttpFault::own_identity || link_.identity_was_refused())
    return broker_error("credentials_refused", http_fault_text(HttpFault::own_identity));
  return broker_error("", fmt::format("the server closed the connection before CONNACK; if its log shows no cause, try "
                                      "protocol = \"{}\", or {}",
                                      other_protocol(version()),
                                      options_.url.tls ? "check tls_cert" : "an mqtts:// url if the port uses TLS"));
}

Error MqttConnection::invalid_input(const std::string& cause) const {
  if (accepted_) return broker_error("", "the broker sent an " + cause);
  return broker_error(kMqttProtocolRefused.code, "the response is not MQTT; check the scheme and the port of url");
}

Error MqttConnection::fail(Error error) {
  close();
  return error;
}

Error MqttConnection::fail_silent() {
  return fail(broker_error("no_answer", "the broker stopped responding; check it and the network, or raise timeout"));
}

}  // namespace holdfast

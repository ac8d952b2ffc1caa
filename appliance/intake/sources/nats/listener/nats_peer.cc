#include "appliance/intake/sources/nats/listener/nats_peer.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <utility>

#include "appliance/base/json.h"
#include "appliance/base/progress.h"
#include "appliance/intake/read_time.h"
#include "appliance/intake/sources/listener/listener_source.h"
#include "crypto/digest.h"
#include "crypto/text.h"
#include "forwarder/clients/nats/nats_headers.h"
#include "forwarder/encoding/stored_credentials.h"
#include "spool/base/ascii.h"
#include "spool/record/subject.h"

namespace holdfast {
namespace {

constexpr std::size_t kNatsHeaderBytes = std::size_t{64} << 10;  // as in JetStream
constexpr std::string_view kNatsLoginError = "Authorization Violation";
// The one answer to a publish that client libraries retry by themselves.
constexpr std::string_view kNatsNoResponders = "NATS/1.0 503\r\n\r\n";

struct UnusablePublish {
  std::string_view code;
  Reason reason;  // in the quarantine, if it is plain
  JetStreamError error;
};

constexpr UnusablePublish kInvalidSubject{
    "invalid_subject",
    Reason::no_route,
    {400, 10003, "the subject has a wildcard, an empty token or a control character"}};
constexpr UnusablePublish kInvalidHeaders{
    "invalid_headers", Reason::undecodable_headers, {400, 10003, "the headers are malformed"}};
constexpr UnusablePublish kLargeHeaders{
    "invalid_headers", Reason::undecodable_headers, {400, 10097, "header size exceeds maximum allowed of 64k"}};
constexpr UnusablePublish kWrongStream{
    "wrong_stream", Reason::undecodable_headers, {400, 10060, "expected stream does not match"}};
constexpr UnusablePublish kUnsupportedCondition{
    "unsupported",
    Reason::undecodable_headers,
    {400, 10003, "this is a holdfast listener, which has no atomic batches and checks only Nats-Expected-Stream"}};

// Null if the headers set no condition that stands in the way.
const UnusablePublish* check_publish_conditions(std::span<const Header> headers, std::string_view stream) {
  for (const Header& header : headers) {
    const auto begins = [&](std::string_view prefix) {
      return equal_ignoring_case(std::string_view(header.name).substr(0, prefix.size()), prefix);
    };
    if (header.value.empty()) continue;
    if (equal_ignoring_case(header.name, "Nats-Expected-Stream")) {
      if (header.value != stream) return &kWrongStream;
    } else if (begins("Nats-Expected-") || begins("Nats-Batch-")) {
      return &kUnsupportedCondition;
    }
  }
  return nullptr;
}

// Servers' permissions commonly give each user a prefix like _INBOX_name.
bool is_reply_inbox(std::string_view pattern, std::span<const std::string> prefixes) {
  return pattern.starts_with("_INBOX") ||
         std::ranges::any_of(prefixes, [pattern](const std::string& one) { return pattern.starts_with(one + '.'); });
}

}  // namespace

std::span<const RefusalCause> nats_listener_refusal_causes() {
  static constexpr auto kCauses = std::to_array<RefusalCause>({
      {"unauthorized", "the token is missing or unknown",
       "give the client a token from token_file as its token, or as its password with the token's name as its user"},
      {"too_large", "the message is too large", "raise max_body_bytes, or make the client send smaller messages"},
      {"wrong_stream", "the message expects another stream",
       "set the source's stream to the name that the client uses"},
      {"unsupported", "the message expects a sequence or an id, or belongs to an atomic batch",
       "publish without these options, or use a NATS server and a source with url"},
      {"invalid_subject", "the subject has a wildcard, an empty token or a control character", "correct the client"},
      {"invalid_headers", "the headers are malformed or larger than 64 KiB", "correct the client"},
      {"subscription", "the client subscribed to a subject that is no reply inbox",
       "for a custom inbox prefix, set inbox_prefixes; subscribers need a NATS server", RefusalAlerts::never},
      {"too_many_subscriptions", "the client has too many reply inboxes", "make the client end those that it has used",
       RefusalAlerts::when_repeated},
      {"tls_handshake", "the TLS handshake failed",
       "check that the client supports TLS 1.2, trusts tls_cert, has the right time, and awaits INFO before TLS"},
      {"tls_required", "plain NATS was sent to a TLS port", "turn on TLS in the client"},
      {"tls_not_configured", "TLS was sent to a plain NATS port",
       "turn off TLS in the client, or set tls_cert and tls_key"},
      {"timeout", "the client sent or read too slowly", "check the client's link, or raise timeout",
       RefusalAlerts::when_repeated},
      {"incomplete", "the connection ended in the middle of a message", "check the client's link",
       RefusalAlerts::when_repeated},
      {"too_many_connections", "all connections were in use", "raise max_connections", RefusalAlerts::when_repeated},
      {"busy", "other large messages held all the memory for them", "send fewer large messages at a time",
       RefusalAlerts::when_repeated},
      {"not_accepting", "the spool or the quarantine was full, or the token file was unreadable",
       "resolve that alert; the client must publish the message again", RefusalAlerts::never},
      {"own_output", "holdfast has published the message itself", "resolve the alert for the loop",
       RefusalAlerts::never},
      {"malformed", "the input is not valid NATS, or a line is longer than 8 KiB",
       "check the client's protocol and port. WebSockets and leaf nodes do not work"},
  });
  return kCauses;
}

std::unique_ptr<Source> make_nats_listener(const NatsListenerOptions& options) {
  SourceStateFile state(options.state_dir, options.id.empty() ? options.name : options.id, kNatsListenerKind);
  return std::make_unique<ListenerSource>(
      options.name, std::make_unique<NatsListenerProtocol>(options, std::move(state), Progress::now()));
}

Incoming nats_listener_message(Envelope envelope, std::string_view client, OriginCounter& origins) {
  std::vector<Header>& headers = envelope.headers;
  const Nanoseconds now = system_clock().monotonic(), wall = system_clock().wall().since_1970;
  const Nanoseconds age = take_message_age(headers, now);
  envelope.origin = origins.next((wall - age).count());
  // The strategy `request` makes the key from these two headers. Only the token and Nats-Msg-Id may decide it.
  std::erase_if(headers, [](const Header& one) { return equal_ignoring_case(one.name, kClientHeader); });
  for (Header& header : headers) {
    if (equal_ignoring_case(header.name, kIdempotencyKeyHeader)) header.name.insert(0, "Holdfast-");
  }
  if (std::string id(find_header(envelope, "Nats-Msg-Id").value_or("")); !id.empty())
    headers.push_back({std::string(kIdempotencyKeyHeader), std::move(id)});
  if (!client.empty()) headers.push_back({std::string(kClientHeader), std::string(client)});
  mark_nats_credentials(headers);
  Incoming message;
  message.envelope = std::move(envelope);
  message.stamped_at = now - age;
  return message;
}

NatsListenerProtocol::NatsListenerProtocol(NatsListenerOptions options_in, SourceStateFile state, Nanoseconds now_in)
    : ListenerProtocol(options_in.server, options_in.token_file, nats_listener_refusal_causes(),
                       options_in.producers_retry, options_in.on_conflict, now_in),
      options(std::move(options_in)),
      greeting_(nats_greeting_line(options)),
      state_(std::move(state)) {
  const auto entries = state_.load();
  if (!entries || entries->empty()) return;
  dropped_ = parse_decimal<std::uint64_t>(entries->front()).value_or(0);
  gate.note_missed(dropped_, "holdfast stopped or reloaded before it had stored plain NATS publishes");
  (void)state_.save({});  // otherwise, the next start reports them again
}

bool NatsListenerProtocol::begins_plain(std::uint8_t byte) const {
  const char letter = ascii_lower(static_cast<char>(byte));
  return letter >= 'a' && letter <= 'z';
}

std::unique_ptr<ListenerPeer> NatsListenerProtocol::make_peer(std::uint64_t /*id*/, std::string address) {
  return std::make_unique<NatsPeer>(*this, std::move(address));
}

void NatsListenerProtocol::note_dropped(std::uint64_t messages) {
  dropped_ += messages;
  if (inbox.is_stopping()) {
    dropped_by_stop_ += messages;
  } else {
    gate.note_missed(messages, "a connection ended before its plain NATS publishes were stored");
  }
}

void NatsListenerProtocol::save_at_stop() {
  if (dropped_by_stop_ > 0) (void)state_.save({std::to_string(dropped_by_stop_)});
}

void NatsListenerProtocol::report(SourceStatus& status) const {
  status.counters = {{"plain_publishes", plain_publishes},
                     {"plain_dropped", dropped_},
                     {"subscriptions_refused", subscriptions_refused},
                     {"api_calls_refused", api_calls_refused}};
}

NatsPeer::NatsPeer(NatsListenerProtocol& protocol, std::string address)
    : ListenerPeer(protocol, std::move(address)), listener_(protocol), reader_(protocol.server.max_body_bytes) {}

bool NatsPeer::read(std::string_view& input) {
  command_ = reader_.read(input);
  // As at a server, CONNECT is optional where no login is needed. Elsewhere, this refuses a payload unread.
  const bool skips_connect =
      command_ ? command_->type != NatsCommand::Type::connect : reader_.unfinished_publish() != nullptr;
  if (!is_logged_in_ && skips_connect) log_in("");
  if (!has_ended() && reader_.failure() != NatsCommandReader::Failure::none) refuse_input();
  return command_.has_value();
}

void NatsPeer::refuse_input() {
  using enum NatsCommandReader::Failure;
  const NatsCommandReader::Failure failure = reader_.failure();
  count_refusal(failure == payload_too_large ? "too_large" : "malformed", is_logged_in_);
  if (failure == payload_too_large) return end("Maximum Payload Violation");
  if (failure == line_too_long) return end("maximum control line exceeded");
  end(failure == unknown_operation ? "Unknown Protocol Operation" : "Parser Error");
}

NatsPeer::Step NatsPeer::handle() {
  using enum NatsCommand::Type;
  if (!command_) return {};
  NatsCommand& command = *command_;
  // A client tells +OK lines apart only by their order.
  const bool follows_commits = command.type == ping || (is_verbose_ && command.type != pong);
  if (follows_commits && unsettled_ > 0) return {.must_wait = true};
  Step step;
  switch (command.type) {
    case connect:
      log_in(command.text);
      confirm();
      break;
    case publish:
      step = take_publish(command);
      if (!step.must_wait && !step.message) confirm();
      break;
    case subscribe:
      add_inbox(command);
      break;
    case unsubscribe:
      inboxes_.unsubscribe(command.sid, command.messages);
      confirm();
      break;
    case ping:
      output() += "PONG\r\n";
      break;
    case pong:
      break;
  }
  if (!step.must_wait) command_.reset();
  return step;
}

void NatsPeer::confirm() {
  if (is_verbose_ && !has_ended()) output() += "+OK\r\n";
}

// `json` is empty if the client has sent no CONNECT. A later CONNECT changes the options, but not the login.
void NatsPeer::log_in(std::string_view json) {
  const std::optional<Json> parsed = json.empty() ? Json(Json::Fields()) : parse_json(json);
  if (!parsed || !parsed->is_fields()) {
    count_refusal("malformed");
    return end("Parser Error");
  }
  const Json& options = *parsed;
  is_verbose_ = !options["verbose"].is_flag() || options["verbose"].flag();
  takes_status_ = options["headers"].flag() && options["no_responders"].flag();
  if (is_logged_in_) return;
  const std::string& token = options["auth_token"].text();
  const Access access =
      check_login(token.empty() ? token_of_login(options["user"].text(), options["pass"].text()) : OfferedToken{token});
  if (access == Access::unknown) {
    count_refusal("not_accepting", true);
    end();
  } else if (access != Access::granted) {
    count_refusal("unauthorized", true);
    end(kNatsLoginError);
  } else if (listener_.clients >= listener_.server.max_connections) {
    count_refusal("too_many_connections");
    end("maximum connections exceeded");
  } else {
    is_logged_in_ = true;
    ++listener_.clients;
  }
}

void NatsPeer::add_inbox(NatsCommand& command) {
  if (!valid_pattern(command.subject)) {
    output() += "-ERR 'Invalid Subject'\r\n";
  } else if (!is_reply_inbox(command.subject, listener_.options.inbox_prefixes)) {
    ++listener_.subscriptions_refused;
    count_refusal("subscription");
    // Clients find the subscription by this very text.
    output() += fmt::format("-ERR 'Permissions Violation for Subscription to \"{}\"{}'\r\n", command.subject,
                            command.queue.empty() ? "" : " using queue \"" + command.queue + '"');
  } else if (!inboxes_.subscribe(std::move(command.subject), std::move(command.sid))) {
    count_refusal("too_many_subscriptions");
    output() += "-ERR 'maximum subscriptions exceeded'\r\n";
  } else {
    confirm();
  }
}

NatsPeer::Step NatsPeer::take_publish(NatsCommand& command) {
  const Access access = check_token();
  if (access != Access::granted) {
    if (access != Access::renamed) count_refusal(access == Access::denied ? "unauthorized" : "not_accepting", true);
    drop_if_plain(&command);
    end(access == Access::denied ? kNatsLoginError : "");
    return {};
  }
  if (is_nats_service_subject(command.subject)) {
    answer_service(command);
    return {};
  }
  if (!inboxes_.receives(command.reply)) {
    if (!listener_.inbox.is_accepting()) return {.must_wait = true};
    ++listener_.plain_publishes;
    return store(command, {});
  }
  const std::uint32_t digest = 31 * crc32c(as_bytes(command.subject)) + crc32c(command.payload);
  Receipt receipt{1, digest, std::move(command.reply)};
  if (listener_.inbox.is_accepting()) return store(command, std::move(receipt));
  defer(receipt);
  return {};
}

NatsPeer::Step NatsPeer::store(NatsCommand& command, Receipt receipt) {
  Envelope envelope{listener_.options.name, std::move(command.subject), {}, std::move(command.payload), {}};
  const bool is_large = command.text.size() > kNatsHeaderBytes;
  auto head = is_large ? std::nullopt : parse_nats_head(command.text);
  const UnusablePublish* unusable = is_large ? &kLargeHeaders : &kInvalidHeaders;
  if (head) {
    envelope.headers = std::move(head->headers);
    unusable = valid_subject(envelope.subject) ? check_publish_conditions(envelope.headers, listener_.options.stream)
                                               : &kInvalidSubject;
  } else {
    envelope.headers.push_back({"Holdfast-Undecoded-Headers", to_base64(as_bytes(command.text))});
  }
  const bool is_awaited = receipt.qos > 0;
  if (unusable != nullptr && is_awaited) {
    refuse(receipt, unusable->code, unusable->error);
    return {};
  }
  const bool wants_report =
      std::erase_if(envelope.headers, [](const Header& one) { return one.name == kListenerReportProperty; }) > 0;
  Incoming message = nats_listener_message(std::move(envelope), token_name(), listener_.origins);
  if (unusable != nullptr) message.unreadable = unusable->reason;
  ++unsettled_;
  const ListenerWish wish = wants_report ? ListenerWish::report : ListenerWish::none;
  return {
      .message = std::move(message), .receipt = std::move(receipt), .wish = is_awaited ? wish : ListenerWish::patience};
}

void NatsPeer::answer_service(const NatsCommand& command) {
  const ListenerStream stream{listener_.options.stream, listener_.last_sequence,
                              system_clock().wall().since_1970.count()};
  const auto reply = jetstream_api_reply(command.subject, as_text(command.payload), stream);
  if (!reply || !reply->is_supported) ++listener_.api_calls_refused;
  if (reply) {
    inboxes_.deliver(command.reply, "", reply->json, output());
  } else if (takes_status_) {
    inboxes_.deliver(command.reply, kNatsNoResponders, "", output());
  }
}

void NatsPeer::settle(const Receipt& receipt, const ListenerOutcome& outcome) {
  --unsettled_;
  if (outcome.stored) {
    Sequence& last = listener_.last_sequence;
    last = std::max(last, outcome.sequence);
    if (receipt.qos > 0) {
      // The ledger does not keep the sequence of a repeated message, and some clients refuse 0.
      const Sequence sequence = outcome.sequence > 0 ? outcome.sequence : std::max<Sequence>(last, 1);
      inboxes_.deliver(receipt.reply, "",
                       publish_ack_json(listener_.options.stream, sequence, outcome.is_repeat, outcome.report),
                       output());
      listener_.gate.note_accepted(receipt.id);
    }
  } else if (outcome.is_own_output) {
    refuse(receipt, "own_output", {400, 10003, "this holdfast has published the message itself, so it would loop"});
  } else if (receipt.qos > 0) {
    defer(receipt);
  } else {
    listener_.note_dropped(1);
    end();
  }
  confirm();
  write_farewell();
}

void NatsPeer::defer(const Receipt& receipt) {
  count_refusal("not_accepting", true);
  if (!listener_.options.producers_retry && !listener_.inbox.is_stopping()) listener_.gate.note_deferred(receipt.id);
  if (takes_status_) return inboxes_.deliver(receipt.reply, kNatsNoResponders, "", output());
  const JetStreamError error{503, 10077, "holdfast cannot store the message now; publish it again later"};
  inboxes_.deliver(receipt.reply, "", publish_error_json(listener_.options.stream, error), output());
}

void NatsPeer::refuse(const Receipt& receipt, std::string_view code, const JetStreamError& error) {
  count_refusal(code, true);
  inboxes_.deliver(receipt.reply, "", publish_error_json(listener_.options.stream, error), output());
}

void NatsPeer::drop_if_plain(const NatsCommand* command) {
  if (is_logged_in_ && command != nullptr && command->type == NatsCommand::Type::publish &&
      !is_nats_service_subject(command->subject) && !inboxes_.receives(command->reply))
    listener_.note_dropped(1);
}

// Subscriptions are skipped too, so any publish with a reply subject counts as awaited.
void NatsPeer::skip_input(std::string_view input) {
  while (is_logged_in_ && !input.empty() && reader_.failure() == NatsCommandReader::Failure::none) {
    const std::optional<NatsCommand> command = reader_.read(input);
    if (command && command->reply.empty()) drop_if_plain(&*command);
  }
}

void NatsPeer::close() {
  end();
  if (command_) drop_if_plain(&*command_);
  // A message that is too large has a refusal of its own.
  if (reader_.failure() != NatsCommandReader::Failure::payload_too_large) drop_if_plain(reader_.unfinished_publish());
  command_.reset();
  reader_ = NatsCommandReader(0);
  inboxes_ = {};
}

void NatsPeer::end(std::string_view error) {
  if (!set_ended()) return;
  if (is_logged_in_) --listener_.clients;
  farewell_ = error;
  write_farewell();
}

void NatsPeer::write_farewell() {
  if (is_finished() && !farewell_.empty()) output() += fmt::format("-ERR '{}'\r\n", std::exchange(farewell_, {}));
}

}  // namespace holdfast

// The `type = "http"` source: its configuration, and what `holdfast send` and `holdfast preview` do with it.
#include <fmt/format.h>

#include <algorithm>
#include <memory>
#include <utility>

#include "appliance/base/http/server_certificate.h"
#include "appliance/base/json.h"
#include "appliance/intake/listener/listener_config.h"
#include "appliance/intake/listener/token_file.h"
#include "appliance/intake/rows/line_splitter.h"
#include "appliance/intake/sender.h"
#include "appliance/intake/source_type.h"
#include "appliance/intake/sources/http/body_expander.h"
#include "appliance/intake/sources/http/http_source.h"
#include "appliance/intake/sources/http/http_source_options.h"
#include "appliance/intake/sources/http/submission.h"
#include "forwarder/clients/http/http_client.h"
#include "spool/record/identity.h"

namespace holdfast {
namespace {

// Whether splitting leaves it as it is, also next to other lines.
bool is_plain_line(ByteView payload) {
  std::string_view rest = as_text(payload);
  if (rest.empty() || rest.find('\0') != std::string_view::npos) return false;
  LineSplitter splitter;
  const auto line = splitter.next(rest, true);
  return line && line->value_or("").size() == payload.size() && !splitter.converts() && !splitter.saw_carriage_return();
}

struct NumberedBody {
  Bytes bytes;
  std::size_t messages = 0;
};

// Joins the first messages, as many as can share a request. Empty lines stand for the numbers between them.
NumberedBody join_lines(std::span<const OutgoingMessage> messages, std::size_t limit) {
  NumberedBody body;
  const std::vector<Header>& headers = messages.front().headers;
  if (has_encoded_body(headers) || std::ranges::any_of(headers, is_id_header, &Header::name)) return body;
  std::optional<std::uint64_t> previous;
  for (const OutgoingMessage& message : messages) {
    const auto number = line_number_of(message.id);
    if (!number || !is_plain_line(message.payload)) break;
    const std::uint64_t breaks = *number - previous.value_or(*number);
    if (body.bytes.size() + breaks + message.payload.size() > limit) break;
    body.bytes.insert(body.bytes.end(), static_cast<std::size_t>(breaks), '\n');
    body.bytes.insert(body.bytes.end(), message.payload.begin(), message.payload.end());
    ++body.messages;
    previous = number;
  }
  return body;
}

class HttpSender final : public Sender {
 public:
  HttpSender(HttpSourceOptions source, HttpClientOptions client, std::string url, std::string token)
      : source_(std::move(source)), client_(std::move(client)), url_(std::move(url)), token_(std::move(token)) {}

  SendResults send_some(std::span<const OutgoingMessage> messages) override {
    // A service of an earlier release, which runs until it is restarted, would store several lines as one message.
    NumberedBody lines;
    if (messages.size() > 1)
      lines = join_lines(messages.first(splits_numbered_lines_ ? messages.size() : 1), source_.server.max_body_bytes);
    const auto response = post(messages.front(), lines);
    if (!response) return failed(response.error(), lines.messages);
    const Json body = parse_json(response->body).value_or(Json());
    const auto& records = body["records"].list();
    SendResults results;
    if (body["numbered"].flag() && records.size() == lines.messages && !records.empty()) {
      splits_numbered_lines_ = true;
      for (const Json& line : records) results.push_back(receipt_of(static_cast<int>(line["status"].count()), line));
      return results;
    }
    const Json* result = &body;
    // A source that splits lines lists their results; the first with the overall status stands for all.
    for (const Json& line : records) {
      if (result == &body && line["status"].count() == static_cast<std::uint64_t>(response->status)) result = &line;
    }
    const Result<SendReceipt> receipt = receipt_of(response->status, *result);
    if (receipt && lines.messages <= 1) return {receipt};
    return failed(
        receipt ? Error{ErrorKind::unavailable, "the service did not split the lines; restart it"} : receipt.error(),
        lines.messages);
  }

 private:
  // Of a request as a whole. One that was refused has stored no line.
  static SendResults failed(const Error& error, std::size_t lines) {
    return SendResults(error.kind == ErrorKind::unavailable ? std::max<std::size_t>(lines, 1) : 1, error);
  }

  // Posts the lines under the id of `message`, or else the message itself.
  Result<HttpResponse> post(const OutgoingMessage& message, const NumberedBody& lines) {
    const auto path = source_.subject.path_for(message.subject);
    if (!path)
      return Error{ErrorKind::invalid, fmt::format("source {} accepts only subjects like {}; see its `subject` key",
                                                   source_.name, source_.subject.pattern())};
    HttpRequest request{.method = "POST",
                        .url = url_ + *path,
                        .headers = message.headers,
                        .body = lines.messages > 0 ? lines.bytes : message.payload};
    if (!message.id.empty()) request.headers.push_back({std::string(kIdempotencyKeyHeader), message.id});
    for (const Header& header : request.headers) {
      if (!http_header_fits(header))
        return Error{ErrorKind::invalid,
                     "a header or the id is not valid in HTTP; remove control characters and spaces"};
    }
    request.headers.push_back({std::string(kFullResponseHeader), "1"});
    if (lines.messages > 0) request.headers.push_back({std::string(kNumberedLinesHeader), "1"});
    if (!token_.empty()) request.headers.push_back({"Authorization", "Bearer " + token_});
    auto response = client_.exchange(std::move(request));
    if (response) HOLDFAST_TRY(check_response(*response));
    return response;
  }

  Result<void> check_response(const HttpResponse& response) const {
    const std::string address = source_.server.listen.local_text();
    if (response.fault == HttpFault::certificate)
      return Error{ErrorKind::unavailable, fmt::format("cannot send to source {} at {}: {}", source_.name, address,
                                                       certificate_fault_text(response.certificate))};
    if (response.status == 0)
      return Error{ErrorKind::unavailable,
                   fmt::format("cannot send to source {} at {}: {}; check that the service is running (`holdfast run`)",
                               source_.name, address, http_fault_text(response.fault))};
    return {};
  }

  Result<SendReceipt> receipt_of(int status, const Json& result) const {
    const std::string &key = result["key"].text(), &text = result["error"]["text"].text();
    if (status == 200 && result["ignored"].flag()) return SendReceipt{false, "", true};
    if (status / 100 == 2 && !key.empty()) return SendReceipt{status == 200, key, false, result["state"].text()};
    if (text.empty())
      return Error{ErrorKind::unavailable,
                   fmt::format("{} returned status {} but is not holdfast; change the source's `listen` address",
                               source_.server.listen.local_text(), status)};
    const bool temporary = status >= 500 || status == 429 || status == 408;
    return Error{temporary ? ErrorKind::unavailable : ErrorKind::invalid,
                 fmt::format("source {} refused the message with status {}: {}", source_.name, status, text)};
  }

  const HttpSourceOptions source_;
  HttpClient client_;
  const std::string url_, token_;
  bool splits_numbered_lines_ = false;
};

// `holdfast send` for an HTTP source: posts to the listener on this device, with the first token of its token file.
Result<std::unique_ptr<Sender>> make_http_sender(const HttpSourceOptions& options) {
  const ServerOptions& server = options.server;
  HttpClientOptions client;
  client.https_only = false;
  client.response_bytes = std::size_t{4} << 20;  // the results of 10,000 lines
  std::string url = "http://" + server.listen.local_text();
  if (!server.tls_cert.empty()) {
    // Trusts exactly the listener's certificate, under one of its own names.
    const auto host = certificate_host(server.tls_cert);
    if (!host) return host.error();
    url = fmt::format("https://{}:{}", *host, server.listen.port);
    client.tls_ca = server.tls_cert;
    client.connect_to = {"::" + server.listen.local_text()};
  }
  std::string token;
  if (!options.token_file.empty()) {
    const auto tokens = read_tokens(options.token_file);
    if (!tokens) return tokens.error();
    token = tokens->front().secret;
  }
  return std::unique_ptr<Sender>(
      std::make_unique<HttpSender>(options, std::move(client), std::move(url), std::move(token)));
}

// The messages that an HTTP source would make of the request of `holdfast send`. It reads no token.
Result<void> preview_http_source(const HttpSourceOptions& options, OutgoingMessage message, SourcePreview& preview) {
  const auto path = options.subject.path_for(message.subject);
  if (!path)
    return Error{ErrorKind::invalid, "the source accepts only subjects like " + std::string(options.subject.pattern())};
  if (message.payload.size() > options.server.max_body_bytes)
    return Error{ErrorKind::invalid, "the input exceeds the source's max_body_bytes; raise it, or send less at once"};
  if (options.split_lines && has_encoded_body(message.headers))
    return Error{ErrorKind::invalid, "a preview cannot split a compressed body; decompress it first"};
  if (!message.id.empty()) message.headers.push_back({std::string(kIdempotencyKeyHeader), message.id});
  auto parsed = Submission::parse(options, {"POST", *path, std::move(message.headers), std::move(message.payload)}, "");
  if (const auto* refusal = std::get_if<ServerResponse>(&parsed))
    return Error{ErrorKind::invalid, parse_json(refusal->body).value_or(Json())["error"]["text"].text()};
  for (auto& submission = std::get<Submission>(parsed); submission.messages_left() > 0;) {
    Incoming incoming;
    incoming.envelope = submission.next_message(preview.origins);
    preview.take(std::move(incoming), "");
  }
  return {};
}

const char* request_subject_rule(std::string_view value) {
  if (RequestSubject::parse(value)) return nullptr;
  return "must be a subject like \"plant.{path}\", without wildcards or a leading '$'; {path} is the only variable";
}

const char* token_parameter_rule(std::string_view value) {
  constexpr std::size_t kLongestName = 64;
  return is_printable_word(value, kLongestName, "?&=#%") ? nullptr
                                                         : "must be the name of a query parameter, like \"key\"";
}

class HttpSourceFactory final : public SourceFactory {
 public:
  HttpSourceFactory(ConfigTable& in, SourceConfig& source) {
    options_.name = source.name;
    read_listener_keys(in, options_.server, options_.token_file);
    source.listen = options_.server.listen;
    std::string subject;
    in.text("subject", subject, request_subject_rule);
    options_.subject = RequestSubject::parse(subject).value_or(RequestSubject());
    if (in.text("token_parameter", options_.token_parameter, token_parameter_rule) && !in.has("token_file"))
      in.warn("token_parameter", "is removed from requests but not checked; set token_file to require a token");
    in.flag("accept_get", options_.accept_get);
    in.flag("producers_retry", options_.producers_retry);
    source.producers_retry = options_.producers_retry;
    in.flag("relay", options_.relay);
    bool orders_by_path = false;
    in.flag("order_by_path", orders_by_path);
    source.relays = options_.relay && !orders_by_path;
    in.count("success_status", options_.success_status, 200, 204);
    enum class BodySplit : std::uint8_t { none, lines, influx };
    BodySplit split = BodySplit::none;
    in.choice<BodySplit>("split", split,
                         {{"none", BodySplit::none}, {"lines", BodySplit::lines}, {"influx", BodySplit::influx}});
    options_.split_lines = split != BodySplit::none;
    options_.speaks_influx = split == BodySplit::influx;
    source.encoding = options_.encoding = read_encoding_key(in, options_.split_lines);
    if (std::string pattern = options_.subject.pattern(); pattern != ">") source.subjects = {std::move(pattern)};
  }

  void validate(const SourceConfig& source, std::span<const AppliedIdentity> identities,
                std::span<const SourceConfig> earlier, Findings& findings) const override {
    refuse_stream_sequence("HTTP", source, identities, findings);
    validate_listener(options_.server, source, earlier, findings);
  }

  void check_environment(const KeyLines& lines, Findings& findings) const override {
    check_listener_environment(options_.server, options_.token_file, lines, findings);
  }

  std::unique_ptr<Source> create(const SourceConfig& source, SpoolGate& /*gate*/) const override {
    HttpSourceOptions options = options_;
    options.on_conflict = source.on_conflict;
    options.identity_field = source.identity.field;
    return std::make_unique<HttpSource>(std::move(options));
  }

  SourceInput input() const override { return listener_input("http", options_.server); }
  Dependencies dependencies(const std::string& /*site*/) const override {
    return listener_dependencies(options_.server, options_.token_file);
  }
  Result<std::string> discover_subject() const override { return options_.subject.pattern(); }
  Result<void> preview(OutgoingMessage&& message, SourcePreview& into) const override {
    return preview_http_source(options_, std::move(message), into);
  }
  Result<std::unique_ptr<Sender>> create_sender() const override { return make_http_sender(options_); }
  std::string address() const override { return options_.server.listen.text(); }

 private:
  HttpSourceOptions options_;
};

std::unique_ptr<SourceFactory> parse_http_source(ConfigTable& in, SourceConfig& source) {
  return std::make_unique<HttpSourceFactory>(in, source);
}

}  // namespace

SourceType http_source_type() {
  return {"http", parse_http_source, IdentityRule{Strategy::request}};
}

}  // namespace holdfast

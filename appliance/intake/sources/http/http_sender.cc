#include "appliance/intake/sources/http/http_sender.h"

#include <fmt/format.h>

#include <utility>

#include "appliance/base/http/server_certificate.h"
#include "appliance/base/json.h"
#include "appliance/intake/listener/token_file.h"
#include "forwarder/clients/http/http_client.h"

namespace holdfast {
namespace {

class HttpSender final : public Sender {
 public:
  HttpSender(HttpSourceOptions source, HttpClientOptions client, std::string url, std::string token)
      : source_(std::move(source)), client_(std::move(client)), url_(std::move(url)), token_(std::move(token)) {}

  Result<SendReceipt> send(const OutgoingMessage& message) override {
    const auto path = source_.subject.path_for(message.subject);
    if (!path)
      return Error{ErrorKind::invalid, fmt::format("source {} accepts only subjects like {}; see its `subject` key",
                                                   source_.name, source_.subject.pattern())};
    HttpRequest request{.method = "POST", .url = url_ + *path, .headers = message.headers, .body = message.payload};
    if (!message.id.empty()) request.headers.push_back({std::string(kIdempotencyKeyHeader), message.id});
    for (const Header& header : request.headers) {
      if (!http_header_fits(header))
        return Error{ErrorKind::invalid,
                     "a header or the id is not valid in HTTP; remove control characters and spaces"};
    }
    request.headers.push_back({std::string(kFullResponseHeader), "1"});
    if (!token_.empty()) request.headers.push_back({"Authorization", "Bearer " + token_});
    const auto response = client_.exchange(std::move(request));
    return response ? receipt_of(*response) : response.error();
  }

 private:
  Result<SendReceipt> receipt_of(const HttpResponse& response) const {
    const std::string address = source_.server.listen.local_text();
    if (response.fault == HttpFault::certificate)
      return Error{ErrorKind::unavailable, fmt::format("cannot send to source {} at {}: {}", source_.name, address,
                                                       certificate_fault_text(response.certificate))};
    if (response.status == 0)
      return Error{ErrorKind::unavailable,
                   fmt::format("cannot send to source {} at {}: {}; check that the service is running (`holdfast run`)",
                               source_.name, address, http_fault_text(response.fault))};
    const Json body = parse_json(response.body).value_or(Json());
    const Json* result = &body;
    // A source that splits lines lists their results; the first with the overall status stands for all.
    for (const Json& line : body["records"].list()) {
      if (result == &body && line["status"].count() == static_cast<std::uint64_t>(response.status)) result = &line;
    }
    const std::string &key = (*result)["key"].text(), &text = (*result)["error"]["text"].text();
    if (response.status == 200 && (*result)["ignored"].flag()) return SendReceipt{false, "", true};
    if (response.status / 100 == 2 && !key.empty())
      return SendReceipt{response.status == 200, key, false, (*result)["state"].text()};
    if (text.empty())
      return Error{ErrorKind::unavailable,
                   fmt::format("{} returned status {} but is not holdfast; change the source's `listen` address",
                               address, response.status)};
    const bool temporary = response.status >= 500 || response.status == 429 || response.status == 408;
    return Error{temporary ? ErrorKind::unavailable : ErrorKind::invalid,
                 fmt::format("source {} refused the message with status {}: {}", source_.name, response.status, text)};
  }

  const HttpSourceOptions source_;
  HttpClient client_;
  const std::string url_, token_;
};

}  // namespace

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

}  // namespace holdfast

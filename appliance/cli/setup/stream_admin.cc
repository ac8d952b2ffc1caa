#include "appliance/cli/setup/stream_admin.h"

#include "forwarder/clients/nats/nats_api.h"
#include "spool/base/error_code.h"

namespace holdfast {
namespace {

constexpr Nanoseconds kAdminLimit = std::chrono::seconds(5);  // an operator is waiting

// Succeeds if the API has answered the request or reports that the stream does not exist.
Result<NatsApi::Response> ask_jetstream(const ServerUrl& server, const std::string& subject, std::string_view request) {
  NatsOptions options;
  options.url = server.with_login;
  options.client_name = "holdfast-init";
  options.connect_limit = kAdminLimit;
  NatsApi api;
  NatsEvents events;
  events.publish_refused = [&api](const std::string& refused) { api.refused(refused); };
  const auto connection = NatsConnection::connect(options, std::move(events));
  if (!connection) {
    const bool refused = has_code(connection.error(), "credentials_refused");
    return with_kind(refused ? ErrorKind::invalid : ErrorKind::unavailable, connection.error());
  }
  HOLDFAST_TRY(api.attach(**connection, [] { return kAdminLimit; }));
  auto response = api.request(subject, request);
  if (!response || response->failure.empty() || response->not_found) return response;
  return Error{response->transient ? ErrorKind::unavailable : ErrorKind::invalid, response->failure};
}

Error unreadable_response() {
  return {ErrorKind::invalid, "the JetStream API sent an invalid response"};
}

}  // namespace

Result<std::optional<StreamSettings>> find_stream(const ServerUrl& server, const std::string& name) {
  const auto response = ask_jetstream(server, stream_info_subject(name), "");
  if (!response) return response.error();
  auto stream = parse_stream_settings(response->json);
  if (!stream && !response->not_found) return unreadable_response();
  return stream;
}

Result<std::vector<StreamSettings>> list_streams(const ServerUrl& server) {
  const auto response = ask_jetstream(server, "$JS.API.STREAM.LIST", "");
  if (!response) return response.error();
  auto page = parse_stream_page(response->json);
  if (!page) return unreadable_response();
  return std::move(page->items);
}

Result<void> create_stream(const ServerUrl& server, const StreamRequest& stream) {
  const auto response = ask_jetstream(server, create_stream_subject(stream.name), create_stream_request(stream));
  if (!response) return response.error();
  if (response->not_found) return unreadable_response();
  return {};
}

}  // namespace holdfast

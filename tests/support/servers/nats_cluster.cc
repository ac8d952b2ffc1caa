#include "tests/support/servers/nats_cluster.h"

#include <fmt/format.h>

#include <boost/json.hpp>

#include "forwarder/clients/nats/nats_connection.h"
#include "forwarder/clients/nats/nats_messages.h"
#include "spool/base/check.h"
#include "tests/support/patience.h"

namespace holdfast {
namespace {

constexpr auto kAnswerLimit = std::chrono::seconds(5);
constexpr auto kFormLimit = std::chrono::seconds(30);  // an election takes its seconds
constexpr int kFormAttempts = 4;

std::string member_name(std::size_t number) {
  return fmt::format("member-{}", number);
}

// Empty: no answer.
std::string ask(const std::string& url, const std::string& subject, const std::string& request) {
  NatsOptions options;
  options.url = url;
  options.client_name = "test";
  const auto connection = NatsConnection::connect(options);
  if (!connection.ok()) return {};
  const auto reply = (*connection)->request(subject, request, kAnswerLimit);
  return reply.ok() && reply->status == 0 ? reply->payload : std::string();
}

}  // namespace

NatsCluster::NatsCluster(bool leaf_nodes) {
  std::array<int, kMembers> ports{};
  for (int& port : ports) port = free_port();
  for (std::size_t number = 0; number < kMembers; ++number) {
    std::string routes;
    for (const int port : ports) routes += fmt::format("{}\"nats://127.0.0.1:{}\"", routes.empty() ? "" : ", ", port);
    NatsServerOptions options;
    options.extra = fmt::format("server_name: \"{}\"\ncluster {{ name: hub, listen: \"127.0.0.1:{}\", routes: [{}] }}",
                                member_name(number), ports[number], routes);
    if (leaf_nodes) {
      leaf_ports_[number] = free_port();
      options.domain = "hub";
      // An advertised address would let a leaf node bypass the test's relay.
      options.extra +=
          fmt::format("\nleafnodes {{ listen: \"127.0.0.1:{}\", no_advertise: true }}", leaf_ports_[number]);
    }
    members_[number] = std::make_unique<NatsServer>(options);
  }
}

std::string NatsCluster::url() const {
  std::string all;
  for (const auto& member : members_) all += (all.empty() ? "" : ",") + member->url();
  return all;
}

NatsServer& NatsCluster::one_that_runs() {
  for (const auto& member : members_) {
    if (member->running()) return *member;
  }
  CHECK(false);
  return *members_.front();
}

void NatsCluster::make_stream(StreamRequest request) {
  request.replicas = kMembers;
  std::string answer;
  const auto made = [&] {
    answer = ask(one_that_runs().url(), create_stream_subject(request.name), create_stream_request(request));
    return !answer.empty() && !parse_api_error(answer);
  };
  for (int attempt = 1; !eventually(made, kFormLimit); ++attempt) {
    fmt::print(stderr, "the cluster did not create stream {}; its last response: {}\n", request.name, answer);
    CHECK(attempt < kFormAttempts);
    // On a busy machine, a new cluster of nats-server 2.10 can report "no suitable peers" until it is restarted.
    for (const auto& member : members_) member->kill();
    for (const auto& member : members_) member->start();
  }
}

std::optional<std::size_t> NatsCluster::leader(const std::string& stream) {
  const std::string answer = ask(one_that_runs().url(), stream_info_subject(stream), "");
  boost::system::error_code error;
  const boost::json::value parsed = boost::json::parse(answer, error);
  const auto* cluster = error || !parsed.is_object() ? nullptr : parsed.as_object().if_contains("cluster");
  const auto* name = cluster == nullptr || !cluster->is_object() ? nullptr : cluster->as_object().if_contains("leader");
  for (std::size_t number = 0; number < kMembers; ++number) {
    if (name != nullptr && name->is_string() && name->as_string() == member_name(number)) return number;
  }
  return std::nullopt;
}

}  // namespace holdfast

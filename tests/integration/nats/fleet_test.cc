// The set-up of packaging/examples/leaf-node-fleet: three sites with default settings and a three-node hub cluster.
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <gtest/gtest.h>

#include <deque>

#include "tests/integration/scene.h"
#include "tests/support/net/tcp_relay.h"
#include "tests/support/paths.h"
#include "tests/support/servers/nats_cluster.h"
#include "tests/support/web_client.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

class Site {
 public:
  Site(std::string name, NatsCluster& hub) : name_(std::move(name)) {
    std::vector<std::string> leaf_urls, client_urls;
    for (std::size_t member = 0; member < NatsCluster::kMembers; ++member) {
      leaf_urls.push_back(relay_to(hub.leaf_port(member)));
      client_urls.push_back(relay_to(hub.member(member).port()));
    }
    NatsServerOptions options;
    options.domain = name_;
    options.extra = fmt::format("server_name: {}\nleafnodes {{ remotes: [{{ urls: [\"{}\"] }}] }}", name_,
                                fmt::join(leaf_urls, "\", \""));
    edge_ = std::make_unique<NatsServer>(options);
    // A work queue deletes what is acknowledged, so a stray acknowledgement is a loss.
    JetStreamClient(edge_->url())
        .make_stream({.name = "TELEMETRY", .subjects = {"telemetry." + name_ + ".>"}, .retention = "workqueue"});
    const std::string source = fmt::format(
        "[[source]]\nname = \"local\"\ntype = \"nats\"\nurl = \"{}\"\nstream = \"TELEMETRY\"\n", edge_->url());
    const std::string target =
        nats_target("hub-" + name_, fmt::format("{}", fmt::join(client_urls, ",")), "subject = \"up.{subject}\"");
    box.configure({.tables = source + target, .site = name_});
  }

  bool joined_hub() {
    const auto reply = JetStreamClient(edge_->url()).connection().request("$JS.hub.API.INFO", "", 1s);
    return reply.ok() && reply->status == 0;
  }
  void publish(std::uint64_t first, std::uint64_t count) {
    JetStreamClient(edge_->url()).publish_many("telemetry." + name_ + ".pump", first, count, 73);
    published += count;
  }
  void cut_uplink(bool cut) {
    for (TcpRelay& relay : uplink_) relay.refuse(cut);
  }
  bool delivers_more() {
    const auto count = [&] { return box.status()["accounting"]["delivered"].count(); };
    const std::uint64_t wanted = std::min(count() + 1, published);
    return eventually([&] { return count() >= wanted; }, kPatience);
  }

  Appliance box{holdfast_binary(), {""}};
  std::uint64_t published = 0;

 private:
  std::string relay_to(int port) { return fmt::format("nats://127.0.0.1:{}", uplink_.emplace_back(port).port()); }

  std::string name_;
  std::deque<TcpRelay> uplink_;
  std::unique_ptr<NatsServer> edge_;
};

// From the monitoring port that the server's log names. It responds even while the cluster has no leader.
Json monitored(const NatsServer& server, const std::string& path) {
  constexpr std::string_view kBefore = "Starting http monitor on 127.0.0.1:";
  const std::string log = file_text(server.log_file());
  const std::size_t at = log.rfind(kBefore);
  if (at == std::string::npos) return {};
  return parse_json(web_request(std::stoi(log.substr(at + kBefore.size())), path).body).value_or(Json());
}

// Each server's own view of the leaders, and its clients. A site's target is named "holdfast-hub-SITE".
std::string hub_state(NatsCluster& hub) {
  constexpr std::size_t kLogTail = 3000;
  std::string text;
  for (std::size_t member = 0; member < NatsCluster::kMembers; ++member) {
    const NatsServer& server = hub.member(member);
    text += fmt::format("\nmember-{}{}\n", member, server.running() ? "" : " is down");
    if (!server.running()) continue;
    const Json jetstream = monitored(server, "/jsz?accounts=true&streams=true");
    text += fmt::format("  meta group: {}\n", json_text(jetstream["meta_cluster"]));
    for (const Json& account : jetstream["account_details"].list()) {
      for (const Json& stream : account["stream_detail"].list())
        text += fmt::format("  stream {} with {} messages: {}\n", stream["name"].text(),
                            stream["state"]["messages"].count(), json_text(stream["cluster"]));
    }
    text += fmt::format("  routes: {}\n", monitored(server, "/routez")["num_routes"].count());
    // A target has no connection between leaving one server and its next attempt.
    const Json clients = monitored(server, "/connz?state=all&sort=last&limit=16");
    for (const Json& client : clients["connections"].list()) {
      text += fmt::format("  client {} since {}, {}: {} messages in, {} out\n", client["name"].text(),
                          client["start"].text(), client["stop"].is_null() ? "connected" : "closed",
                          client["in_msgs"].count(), client["out_msgs"].count());
    }
    const std::string log = file_text(server.log_file());
    text += log.substr(log.size() - std::min(log.size(), kLogTail));
  }
  return text;
}

TEST(Fleet, ThreeLeafSites_WithKillsAndLinkCuts_HubHasEachMessageOnce) {
  constexpr std::uint64_t kMessages = 100'000, kBurst = 5'000, kRounds = 6;
  NatsCluster hub(true);
  hub.make_stream({.name = kHubStream, .subjects = {"up.>"}, .duplicate_window = 1h});
  const auto leader = [&]() -> NatsServer& {
    std::size_t member = 0;
    EXPECT_TRUE(eventually(
        [&] {
          const auto found = hub.leader(kHubStream);
          member = found.value_or(0);
          return found && hub.member(member).running();
        },
        kPatience, 100ms))
        << hub_state(hub);
    return hub.member(member);
  };
  std::deque<Site> sites;
  for (const char* name : {"a", "b", "c"}) {
    Site& site = sites.emplace_back(name, hub);
    ASSERT_TRUE(eventually([&] { return site.joined_hub(); }, kPatience, 100ms)) << hub_state(hub);
    site.box.start();
  }
  std::uint64_t published = 0;
  const auto publish = [&](Site& site, std::uint64_t count) {
    site.publish(published + 1, count);
    published += count;
  };

  for (std::size_t round = 0; round < kRounds; ++round) {
    Site& killed = sites[round % 3];
    Site& cut = sites[(round + 1) % 3];
    Site& healthy = sites[(round + 2) % 3];
    // While one site is down, the others acknowledge the stream sequences that are pending there.
    publish(killed, kBurst / 2);
    killed.box.kill9();
    publish(killed, kBurst / 2);
    publish(cut, kBurst);
    cut.cut_uplink(true);
    publish(healthy, kBurst);
    NatsServer* failed = round == kRounds / 2 ? &leader() : nullptr;
    if (failed != nullptr) failed->kill();
    killed.box.start();
    ASSERT_TRUE(killed.delivers_more()) << pretty_json_text(killed.box.status()) << hub_state(hub);
    cut.cut_uplink(false);
    if (failed != nullptr) failed->start();
  }
  publish(sites[0], kMessages - published);

  for (Site& site : sites) {
    ASSERT_TRUE(delivered(site.box, site.published)) << pretty_json_text(site.box.status()) << hub_state(hub);
    EXPECT_TRUE(site.box.audit()["balanced"].flag());
    EXPECT_TRUE(eventually([&] { return site.box.status()["good"].flag(); })) << pretty_json_text(site.box.status());
  }
  EXPECT_EQ(arrivals(leader(), kHubStream, kMessages), kEachOnce);
}

}  // namespace
}  // namespace holdfast

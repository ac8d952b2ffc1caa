// The set-up of docs/guides/nats.md: three leaf-node sites with default settings and a three-node hub cluster.
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <gtest/gtest.h>

#include <deque>

#include "tests/integration/scene.h"
#include "tests/support/net/tcp_relay.h"
#include "tests/support/paths.h"
#include "tests/support/servers/nats_cluster.h"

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
        nats_target("hub", fmt::format("{}", fmt::join(client_urls, ",")), "subject = \"up.{subject}\"");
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
        kPatience, 100ms));
    return hub.member(member);
  };
  std::deque<Site> sites;
  for (const char* name : {"a", "b", "c"}) {
    Site& site = sites.emplace_back(name, hub);
    ASSERT_TRUE(eventually([&] { return site.joined_hub(); }, kPatience, 100ms));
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
    ASSERT_TRUE(killed.delivers_more()) << pretty_json_text(killed.box.status());
    cut.cut_uplink(false);
    if (failed != nullptr) failed->start();
  }
  publish(sites[0], kMessages - published);

  for (Site& site : sites) {
    ASSERT_TRUE(delivered(site.box, site.published)) << pretty_json_text(site.box.status());
    EXPECT_TRUE(site.box.audit()["balanced"].flag());
    EXPECT_TRUE(eventually([&] { return site.box.status()["good"].flag(); })) << pretty_json_text(site.box.status());
  }
  EXPECT_EQ(arrivals(leader(), kHubStream, kMessages), kEachOnce);
}

}  // namespace
}  // namespace holdfast

// [[uplink]], and the keys of a target that refer to it.
#include <gtest/gtest.h>

#include <cstdlib>
#include <fstream>
#include <sstream>

#include "appliance/service/config/config_file.h"
#include "appliance/service/config/uplink_rules.h"
#include "forwarder/targets/registry.h"
#include "tests/support/paths.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

constexpr const char* kHub = "type = 'nats'\nurl = 'nats://hub.example'\n";

LoadedConfig load(const std::string& uplink, const std::string& target = std::string(kHub) + "uplinks = 'sat'") {
  return parse_config(
      "[appliance]\nsite = 's'\n[spool]\ncredential = 'k'\n[[source]]\nname = 'in'\ntype = 'http'\n"
      "[[uplink]]\nname = 'sat'\n" +
      uplink + "\n[[target]]\nname = 'out'\n" + target + '\n');
}

std::string listed(const std::vector<Finding>& findings) {
  std::string text;
  for (const Finding& finding : findings) text += finding.key + ": " + finding.text + '\n';
  return text;
}

Config accepted(LoadedConfig loaded) {
  EXPECT_EQ(listed(loaded.errors) + listed(loaded.warnings), "");
  return std::move(loaded.config);
}

UplinkConfig uplink_of(const std::string& keys) {
  return accepted(load(keys)).uplinks.at(0);
}

Budget budget_of(const std::string& keys) {
  return uplink_of(keys).budget.value_or(Budget{});
}

::testing::AssertionResult is_only(const std::vector<Finding>& findings, const std::string& start) {
  if (findings.size() == 1 && listed(findings).starts_with(start)) return ::testing::AssertionSuccess();
  return ::testing::AssertionFailure() << "wanted: " << start << "\nfound: " << listed(findings);
}

std::vector<Finding> environment_warnings(const Config& config) {
  Findings findings;
  check_uplink_environment(config, findings);
  EXPECT_EQ(listed(findings.errors()), "");
  return findings.warnings();
}

TEST(UplinkKeys, Defaults_LimitNothing) {
  const UplinkConfig uplink = uplink_of("");
  EXPECT_EQ(uplink.name, "sat");
  EXPECT_EQ(uplink.interface, "");
  EXPECT_TRUE(uplink.hours.always_open());
  EXPECT_FALSE(uplink.rate || uplink.budget || uplink.trust_clock);
  const Budget budget = budget_of("budget = '1GB/month'");
  EXPECT_EQ(budget.period, (BudgetPeriod{BudgetPeriod::Unit::month, 1}));
  EXPECT_EQ(budget.keep_for_urgent, 0.2);
  EXPECT_EQ(budget.refill_until, 0.5);
  EXPECT_EQ(budget.gather, 1h);
}

TEST(UplinkKeys, EveryKey_IsRead) {
  ::setenv("TZ", "UTC0", 1);
  const UplinkConfig uplink = uplink_of("interface = 'wwan0'\nhours = ['thu', 'fri']\ntrust_clock = true");
  EXPECT_EQ(uplink.interface, "wwan0");
  EXPECT_EQ(uplink.hours.at(0ns).until, 48h);
  EXPECT_TRUE(uplink.trust_clock);
  EXPECT_EQ(uplink_of("hours = 'thu'").hours.at(0ns).until, 24h);
  const Budget budget = budget_of("budget = '1GB/month'\nbudget_day = 31\nkeep_for_urgent = '5%'\ngather = '7d'");
  EXPECT_EQ(budget.period.day, 31);
  EXPECT_EQ(budget.keep_for_urgent, 0.05);
  EXPECT_EQ(budget.gather, 7 * 24h);
  EXPECT_EQ(budget_of("budget = '1GB/day'\nrefill_until = '25%'").refill_until, 0.25);
  const Budget eager = budget_of("budget = '1GB/day'\nkeep_for_urgent = 0\ngather = 0");
  EXPECT_EQ(eager.keep_for_urgent, 0);
  EXPECT_EQ(eager.gather, 0ns);
}

TEST(UplinkKeys, Rate_TellsBitsFromBytes) {
  const std::pair<double, std::vector<std::string>> cases[] = {
      {8000,
       {"64kbit/s", "64 kbps", "64Kbps", "64 KBit / s", "64 kbits/sec", "64 kilobits per second", "64,000 bps", "8kB/s",
        "8 KB/s", "8kBps", "8 kbyte/s", "0.064Mbit/s", "480 kB/min", "28.8 MB per hour"}},
      {8192, {"8KiB/s", "8 kiB/s", "64Kibit/s", "8192 bytes/s"}},
      {125'000, {"1Mbit/s", "1 Mbps", "1mbps"}},
      {500, {"500 B/s", "4000bit/s"}},
      {100, {"100B/s"}},
      {1e10, {"10GB/s", "80 Gbit/s"}},
  };
  for (const auto& [rate, spellings] : cases) {
    for (const std::string& text : spellings)
      EXPECT_DOUBLE_EQ(uplink_of("rate = '" + text + "'").rate.value_or(0), rate) << text;
  }
}

TEST(UplinkKeys, Budget_IsASizePerPeriod) {
  for (const std::string text : {"300MB/month", "300 MB / Month", "300mb per month", " 0.3 GB a month ",
                                 "300MB monthly", "300MB/mo", "300,000,000/month"}) {
    const Budget budget = budget_of("budget = '" + text + "'");
    EXPECT_EQ(budget.bytes, 300'000'000u) << text;
    EXPECT_EQ(budget.period.unit, BudgetPeriod::Unit::month) << text;
  }
  for (const std::string text : {"64KiB/day", "64 KiB / day", "64KiB per day", "64KiB daily", "64Ki/d"}) {
    const Budget budget = budget_of("budget = '" + text + "'");
    EXPECT_EQ(budget.bytes, 65536u) << text;
    EXPECT_EQ(budget.period.unit, BudgetPeriod::Unit::day) << text;
  }
}

TEST(UplinkKeys, BadValue_GetsOneErrorThatShowsTheRemedy) {
  const std::pair<const char*, const char*> cases[] = {
      {"rate = '64kb/s'", "rate: \"64kb/s\" is ambiguous; write 64kbit/s for bits or 64kB/s for bytes"},
      {"rate = '1.5 Mb/s'", "rate: \"1.5 Mb/s\" is ambiguous; write 1.5Mbit/s for bits or 1.5MB/s for bytes"},
      {"rate = '8kib/s'", "rate: \"8kib/s\" is ambiguous; write 8Kibit/s for bits or 8KiB/s for bytes"},
      {"rate = '64 KBPS'", "rate: \"64 KBPS\" is ambiguous"},
      {"rate = '64k'", "rate: \"64k\" is ambiguous"},
      {"rate = 9600", "rate: 9600 is ambiguous; write 9600bit/s for bits or 9600B/s for bytes"},
      {"rate = '8KiB'", "rate: \"8KiB\" has no time; write 8KiB/s"},
      {"rate = '1,5 MB/s'", R"(rate: "1,5 MB/s" is not a rate like "64kbit/s" or "8KiB/s"; write decimals with a)"},
      {"rate = '1MB/month'", "rate: \"1MB/month\" is not a rate"},
      {"rate = '1MB/m'", "rate: \"1MB/m\" is not a rate"},
      {"rate = '-1kB/s'", "rate: \"-1kB/s\" is not a rate"},
      {"rate = ''", "rate: \"\" is not a rate"},
      {"rate = true", "rate: is a boolean; must be a rate"},
      {"budget = '300Mb/month'", "budget: \"300Mb/month\" may mean bits"},
      {"rate = '799bit/s'", "rate: must be from 100 B/s to 10 GB/s"},
      {"rate = '10GiB/s'", "rate: must be from 100 B/s to 10 GB/s"},
      {"budget = '300MB'", R"(budget: "300MB" has no period; write a size per month or per day, like "300MB/month")"},
      {"budget = '300 MB'\ngather = '1h'", "budget: \"300 MB\" has no period"},
      {"budget = 300000000", "budget: 300000000 has no period"},
      {"budget = '300MB/week'", "budget: \"300MB/week\" is not a budget"},
      {"budget = '300MB/2 month'", "budget: the size in \"300MB/2 month\" is not a size"},
      {"budget = '300M/month'", "budget: the size in \"300M/month\" is ambiguous; write 300MB or 300MiB"},
      {"budget = '300 Mbit/month'", "budget: the size in \"300 Mbit/month\" is not a size"},
      {"budget = '65535B/day'", "budget: must be from 64 KiB"},
      {"budget = '1GB/month'\nbudget_day = 0", "budget_day: must be from 1 to 31"},
      {"budget = '1GB/month'\nbudget_day = 32", "budget_day: must be from 1 to 31"},
      {"budget = '1GB/day'\nbudget_day = 1", "budget_day: applies only to a monthly budget"},
      {"budget = '1GB/day'\nkeep_for_urgent = '100%'", "keep_for_urgent: must be below 100%"},
      {"budget = '1GB/day'\nkeep_for_urgent = 20", "keep_for_urgent: 20 is not a percentage"},
      {"budget = '1GB/day'\ngather = '8d'", "gather: must be from 0 s to 7 d"},
      {"budget_day = 3", "budget_day: requires a budget"},
      {"refill_until = '25%'", "refill_until: requires a budget"},
      {"budget = '1GB/day'\nrefill_until = 25", "refill_until: 25 is not a percentage"},
      {"keep_for_urgent = '5%'", "keep_for_urgent: requires a budget"},
      {"gather = '1h'", "gather: requires a budget"},
      {"hours = []", "hours: is empty; add an entry like \"22:00-06:00\""},
      {"hours = ['sat', '08:00-08:00']", "hours: \"08:00-08:00\" begins and ends at the same time"},
      {"hours = 8", "hours: is an integer"},
      {"interface = ''", "interface: must be the name of one network interface"},
      {"interface = 'sixteen-letters0'", "interface: must be the name"},
      {"interface = '../eth0'", "interface: must be the name"},
      {"interface = 'eth0:1'", "interface: must be the name"},
      {"interface = 'wwan*'", "interface: must be the name"},
      {"trust_clock = 'maybe'", "trust_clock: is a string; must be true or false"},
      {"hour = 'sat'", "hour: unknown key in [uplink]; did you mean `hours`?"},
      {"[[uplink]]\nname = 'sat'", "name: \"sat\" is used twice"},
      {"[[uplink]]\nname = '../sat'", "name: must be 1 to 64 letters"},
      {"[[uplink]]", "name: is missing"},
  };
  for (const auto& [keys, error] : cases) EXPECT_TRUE(is_only(load(keys).errors, std::string("uplink.") + error));
}

TEST(UplinkKeys, ValueOfAVariable_IsNotQuoted) {
  ::setenv("HF_UPLINK", "hunter2", 1);
  for (const std::string key : {"hours", "rate", "budget"}) {
    const LoadedConfig loaded = load(key + " = '${HF_UPLINK}'");
    EXPECT_TRUE(is_only(loaded.errors, "uplink." + key + ": \"${HF_UPLINK}\" "));
    EXPECT_EQ(listed(loaded.errors).find("hunter"), std::string::npos) << listed(loaded.errors);
  }
}

TEST(TargetUplinks, ChangeTheDefaultOrder) {
  const std::string hub = kHub;
  const TargetConfig target =
      accepted(load("[[uplink]]\nname = 'wifi'", hub + "uplinks = ['wifi', 'sat']\nfresh_share = '30%'")).targets.at(0);
  EXPECT_EQ(target.uplinks, (std::vector<std::string>{"wifi", "sat"}));
  EXPECT_EQ(target.order, Drain::priority);
  EXPECT_EQ(target.fresh_share, 0.3);
  EXPECT_EQ(accepted(load("", hub + "uplinks = 'sat'\norder = 'fifo'")).targets.at(0).order, Drain::fifo);
  const TargetConfig plain = load("", hub).config.targets.at(0);
  EXPECT_EQ(plain.order, Drain::fifo);
  EXPECT_EQ(plain.fresh_share, 0);
  EXPECT_EQ(plain.gather, Nanoseconds(0));
  EXPECT_EQ(load("", hub + "gather = '10m'").config.targets.at(0).gather, std::chrono::minutes(10));
}

TEST(TargetUplinks, BadList_IsRefused) {
  const std::pair<const char*, const char*> cases[] = {
      {"uplinks = ['sta']", R"(target.uplinks: "sta" not found; did you mean "sat"?)"},
      {"uplinks = ['sat', 'depot']", "target.uplinks: \"depot\" not found; correct the name or add that [[uplink]]"},
      {"uplinks = ['sat', 'sat']", "target.uplinks: \"sat\" is listed twice"},
      {"uplinks = []", "target.uplinks: is empty"},
      {"fresh_share = '101%'", "target.fresh_share: \"101%\" is not a percentage"},
  };
  for (const auto& [keys, error] : cases) EXPECT_TRUE(is_only(load("", std::string(kHub) + keys).errors, error));
  EXPECT_TRUE(is_only(load("", "type = 'file'\ndirectory = '/d'\nuplinks = 'sat'").errors,
                      "target.uplinks: does not apply, because this type of target does not use the network"));
}

TEST(KeepOrder, IsAKeyOfEveryType) {
  for (const TargetType& type : target_types()) {
    const std::string keys = "type = '" + std::string(type.name) + "'\n";
    EXPECT_FALSE(load("", keys).config.targets.at(0).keep_order) << type.name;
    EXPECT_TRUE(load("", keys + "keep_order = true").config.targets.at(0).keep_order) << type.name;
  }
}

TEST(KeepOrder, IsRefusedWithFreshShare) {
  const std::string hub = std::string(kHub) + "uplinks = 'sat'\nkeep_order = true\n";
  EXPECT_TRUE(accepted(load("", hub + "fresh_share = '0%'")).targets.at(0).keep_order);
  EXPECT_TRUE(is_only(load("", hub + "fresh_share = '30%'").errors, "target.keep_order: conflicts with fresh_share"));
}

TEST(KeepOrder, DoesNotHoldOnAStick) {
  const std::string office = "type = 'gateway'\ngateway_key = '/g'\nkey_file = '/k'\nkeep_order = true\n";
  EXPECT_TRUE(is_only(load("", office).errors, "target.keep_order: requires url"));
  const LoadedConfig linked = load("", office + "url = 'tls://hub.example'\nuplinks = 'sat'");
  EXPECT_EQ(listed(linked.errors), "");
  EXPECT_EQ(listed(linked.warnings), "");
}

TEST(GatewayWindow, IsSmallerWithUplinks_UnlessItIsSet) {
  const std::string office = "type = 'gateway'\ngateway_key = '/g'\nkey_file = '/k'\nurl = 'tls://hub.example'\n";
  EXPECT_EQ(load("", office).config.targets.at(0).window, 5120U);
  EXPECT_EQ(load("", office + "uplinks = 'sat'").config.targets.at(0).window, 4096U);
  EXPECT_EQ(load("", office + "uplinks = 'sat'\nwindow = 9000").config.targets.at(0).window, 9000U);
}

TEST(GatewayTarget, AtTheDevicesOwnNatsListener_IsRefused) {
  const auto errors = [](const std::string& url) {
    return listed(load("", "type = 'gateway'\ngateway_key = '/g'\nkey_file = '/k'\nurl = '" + url +
                               "'\n[[source]]\nname = 'own'\ntype = 'nats'\nlisten = '127.0.0.1:4222'\nstream = 'T'")
                      .errors);
  };
  EXPECT_EQ(errors("nats://localhost"),
            "target.url: is the address of source \"own\", so no record would leave this device; give the hub's "
            "address and port\n");
  EXPECT_EQ(errors("nats://localhost:4223"), "");
  EXPECT_EQ(errors("nats://hub.example:4222"), "");
}

TEST(UplinkWarnings, UnusedUplink) {
  EXPECT_TRUE(is_only(load("", kHub).warnings, "uplink.name: no target uses this uplink"));
}

TEST(UplinkWarnings, AbsentInterface) {
  EXPECT_TRUE(is_only(environment_warnings(accepted(load("interface = 'hf-absent0'"))),
                      "uplink.interface: is not present now"));
  EXPECT_EQ(listed(environment_warnings(accepted(load("interface = 'lo'")))), "");
}

TEST(UplinkWarnings, RemoteTargetWithoutUplinks) {
  const auto warnings = [](const std::string& uplink, const std::string& target) {
    return environment_warnings(
        accepted(load(uplink, std::string(kHub) + "uplinks = 'sat'\n[[target]]\nname = 'more'\n" + target)));
  };
  const std::string warning = R"(target.uplinks: is not set, so target "more" ignores the limits of uplink "sat")";
  EXPECT_TRUE(is_only(warnings("hours = 'sat'\ntrust_clock = true", kHub), warning));
  EXPECT_TRUE(is_only(warnings("budget = '1GB/day'", "type = 'http'\nurl = 'https://api.example'"), warning));
  EXPECT_EQ(listed(warnings("rate = '1MB/s'", kHub)), "");
  for (const char* local : {"type = 'file'\ndirectory = '/d'", "type = 'nats'\nurl = 'nats://localhost'",
                            "type = 'http'\nurl = 'http://127.0.0.1:9'", "type = 'http'\nurl = 'http://[::1]:9'"})
    EXPECT_EQ(listed(warnings("hours = 'sat'\ntrust_clock = true", local)), "") << local;
}

TEST(UplinkManual, Configurations_HaveNoWarnings) {
  for (const char* name : {"ship", "truck", "solar-station"}) {
    std::ostringstream file;
    file << std::ifstream(source_dir() + "/packaging/examples/" + name + ".toml").rdbuf();
    EXPECT_FALSE(accepted(parse_config(file.str())).uplinks.empty()) << name;
  }
}

}  // namespace
}  // namespace holdfast

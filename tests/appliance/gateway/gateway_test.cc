// A gateway's configuration, devices file, authentication, relay and memory limits, without a network.
#include "appliance/gateway/gateway.h"

#include <gtest/gtest.h>

#include <atomic>
#include <deque>
#include <future>
#include <numeric>

#include "appliance/gateway/relay/held_subjects.h"
#include "appliance/gateway/relay/relay_window.h"
#include "appliance/gateway/relay/target_gate.h"
#include "appliance/gateway/relay/target_memory.h"
#include "appliance/gateway/transport/nats_request_server.h"
#include "appliance/service/control/control_socket.h"
#include "spool/base/error_code.h"
#include "tests/appliance/gateway/enrolled.h"
#include "tests/support/patience.h"
#include "tests/support/sim/scripted_target.h"
#include "tests/support/temporary_directory.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

constexpr const char* kSection = "[gateway]\nkey_files = [\"office.key\"]\ndevices = \"devices\"\n";

std::string target_table(const std::string& name, const std::string& more = "") {
  return fmt::format("[[target]]\nname = \"{}\"\ntype = \"file\"\ndirectory = \"/srv/out\"\n{}\n", name, more);
}

std::string route_table(const std::string& subjects, const std::string& targets, const std::string& more = "") {
  return fmt::format("[[route]]\nsubjects = [{}]\ntargets = [{}]\n{}\n", subjects, targets, more);
}

std::string errors_of(const std::string& text) {
  std::string all;
  for (const Finding& error : parse_gateway_config(text, "/etc/hub").errors) all += finding_text("f", error) + '\n';
  return all;
}

TEST(GatewayConfig, MinimalFile_HasDefaultsAndNoWarning) {
  const auto loaded = parse_gateway_config(kSection + target_table("out"), "/etc/hub");
  ASSERT_TRUE(loaded.ok());
  EXPECT_TRUE(loaded.warnings.empty());
  EXPECT_FALSE(loaded.config.nats);
  EXPECT_EQ(loaded.config.key_files, std::vector<std::string>{"/etc/hub/office.key"});
  EXPECT_EQ(loaded.config.devices, "/etc/hub/devices");
  EXPECT_EQ(loaded.config.subject, "holdfast.gateway");
  EXPECT_EQ(loaded.config.fleet_bucket, "holdfast_fleet");
}

TEST(GatewayConfig, Archive_GetsAWarningAboutItsIndexes) {
  const auto loaded = parse_gateway_config(kSection + target_table("out", "format = \"ndjson\""));
  ASSERT_TRUE(loaded.ok());
  ASSERT_EQ(loaded.warnings.size(), 1u);
  EXPECT_NE(loaded.warnings[0].text.find(".keys"), std::string::npos);
}

TEST(GatewayConfig, EverySetting_IsRead) {
  const auto loaded = parse_gateway_config(
      std::string(kSection) + "url = \"hub:4222\"\ntoken_file = \"t\"\nsubject = \"in.b\"\nfleet_bucket = \"f\"\n" +
          "[appliance]\nlog_level = \"debug\"\n[web]\nlisten = \"127.0.0.1:8481\"\n" +
          target_table("out", "window = 7") + route_table("\"a.>\"", "\"out\""),
      "/etc/hub");
  ASSERT_TRUE(loaded.ok());
  const GatewayConfig& config = loaded.config;
  EXPECT_EQ(config.nats.value_or(NatsOptions()).url, "nats://hub:4222");
  EXPECT_EQ(config.nats.value_or(NatsOptions()).token_file, "/etc/hub/t");
  EXPECT_EQ(config.subject, "in.b");
  EXPECT_EQ(config.fleet_bucket, "f");
  EXPECT_EQ(config.appliance.log_level, LogLevel::debug);
  EXPECT_TRUE(config.web.listen);
  EXPECT_EQ(config.targets.at(0).window, 7u);
  EXPECT_EQ(config.routes.size(), 1u);
}

TEST(GatewayConfig, Certificate_IsTheListeners_IfThereIsOne) {
  const auto certificates = [](const std::string& keys) {
    const auto loaded = parse_gateway_config(
        std::string(kSection) + "url = 'nats://hub'\ntls_cert = '/a'\ntls_key = '/k'\n" + keys + target_table("out"));
    EXPECT_TRUE(loaded.ok()) << keys;
    return loaded.config.listener.value_or(GatewayListener()).tls_cert + ',' +
           loaded.config.nats.value_or(NatsOptions()).tls_cert;
  };
  EXPECT_EQ(certificates(""), ",/a");
  EXPECT_EQ(certificates("listen = ':8443'\n"), "/a,");
  EXPECT_EQ(certificates("listen = ':8443'\nnats_tls_cert = '/b'\nnats_tls_key = '/k'\n"), "/a,/b");
}

TEST(GatewayConfig, BadOrMeaninglessKeys_AreErrors) {
  const std::string section = kSection, out = target_table("out");
  const std::pair<std::string, const char*> cases[] = {
      {section + out + "[spool]\nmax_records = 5\n", "key_file: is missing"},
      {section + out + "[[source]]\nname = \"a\"\n", "source: does not apply"},
      {section + out + "[control]\nsocket = \"/a/\"\n", "control.socket: must name a file"},
      {section + "parts_max_bytes = \"1kB\"\n" + out, "gateway.parts_max_bytes"},
      {section + target_table("out", "order = \"fifo\""), "order: does not apply"},
      {section + target_table("out", "keep_order = true"), "set it in each device's target"},
      {section + out + route_table("\">\"", "\"out\"", "priority = \"high\""), "priority: does not apply"},
      {section + out + route_table("\">\"", "\"other\""), "\"other\" not found"},
      {section + target_table("out", "required = false"), "must be true for at least one"},
      {section + out + out, "is used twice"},
      {section, "target: is missing"},
      {section + "user = \"u\"\n" + out, "user: requires url"},
      {section + "listen = 'hub'\n" + out, "gateway.listen"},
      {section + "listen = ':8443'\ntls_cert = 'c'\n" + out, "tls_key: is missing"},
      {section + "listen = ':8443'\n[web]\nlisten = '8443'\n" + out, "also used by [web]"},
      {section + "answer_within = '5s'\n" + out, "answer_within: requires listen"},
      {section + "tls_cert = 'c'\n" + out, "tls_cert: requires url or listen"},
      {section + "url = 'hub'\nnats_tls_key = 'k'\n" + out, "nats_tls_key: requires url and listen"},
      {section + "url = 'hub'\nlisten = '1'\nnats_tls_key = 'k'\n" + out, "nats_tls_cert: is missing"},
      {section + "subject = \"a.*\"\n" + out, "gateway.subject"},
      {section + "fleet_bucket = \"a.b\"\n" + out, "gateway.fleet_bucket"},
      {"[gateway]\n" + out, "key_files: is missing"},
      {"[gateway]\n" + out, "devices: is missing"},
      {section + "[[target]]\nname = \"g\"\ntype = \"gateway\"\n", "cannot deliver to another gateway"},
      {"[spool]\nkey_file = \"k\"\n" + out, "holdfast run"},
  };
  for (const auto& [text, wanted] : cases)
    EXPECT_NE(errors_of(text).find(wanted), std::string::npos) << text << errors_of(text);
  const LoadedConfig as_device = parse_config(section + out);
  ASSERT_EQ(as_device.errors.size(), 1u);
  EXPECT_NE(as_device.errors[0].text.find("holdfast gateway --config"), std::string::npos);
}

TEST(GatewayConfig, ConcurrentGatewaysWriteSeparateArchives_AndARestartContinuesItsOwn) {
  const TemporaryDirectory out;
  const std::string text = fmt::format(
      "{}[appliance]\nsite = \"hub{}\"\n[[target]]\nname = \"a\"\ntype = \"file\"\nformat = \"ndjson\"\n"
      "directory = \"{}\"\n",
      kSection, ::getpid(), out.path());
  const std::vector<DueRecord> records = TestDevice{"truck"}.records({"a"});
  const auto deliver = [&](const LoadedGatewayConfig& loaded) {
    std::vector<Outcome> outcomes;
    const std::vector<Delivery> window{{records.data(), records[0].key}};
    const auto report = [&](std::size_t, Outcome outcome) { outcomes.push_back(std::move(outcome)); };
    EXPECT_TRUE(make_target(loaded.config.targets.at(0))->deliver(window, report).ok());
    return words_of(outcomes);
  };
  const auto first = parse_gateway_config(text);
  EXPECT_EQ(deliver(first), "delivered");
  EXPECT_EQ(deliver(parse_gateway_config(text)), "delivered");
  EXPECT_EQ(deliver(parse_gateway_config(text)), "duplicate");
}

TEST(DevicesFile, BadLinesAreReportedAndSkipped_InAnyEncoding) {
  const TestDevice a{"truck-1"}, rotated{"truck-1"}, b{"b"}, bad{"c"};
  const std::string key = bad.key.public_key().text();
  Bytes secret;
  bad.key.render(secret);
  const std::string text = "# fleet\n\n" + a.line("telemetry.>,\talarm.* # north") + "  " + rotated.line() +
                           key.substr(1) + " c >\n" + key + " c\n" + key + " c/d >\n" + key + " c a.>.b\n" + a.line() +
                           std::string(as_text(secret)) + b.key.public_key().text() + " b >";
  std::string crlf = "\xef\xbb\xbf", cr, utf16 = "\xff\xfe";
  for (const char c : text) {
    crlf += c == '\n' ? "\r\n" : std::string(1, c);
    cr += c == '\n' ? '\r' : c;
    utf16 += std::string{c, '\0'};
  }
  const TemporaryDirectory directory;
  for (const std::string& saved : {text, crlf, cr, utf16}) {
    replace_file(directory / "devices", saved);
    const auto table = DeviceTable::read(directory / "devices");
    ASSERT_TRUE(table.ok());
    ASSERT_EQ(table->devices().size(), 3u);
    EXPECT_EQ(table->devices()[0].subjects, (std::vector<std::string>{"telemetry.>", "alarm.*"}));
    EXPECT_EQ(table->find(b.key.public_key().id()), &table->devices()[2]);
    EXPECT_EQ(table->find(bad.key.public_key().id()), nullptr);
    std::vector<int> lines;
    for (const Finding& problem : table->problems()) lines.push_back(problem.line);
    EXPECT_EQ(lines, (std::vector<int>{5, 6, 7, 8, 9, 10}));
  }
  replace_file(directory / "devices", std::string(kMaxDevicesFileBytes + 1, '#'));
  EXPECT_FALSE(DeviceTable::read(directory / "devices").ok());
}

TEST(DevicesFile, Grant_AppliesToEveryKeyOfItsSite_AndChangesNoOtherLine) {
  const TestDevice renamed{"new"}, rotated{"new"}, odd{"formerly"}, mistaken{"c"};
  const DeviceTable table =
      DeviceTable::parse("new formerly a b # moved\n" + renamed.line() + rotated.line() + odd.line() +
                         mistaken.line("> formerly a") + "new formerly\nnew formerly x/y\ntypo formerly a\n");
  ASSERT_EQ(table.devices().size(), 4u);
  for (const EnrolledDevice& device : table.devices())
    EXPECT_EQ(device.was_named("a") && device.was_named("b"), device.site == "new") << device.site;
  EXPECT_TRUE(table.devices()[3].former_sites.empty());
  EXPECT_EQ(table.bad_lines(), 2u);
  ASSERT_EQ(table.warnings().size(), 2u);
  EXPECT_EQ(table.warnings()[0].line, 5);
  EXPECT_EQ(table.warnings()[1].line, 8);
}

TEST(DevicesFile, WildcardDoesNotAllowReservedSubjects) {
  const EnrolledDevice any{{}, "a", {">", "*", "*.>"}};
  for (const std::string subject : {"$KV.holdfast_fleet.key", "$O.b.C.x", "$JS.API.STREAM.DELETE.HUB", "$SYS.REQ.PING",
                                    "$x", "_INBOX.a", "_INBOX_hub.a", "_R_.a"}) {
    EXPECT_FALSE(any.may_send(subject)) << subject;
    EXPECT_TRUE((EnrolledDevice{{}, "a", {subject}}).may_send(subject)) << subject;
  }
  EXPECT_TRUE(any.may_send("price.$"));
  EXPECT_TRUE((EnrolledDevice{{}, "a", {"$JS.EVENT.>"}}).may_send("$JS.EVENT.ADVISORY.x"));
}

class Hub : public testing::Test {
 protected:
  void SetUp() override {
    write_key_pair(directory / "office.key", office);
    replace_file(directory / "devices", a.line("t.>") + b.line());
    authenticator = *Authenticator::create({directory / "office.key"}, directory / "devices");
  }

  // The refusal as `device` reads it, or "open".
  std::string admission(const TestDevice& device, ByteView message, std::size_t most = kMaxBundleBytes) {
    const OpenedBundle opened = authenticator->open(message, most);
    const auto* refused = std::get_if<RefusedBundle>(&opened);
    if (refused == nullptr) return "open";
    EXPECT_NE(refused->authentic, read_clear_refusal(refused->reply).has_value());
    return device.verdict(office, message, refused->reply, 1) + (refused->authentic ? " sealed" : "");
  }

  std::shared_ptr<const AuthenticBundle> bundle(const TestDevice& device, const std::vector<DueRecord>& records) {
    return std::get<std::shared_ptr<AuthenticBundle>>(authenticator->open(device.seal(office, records)));
  }
  std::vector<Outcome> deliver_all(const std::shared_ptr<const AuthenticBundle>& opened) const {
    std::vector<std::size_t> places(opened->content.records.size());
    std::iota(places.begin(), places.end(), std::size_t{0});
    return relay->deliver(opened, places);
  }
  std::string deliver(TestDevice& device, const std::vector<std::string>& subjects) {
    return words_of(deliver_all(bundle(device, device.records(subjects))));
  }
  std::future<std::string> submit(TestDevice& device, const std::vector<std::string>& subjects) {
    const auto promise = std::make_shared<std::promise<std::string>>();
    auto future = promise->get_future();
    relay->submit(bundle(device, device.records(subjects)),
                  [promise](const std::vector<Outcome>& outcomes) { promise->set_value(words_of(outcomes)); });
    return future;
  }

  void start(const std::string& tables, RelayMode mode = RelayMode::live) {
    const auto loaded = parse_gateway_config(kSection + tables);
    ASSERT_TRUE(loaded.ok()) << errors_of(kSection + tables);
    relay = std::make_unique<Relay>(loaded.config, mode, [this](const TargetConfig&) {
      auto target = std::make_unique<ScriptedTarget>();
      targets.push_back(target.get());
      return target;
    });
  }

  TemporaryDirectory directory;
  const KeyPair office = new_key_pair();
  TestDevice a{"a"}, b{"b:1"};
  std::unique_ptr<Authenticator> authenticator;
  std::vector<ScriptedTarget*> targets;
  std::unique_ptr<Relay> relay;
};

TEST_F(Hub, EachBadBundle_GetsItsNamedRefusal) {
  const auto records = a.records({"t.x"});
  const Bytes good = a.seal(office, records);
  EXPECT_EQ(admission(a, good), "open");
  EXPECT_EQ(admission(a, as_bytes("hello")), "not_a_bundle");
  EXPECT_EQ(admission(a, a.seal(new_key_pair(), records)), "gateway_key_unknown");
  EXPECT_EQ(admission(a, TestDevice{"a"}.seal(office, records)), "device_unknown");
  for (std::size_t size = 1; size < good.size(); ++size)
    EXPECT_EQ(admission(a, ByteView(good).first(size)), "bundle_truncated");
  for (std::size_t at = 0; at < good.size(); ++at) {
    Bytes altered = good;
    altered[at] ^= 1;
    EXPECT_NE(admission(a, altered), "open");
    EXPECT_TRUE(at < kMessageHeaderBytes || admission(a, altered) == "bundle_altered");
  }
  EXPECT_EQ(admission(a, a.bomb(office, 100'000), 200'000), "bundle_too_large sealed");
  EXPECT_EQ(admission(a, a.bomb(office, std::uint64_t{1} << 40), 200'000), "bundle_too_large sealed");
  EXPECT_EQ(admission(a, a.bomb(office, 20 << 20), 200'000), "gateway_busy sealed");
  EXPECT_EQ(admission(a, seal_message(MessageKind::bundle, a.channel(office), as_bytes("junk"))),
            "bundle_malformed sealed");
}

TEST_F(Hub, AnotherDevicesSite_IsRefusedWhereverItAppears) {
  auto records = a.records({"t.x"});
  EXPECT_EQ(admission(a, a.seal(office, records, {"b:1", "a"})), "site_refused sealed");
  EXPECT_EQ(admission(a, a.seal(office, records, {"nobody", "a"})), "site_refused sealed");
  EXPECT_EQ(admission(a, a.seal(office, records, {"a", "b:1"})), "site_refused sealed");
  EXPECT_EQ(admission(a, a.seal(office, records, {"a", "former-name"})), "open");
  for (const char* key : {"seq:b%3A1:EDGE:1:7", "gen:b%3A1:00", "req:b%3A1:s:c:p:1", "msg:b%3A1:id"}) {
    records[0].key = key;
    EXPECT_EQ(admission(a, a.seal(office, records)), "site_refused sealed") << key;
    EXPECT_EQ(admission(b, b.seal(office, records)), "open") << key;
  }
  const auto claimed = [&](const Bytes& bundle) {
    return std::get<RefusedBundle>(authenticator->open(bundle)).claimed_site;
  };
  EXPECT_EQ(claimed(a.seal(office, records)), "b%3A1");
  EXPECT_EQ(claimed(a.seal(office, {}, {"nobody", "a"})), "nobody");
  EXPECT_EQ(claimed(a.seal(office, {}, {"a", "b:1"})), "b:1");
  records[0].key = "msg:b%3A1";
  EXPECT_EQ(admission(a, a.seal(office, records)), "open");
  records[0].key = "h:" + std::string(64, '0');
  EXPECT_EQ(admission(a, a.seal(office, records)), "bundle_malformed sealed");
}

TEST_F(Hub, FormerSite_IsRefusedUntilGranted_AndThenStoredUnderThatSite) {
  start(target_table("one"));
  std::string site;
  targets[0]->script([&](const Delivery& delivery) {
    site = delivery.record->site("gateway");
    return accepted();
  });
  const auto site_of = [&](const Bytes& message) {
    deliver_all(std::get<std::shared_ptr<AuthenticBundle>>(authenticator->open(message)));
    return site;
  };
  const auto old_records = a.records({"t.x"});
  const Bytes former = b.seal(office, old_records, {"b:1", "a"});
  const std::string why = std::get<RefusedBundle>(authenticator->open(former)).why;
  EXPECT_NE(why.find("`b:1 formerly a`"), std::string::npos) << why;
  EXPECT_EQ(site_of(b.seal(office, TestDevice{"image"}.records({"t.x"}), {"b:1", "image"})), "b:1");

  replace_file(directory / "devices", a.line() + b.line() + "b:1 formerly a\n");
  authenticator->refresh(true);
  EXPECT_EQ(site_of(former), "a");
  EXPECT_EQ(site_of(b.seal(office, b.records({"t.x"}))), "b:1");
  EXPECT_EQ(admission(b, b.seal(office, old_records, {"a", "a"})), "site_refused sealed");
  EXPECT_EQ(admission(a, a.seal(office, old_records, {"a", "b:1"})), "site_refused sealed");
}

TEST_F(Hub, OneKeySiteUnderSeveralEnrolledSites_RaisesAnAlertForADay) {
  replace_file(directory / "devices", a.line() + b.line() + "b:1 formerly a\n");
  authenticator->refresh(true);
  SharedKeySites sites;
  const auto note = [&](const TestDevice& device, const std::string& key_site, bool empty, Nanoseconds now) {
    const auto records = empty ? std::vector<DueRecord>() : TestDevice{key_site}.records({"t.x"});
    const auto opened = authenticator->open(device.seal(office, records, {device.site, key_site}));
    sites.note(*std::get<std::shared_ptr<AuthenticBundle>>(opened), *authenticator->devices(), now);
    return sites.alerts(now);
  };
  EXPECT_TRUE(note(a, "image", false, 1h).empty());
  const auto alerts = note(b, "image", false, 2h);
  ASSERT_EQ(alerts.size(), 1u);
  EXPECT_NE(alerts[0].problem.find("a and b:1, send idempotency keys of the same site image"), std::string::npos)
      << alerts[0].problem;
  EXPECT_EQ(sites.alerts(25h).size(), 1u);
  EXPECT_TRUE(sites.alerts(26h).empty());
  EXPECT_TRUE(note(b, "a", false, 30h).empty()) << "a granted backlog";
  EXPECT_EQ(note(b, "a", true, 30h).size(), 1u) << "an old version, which keeps making such keys";
}

TEST_F(Hub, HarmlessDuplicate_ReachesTheDeviceAsDelivered) {
  const Bytes message = a.seal(office, a.records({"t.x", "t.y", "t.z"}));
  const auto opened = std::get<std::shared_ptr<AuthenticBundle>>(authenticator->open(message));
  const Bytes receipt = opened->receipt({harmless_duplicate(), accepted(OutcomeKind::duplicate), harmless_duplicate()});
  EXPECT_EQ(a.verdict(office, message, receipt, 3), "delivered duplicate delivered");
}

TEST_F(Hub, ChangedFilesAreReadOnceSettled_AndUnreadableOnesKeepTheirContent) {
  const Bytes from_a = a.seal(office, {}), from_b = b.seal(office, {});
  replace_file(directory / "devices", "typo\n" + b.line());
  EXPECT_FALSE(authenticator->refresh(false).devices);
  EXPECT_TRUE(authenticator->refresh(false).devices);
  EXPECT_FALSE(authenticator->refresh(false).devices);
  EXPECT_EQ(admission(a, from_a), "device_unknown");

  std::filesystem::remove(directory / "devices");
  replace_file(directory / "office.key", "garbage");
  authenticator->refresh(true);
  EXPECT_EQ(authenticator->alerts().size(), 2u);
  EXPECT_FALSE(authenticator->use_files({directory / "office.key"}, directory / "devices").ok());
  EXPECT_EQ(admission(b, from_b), "open");

  replace_file(directory / "devices", b.line());
  write_key_pair(directory / "office.key", new_key_pair());
  authenticator->refresh(true);
  EXPECT_TRUE(authenticator->alerts().empty());
  EXPECT_EQ(admission(b, from_b), "gateway_key_unknown");
}

TEST_F(Hub, ForbiddenAndUnroutedSubjects_HoldOnlyTheirRecords) {
  start(target_table("one") + target_table("two") + route_table("\"t.1\"", "\"one\"") +
        route_table("\"t.1\", \"t.2\", \"x\"", "\"two\""));
  std::string site;
  targets[0]->script([&](const Delivery& delivery) {
    site = delivery.record->site("gateway");
    return std::nullopt;
  });
  EXPECT_EQ(deliver(a, {"t.1", "x", "t.3", "t.2"}),
            "delivered hold_lane:subject_forbidden hold_lane:gateway_no_route delivered");
  EXPECT_EQ(site, "a");
  EXPECT_EQ(targets[0]->order(), std::vector<std::string>{"seq:a:EDGE:1:7"});
  EXPECT_EQ(targets[1]->order(), std::vector<std::string>{"seq:a:EDGE:4:7"});
  EXPECT_EQ(deliver(a, {}), "");
  const std::vector<std::size_t> places{2, 0};
  EXPECT_EQ(words_of(relay->deliver(bundle(a, a.records({"x", "t.2", "t.1"})), places)),
            "delivered hold_lane:subject_forbidden");
  EXPECT_EQ(targets[1]->order().size(), 1u);
}

TEST_F(Hub, OutcomesOfRequiredTargets_AreCombinedByPrecedence) {
  start(target_table("one") + target_table("two"));
  const std::vector<Outcome> ranked{harmless_duplicate(),
                                    accepted(),
                                    accepted(OutcomeKind::duplicate),
                                    rejected(Reason::oversize, "too large"),
                                    retry("refused"),
                                    hold_lane("no_stream"),
                                    hold_target("disk_full")};
  for (std::size_t one = 0; one < ranked.size(); ++one) {
    for (std::size_t two = 0; two < ranked.size(); ++two) {
      targets[0]->script([&](const Delivery&) { return ranked[one]; });
      targets[1]->script([&](const Delivery&) { return ranked[two]; });
      const auto outcomes = deliver_all(bundle(a, a.records({"t.x"})));
      EXPECT_EQ(words_of(outcomes), words_of({ranked[std::max(one, two)]}));
      EXPECT_EQ(outcomes.at(0).harmless, ranked[std::max(one, two)].harmless);
      EXPECT_EQ(outcomes.at(0).words, ranked[std::max(one, two)].words);
    }
  }
}

std::string split_routes() {
  return target_table("alarms") + target_table("rest") + route_table("\"t.alarm\"", "\"alarms\"") +
         route_table("\">\"", "\"rest\"");
}

TEST_F(Hub, RejectionByTargetOfSomeRoutes_CountsOnceThatTargetAcceptsAnotherRecord) {
  start(split_routes());
  targets[0]->script([](const Delivery&) { return rejected(Reason::rejected, "400"); });
  const auto alarm = bundle(a, a.records({"t.alarm"}));
  for (int round = 0; round < 3; ++round) {
    EXPECT_EQ(words_of(deliver_all(alarm)), "retry:rejected_unproven");
    EXPECT_EQ(deliver(a, {"t.x"}), "delivered");
  }
  targets[0]->script([](const Delivery& delivery) {
    return delivery.record->site("") == "a" ? rejected(Reason::rejected, "400") : accepted();
  });
  EXPECT_EQ(deliver(b, {"t.alarm"}), "delivered");
  for (int round = 0; round < 2; ++round) EXPECT_EQ(deliver_all(alarm).at(0).words, "400");
  EXPECT_EQ(deliver(a, {"t.alarm"}), "retry:rejected_unproven");
}

TEST_F(Hub, FailingTargetOfSomeRoutes_HoldsOnlyTheirLanes) {
  start(split_routes());
  targets[0]->script([](const Delivery&) { return hold_target("disk_full"); });
  EXPECT_EQ(deliver(a, {"t.alarm", "t.x"}), "hold_lane:disk_full delivered");
  ASSERT_TRUE(relay->drain(20s));
  targets[0]->cut_off(true);
  for (int round = 0; round < 20; ++round)
    EXPECT_EQ(deliver(round % 2 == 0 ? a : b, {"t.alarm", "t.x"}), "hold_lane:unreachable delivered");
  relay->stop();
  EXPECT_EQ(deliver(a, {"t.alarm"}), "hold_target:gateway_busy");
}

bool is_route_hold(const Outcome& outcome) {
  return outcome.kind == OutcomeKind::hold_lane && outcome.scope == FailureScope::hub_target &&
         !outcome.partly_delivered;
}

TEST_F(Hub, TargetOfSomeRoutes_ThatRefusesSeveralRecords_HoldsOnlyTheirLanes) {
  start(split_routes());
  for (const Outcome& refusal : {with_detail(retry("server_error"), "HTTP 503"), rejected(Reason::rejected)}) {
    targets[1]->script([refusal](const Delivery&) { return refusal; });
    const auto outcomes = deliver_all(bundle(a, a.records({"t.x", "t.x", "t.y", "t.x"})));
    EXPECT_EQ(outcomes.at(0).kind, OutcomeKind::retry);
    EXPECT_TRUE(outcomes.at(0).scope == FailureScope::hub_target);
    EXPECT_TRUE(std::all_of(outcomes.begin() + 1, outcomes.end(), is_route_hold)) << words_of(outcomes);
    EXPECT_EQ(outcomes.at(3).detail, refusal.detail);
    EXPECT_EQ(outcomes.at(3).hub_faults.at(0).target, "rest");
    targets[1]->script([](const Delivery&) { return accepted(); });
    EXPECT_EQ(deliver(a, {"t.y"}), "delivered");
  }
}

TEST_F(Hub, TargetOfSomeRoutes_ThatRefusesOneRecordAgain_HoldsItsLane_UnlessItHasAcceptedAnother) {
  start(split_routes());
  targets[1]->script(
      [](const Delivery& one) { return one.record->envelope.subject == "t.bad" ? retry("server_error") : accepted(); });
  const auto bad = bundle(a, a.records({"t.bad"}));
  EXPECT_EQ(words_of(deliver_all(bad)), "retry:server_error");
  EXPECT_EQ(deliver(a, {"t.alarm"}), "delivered");
  EXPECT_TRUE(is_route_hold(deliver_all(bad).at(0)));
  EXPECT_EQ(deliver(a, {"t.x"}), "delivered");
  EXPECT_EQ(words_of(deliver_all(bad)), "retry:server_error");
}

TEST_F(Hub, OfferOfParts_ForAFailingTargetOfSomeRoutes_GetsARouteHold) {
  start(split_routes());
  targets[0]->script([](const Delivery&) {
    Outcome hold = hold_target("credentials_refused");
    hold.retry_after = 5min;
    return hold;
  });
  deliver(a, {"t.alarm"});
  const auto table = authenticator->devices();
  const auto answer = [&] { return relay->hold_for(table->devices().front(), "t.alarm").value_or(accepted()); };
  EXPECT_TRUE(eventually([&] { return is_route_hold(answer()); })) << words_of({answer()});
}

TEST_F(Hub, PlainMode_PassesOnRejectionsHoldsAndTimeouts) {
  start(split_routes(), RelayMode::plain);
  for (const Outcome& outcome : {retry("no_answer"), rejected(Reason::rejected), hold_target("disk_full")}) {
    targets[0]->script([outcome](const Delivery&) { return outcome; });
    EXPECT_EQ(deliver(a, {"t.alarm"}), words_of({outcome}));
  }
}

TEST_F(Hub, SubjectThatTimedOut_FailsAtOnce_OnlyForThatDevice) {
  start(target_table("one"));
  targets[0]->script([](const Delivery&) { return hold_lane("no_answer"); });
  EXPECT_EQ(deliver(a, {"t.slow"}), "hold_lane:no_answer");
  targets[0]->script([](const Delivery&) { return accepted(); });
  EXPECT_EQ(deliver(a, {"t.slow"}), "hold_lane:no_answer");
  EXPECT_EQ(deliver(a, {"t.x", "t.slow", "t.x"}), "delivered hold_lane:no_answer delivered");
  EXPECT_EQ(deliver(b, {"t.slow"}), "delivered");
  EXPECT_EQ(targets[0]->delivered_records(), 4u);
  EXPECT_TRUE(relay->drain(20s));
}

TEST(GatewayHeldSubjects, CauseEndsWithItsLastSubject_OrWhenItDoesNotRecur) {
  HeldSubjects held;
  const auto codes = [&](Nanoseconds now) {
    std::string all;
    for (const HoldCause& cause : held.causes(now)) all += std::string(cause.code) + ' ';
    return all;
  };
  for (const KeyId& device : {KeyId{1}, KeyId{2}}) held.note(device, "a", hold_lane("no_stream"), 0s);
  held.note(KeyId{1}, "b", accepted(), 1s);
  held.note(KeyId{1}, "a", hold_target("unreachable"), 1s);
  held.note(KeyId{2}, "a", accepted(), 1s);
  EXPECT_EQ(codes(1s), "no_stream ");
  held.note(KeyId{1}, "a", retry("refused"), 1min);
  EXPECT_EQ(codes(10min), "refused ");
  EXPECT_EQ(codes(11min), "");
  held.note(KeyId{1}, "a", rejected(Reason::oversize), 2min);
  EXPECT_EQ(codes(2min), "");
}

TEST(GatewayLanePauses, GrowToFiveMinutes_AndAreForgotten) {
  LanePauses pauses;
  Nanoseconds now = 1h;
  const auto left = [&] { return pauses.outcome_for({}, "t", now).value_or(Outcome()).retry_after.value_or(0s); };
  pauses.note({}, "t", retry("refused"), now);
  EXPECT_EQ(left(), 0s);
  for (const auto length : {5s, 10s, 20s, 40s, 80s, 160s, 300s, 300s}) {
    for (int record = 0; record < 3; ++record) pauses.note({}, "t", retry("no_answer"), now);
    EXPECT_EQ(left(), length);
    now += length;
    EXPECT_EQ(left(), 0s);
  }
  now += 11min;
  pauses.note({}, "t", hold_lane("not_a_stream"), now);
  EXPECT_EQ(left(), 5s);
}

TEST_F(Hub, UnreportedRecords_AreHeld) {
  start(target_table("one"));
  targets[0]->break_after(1);
  EXPECT_EQ(deliver(a, {"t.x", "t.x"}), "delivered hold_target:unreachable");
  ASSERT_TRUE(relay->drain(20s));
  targets[0]->leave_out(0);
  EXPECT_EQ(deliver(a, {"t.x", "t.x"}), "hold_target:unreported delivered");
}

TEST_F(Hub, HangingOptionalTarget_DelaysNothing_AndItsBacklogIsBounded) {
  start(target_table("one") + target_table("copy", "required = false\nbacklog_records = 4"));
  targets[1]->hang();
  for (int round = 0; round < 5; ++round) EXPECT_EQ(deliver(a, {"t.x", "t.x"}), "delivered delivered");
  EXPECT_EQ(relay->status()[1].queued, 4u);
  EXPECT_EQ(relay->status()[1].dropped, 6u);
  ASSERT_TRUE(eventually([&] { return targets[1]->hanging(); }));
}

TEST_F(Hub, OptionalTarget_LosesOnlyRecordsThatTheDeviceWillNotResend) {
  start(target_table("one") + target_table("copy", "required = false"));
  targets[0]->break_after(1);
  targets[1]->cut_off(true);
  EXPECT_EQ(deliver(a, {"t.x", "t.x"}), "delivered hold_target:unreachable");
  ASSERT_TRUE(relay->drain(kPatience));
  EXPECT_EQ(relay->missed().at("copy"), 1u);
  EXPECT_EQ(relay->status()[1].dropped, 1u);
}

TEST_F(Hub, SlowJoinAtAnOptionalTarget_IsMissedOnlyIfItFails) {
  start(target_table("one") + target_table("copy", "required = false"));
  for (const bool fails : {false, true}) {
    targets[1]->script([fails, attempts = std::make_shared<int>(0)](const Delivery&) {
      if (++*attempts <= 3) return retry("join_in_progress");
      return fails ? retry("pieces_missing") : accepted();
    });
    EXPECT_EQ(deliver(a, {"t.x"}), "delivered");
    ASSERT_TRUE(relay->drain(kPatience));
    EXPECT_EQ(relay->status()[1].delivered, 1U);
    EXPECT_EQ(relay->missed().at("copy"), fails ? 1U : 0U);
  }
}

TEST_F(Hub, Stop_HoldsWhatHasNoOutcome) {
  start(target_table("one"));
  targets[0]->hang();
  auto first = submit(a, {"t.x"});
  ASSERT_TRUE(eventually([&] { return targets[0]->hanging(); }));
  auto second = submit(b, {"t.x"});
  relay->stop();
  EXPECT_EQ(first.get(), "hold_target:gateway_busy");
  EXPECT_EQ(second.get(), "hold_target:gateway_busy");
  EXPECT_EQ(deliver(a, {"t.x"}), "hold_target:gateway_busy");
  EXPECT_TRUE(relay->stopped_within(20s));
}

TEST_F(Hub, TargetThatIsDown_IsNotCalledForEachBundle_AndRecovers) {
  start(target_table("one"));
  targets[0]->cut_off(true);
  for (int round = 0; round < 200; ++round)
    ASSERT_EQ(deliver(round % 2 == 0 ? a : b, {"t.x"}), "hold_target:unreachable");
  EXPECT_LT(targets[0]->deliveries(), 40u);
  EXPECT_STREQ(relay->status()[0].code, "unreachable");
  targets[0]->cut_off(false);
  EXPECT_TRUE(eventually([&] { return deliver(a, {"t.x"}) == "delivered"; }));
  EXPECT_STREQ(relay->status()[0].code, "");
}

TEST_F(Hub, DeviceThatBreaksTheTarget_DoesNotPauseItForOthers) {
  start(target_table("one"));
  for (int round = 0; round < 8; ++round) {
    targets[0]->break_after(0);
    ASSERT_EQ(deliver(a, {"t.x"}), "hold_target:unreachable");
    ASSERT_TRUE(relay->drain(20s));
  }
  EXPECT_EQ(deliver(b, {"t.x"}), "delivered");
}

TEST_F(Hub, LargeBundles_KeepTheirOrderAcrossWindows) {
  start(target_table("one", "window = 64"));
  targets[0]->ask_for_more();
  const std::vector<std::string> subjects(9000, "t.x");
  auto first = submit(a, subjects), second = submit(a, subjects);
  EXPECT_EQ(first.get(), words_of(std::vector<Outcome>(9000)));
  EXPECT_EQ(second.get(), words_of(std::vector<Outcome>(9000)));
  const auto order = targets[0]->order();
  for (std::size_t index = 0; index < order.size(); ++index)
    ASSERT_EQ(order[index], fmt::format("seq:a:EDGE:{}:7", index + 1));
  EXPECT_LE(targets[0]->deliveries(), 3u);
}

TEST_F(Hub, WhileOneTargetHangs_FurtherBundlesOfThatDeviceAreAnswered) {
  start(split_routes());
  targets[1]->hang();
  const auto photo = submit(a, {"t.photo"});
  ASSERT_TRUE(eventually([&] { return targets[1]->hanging(); }));
  for (int alarm = 0; alarm < 3; ++alarm) EXPECT_EQ(deliver(a, {"t.alarm"}), "delivered");
  EXPECT_EQ(photo.wait_for(0s), std::future_status::timeout);
}

TEST_F(Hub, SilentTargetOfSomeRoutes_DelaysNoReceipt_KeepsFewBundles_AndItsLateConfirmationCounts) {
  start(split_routes());
  std::promise<void> released;
  targets[1]->script([gate = released.get_future().share()](const Delivery&) {
    gate.wait_for(60s);
    return std::nullopt;
  });
  const auto mixed = bundle(a, a.records({"t.x", "t.alarm"}));
  const std::vector<Outcome> outcomes = deliver_all(mixed);
  ASSERT_EQ(words_of(outcomes), "hold_lane:no_answer delivered");
  EXPECT_EQ(outcomes.at(0).hub_faults.at(0).target, "rest");
  EXPECT_STREQ(relay->status()[1].holds.at(0).code, "no_answer");
  const std::vector<std::size_t> first{0};
  for (int repeat = 0; repeat < 3; ++repeat) EXPECT_TRUE(is_route_hold(relay->deliver(mixed, first).at(0)));
  EXPECT_EQ(relay->status()[1].queued, 1u) << "a repeat is not queued behind its original";

  for (int round = 0; round < 10; ++round) {
    std::vector<DueRecord> records = a.records({"t.x"});
    records[0].priority = kNormalPriority;
    records[0].envelope.payload.resize(900'000);
    EXPECT_TRUE(is_route_hold(deliver_all(bundle(a, records)).at(0)));
  }
  EXPECT_LE(relay->status()[1].queued, 6u);

  released.set_value();
  ASSERT_TRUE(relay->drain(20s));
  const std::size_t stored = targets[1]->order().size();
  targets[1]->hang();
  EXPECT_TRUE(is_accepted(relay->deliver(mixed, first).at(0)));
  EXPECT_EQ(targets[1]->order().size(), stored);
  EXPECT_TRUE(relay->status()[1].holds.empty());
}

TEST_F(Hub, EarlyReceipt_DoesNotBlameTheSilentTargetForTheErrorOfAnother) {
  const SharedRecords::Targets memories{std::make_shared<TargetMemory>("all"), std::make_shared<TargetMemory>("some")};
  const std::vector<std::size_t> places{0};
  SharedRecords shared(bundle(a, a.records({"t.x"})), places, memories);
  ASSERT_TRUE(shared.await(0, 0, false) && shared.await(0, 1, true));
  std::vector<Outcome> outcomes{with_detail(retry("server_error"), "HTTP 503")};
  shared.note(0, 0, outcomes[0]);
  shared.conclude(outcomes);
  EXPECT_EQ(words_of(outcomes) + ' ' + outcomes[0].detail, "retry:server_error HTTP 503");
  EXPECT_TRUE(shared.is_unfinished(0, 1));
  shared.note(0, 1, retry("no_answer"));
  EXPECT_FALSE(shared.is_unfinished(0, 1)) << "the next repeat is a new attempt";
}

TEST(GatewayTargetMemory, TargetThatRespondsLate_IsSlowInsteadOfUnresponsive_UntilATimeout) {
  for (const bool is_joined : {false, true}) {
    TargetMemory memory("api");
    Nanoseconds now = 1h;
    const auto is_unresponsive_after = [&](Nanoseconds wait) {
      is_joined ? memory.note_large_request(1000, now) : memory.note_request(now);
      return memory.is_unresponsive(is_joined, now += wait);
    };
    const auto respond = [&] {
      memory.note_latency(is_joined, now);
      memory.note_response(false, now);
      memory.note_large_response(false, now);
    };
    EXPECT_FALSE(is_unresponsive_after(7s));
    respond();
    EXPECT_TRUE(is_unresponsive_after(20s));
    respond();
    for (int round = 0; round < 200; ++round) {
      ASSERT_FALSE(is_unresponsive_after(30s));
      respond();
    }
    EXPECT_FALSE(is_unresponsive_after(60s));
    memory.note_timeout();
    EXPECT_TRUE(is_unresponsive_after(0s));
    respond();
    EXPECT_TRUE(is_unresponsive_after(20s)) << "the end of an outage is no late response";
  }
}

TEST(GatewayTargetMemory, TargetWithoutAResponseForHalfAMinute_IsHung_AlsoAcrossTimeouts) {
  TargetMemory memory("api");
  memory.note_request(1h);
  memory.note_timeout();
  memory.note_request(1h + 20s);
  EXPECT_FALSE(memory.is_hung(1h + 29s));
  EXPECT_TRUE(memory.is_hung(1h + 30s));
  memory.note_response(true, 1h + 30s);
  EXPECT_FALSE(memory.is_hung(1h + 31s));
}

TEST_F(Hub, UrgentRecord_PassesTheWaitingRecordsOfItsDevice) {
  start(target_table("one", "window = 4"));
  std::promise<void> entered, released;
  targets[0]->script([&, first = true](const Delivery&) mutable {
    if (std::exchange(first, false)) {
      entered.set_value();
      released.get_future().wait();
    }
    return std::nullopt;
  });
  std::vector<DueRecord> photos = a.records(std::vector<std::string>(20, "t.photo"));
  std::vector<DueRecord> mixed = a.records({"t.photo", "t.alarm"});
  for (DueRecord& photo : photos) photo.priority = kNormalPriority;
  mixed[0].priority = kNormalPriority;
  relay->submit(bundle(a, photos), [](const std::vector<Outcome>&) {});
  entered.get_future().wait();
  relay->submit(bundle(a, mixed), [](const std::vector<Outcome>&) {});
  released.set_value();
  ASSERT_TRUE(relay->drain(20s));
  const auto order = targets[0]->order();
  ASSERT_EQ(order.size(), 22u);
  EXPECT_EQ(order[2], mixed[1].key) << "right after the two that were in the window";
  EXPECT_EQ(order.back(), mixed[0].key);
}

TEST_F(Hub, PlainMode_GivesUpAFailingTarget_ForOneDeviceAndThenForAll) {
  TestDevice c{"c"}, d{"d"};
  replace_file(directory / "devices", a.line() + b.line() + c.line() + d.line());
  authenticator->refresh(true);
  start(split_routes(), RelayMode::plain);
  targets[0]->cut_off(true);
  const auto attempts_for = [&](TestDevice& device) {
    const std::size_t before = targets[0]->deliveries();
    for (int round = 0; round < 5; ++round)
      EXPECT_EQ(deliver(device, {"t.alarm", "t.x"}), "hold_target:unreachable delivered");
    return targets[0]->deliveries() - before;
  };
  EXPECT_EQ(attempts_for(a), 3u);
  EXPECT_TRUE(relay->status()[0].skipped);
  EXPECT_EQ(attempts_for(b), 1u);
  EXPECT_EQ(attempts_for(c), 1u);
  EXPECT_EQ(attempts_for(d), 0u);
  EXPECT_FALSE(relay->status()[1].skipped);
}

TEST_F(Hub, TargetThatHasARecord_IsSkippedForThatRecordAlone_UntilItIsSettled) {
  start(target_table("one") + target_table("two"));
  targets[1]->cut_off(true);
  std::vector<DueRecord> records = a.records({"t.x"});
  for (int round = 0; round < 3; ++round) {
    const Outcome outcome = deliver_all(bundle(a, records)).at(0);
    ASSERT_TRUE(outcome.partly_delivered) << words_of({outcome});
    EXPECT_EQ(outcome.hub_faults, (std::vector<HubFault>{{"two", "unreachable"}}));
  }
  EXPECT_EQ(targets[0]->delivered_records(), 1u);

  targets[1]->cut_off(false);
  EXPECT_EQ(words_of(deliver_all(bundle(a, records))), "delivered");
  EXPECT_EQ(targets[0]->delivered_records(), 1u);
  EXPECT_EQ(words_of(deliver_all(bundle(a, records))), "duplicate");
  EXPECT_EQ(targets[0]->delivered_records(), 2u);

  records = a.records({"t.x"});
  targets[1]->script([](const Delivery&) { return retry("refused"); });
  ASSERT_TRUE(deliver_all(bundle(a, records)).at(0).partly_delivered);
  targets[1]->script({});
  records[0].envelope.payload.push_back('!');
  EXPECT_EQ(words_of(deliver_all(bundle(a, records))), "rejected") << "the first target has other content";
}

TEST_F(Hub, SilentTarget_IsNotAwaitedForARecordThatAnotherHas_AndItsLateResponseCounts) {
  const auto opened = bundle(a, a.records({"t.x"}));
  const SharedRecords::Targets memories{std::make_shared<TargetMemory>("quick"),
                                        std::make_shared<TargetMemory>("slow")};
  const std::vector<std::size_t> places{0};
  auto shared = std::make_unique<SharedRecords>(opened, places, memories);
  ASSERT_TRUE(shared->await(0, 0, false) && shared->await(0, 1, false));
  std::vector<std::string> answers;
  const auto done = [&](const std::vector<Outcome>& outcomes) { answers.push_back(words_of(outcomes)); };
  RelayJob job({harmless_duplicate()}, {2}, done, std::move(shared));
  for (const auto& memory : memories) memory->note_request(1h);
  EXPECT_FALSE(job.answer_if_only_silent_remain(2h)) << "no target has it";
  job.report(0, accepted(), 0);
  EXPECT_FALSE(job.answer_if_only_silent_remain(1h + 7s));
  EXPECT_TRUE(job.answer_if_only_silent_remain(1h + 8s));
  job.report(0, accepted(), 1);
  EXPECT_EQ(answers, std::vector<std::string>{"retry:no_answer"});
  SharedRecords again(opened, places, memories);
  EXPECT_FALSE(again.await(0, 0, false) || again.await(0, 1, false));
}

TEST_F(Hub, RecordFromParts_HasTimeForItsSize_BeforeItsTargetCountsAsSilent) {
  const auto photo = std::make_shared<AuthenticBundle>(*bundle(a, a.records({"t.x"})));
  photo->is_joined = true;
  const auto slow = std::make_shared<TargetMemory>("slow");
  const std::vector<std::size_t> places{0};
  SharedRecords shared(photo, places, {std::make_shared<TargetMemory>("quick"), slow});
  ASSERT_TRUE(shared.await(0, 0, false) && shared.await(0, 1, false));
  shared.note(0, 0, accepted());
  slow->note_large_request(100 * TargetMemory::kSlowestRate, 1h);
  EXPECT_FALSE(slow->is_silent(2h));
  slow->note_request(1h);
  EXPECT_FALSE(shared.awaits_only_silent(1h + 107s)) << "although a reading waits behind it";
  EXPECT_TRUE(shared.awaits_only_silent(1h + 108s));
  slow->note_large_request(100 * TargetMemory::kSlowestRate, 1h + 109s);
  EXPECT_TRUE(slow->is_overdue(1h + 109s));
  slow->note_large_response(false, 1h + 110s);
  EXPECT_FALSE(slow->is_overdue(2h));
}

TEST_F(Hub, RecordThatWasUnfinishedAtItsReceipt_GetsThatDeliverysOutcome_UnlessItIsAnOldFailure) {
  start(target_table("one"));
  const auto ignore = [](const std::vector<Outcome>&) {};
  for (const bool is_in_time : {true, false}) {
    for (const Outcome& outcome : {accepted(), rejected(Reason::rejected, "bad"), retry("server_error")}) {
      std::promise<void> released;
      targets[0]->script([outcome, gate = released.get_future().share()](const Delivery&) {
        gate.wait();
        return outcome;
      });
      const std::vector<DueRecord> records = a.records({"t.x"});
      const std::size_t before = targets[0]->delivered_records();
      EXPECT_EQ(words_of(relay->submit(bundle(a, records), ignore)().value_or(std::vector<Outcome>())),
                "retry:in_progress");
      std::string repeated;
      const auto repeat = [&] {
        return relay->submit(bundle(a, records), [&](const std::vector<Outcome>& got) { repeated = words_of(got); });
      };
      if (is_in_time) {
        EXPECT_EQ(words_of(repeat()().value_or(std::vector<Outcome>())), "retry:in_progress");
      }
      released.set_value();
      ASSERT_TRUE(relay->drain(60s));
      if (!is_in_time) repeat();
      ASSERT_TRUE(relay->drain(60s));
      EXPECT_EQ(repeated, words_of({outcome}));
      EXPECT_EQ(targets[0]->delivered_records() - before, is_in_time || outcome.kind != OutcomeKind::retry ? 1U : 2U);
    }
  }
}

TEST_F(Hub, LateOutcome_IsNotThatOfOtherContent_AndIsAwaitedEvenIfTargetsAreSilent) {
  std::vector<DueRecord> records = a.records({"t.x"});
  const auto first = bundle(a, records);
  LateOutcomes outcomes;
  const std::shared_ptr<LateOutcome> late = outcomes.add(*first, first->content.records[0]);
  EXPECT_EQ(outcomes.find(*first, first->content.records[0]), late);
  records[0].envelope.payload.push_back('!');
  const auto other = bundle(a, records);
  EXPECT_EQ(outcomes.find(*other, other->content.records[0]), nullptr);

  const std::vector<std::size_t> places{0};
  std::string answer;
  const auto job = std::make_shared<RelayJob>(
      std::vector{harmless_duplicate()}, std::vector<std::size_t>{1},
      [&](const std::vector<Outcome>& got) { answer = words_of(got); },
      std::make_unique<SharedRecords>(first, places, SharedRecords::Targets{std::make_shared<TargetMemory>("one")}));
  job->follow(0, *late);
  EXPECT_FALSE(job->answer_if_only_silent_remain(2h));
  late->set(retry("no_answer"));
  EXPECT_EQ(answer, "retry:no_answer");
}

TEST_F(Hub, RejectionThatAReceiptMayHaveCarried_IsNotRepeatedAfterOtherRecordsOfItsDevice) {
  const auto sent = bundle(a, a.records({"t.x"}));
  for (const TestDevice* sender : {&a, &b}) {
    LateOutcomes outcomes;
    outcomes.add(*sent, sent->content.records[0])->set(rejected(Reason::rejected));
    outcomes.note_delivery(sender->key.public_key().id());
    EXPECT_EQ(outcomes.find(*sent, sent->content.records[0]) == nullptr, sender == &a);
  }
}

TEST_F(Hub, Questions_AreAnsweredWithoutADelivery_AndAWorkingTargetIsEnough) {
  start(target_table("one") + target_table("two") + route_table("\"t.one\"", "\"one\"") +
        route_table("\"t.both\"", "\"one\", \"two\""));
  const auto table = authenticator->devices();
  const auto hold_for = [&](const char* subject) {
    return words_of({relay->hold_for(table->devices().front(), subject).value_or(accepted())});
  };
  EXPECT_EQ(hold_for("x"), "hold_lane:subject_forbidden");
  EXPECT_EQ(hold_for("t.other"), "hold_lane:gateway_no_route");
  EXPECT_EQ(hold_for("t.one"), "delivered");
  targets[0]->cut_off(true);
  deliver(a, {"t.one"});
  ASSERT_TRUE(eventually([&] { return hold_for("t.one") == "hold_target:unreachable"; }));
  EXPECT_EQ(hold_for("t.both"), "delivered");
  EXPECT_FALSE(relay->outage());
  targets[1]->cut_off(true);
  deliver(a, {"t.both"});
  ASSERT_TRUE(eventually([&] { return relay->outage().has_value(); }));
  const std::size_t deliveries = targets[0]->deliveries();
  targets[0]->cut_off(false);
  EXPECT_TRUE(eventually([&] { return !relay->outage() && hold_for("t.one") == "delivered"; }));
  EXPECT_EQ(targets[0]->deliveries(), deliveries);
}

// Its contact fails with the code that the test sets.
class TargetWithContactCode : public ScriptedTarget {
 public:
  Result<void> contact() override { return coded_error(ErrorKind::unavailable, code, "table b"); }
  std::atomic<const char*> code{"unreachable"};
};

TEST_F(Hub, MissingTableAtAContact_IsReported_ButHoldsNoDevice_EvenAfterAnOutage) {
  const auto loaded = parse_gateway_config(kSection + target_table("one"));
  for (const bool was_down : {false, true}) {
    TargetWithContactCode* target = nullptr;
    relay = std::make_unique<Relay>(loaded.config, RelayMode::live, [&](const TargetConfig&) {
      auto made = std::make_unique<TargetWithContactCode>();
      if (!was_down) made->code = "no_table";
      target = made.get();
      return made;
    });
    const auto shows = [&](std::string_view code) {
      return eventually([&] { return relay->status().at(0).code == code; });
    };
    if (was_down) {
      ASSERT_TRUE(shows("unreachable"));
      EXPECT_TRUE(relay->outage().has_value());
      target->code = "no_table";
    }
    ASSERT_TRUE(shows("no_table"));
    EXPECT_FALSE(relay->outage().has_value());
    EXPECT_FALSE(relay->hold_for(authenticator->devices()->devices().front(), "t.x").has_value());
    EXPECT_EQ(deliver(a, {"t.x"}), "delivered");
  }
}

TEST(GatewayTargetGate, OpensAfterAWait_IfContactsDoNotShowTheFault_OrAreWrong) {
  TargetGate gate;
  Nanoseconds now = 1h;
  gate.note_failure(hold_target("unreachable"), false, now);
  EXPECT_FALSE(gate.hold(now)) << "one device's record may have broken the connection";
  gate.note_success();
  for (const auto wait : {1s, 2s, 4s, 8s, 16s, 30s, 30s}) {
    gate.note_failure(hold_target("credentials_refused"), true, now);
    gate.note_contact();
    EXPECT_TRUE(gate.hold(now + wait - 1ms));
    now += wait;
    EXPECT_FALSE(gate.hold(now));
  }
  gate.note_failed_contact(hold_target("unreachable"), now);
  gate.note_failed_contact(hold_target("unreachable"), now + 14min);
  EXPECT_TRUE(gate.hold(now + 14min));
  EXPECT_FALSE(gate.hold(now + 15min));
}

TEST_F(Hub, Reconfiguration_HoldsWhatTheOldTargetHasNotConfirmed_AndOnlyThenStartsItsSuccessor) {
  start(target_table("one"));
  targets[0]->hang();
  auto open = submit(a, {"t.x"});
  ASSERT_TRUE(eventually([&] { return targets[0]->hanging(); }));
  const auto next = parse_gateway_config(kSection + target_table("one") + target_table("two"));
  auto reconfigured = std::async(std::launch::async, [&] { relay->reconfigure(next.config, {}, 300ms); });
  ASSERT_TRUE(eventually([&] { return relay->status().size() == 2; }));
  EXPECT_EQ(deliver(b, {"t.x"}), "delivered");
  ASSERT_EQ(open.wait_for(0s), std::future_status::ready);
  EXPECT_EQ(open.get(), "hold_target:gateway_busy");
  reconfigured.get();
  EXPECT_EQ(targets[1]->order(), targets[2]->order());
}

class LateHub : public Hub {
 protected:
  // The target responds only after the device has been told to retry.
  void respond_late(const std::shared_ptr<const AuthenticBundle>& sent, const Outcome& outcome) {
    const auto told = std::make_shared<std::promise<void>>(), done = std::make_shared<std::promise<void>>();
    targets[0]->script([outcome, was_told = told->get_future().share()](const Delivery&) {
      was_told.wait();
      return outcome;
    });
    auto finished = done->get_future();
    EXPECT_TRUE(relay->submit(sent, [done](const std::vector<Outcome>&) { done->set_value(); })().has_value());
    told->set_value();
    finished.wait();
    targets[0]->script([](const Delivery&) { return accepted(); });
  }
};

TEST_F(LateHub, LateRejection_ReachesTheDeviceOnce) {
  start(target_table("one"));
  const auto sent = bundle(a, a.records({"t.x"}));
  respond_late(sent, rejected(Reason::rejected));
  EXPECT_EQ(deliver_all(sent).at(0).kind, OutcomeKind::rejected);
  EXPECT_EQ(deliver_all(sent).at(0).kind, OutcomeKind::delivered);
}

TEST_F(LateHub, LateAcceptance_ConfirmsNothingForATargetThatAReloadAdds) {
  start(target_table("one"));
  const auto sent = bundle(a, a.records({"t.x"}));
  respond_late(sent, accepted());
  relay->reconfigure(parse_gateway_config(kSection + target_table("one") + target_table("two")).config, {"one"}, 0s);
  EXPECT_TRUE(is_accepted(deliver_all(sent).at(0)));
  EXPECT_EQ(targets[1]->order().size(), 1U);
}

TEST(GatewaySocket, FollowsFromTheFile_HoweverLongItsPathIs) {
  EXPECT_EQ(default_gateway_socket("/etc/holdfast/gateway.toml"), "/run/holdfast-gateway/control.sock");
  EXPECT_NE(default_gateway_socket("/etc/a/gateway.toml"), default_gateway_socket("/etc/b/gateway.toml"));
  const TemporaryDirectory directory;
  const std::string deep = directory / std::string(150, 'd');
  std::filesystem::create_directory(deep);
  const std::string socket = default_gateway_socket(deep + "/./gateway.toml");
  const auto listening = listen_at(socket);
  ASSERT_TRUE(listening.ok()) << listening.error().text;
  const Descriptor owned(*listening);
  EXPECT_TRUE(std::filesystem::is_socket(deep + "/gateway.toml.sock"));
}

class HubWindow : public Hub {
 protected:
  // The string gets the bundle's outcomes.
  const std::string& add(const TestDevice& device, const std::vector<DueRecord>& records, bool urgent = false) {
    std::string& result = results.emplace_back();
    const auto done = [&result](const std::vector<Outcome>& outcomes) { result = words_of(outcomes); };
    const std::vector<Outcome> neutral(records.size(), harmless_duplicate());
    RelayWork work{bundle(device, records),
                   std::make_shared<RelayJob>(neutral, std::vector<std::size_t>(records.size(), 1), done),
                   {},
                   urgent};
    for (std::size_t place = 0; place < records.size(); ++place) work.items.push_back({place, place});
    last = work.bundle;
    window.add(std::make_shared<RelayWork>(std::move(work)));
    return result;
  }

  std::deque<std::string> results;
  std::weak_ptr<const AuthenticBundle> last;
  LanePauses pauses;
  RelayWindow window{8, 1 << 20, [](const RelayWork&, const RelayWork::Item&, Outcome&) {}, pauses};
};

TEST_F(HubWindow, SlowDeviceLeavesRoom_AndOtherBundlesFinishAndAreFreed) {
  const std::string& slow = add(a, a.records(std::vector<std::string>(100, "t.slow")));
  EXPECT_EQ(window.grow(0s).size(), 4u);
  const std::string& quick = add(b, b.records({"x", "x"}));
  ASSERT_EQ(window.grow(1s).size(), 6u);
  window.report(5, accepted());
  window.report(4, retry("refused"));
  EXPECT_EQ(quick, "retry:refused delivered");
  EXPECT_EQ(slow, "");
  window.grow(2s);
  EXPECT_TRUE(last.expired());

  add(b, b.records({"x"}));
  EXPECT_EQ(window.grow(1min).size(), 7u) << "however long the slow records stay open";
}

TEST_F(HubWindow, UrgentRecord_JoinsACallThatHasUsedUpItsPlaces_IfASlowRecordKeepsItOpen) {
  add(a, a.records({"t.slow"}));
  add(b, b.records(std::vector<std::string>(16384, "x")));
  std::size_t reported = 1;
  while (window.grow(0s).size() > reported) window.report(reported++, accepted());
  ASSERT_EQ(reported, 16384u);
  add(b, b.records({"alarm"}), true);
  EXPECT_EQ(window.grow(1s).size(), reported);
  const auto grown = window.grow(40s);
  ASSERT_EQ(grown.size(), reported + 1);
  EXPECT_EQ(grown.back().record->envelope.subject, "alarm");
}

TEST_F(HubWindow, UrgentRecord_NeedsNoneOfItsDevicesShare) {
  add(a, a.records(std::vector<std::string>(100, "t.slow")));
  EXPECT_EQ(window.grow(0s).size(), 4u);
  const std::string& alarm = add(a, a.records({"t.alarm"}), true);
  ASSERT_EQ(window.grow(1s).size(), 5u);
  window.report(4, accepted());
  EXPECT_EQ(alarm, "delivered");
}

TEST_F(HubWindow, RepeatedKey_WaitsForTheFirstOutcome) {
  const auto records = a.records({"t.x"});
  add(a, records);
  add(a, records);
  EXPECT_EQ(window.grow(0s).size(), 1u);
  window.report(0, accepted());
  EXPECT_EQ(window.grow(0s).size(), 2u);
}

TEST(GatewayMemory, DeviceGetsAtMostWhatItLeavesFree) {
  MemoryBudget budget(100);
  {
    std::deque<MemoryBudget::Lease> leases;
    for (int bundle = 0; bundle < 5; ++bundle) EXPECT_TRUE(leases.emplace_back(budget, KeyId{1}).resize(10));
    EXPECT_FALSE(leases.emplace_back(budget, KeyId{1}).resize(10));
    EXPECT_FALSE(leases.emplace_back(budget, KeyId{2}).resize(51));
    EXPECT_TRUE(leases.back().resize(50));
    EXPECT_TRUE(leases.front().resize(5));
    EXPECT_EQ(budget.used(), 95u);
  }
  EXPECT_EQ(budget.used(), 0u);
}

TEST(GatewayMemory, DeviceWithALargeBundle_HasABoundedReserveForSmallOnes) {
  MemoryBudget budget(kGatewayMemoryBytes);
  std::deque<MemoryBudget::Lease> leases;
  ASSERT_TRUE(leases.emplace_back(budget, KeyId{1}).resize(kGatewayMemoryBytes / 2));
  for (int bundle = 0; bundle < 256; ++bundle) ASSERT_TRUE(leases.emplace_back(budget, KeyId{1}).resize(1024));
  EXPECT_FALSE(leases.emplace_back(budget, KeyId{1}).resize(1024));
  EXPECT_TRUE(leases[1].resize(0));
  EXPECT_TRUE(leases.back().resize(1024));
}

TEST(GatewayMemory, BundlesAndUploads_HaveACommonLimit) {
  const auto uploads = std::make_shared<BodyMemory>();
  MemoryBudget budget(kGatewayMemoryBytes, uploads);
  EXPECT_EQ(uploads->expanded, kLeastBundleBytes);
  uploads->received = kBundleAndUploadBytes - kLeastBundleBytes;
  MemoryBudget::Lease lease(budget, KeyId{1});
  EXPECT_EQ(lease.limit(), kLeastBundleBytes);
  uploads->received = kBundleAndUploadBytes - kGatewayMemoryBytes;
  ASSERT_TRUE(lease.resize(kGatewayMemoryBytes));
  EXPECT_EQ(uploads->received + uploads->expanded, kBundleAndUploadBytes);
}

TEST(GatewayQueue, DevicesTakeTurns_InTheirOwnOrder) {
  BundleQueue queue;
  for (const std::uint64_t request : {11, 12, 13, 21})
    queue.add({request, KeyId{static_cast<std::uint8_t>(request / 10)}, {}, nullptr});
  queue.close();
  std::vector<std::uint64_t> order;
  while (const auto taken = queue.take()) order.push_back(taken->request);
  EXPECT_EQ(order, (std::vector<std::uint64_t>{11, 21, 12, 13}));
}

TEST(GatewayReplies, GoOnlyToInboxes) {
  for (const char* subject : {"_INBOX.abc.1", "_INBOX_truck7.abc", "_R_.abc.def"})
    EXPECT_TRUE(is_inbox_subject(subject)) << subject;
  for (const char* subject : {"", "telemetry.a", "$JS.API.STREAM.PURGE.HUB", "$KV.holdfast_fleet.a", "_INBOX.>"})
    EXPECT_FALSE(is_inbox_subject(subject)) << subject;
}

}  // namespace
}  // namespace holdfast

// Checks that the state which each release kept beside its records is still honoured (tests/fixtures/README.md).
#include <fmt/format.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <map>

#include "crypto/digest.h"
#include "crypto/text.h"
#include "tests/integration/released/released_fixture.h"
#include "tests/support/mosquitto.h"
#include "tests/support/net/free_port.h"
#include "tests/support/net/mqtt_socket.h"

namespace holdfast {
namespace {

namespace fs = std::filesystem;
using Texts = std::map<std::string, std::string>;

constexpr std::uint64_t kQueuedForApi = 9;
constexpr std::uint64_t kFileOfParts = std::uint64_t{64} << 10;

std::string large_payload() {
  return numbered_lines(13'300);
}

PayloadsByKey with_prefix(PayloadsByKey all, const std::string& prefix) {
  std::erase_if(all, [&](const auto& record) { return !record.first.starts_with(prefix); });
  return all;
}

// One field of each entry, by its site.
Texts by_site(const Json& entries, const char* field) {
  Texts found;
  for (const Json& entry : entries.list()) found[entry["site"].text()] = entry[field].text();
  return found;
}

class ReleasedState : public ReleasedFixture {
 protected:
  void SetUp() override {
    ASSERT_NO_FATAL_FAILURE(unpack("state"));
    configure("");
    configure_gateway(hub.target("hub"));
  }

  // Each test adds the source that it needs. The closed uplink keeps `api` and `spare` waiting.
  void configure(const std::string& source, const std::string& site = "test", const std::string& open = "radio",
                 const std::string& closed = "satellite") {
    std::string tables = fmt::format(
        "{}\n[[source]]\nname = \"in\"\ntype = \"http\"\nlisten = \"127.0.0.1:{}\"\n"
        "[[uplink]]\nname = \"{}\"\n[[uplink]]\nname = \"{}\"\n"
        "[[target]]\nname = \"office\"\ntype = \"gateway\"\ngateway_key = \"{}\"\nkey_file = \"{}\"\n"
        "compress = false\n",
        source, free_port(), open, closed, path("office.key.pub"), path("device.key"));
    for (const auto& [name, receiver] : {std::pair{"api", &api}, {"spare", &spare}})
      tables += fmt::format("[[target]]\nname = \"{}\"\ntype = \"http\"\nurl = \"{}\"\nuplinks = [\"{}\"]\n", name,
                            receiver->url(), closed);
    box.configure({.tables = tables + route({"large"}, {"office"}) + route({"unused"}, {"spare"}) +
                             route({"files.camera", "pump", "kept.>", "removed.>"}, {"api"}),
                   .spool = kFixtureJournal,
                   .site = site});
  }
  std::string camera() const {
    return fmt::format("[[source]]\nname = \"camera\"\ntype = \"directory\"\ndirectory = \"{}\"\n", path("drop"));
  }
  static std::string subscriber(const Mosquitto& broker) {
    return fmt::format("[[source]]\nname = \"broker\"\ntype = \"mqtt\"\nurl = \"{}\"\ntopics = [\"kept/#\"]\n",
                       broker.url());
  }

  // The one that the test has added.
  Json source() { return box.status()["sources"].list().at(0); }
  bool source_counts(const char* field, std::uint64_t count) {
    return eventually([&] { return source()[field].count() == count; });
  }
  bool raises(const std::string& code, const std::string& words) {
    return eventually([&] {
      const Json status = box.status();
      return std::ranges::any_of(status["attention"].list(), [&](const Json& alert) {
        return alert["code"].text() == code && json_text(alert).find(words) != std::string::npos;
      });
    });
  }
  // Opens the uplink, and returns what `api` gets until only records for the sticks are left.
  PayloadsByKey drain() {
    EXPECT_EQ(box.command({"uplink", "open", "satellite"}).code, 0);
    const auto has_drained = [&] {
      const Json target = box.target("api");
      return target["delivered"].count() + target["duplicates"].count() + target["rejected"].count() >= kQueuedForApi &&
             box.status()["backlog"]["records"].count() == box.target("office")["waiting_records"].count();
    };
    EXPECT_TRUE(eventually(has_drained)) << json_text(box.status());
    return api.take();
  }
  // As if the sticks were lost, and so independent of `resend_after`. The limit is below the record's size.
  std::uint64_t part_bytes_loaded_again(const std::string& stick) const {
    const ProgramAnswer answer =
        box.command({"carry", "load", path(stick), "--again", "--max-size", "100KiB", "--json"});
    return json_of(answer)["loaded_part_bytes"].count();
  }
  Texts files_in(const std::string& directory) const {
    Texts files;
    for (const auto& entry : fs::recursive_directory_iterator(path(directory))) {
      if (entry.is_regular_file()) files[entry.path().string()] = file_text(entry.path().string());
    }
    return files;
  }

  Receiver spare;
};

// The subscriber's session, as a broker would have kept it.
void create_session(const Mosquitto& broker) {
  const ProgramAnswer answer =
      run_program({"mosquitto_sub", "-h", "127.0.0.1", "-p", std::to_string(broker.port()), "-i",
                   "holdfast-test-broker", "-c", "-E", "-q", "1", "-t", "kept/#", "-t", "removed/#"});
  ASSERT_EQ(answer.code, 0) << answer.err;
}

TEST_P(ReleasedState, Reroutes_OutlastTheIndex) {
  EXPECT_EQ(box.command({"spool", "verify"}).code, 0);
  ASSERT_TRUE(fs::remove(path("state/spool/index.sqlite3")));
  box.start();
  PayloadsByKey expected = messages("moved", 1, 2);
  expected.merge(messages("shared", 3, 4));
  EXPECT_EQ(with_prefix(drain(), "req:test:in:"), expected);
  EXPECT_EQ(spare.take(), PayloadsByKey());
}

TEST_P(ReleasedState, UnsentRecords_ThatATargetDiscards_RaiseTheAlertOrAreQuarantined) {
  api.respond_with({.headers = {{"Idempotent-Replayed", "true"}}, .body = ""});
  box.start();
  EXPECT_EQ(drain().size(), kQueuedForApi);
  // Four have keys of holdfast's own, and a producer chose the others.
  EXPECT_TRUE(eventually([&] { return box.target("api")["duplicates_unexpected"].count() == 4; }));
  EXPECT_TRUE(eventually([&] { return std::ranges::count(quarantine_reasons(box), "conflict") == 5; }));
}

// Without the stored positions, the first name in the alphabet would become the closed one.
TEST_P(ReleasedState, RenamedUplinks_AreMatchedByPosition) {
  configure("", "test", "a", "b");
  box.start();
  const Json uplinks = json_of(box.command({"uplink", "list", "--json"}))["uplinks"];
  EXPECT_NE(uplinks.list().at(0)["reason"].text(), "operator_closed");
  EXPECT_EQ(uplinks.list().at(1)["reason"].text(), "operator_closed");
}

TEST_P(ReleasedState, ClaimedFiles_AreReadAgain_UnderTheSameKeys) {
  std::string claim;
  for (const auto& entry : fs::directory_iterator(path("drop/.holdfast"))) {
    if (entry.is_directory()) claim = entry.path().filename().string();
  }
  PayloadsByKey expected;
  const auto expect = [&](const std::string& name, const std::string& payload) {
    const std::string id = to_hex(sha256(as_bytes(fmt::format("{}/{}.txt", claim, name)))).substr(0, 24);
    expected.emplace(fmt::format("req:test:camera::/{}.txt:{}-{:08x}", name, id, crc32c(as_bytes(payload))), payload);
  };
  for (const char* name : {"kept", "changed", "lost", "vanished"}) expect(name, name);
  expect("changed", "changed later");

  configure(camera());
  box.start();
  ASSERT_TRUE(source_counts("acknowledged", 2)) << json_text(source());
  EXPECT_EQ(with_prefix(drain(), "req:test:camera:"), expected);
}

TEST_P(ReleasedState, LostFiles_AreNamed_FromTheNoticeAndFromTheListOfClaims) {
  configure(camera());
  box.start();
  EXPECT_TRUE(raises("source_file_lost", "vanished.txt, lost.txt")) << json_text(box.status());
}

// The broker has another port now, which counts as another name of the same broker.
TEST_P(ReleasedState, Subscriber_KeepsItsClientId_AndLeavesARemovedFilter) {
  const Mosquitto broker;
  ASSERT_NO_FATAL_FAILURE(create_session(broker));
  ASSERT_EQ(mosquitto_pub(broker.port(), {"-q", "1", "-t", "kept/a", "-m", "queued"}), 0);
  configure(subscriber(broker), "renamed");
  box.start();
  ASSERT_TRUE(source_counts("acknowledged", 1)) << json_text(source());
  EXPECT_EQ(source()["client_id"].text(), "holdfast-test-broker");
  EXPECT_TRUE(eventually([&] { return broker.log().find("holdfast-test-broker removed/#") != std::string::npos; }))
      << broker.log();
}

TEST_P(ReleasedState, Subscriber_ReportsItsLostSession_AndWhatTheLastStopDropped) {
  const Mosquitto broker;
  ASSERT_NO_FATAL_FAILURE(create_session(broker));
  configure(subscriber(broker));
  box.start();
  ASSERT_TRUE(eventually([&] { return source()["state"].text() == "flowing"; }));
  EXPECT_EQ(source()["sessions_lost"].count(), 1U);
  EXPECT_EQ(source()["qos0_dropped"].count(), 1U);
  EXPECT_TRUE(raises("mqtt_session_lost", "forgotten"));
}

TEST_P(ReleasedState, Listener_ResumesItsSession_AndRecognisesARepeat) {
  const int port = free_port();
  configure(fmt::format("[[source]]\nname = \"devices\"\ntype = \"mqtt\"\nlisten = \"127.0.0.1:{}\"\n", port));
  box.start();
  for (const std::string client : {"pump-7", "pump-8"}) {
    MqttConnack answer;
    ASSERT_TRUE(eventually([&] {
      answer = MqttSocket(port).log_in({.clean_start = false, .client_id = client, .session_expiry_seconds = 60});
      return answer.reason == MqttReason::success;
    }));
    EXPECT_EQ(answer.session_present, client == "pump-7") << client;
  }
  ASSERT_EQ(mosquitto_pub(port, {"-V", "5", "-q", "1", "-t", "pump", "-m", "5", "-D", "publish", "user-property",
                                 "Idempotency-Key", "5"}),
            0);
  EXPECT_EQ(with_prefix(drain(), "req:test:devices:"), (PayloadsByKey{{"req:test:devices::/pump:5", "5"}}));
}

TEST_P(ReleasedState, LastPart_CompletesTheCachedRecord_AndItsAnswerSettlesIt) {
  at_gateway({"carry", "unload", path("stick-last-part")});
  EXPECT_TRUE(hub.take() == (PayloadsByKey{{"req:test:in::/large:7", large_payload()}}));
  EXPECT_EQ(load("stick-last-part")["delivered_records"].count(), 1U);
}

TEST_P(ReleasedState, PartsThatTheHubHas_AreNotLoadedAgain) {
  fs::create_directory(path("blank"));
  ASSERT_EQ(run_program({holdfast_binary(), "carry", "prepare", path("blank")}).code, 0);
  // The parts also carry the record's other fields.
  EXPECT_NEAR(part_bytes_loaded_again("blank"), large_payload().size() - kFileOfParts, 1024);
}

TEST_P(ReleasedState, AnswerOnAStick_LeavesOnlyTheMissingPartToLoad) {
  EXPECT_LT(part_bytes_loaded_again("stick-answered"), 4096U);
  at_gateway({"carry", "unload", path("stick-answered")});
  EXPECT_TRUE(hub.take() == (PayloadsByKey{{"req:test:in::/large:7", large_payload()}}));
}

TEST_P(ReleasedState, EnrolledDevices_AreListed) {
  const Json devices = at_gateway({"gateway", "list"})["devices"];
  ASSERT_EQ(devices.list().size(), 2U);
  const Json& device = devices.list().back();
  EXPECT_EQ(device["site"].text(), "test");
  EXPECT_TRUE(file_text(path("device.key.pub")).starts_with(device["public_key"].text()));
  EXPECT_EQ(json_text(device["subjects"]), R"(["large","Filed"])");
  EXPECT_EQ(json_text(device["former_sites"]), R"(["first"])");
}

TEST_P(ReleasedState, ClaimsOnAStick_AreJudgedByTheStoredTokensAndRemovals) {
  for (const char* list : {"claims", "claims-with-token", "claims-listed"}) fs::remove(path("gateway-state/") + list);
  EXPECT_EQ(at_gateway({"carry", "unload", path("stick-claims")})["claims"].count(), 5U);
  const Json answer = at_gateway({"gateway", "accept", "--all", "--subjects", ">"});
  EXPECT_EQ(by_site(answer["accepted"], "why"), (Texts{{"renamed", ""}, {"with-token", ""}}));
  EXPECT_EQ(by_site(at_gateway({"gateway", "pending"})["claims"], "note"),
            (Texts{{"removed", "removed earlier"}, {"revoked", ""}, {"without-token", ""}}));
}

TEST_P(ReleasedState, PendingClaims_KeepTheirTokensAndListedSites) {
  if (!why_no_clock_shift().empty()) GTEST_SKIP() << why_no_clock_shift();
  const Json claims = on_that_day({"gateway", "pending"}, "gateway.toml")["claims"];
  const Texts tokens{
      {"removed", "trucks"}, {"renamed", "trucks"}, {"revoked", ""}, {"with-token", "trucks"}, {"without-token", ""}};
  EXPECT_EQ(by_site(claims, "token"), tokens);
  EXPECT_EQ(by_site(claims, "note")["renamed"], "site was listed");
}

TEST_P(ReleasedState, FleetFile_ShowsWhatTheReleaseShowed) {
  if (!why_no_clock_shift().empty()) GTEST_SKIP() << why_no_clock_shift();
  const Json read = on_that_day({"fleet"}, "gateway.toml")["devices"];
  ASSERT_EQ(by_site(read, "version"), (Texts{{"other", ""}, {"test", version()}}));
  expect_fleet_as_written(read);
}

TEST_P(ReleasedState, FileTargets_RecogniseTheirEarlierCopies) {
  // A writer's number counts the host's processes with the same site, so this gateway needs a site of its own.
  const std::string site = fmt::format("office-{}", ::getpid());
  const std::string segment = "-1-archive-00000000000000000001.ndjson";
  std::error_code error;
  fs::rename(path("filed/archive/office" + segment), path("filed/archive/" + site + segment), error);
  EXPECT_FALSE(error) << error.message();
  configure_gateway(file_target("tree", path("filed/tree"), "layout = \"path\"") +
                        file_target("json", path("filed/json"),
                                    "format = \"json\"\nlayout = \"subject\"\n"
                                    "keep_case = true") +
                        file_target("archive", path("filed/archive"), "format = \"ndjson\""),
                    site);
  const Texts before = files_in("filed");
  EXPECT_EQ(at_gateway({"carry", "unload", path("stick-filed")})["duplicate_records"].count(), 2U);
  EXPECT_EQ(files_in("filed"), before);
}

TEST_P(ReleasedState, PreparedImage_BootsWithItsPrefixAndSubjects) {
  std::ofstream(path("image/holdfast.toml"))
      << "[appliance]\nsite_file = \"site\"\nstate_dir = \"state\"\n[spool]\nkey_file = \"spool.key\"\n"
         "[[target]]\nname = \"office\"\ntype = \"gateway\"\ngateway_key = \"../office.key.pub\"\n"
         "key_file = \"device.key\"\n";
  const Json identity =
      json_of(run_program({holdfast_binary(), "image", "first-boot", "--json", "-c", path("image/holdfast.toml")}));
  EXPECT_TRUE(identity["site"].text().starts_with("truck-")) << json_text(identity);
  EXPECT_TRUE(identity["devices_lines"].list().at(0).text().ends_with(" telemetry.> alarm.*"));
}

INSTANTIATE_TEST_SUITE_P(Releases, ReleasedState, testing::Values("0.3.0", kRelease040));

}  // namespace
}  // namespace holdfast

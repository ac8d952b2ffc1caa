// Delivery by stick with real processes: devices with an HTTP source, and a hub whose target is an HTTP endpoint.
#include <fmt/format.h>
#include <gtest/gtest.h>
#include <sys/stat.h>

#include <cstring>
#include <filesystem>
#include <fstream>
#include <mutex>
#include <random>
#include <set>

#include "appliance/gateway/devices/pending_claims.h"
#include "appliance/service/status/loss_file.h"
#include "forwarder/bundle/part.h"
#include "forwarder/bundle/receipt.h"
#include "tests/integration/commands/pseudo_terminal.h"
#include "tests/integration/scene.h"
#include "tests/support/fat_stick.h"
#include "tests/support/net/free_port.h"
#include "tests/support/net/http_connection.h"
#include "tests/support/pattern.h"
#include "tests/support/servers/http_stub.h"
#include "tests/support/temporary_directory.h"

namespace holdfast {
namespace {

namespace fs = std::filesystem;
using Codes = std::set<std::string>;

constexpr std::size_t kLarge = 400'000;  // two such records make a bundle

void write_file(const std::string& path, std::string_view text) {
  std::ofstream(path, std::ios::binary) << text;
}

KeyPair make_key_pair(const std::string& path) {
  CHECK(init_crypto());
  KeyPair pair = KeyPair::random();
  Bytes text;
  pair.render(text);
  write_file(path, as_text(text));
  fs::permissions(path, fs::perms::owner_read | fs::perms::owner_write);
  write_file(path + ".pub", pair.public_key().text());
  return pair;
}

std::vector<std::string> files_on(const std::string& stick, const std::string& suffix) {
  std::vector<std::string> found;
  for (const auto& entry : fs::directory_iterator(stick + "/holdfast-carry")) {
    if (entry.path().extension() == suffix) found.push_back(entry.path());
  }
  return found;
}

void flip_byte(const std::string& path, std::size_t offset) {
  std::string text = file_text(path);
  text.at(offset) ^= 1;
  write_file(path, text);
}

// What a command printed with --json.
struct Printed {
  explicit Printed(const ProgramAnswer& answer)
      : code(answer.code), json(parse_json(answer.out).value_or(Json())), text(answer.out + answer.err) {
    for (const Json& finding : json["findings"].list()) findings.insert(finding["code"].text());
  }
  std::uint64_t operator[](const char* name) const { return json[name].count(); }

  int code;
  Json json;
  std::string text;
  Codes findings;
};

class Hub {
 public:
  Hub() {
    write_file(directory / "devices", "");
    write_file(config(), fmt::format("[gateway]\nkey_files = [\"{}\"]\ndevices = \"{}\"\n\n"
                                     "[[target]]\nname = \"api\"\ntype = \"http\"\nurl = \"{}\"\n",
                                     directory / "office.key", directory / "devices", endpoint.url()));
  }

  std::string config() const { return directory / "gateway.toml"; }
  void enrol(const KeyPair& device, const std::string& site, const std::string& subjects = ">") const {
    std::ofstream(directory / "devices", std::ios::app)
        << device.public_key().text() << ' ' << site << ' ' << subjects << '\n';
  }
  Printed unload(const std::string& stick) const {
    return Printed(run_program({holdfast_binary(), "carry", "unload", stick, "--json", "--config", config()}));
  }
  // "SITE NAME" of each record, where NAME is the payload's first word.
  std::set<std::string> received() {
    const std::lock_guard lock(mutex_);
    std::set<std::string> names;
    for (const auto& [name, keys] : keys_) {
      EXPECT_EQ(keys.size(), 1U) << name << " arrived under several keys";
      names.insert(name);
    }
    return names;
  }
  std::string body_of(const std::string& name) {
    const std::lock_guard lock(mutex_);
    return bodies_[name];
  }
  void add_gateway_keys(const std::string& lines) const {
    write_file(config(), "[gateway]\n" + lines + file_text(config()).substr(std::strlen("[gateway]\n")));
  }

  TemporaryDirectory directory;
  const KeyPair key = make_key_pair(directory / "office.key");

 private:
  std::mutex mutex_;
  std::map<std::string, std::set<std::string>> keys_;
  std::map<std::string, std::string> bodies_;

 public:
  HttpStub endpoint{[this](const StubRequest& request) {
    StubAnswer answer;
    if (request.body.starts_with("bad")) answer.status = 400;
    if (answer.status == 400) return answer;
    const std::lock_guard lock(mutex_);
    const std::string name = request.header("holdfast-site") + ' ' + request.body.substr(0, request.body.find(' '));
    keys_[name].insert(request.header("idempotency-key"));
    bodies_[name] = request.body;
    return answer;
  }};
};

struct Device {
  explicit Device(const Hub& hub, const std::string& site = "lighthouse", const std::string& more = "")
      : box(holdfast_binary(), setup(site, more)) {
    write_file(keys / "office.pub", hub.key.public_key().text());
    box.start();
  }

  ApplianceSetup setup(const std::string& site, const std::string& more = "") const {
    return {.tables = fmt::format("[[source]]\nname = \"in\"\ntype = \"http\"\nlisten = \"127.0.0.1:{}\"\n"
                                  "max_body_bytes = \"40MiB\"\n"
                                  "split = \"lines\"\n\n[[target]]\nname = \"office\"\ntype = \"gateway\"\n"
                                  "gateway_key = \"{}\"\nkey_file = \"{}\"\n{}\n\n",
                                  port, keys / "office.pub", keys / "device.key", more),
            .spool = "journal_bytes = \"8MiB\"",
            .site = site};
  }

  void post(const std::string& lines, const std::string& headers = "") const {
    const auto stored = [&] {
      return HttpConnection(port).exchange(post_request("/turbine/vibration", lines, headers)).status / 100 == 2;
    };
    ASSERT_TRUE(eventually(stored));
  }
  // Records named r1, r2 and so on, filled up with text that hardly compresses.
  void post_records(int count, std::size_t size = 0) {
    std::string lines;
    for (int made = 0; made < count; ++made) {
      lines += fmt::format("r{} confidential ", ++posted);
      for (std::size_t at = 0; at < size; ++at) lines += static_cast<char>(32 + random() % 224);
      lines += '\n';
      last_posted = lines.substr(0, lines.size() - 1);
      if (size > 0 || made + 1 == count) post(std::exchange(lines, {}));
    }
  }
  Printed load(const std::string& stick, std::vector<std::string> more = {}) const {
    more.insert(more.begin(), {"carry", "load", stick, "--json"});
    return Printed(box.command(more));
  }
  bool queues(std::uint64_t records) {
    return eventually([&] { return box.status()["backlog"]["records"].count() == records; }) &&
           box.audit()["balanced"].flag();
  }
  std::size_t lists() const {
    const fs::directory_iterator names(box.state() + "/carry");
    return std::count_if(begin(names), end(names), [](const auto& entry) { return entry.path().has_extension(); });
  }

  TemporaryDirectory keys;
  const KeyPair key = make_key_pair(keys / "device.key");
  const int port = free_port();
  Appliance box;
  int posted = 0;
  std::string last_posted;  // by post_records() with a size
  std::minstd_rand random{7};
};

class Carry : public testing::Test {
 protected:
  Carry() { hub.enrol(device.key, "lighthouse"); }

  std::string new_stick() {
    std::string path = sticks / std::to_string(++made);
    fs::create_directory(path);
    EXPECT_EQ(run_program({holdfast_binary(), "carry", "prepare", path}).code, 0);
    return path;
  }
  std::string copy_of(const std::string& original) {
    std::string path = sticks / std::to_string(++made);
    fs::copy(original, path, fs::copy_options::recursive);
    return path;
  }
  // Takes a loaded stick to the hub and back.
  void expect_all_delivered_by(const std::string& path) {
    const Printed unloaded = hub.unload(path);
    EXPECT_EQ(unloaded.code, 0) << unloaded.text;
    const Printed loaded = device.load(path);
    EXPECT_EQ(loaded.code, 0) << loaded.text;
    EXPECT_TRUE(device.queues(0));
    EXPECT_EQ(hub.received().size(), device.posted);
    EXPECT_EQ(device.lists(), 0U);
    for (const char* suffix : {".bundles", ".receipts", ".parts", ".answers"})
      EXPECT_EQ(files_on(path, suffix).size(), 0U) << suffix;
  }

  Hub hub;
  Device device{hub};
  TemporaryDirectory sticks;
  int made = 0;
  const std::string stick = new_stick();
};

TEST_F(Carry, RoundTrip_DeliversEverythingAndShowsNothingOnTheStick) {
  device.post_records(50);
  ASSERT_TRUE(eventually([&] { return device.box.target("office")["state"].text() == "waiting"; }));
  EXPECT_EQ(device.box.command({"status"}).code, 0);
  for (const Json status = device.box.status(); const Json& alert : status["attention"].list())
    EXPECT_NE(alert["about"].text(), "office") << alert["text"].text();
  const Printed synced(device.box.command({"sync", "--json"}));
  EXPECT_EQ(synced.json["outcome"].text(), "blocked");
  EXPECT_EQ(synced.json["targets"].list().at(0)["reason"].text(), "stick");

  const Printed loaded = device.load(stick);
  EXPECT_EQ(loaded.code, 0) << loaded.text;
  EXPECT_EQ(loaded["loaded_records"], 50U);
  EXPECT_TRUE(loaded.json["safe_to_remove"].flag());
  EXPECT_TRUE(device.queues(50));
  const Printed listed(device.box.command({"carry", "list", "--json"}));
  EXPECT_EQ(listed.json["targets"].list().at(0)["loads"].list().at(0)["records"].count(), 50U);
  const std::string loaded_copy = copy_of(stick), lists = copy_of(device.box.state() + "/carry");
  EXPECT_EQ(hub.unload(stick)["delivered_records"], 50U);
  EXPECT_TRUE(hub.received().contains("lighthouse r50"));
  const std::string random_name(R"(README\.txt|[0-9a-f]{32}(\.bundles|\.carried|-[0-9a-f]{8}\.receipts))"
                                R"(|[0-9a-f]{16}-[0-9a-f]{16}\.(report|claim))");
  for (const std::string& directory : {stick, loaded_copy, lists}) {
    for (const auto& entry : fs::recursive_directory_iterator(directory)) {
      if (!entry.is_regular_file()) continue;
      EXPECT_FALSE(whole_match(entry.path().filename().string(), random_name).empty()) << entry.path();
      for (const char* secret : {"confidential", "lighthouse", "turbine"})
        EXPECT_EQ(file_text(entry.path()).find(secret), std::string::npos) << entry.path() << ' ' << secret;
    }
  }
  expect_all_delivered_by(stick);
  EXPECT_TRUE(eventually([&] { return device.box.target("office")["state"].text() == "idle"; }));
}

TEST_F(Carry, WithoutTheService_RootUsesTheStickAndTheOwnerTheSpool) {
  device.post_records(5);
  ASSERT_EQ(device.box.terminate(), 0);
  const bool as_root = ::geteuid() == 0;
  if (as_root) {
    ASSERT_EQ(run_program({"chown", "-R", "65534:65534", device.box.directory(), device.keys.path()}).code, 0);
  }
  const Printed loaded = device.load(stick);
  EXPECT_EQ(loaded["loaded_records"], 5U) << loaded.text;
  EXPECT_EQ(device.load(stick)["already_carried_records"], 5U);
  EXPECT_EQ(hub.unload(stick).code, 0);
  EXPECT_EQ(device.load(stick)["delivered_records"], 5U);
  const Printed status(device.box.command({"status", "--json"}));
  EXPECT_EQ(status.json["accounting"]["delivered"].count(), 5U) << status.text;
  EXPECT_EQ(run_program({"find", device.box.state(), "-uid", "0"}).out, "");
}

TEST_F(Carry, LostStick_IsRepeatedWithAgain_AndMayStillTurnUp) {
  device.post_records(4);
  EXPECT_EQ(device.load(stick)["loaded_records"], 4U);
  device.box.kill9();
  device.box.start();
  device.post_records(2);
  const std::string second = new_stick(), third = new_stick();
  const Printed next = device.load(second);
  EXPECT_EQ(next["loaded_records"], 2U);
  EXPECT_EQ(next["already_carried_records"], 4U);
  EXPECT_EQ(device.load(third, {"--again"})["loaded_records"], 6U);
  EXPECT_EQ(hub.unload(second).code, 0);
  EXPECT_EQ(device.load(second)["delivered_records"], 2U) << "the old list was kept";
  expect_all_delivered_by(third);
  expect_all_delivered_by(stick);
}

TEST_F(Carry, LostStick_IsRepeatedAfterResendAfter) {
  Device impatient(hub, "buoy", "resend_after = \"1s\"");
  impatient.post_records(3);
  EXPECT_EQ(impatient.load(stick)["loaded_records"], 3U);
  const std::string second = new_stick();
  EXPECT_TRUE(eventually([&] { return impatient.load(second)["loaded_records"] == 3; }));
}

TEST_F(Carry, FullStick_TakesUrgentRecordsFirst_AndTheNextTakesTheRest) {
  device.post_records(4, kLarge);
  device.post("alarm", "Holdfast-Priority: urgent\r\n");
  ++device.posted;
  const Printed loaded = device.load(stick, {"--max-size", "500kB"});
  EXPECT_EQ(loaded.code, 75);
  EXPECT_EQ(loaded.findings, Codes{"stick_full"});
  EXPECT_TRUE(loaded.json["safe_to_remove"].flag());
  EXPECT_LE(loaded["loaded_bytes"], 500'000U);
  const std::string second = new_stick();
  EXPECT_EQ(device.load(second)["loaded_records"], 5 - loaded["loaded_records"]);
  EXPECT_EQ(hub.unload(stick).code, 0);
  EXPECT_TRUE(hub.received().contains("lighthouse alarm"));
  EXPECT_FALSE(hub.received().contains("lighthouse r4"));
  EXPECT_EQ(device.load(stick)["delivered_records"], loaded["loaded_records"]);
  expect_all_delivered_by(second);
}

TEST_F(Carry, RecordThatDoesNotFit_IsNamed_AndKeepsNoOtherOffTheStick) {
  device.post_records(3);
  device.post_records(1, kLarge);
  device.post_records(50);
  device.post_records(2, 60'000);
  device.post_records(5);
  const Printed loaded = device.load(stick, {"--max-size", "100kB"});
  EXPECT_EQ(loaded.code, 75);
  EXPECT_EQ(loaded.findings, Codes{"stick_full"});
  EXPECT_EQ(loaded["loaded_records"], 3U + 50 + 1 + 5);
  EXPECT_LE(loaded["loaded_bytes"], 100'000U);
  const PatternMatch id = first_match(loaded.text, "such as record ([0-9a-f]+) with");
  ASSERT_FALSE(id.empty()) << loaded.text;
  const std::string listed = device.box.command({"spool", "export", "id=" + id[1]}).out;
  EXPECT_GT(listed.size(), kLarge);

  const Printed next = device.load(stick, {"--max-size", "100kB"});
  EXPECT_EQ(next["loaded_records"], 1U);
  EXPECT_EQ(next["already_carried_records"], 59U);
  EXPECT_EQ(device.load(stick)["loaded_records"], 1U);
  expect_all_delivered_by(stick);
}

// A limit on file size makes a write fail half-way, as on a stick that misreports its free space.
TEST_F(Carry, WriteThatRunsOutOfSpace_KeepsWholeBundlesAndSpaceForReceipts) {
  device.post_records(6, kLarge);
  const Printed loaded(run_program({"prlimit", "--fsize=1900000", holdfast_binary(), "carry", "load", stick, "--json",
                                    "--config", device.box.config_file()}));
  EXPECT_EQ(loaded.findings, Codes{"stick_full"}) << loaded.text;
  EXPECT_EQ(loaded["loaded_records"], 4U);
  EXPECT_LE(loaded["loaded_bytes"], 1'900'000U - (256U << 10));
  EXPECT_EQ(device.load(stick)["loaded_records"], 2U);
  expect_all_delivered_by(stick);
}

TEST_F(Carry, StickPulledEarly_CostsAResend) {
  device.post_records(4, kLarge);
  // A load that ends before it confirms leaves its lists and a part of its file.
  const std::string lists = device.box.state() + "/carry";
  EXPECT_EQ(device.load(stick)["loaded_bundles"], 2U);
  device.box.kill9();
  for (const auto& entry : std::vector(fs::directory_iterator(lists), {}))
    fs::rename(entry.path(), fs::path(entry.path()).replace_extension(".listed"));
  device.box.start();
  const std::string file = files_on(stick, ".bundles").at(0);
  fs::resize_file(file, fs::file_size(file) - 1000);

  const Printed unloaded = hub.unload(stick);
  EXPECT_EQ(unloaded.code, 75);
  EXPECT_EQ(unloaded.findings, Codes{"bundle_truncated"});
  EXPECT_TRUE(fs::exists(file)) << "it may still be being copied";
  const Printed loaded = device.load(stick);
  EXPECT_EQ(loaded["delivered_records"], 2U);
  EXPECT_EQ(loaded["loaded_records"], 2U);
  expect_all_delivered_by(stick);
}

TEST_F(Carry, DamageInTheMiddle_CostsOnlyThatBundle) {
  device.post_records(6, kLarge);
  EXPECT_EQ(device.load(stick)["loaded_bundles"], 3U);
  const std::string file = files_on(stick, ".bundles").at(0);
  flip_byte(file, fs::file_size(file) / 2);
  const Printed unloaded = hub.unload(stick);
  EXPECT_EQ(unloaded.code, 1);
  EXPECT_EQ(unloaded.findings, Codes{"bundle_altered"});
  EXPECT_EQ(unloaded["delivered_records"], 4U);
  const Printed loaded = device.load(stick, {"--again"});
  EXPECT_EQ(loaded["delivered_records"], 4U);
  EXPECT_EQ(loaded["loaded_records"], 2U);
  expect_all_delivered_by(stick);
}

TEST_F(Carry, StickUnloadedTwice_RepeatsTheSameKeys) {
  device.post_records(5);
  EXPECT_EQ(device.load(stick).code, 0);
  const std::string copy = copy_of(stick);
  EXPECT_EQ(hub.unload(stick)["delivered_records"], 5U);
  EXPECT_EQ(hub.unload(stick)["delivered_records"], 0U);
  EXPECT_EQ(hub.unload(copy_of(copy))["delivered_records"], 5U) << "a copy without the receipts";
  fs::copy(copy, stick, fs::copy_options::recursive | fs::copy_options::skip_existing);
  expect_all_delivered_by(stick);
  EXPECT_EQ(hub.endpoint.requests(), 10);
  EXPECT_EQ(device.box.target("office")["delivered"].count(), 5U);
}

TEST_F(Carry, SharedStick_EachDeviceTouchesOnlyItsOwnFiles) {
  Device buoy(hub, "buoy");
  device.post_records(3);
  buoy.post_records(2);
  EXPECT_EQ(buoy.load(stick).code + device.load(stick).code, 0);
  const Printed first = hub.unload(stick);
  EXPECT_EQ(first.code, 1);
  EXPECT_EQ(first.findings, Codes{"device_unknown"});
  EXPECT_EQ(first["delivered_records"], 3U);
  const Printed foreign = buoy.load(stick);
  EXPECT_EQ(foreign.code, 0);
  EXPECT_EQ(foreign.findings, Codes{"receipt_foreign"});
  EXPECT_NE(foreign.text.find("normal on a shared stick"), std::string::npos) << foreign.text;
  EXPECT_EQ(device.load(stick)["delivered_records"], 3U);
  hub.enrol(buoy.key, "buoy");
  EXPECT_EQ(hub.unload(stick)["delivered_records"], 2U);
  EXPECT_EQ(device.load(stick).findings, Codes{"receipt_foreign"});
  EXPECT_EQ(buoy.load(stick)["delivered_records"], 2U);
  EXPECT_TRUE(buoy.queues(0) && device.queues(0));
  EXPECT_TRUE(hub.received().contains("buoy r2"));
}

TEST_F(Carry, RejectedRecord_IsQuarantinedAlone_OnceTheTargetAcceptsAnother) {
  device.post("bad");
  EXPECT_EQ(device.load(stick).code, 0);
  EXPECT_EQ(hub.unload(stick).findings, Codes{"rejected_unproven"});
  device.post_records(3);
  const Printed loaded = device.load(stick);
  EXPECT_EQ(loaded["returned_records"], 1U);
  EXPECT_EQ(loaded["loaded_records"], 4U);
  expect_all_delivered_by(stick);
  EXPECT_EQ(quarantine_reasons(device.box), std::vector<std::string>{"rejected"});
  EXPECT_EQ(hub.endpoint.requests(), 3 + 3) << "the rejection was retried once";
}

TEST_F(Carry, RejectedLastRecord_IsQuarantined_OnceTheTargetAcceptsARepeatedOne) {
  device.post_records(3);
  device.post("bad");
  ASSERT_EQ(device.box.terminate(), 0);
  EXPECT_EQ(device.load(stick).code, 0);
  EXPECT_EQ(hub.unload(stick).findings, Codes{"rejected"});
  EXPECT_EQ(hub.endpoint.requests(), 4 + 2) << "r3 and the rejected record were sent again";
  EXPECT_EQ(device.load(stick)["rejected_records"], 1U);
  device.box.start();
  expect_all_delivered_by(stick);
  EXPECT_EQ(quarantine_reasons(device.box), std::vector<std::string>{"rejected"});
}

TEST_F(Carry, TargetThatBeginsToRejectEverything_QuarantinesNothing) {
  device.post_records(100);
  EXPECT_EQ(device.load(stick).code, 0);
  hub.endpoint.answer_with([answered = 0](const StubRequest&) mutable {
    StubAnswer answer;
    if (++answered > 3) answer.status = 400;
    return answer;
  });
  const Printed unloaded = hub.unload(stick);
  EXPECT_EQ(unloaded.findings, Codes{"rejected_unproven"});
  EXPECT_EQ(unloaded["files_left"], 1U);
  const Printed loaded = device.load(stick);
  EXPECT_EQ(loaded["rejected_records"], 0U);
  EXPECT_EQ(loaded["loaded_records"], 97U);
  EXPECT_TRUE(device.queues(97));
}

TEST_F(Carry, RecordThatAnotherTargetAccepts_ProvesNoRejection) {
  HttpStub other;
  std::ofstream(hub.config(), std::ios::app)
      << fmt::format("[[target]]\nname = \"other\"\ntype = \"http\"\nurl = \"{}\"\n", other.url())
      << "[[route]]\nsubjects = [\"pump.>\"]\ntargets = [\"other\"]\n"
      << "[[route]]\nsubjects = [\">\"]\ntargets = [\"api\"]\n";
  device.post("bad");
  EXPECT_EQ(HttpConnection(device.port).exchange(post_request("/pump/flow", "good", "")).status / 100, 2);
  EXPECT_EQ(device.load(stick)["loaded_records"], 2U);
  const Printed unloaded = hub.unload(stick);
  EXPECT_EQ(unloaded.findings, Codes{"rejected_unproven"}) << unloaded.text;
  EXPECT_EQ(other.requests(), 1);
}

TEST_F(Carry, FailuresAtTheHub_KeepTheBundlesAndClearTheMarks) {
  device.post_records(3);
  EXPECT_EQ(device.load(stick).code, 0);
  const auto expect_failure = [&](int code, const std::string& cause) {
    const Printed unloaded = hub.unload(stick);
    EXPECT_EQ(unloaded.code, code) << unloaded.text;
    EXPECT_TRUE(unloaded.findings.contains(cause)) << unloaded.text;
    EXPECT_EQ(unloaded["files_left"], 1U);
    const Printed loaded = device.load(stick);
    EXPECT_EQ(loaded.findings, Codes{cause});
    EXPECT_EQ(loaded["loaded_records"], 3U);
    write_file(hub.directory / "devices", "");
  };
  hub.endpoint.stop();
  expect_failure(75, "unreachable");
  hub.endpoint.start();
  hub.enrol(device.key, "lighthouse", "pump.>");
  expect_failure(75, "subject_forbidden");
  hub.enrol(device.key, "elsewhere");
  expect_failure(1, "site_refused");
  hub.enrol(device.key, "lighthouse");
  expect_all_delivered_by(stick);
}

TEST_F(Carry, KeyFileThatTheServiceCannotRead_IsReportedByItsCode) {
  device.post_records(1);
  fs::remove(device.keys / "office.pub");
  const Printed refused = device.load(stick);
  EXPECT_EQ(refused.findings, Codes{"file_unusable"}) << refused.text;
  EXPECT_EQ(refused.code, 2);
}

TEST_F(Carry, ChangedKeys_LoadTheRecordsAgain) {
  device.post_records(2);
  EXPECT_EQ(device.load(stick)["loaded_records"], 2U);
  const KeyPair rotated = make_key_pair(hub.directory / "office.key");
  const Printed unloaded = hub.unload(stick);
  EXPECT_EQ(unloaded.findings, Codes{"gateway_key_unknown"});
  EXPECT_NE(unloaded.text.find("holdfast carry load"), std::string::npos) << unloaded.text;
  write_file(device.keys / "office.pub", rotated.public_key().text());
  EXPECT_EQ(device.load(stick)["loaded_records"], 2U);
  device.box.kill9();
  device.box.start();
  EXPECT_EQ(device.load(stick)["already_carried_records"], 2U);
  hub.enrol(make_key_pair(device.keys / "device.key"), "lighthouse");
  EXPECT_EQ(device.load(stick)["loaded_records"], 2U);
  expect_all_delivered_by(stick);
}

TEST_F(Carry, FailureReceipt_EndsTheWaitForEarlierCopiesButNotForLaterOnes) {
  write_file(hub.directory / "devices", "");
  hub.enrol(device.key, "lighthouse", "pump.>");
  device.post_records(1);
  const std::string second = new_stick();
  EXPECT_EQ(device.load(stick)["loaded_records"], 1U);
  EXPECT_EQ(device.load(second, {"--again"})["loaded_records"], 1U);
  EXPECT_EQ(hub.unload(second).code + hub.unload(stick).code, 75 + 75);
  EXPECT_EQ(device.load(second)["loaded_records"], 1U);
  EXPECT_EQ(device.load(stick)["already_carried_records"], 1U);
}

TEST_F(Carry, SeveralUnloads_NameTheCauses_AndLoadReportsEachRecordOnce) {
  const std::string inbox = hub.directory / "inbox";
  std::ofstream(hub.config(), std::ios::app)
      << fmt::format("[[target]]\nname = \"archive\"\ntype = \"file\"\ndirectory = \"{}\"\n", inbox);
  device.post_records(3);
  EXPECT_EQ(HttpConnection(device.port).exchange(post_request("/pump/flow", "good", "")).status / 100, 2);
  EXPECT_EQ(device.load(stick)["loaded_records"], 4U);
  const auto expect_unload_says = [&](const std::string& site, const std::string& text) {
    write_file(hub.directory / "devices", "");
    hub.enrol(device.key, site, "turbine.>");
    const Printed unloaded = hub.unload(stick);
    EXPECT_NE(unloaded.text.find(text), std::string::npos) << unloaded.text;
  };
  expect_unload_says("lighthose", "from device lighthose (as enrolled), which claims site lighthouse");
  expect_unload_says("lighthouse", "not accepted by target archive");
  fs::create_directory(inbox);
  for (int again = 0; again < 2; ++again)
    expect_unload_says("lighthouse", "from device lighthouse not accepted (first subject: pump.flow)");
  const Printed loaded = device.load(stick);
  EXPECT_EQ(loaded["receipts"], 4U);
  EXPECT_EQ(loaded["delivered_records"], 3U);
  EXPECT_EQ(loaded["returned_records"], 1U);
  EXPECT_EQ(loaded.findings, Codes{"subject_forbidden"}) << loaded.text;
}

TEST_F(Carry, RecordsOfAFormerSite_TakeNoSpaceFromNewOnes_AndArriveUnderThatSiteOnceGranted) {
  device.post_records(3, kLarge);
  ASSERT_EQ(device.box.terminate(), 0);
  ApplianceSetup renamed = device.setup("buoy");
  renamed.tables.insert(renamed.tables.find("[[target]]"), "identity = \"payload_hash\"\n");  // keys without a site
  device.box.configure(renamed);
  device.box.start();
  device.post_records(2);
  write_file(hub.directory / "devices", "");
  hub.enrol(device.key, "buoy");
  hub.enrol(KeyPair::random(), "lighthouse");
  EXPECT_EQ(device.load(stick, {"--max-size", "500kB"})["loaded_records"], 2U + 1);
  const std::string remedy = "add the line `buoy formerly lighthouse`";
  const Printed unloaded = hub.unload(stick);
  EXPECT_EQ(unloaded.findings, Codes{"site_refused"});
  EXPECT_NE(unloaded.text.find(remedy), std::string::npos) << unloaded.text;
  EXPECT_EQ(hub.received(), (Codes{"buoy r4", "buoy r5"}));
  const Printed loaded = device.load(stick);
  EXPECT_EQ(loaded.findings, Codes{"site_refused"});
  EXPECT_NE(loaded.text.find(remedy), std::string::npos) << loaded.text;
  EXPECT_EQ(loaded["loaded_records"], 3U);
  std::ofstream(hub.directory / "devices", std::ios::app) << "buoy formerly lighthouse\n";
  expect_all_delivered_by(stick);
  EXPECT_TRUE(hub.received().contains("lighthouse r3"));
}

TEST_F(Carry, UrgentRecordsOfAFormerSite_GoBeforeOrdinaryOnes_UntilTheHubRefusesThem) {
  device.post("alarm " + std::string(10, 'x'), "Holdfast-Priority: urgent\r\n");
  ++device.posted;
  ASSERT_EQ(device.box.terminate(), 0);
  device.box.configure(device.setup("buoy"));
  device.box.start();
  device.post_records(100, 1000);
  write_file(hub.directory / "devices", "");
  hub.enrol(device.key, "buoy");
  hub.enrol(KeyPair::random(), "lighthouse");
  const auto trip = [&] {
    EXPECT_TRUE(device.load(stick, {"--max-size", "4kB"}).findings.contains("stick_full"));
    return hub.unload(stick);
  };
  EXPECT_EQ(trip().findings, Codes{"site_refused"});
  const Printed second = trip();
  EXPECT_EQ(second.findings, Codes{}) << second.text;
  EXPECT_GT(second["delivered_records"], 0U);
  std::ofstream(hub.directory / "devices", std::ios::app) << "buoy formerly lighthouse\n";
  EXPECT_EQ(trip().code, 0);
  EXPECT_TRUE(hub.received().contains("lighthouse alarm"));
}

// The device's five bundles go to the target `photos`. Then another device loads readings for the hub's endpoint.
class CarryToTwoTargets : public Carry {
 protected:
  CarryToTwoTargets() {
    std::ofstream(hub.config(), std::ios::app)
        << fmt::format("[[target]]\nname = \"photos\"\ntype = \"http\"\nurl = \"{}\"\n", photos.url())
        << route({"turbine.>"}, {"photos"}) << route({">"}, {"api"});
    for (int photo = 0; photo < 5; ++photo) device.post(std::string(600'000, 'p'));
    EXPECT_EQ(device.load(stick)["loaded_bundles"], 5U);
    hub.enrol(other.key, "buoy");
    EXPECT_EQ(HttpConnection(other.port).exchange(post_request("/pump/flow", "r1\nr2\n")).status / 100, 2);
    EXPECT_EQ(other.load(stick)["loaded_records"], 2U);
  }
  void expect_only_photos_skipped() {
    const Printed unloaded = hub.unload(stick);
    EXPECT_EQ(unloaded.code, 75);
    EXPECT_TRUE(unloaded.findings.contains("unload_stopped")) << unloaded.text;
    EXPECT_EQ(unloaded["returned_records"], 5U);
    EXPECT_EQ(unloaded["files_left"], 1U);
    EXPECT_EQ(hub.received(), (Codes{"buoy r1", "buoy r2"}));
  }

  HttpStub photos;
  Device other{hub, "buoy"};
};

TEST_F(CarryToTwoTargets, TargetThatIsDown_BlocksOnlyItsOwnRecords) {
  photos.stop();
  expect_only_photos_skipped();
  photos.start();
  EXPECT_EQ(hub.unload(stick).code, 0);
  EXPECT_EQ(device.load(stick)["delivered_records"], 5U);
}

TEST_F(CarryToTwoTargets, SubjectThatGetsNoResponse_IsSkipped_UntilTheNextUnload) {
  photos.answer_with([first_two = Codes()](const StubRequest& request) mutable {
    StubAnswer answer;
    if (first_two.size() < 2) first_two.insert(request.header("idempotency-key"));
    if (first_two.contains(request.header("idempotency-key"))) answer.manner = Manner::close_unanswered;
    return answer;
  });
  expect_only_photos_skipped();
  EXPECT_EQ(photos.requests(), 2);
  EXPECT_EQ(hub.unload(stick)["delivered_records"], 3U);
}

// The hub's stream discards a record whose key it has, whatever the content.
class CarryToStream : public Carry {
 protected:
  CarryToStream() {
    JetStreamClient(server.url()).make_stream(kHubStream, {"turbine.>"});
    const std::string config = file_text(hub.config());
    write_file(hub.config(), config.substr(0, config.find("[[target]]")) + nats_target("hub", server.url()));
  }
  void expect_no_alarm(const std::string& path, std::uint64_t delivered) {
    const Printed loaded = device.load(path);
    EXPECT_EQ(loaded.code, 0) << loaded.text;
    EXPECT_EQ(loaded["delivered_records"], delivered);
    EXPECT_FALSE(needs_attention(device.box, "duplicate_unexpected"));
  }

  NatsServer server;
};

TEST_F(CarryToStream, RecordsDiscardedAtTheirFirstDelivery_AreQuarantinedOnTheDevice) {
  Device twin(hub);
  device.post("a\nb\nc", "Idempotency-Key: 1\r\n");
  twin.post("d\ne\nf", "Idempotency-Key: 1\r\n");
  hub.enrol(twin.key, "elsewhere");
  twin.box.kill9();
  twin.box.start();
  // Refused bundles are no delivery.
  EXPECT_EQ(device.load(stick).code + twin.load(stick).code, 0);
  EXPECT_EQ(hub.unload(stick).findings, Codes{"site_refused"});
  EXPECT_EQ(twin.load(stick)["loaded_records"], 3U);
  EXPECT_EQ(hub.unload(stick).findings, Codes{"site_refused"});
  write_file(hub.directory / "devices", "");
  hub.enrol(twin.key, "lighthouse");
  JetStreamClient(server.url()).delete_messages(kHubStream, "turbine.>");  // the hub cannot compare them
  const ProgramAnswer unloaded = run_program({holdfast_binary(), "carry", "unload", stick, "--config", hub.config()});
  EXPECT_NE(unloaded.out.find("including 3 duplicates"), std::string::npos) << unloaded.out;
  EXPECT_NE(unloaded.err.find("3 records from device lighthouse discarded"), std::string::npos) << unloaded.err;
  twin.box.kill9();
  twin.box.start();
  const Printed loaded = twin.load(stick);
  EXPECT_EQ(loaded["rejected_records"], 3U) << loaded.text;
  EXPECT_EQ(quarantine_reasons(twin.box), std::vector<std::string>(3, "conflict"));
  expect_no_alarm(stick, 3);
}

// Their keys are holdfast's own, so no other message can have them.
TEST_F(Carry, RecordsDiscardedAfterUnloadsThatDeliveredNothing_AreReported) {
  HttpStub api([](const StubRequest&) { return StubAnswer{200, {{"Idempotent-Replayed", "true"}}, ""}; });
  const std::string config = file_text(hub.config());
  write_file(hub.config(), config.substr(0, config.find("[[target]]")) +
                               fmt::format("[[target]]\nname = 'hub'\ntype = 'http'\nurl = '{}'\n", api.url()));
  Device twin(hub);
  twin.post("d\ne\nf");
  EXPECT_EQ(twin.load(stick).code, 0);
  write_file(hub.directory / "devices", "");
  hub.enrol(twin.key, "lighthouse", "other.>");
  for (int unload = 0; unload < 2; ++unload) EXPECT_EQ(hub.unload(stick).findings, Codes{"subject_forbidden"});
  write_file(hub.directory / "devices", "");
  hub.enrol(twin.key, "lighthouse");
  EXPECT_EQ(hub.unload(stick).findings, Codes{"duplicate"});
  EXPECT_TRUE(files_on(stick, ".unsent").empty());
  ASSERT_EQ(twin.box.terminate(), 0);
  EXPECT_TRUE(twin.load(stick).findings.contains("duplicate_unexpected"));

  // The alert is stored, and the next stick's receipt confirms that the hub knows it.
  twin.box.start();
  EXPECT_TRUE(needs_attention(twin.box, "duplicate_unexpected"));
  const auto state = open_posix_file_system(twin.box.state());
  api.answer_with([](const StubRequest&) { return StubAnswer{}; });
  twin.post("g");
  EXPECT_EQ(twin.load(stick).code, 0);
  EXPECT_EQ(hub.unload(stick).code, 0);
  EXPECT_EQ(LossFile(**state).load().losses.at(0).confirmed_by.size(), 0U);
  EXPECT_EQ(twin.load(stick).code, 0);
  EXPECT_EQ(LossFile(**state).load().losses.at(0).confirmed_by.size(), 1U);
}

TEST_F(CarryToStream, RecordsLoadedAgain_RaiseNoAlarm) {
  device.post_records(3);
  const std::string second = new_stick();
  EXPECT_EQ(device.load(stick).code + hub.unload(stick).code, 0);
  device.box.kill9();
  device.box.start();
  EXPECT_EQ(device.load(second, {"--again"}).code, 0);
  EXPECT_EQ(hub.unload(second)["duplicate_records"], 3U);
  expect_no_alarm(second, 3);
}

TEST_F(CarryToStream, UnloadThatWasCutShortAndRepeated_RaisesNoAlarm) {
  device.post_records(3);
  EXPECT_EQ(device.load(stick).code, 0);
  const std::string copy = copy_of(stick);
  EXPECT_EQ(hub.unload(stick).code, 0);
  fs::resize_file(files_on(stick, ".receipts").at(0), 0);
  fs::copy(copy, stick, fs::copy_options::recursive | fs::copy_options::skip_existing);
  EXPECT_EQ(device.load(stick)["already_carried_records"], 3U);
  const Printed unloaded = hub.unload(stick);
  EXPECT_EQ(unloaded["duplicate_records"], 3U);
  EXPECT_TRUE(unloaded.findings.empty()) << unloaded.text;
  EXPECT_EQ(device.load(stick)["delivered_records"], 3U);
  EXPECT_FALSE(needs_attention(device.box, "duplicate_unexpected"));
}

TEST_F(Carry, UnloadByRoot_LeavesEveryFileToTheGatewaysUser_OrRefuses) {
  if (::geteuid() != 0) GTEST_SKIP() << "only root can act as another user";
  const TemporaryDirectory out;
  fs::permissions(out.path(), fs::perms::others_exec, fs::perm_options::add);
  for (const std::string name : {"date", "subject", "archive"}) {
    fs::create_directory(out / name);
    ASSERT_EQ(::chown((out / name).c_str(), 4321, 4321), 0);
    std::ofstream(hub.config(), std::ios::app)
        << file_target(name, out / name, name == "archive" ? "format = \"ndjson\"" : "layout = \"" + name + '"');
  }
  const auto not_of_user = [&](const std::string& path) {
    return run_program({"find", path, "-mindepth", "1", "!", "-uid", "4321"}).out;
  };
  device.post_records(2);
  EXPECT_EQ(device.load(stick).code, 0);
  expect_all_delivered_by(stick);
  EXPECT_EQ(not_of_user(out.path()), "");
  EXPECT_FALSE(fs::is_empty(out / "date"));

  const std::string folder = sticks / "synced";
  fs::create_directory(folder);
  ASSERT_EQ(::chown(folder.c_str(), 4321, 4321), 0);
  EXPECT_EQ(run_program({holdfast_binary(), "carry", "prepare", folder}).code, 0);
  device.post_records(1);
  EXPECT_EQ(device.load(folder).code, 0);
  ASSERT_EQ(::chown((out / "date").c_str(), 0, 4321), 0);
  fs::permissions(out / "date", fs::perms::group_all, fs::perm_options::add);
  const Printed refused = hub.unload(folder);
  EXPECT_EQ(refused.code, 2);
  EXPECT_EQ(refused.findings, Codes{"file_owner"}) << refused.text;
  EXPECT_EQ(hub.received().size(), 2U);
  ASSERT_EQ(::chown((out / "date").c_str(), 4321, 4321), 0);
  ASSERT_EQ(::mkdir((out / "date/2001").c_str(), 0700), 0);  // as if the gateway ran as root
  EXPECT_EQ(hub.unload(folder).findings, Codes{"file_owner"});
  EXPECT_EQ(run_program({holdfast_binary(), "carry", "unload", folder, "--user", "4321", "-c", hub.config()}).code, 0);
  EXPECT_EQ(hub.received().size(), 3U);
  fs::remove(out / "date/2001");
  EXPECT_EQ(not_of_user(out.path()) + not_of_user(folder), "");
}

TEST_F(Carry, SticksOwnFolder_StandsForTheStick) {
  const std::string folder = stick + "/holdfast-carry", mount_point = sticks / "holdfast-carry";
  device.post_records(2);
  EXPECT_EQ(run_program({holdfast_binary(), "carry", "prepare", folder}).code, 0);
  EXPECT_FALSE(fs::exists(folder + "/holdfast-carry"));
  EXPECT_EQ(device.load(folder + '/')["loaded_records"], 2U);
  EXPECT_EQ(hub.unload(folder)["delivered_records"], 2U);
  expect_all_delivered_by(stick);
  fs::create_directory(mount_point);
  EXPECT_EQ(device.load(mount_point).findings, Codes{"stick_not_prepared"});
}

TEST_F(Carry, UnloadWithoutAConfiguration_ReadsTheGatewaysFile) {
  const std::string binary = holdfast_binary(), unset = "HOLDFAST_CONFIG=";
  EXPECT_EQ(run_program({"env", unset + hub.config(), binary, "carry", "unload", stick}).code, 0);
  EXPECT_EQ(run_program({"env", unset, binary, "-c", hub.config(), "carry", "unload", stick}).code, 0);
  if (fs::exists("/etc/holdfast/gateway.toml")) GTEST_SKIP() << "this host has a gateway configuration";
  const ProgramAnswer answer = run_program({"env", unset, binary, "carry", "unload", stick});
  EXPECT_EQ(answer.code, 2);
  EXPECT_NE(answer.err.find("/etc/holdfast/gateway.toml"), std::string::npos) << answer.err;
}

TEST_F(Carry, ForgedStaleAndForeignReceipts_AreNamedAndSettleNothing) {
  device.post_records(2000);
  ASSERT_EQ(device.load(stick)["loaded_bundles"], 1U);
  const ShortDigest digest = short_digest(as_bytes(file_text(files_on(stick, ".bundles").at(0))));
  const Channel channel(ChannelSide::gateway, hub.key, device.key.public_key());
  const Channel stranger(ChannelSide::gateway, KeyPair::random(), device.key.public_key());
  const Channel reflected(ChannelSide::device, device.key, hub.key.public_key());
  Receipt receipt{digest, {}, std::vector(2000, accepted())};
  const std::string file = stick + "/holdfast-carry/a.receipts";
  const auto expect_refusal = [&](ByteView message, const std::string& name, int code) {
    write_file(file, as_text(message));
    const Printed loaded = device.load(stick);
    EXPECT_EQ(loaded.findings, Codes{name}) << loaded.text;
    EXPECT_EQ(loaded.code, code) << name;
    EXPECT_EQ(loaded["already_carried_records"], 2000U) << name;
    EXPECT_TRUE(fs::exists(file)) << name;
  };
  Bytes altered = seal_receipt(channel, receipt);
  expect_refusal(ByteView(altered).first(60), "receipt_truncated", 75);
  altered.back() ^= 1;
  expect_refusal(altered, "receipt_forged", 1);
  expect_refusal(seal_receipt(reflected, receipt), "receipt_forged", 1);
  expect_refusal(seal_receipt(stranger, receipt), "receipt_foreign", 0);
  expect_refusal(seal_receipt(channel, {{1}, {}, receipt.outcomes}), "receipt_stale", 0);
  expect_refusal(seal_receipt(channel, {digest, {}, {accepted()}}), "receipt_malformed", 1);

  // An authentic one that is larger than a request to the control socket.
  for (std::size_t place = 0; place < 2000; place += 2)
    receipt.outcomes[place] = with_detail(hold_lane(kSubjectForbidden), std::string(100, 'x'));
  const Bytes large = seal_receipt(channel, receipt);
  ASSERT_GT(large.size(), 65536U);
  write_file(file, as_text(large));
  const Printed loaded = device.load(stick);
  EXPECT_EQ(loaded["delivered_records"], 1000U) << loaded.text;
  EXPECT_EQ(loaded["loaded_records"], 1000U);
}

// The copy gives the same sequences and ids to other content, and has the original's lists.
TEST_F(Carry, RestoredOrClonedSpool_SettlesOnlyRecordsThatStillMatch) {
  device.post("common");
  ASSERT_EQ(device.box.terminate(), 0);
  const std::string backup = sticks / "backup";
  ASSERT_EQ(run_program({"cp", "-a", device.box.spool(), backup}).code, 0);
  const auto post_after_start = [&](const std::string& payload) {
    device.box.start();
    device.post(payload, "Idempotency-Key: same\r\n");
    return json_text(device.box.ask("spool list")["records"].list().at(1)["sequence"]);
  };
  const std::string sequence = post_after_start("original");
  EXPECT_EQ(device.load(stick)["loaded_records"], 2U);
  EXPECT_EQ(hub.unload(stick).code, 0);
  const std::string receipts = copy_of(stick);
  ASSERT_EQ(device.box.terminate(), 0);
  fs::remove_all(device.box.spool());
  ASSERT_EQ(run_program({"cp", "-a", backup, device.box.spool()}).code, 0);
  ASSERT_EQ(post_after_start("restored"), sequence);

  const std::string second = new_stick();
  EXPECT_EQ(device.load(second)["loaded_records"], 1U) << "the mark is for other content";
  const Printed loaded = device.load(stick);
  EXPECT_EQ(loaded["delivered_records"], 1U);
  EXPECT_EQ(loaded.findings, Codes{"record_unmatched"});
  EXPECT_TRUE(device.queues(1));

  // A clone that was made before the load has no lists.
  device.box.kill9();
  fs::remove_all(device.box.state() + "/carry");
  device.box.start();
  EXPECT_EQ(device.load(receipts).findings, Codes{"receipt_stale"});
  EXPECT_TRUE(device.queues(1));
  EXPECT_EQ(hub.unload(receipts).code, 0);
  EXPECT_EQ(device.load(receipts)["delivered_records"], 1U);
  EXPECT_TRUE(hub.received().contains("lighthouse restored"));
}

TEST_F(Carry, TargetThatGathersNewRecords_StillReportsTheStick) {
  const NatsServer server;
  const std::string url = fmt::format("url = \"{}\"\n", server.url());
  Device buoy(hub, "buoy", url + "uplinks = [\"sat\"]\n[[uplink]]\nname = \"sat\"\nbudget = \"300MB/month\"");
  buoy.post_records(3);
  EXPECT_EQ(buoy.load(stick)["loaded_records"], 3U);
  EXPECT_EQ(buoy.box.command({"sync"}).code, 75);
  buoy.post_records(1);
  ASSERT_TRUE(eventually([&] { return buoy.box.target("office")["link"]["wait"].text() == "gathering"; }));
  const Printed status(buoy.box.command({"status"}));
  EXPECT_NE(status.text.find("some records wait for the receipts from a stick"), std::string::npos) << status.text;
}

TEST_F(Carry, UplinkWithABudget_SendsOnlyWhatIsOnNoStick_AndTheFleetSeesTheStick) {
  const NatsServer server;
  const std::string url = fmt::format("url = \"{}\"\n", server.url());
  hub.add_gateway_keys(url);
  Device buoy(hub, "buoy", url + "uplinks = [\"sat\"]\n[[uplink]]\nname = \"sat\"\nbudget = \"300MB/month\"");
  hub.enrol(buoy.key, "buoy");
  buoy.post_records(3);
  EXPECT_EQ(buoy.load(stick)["loaded_records"], 3U);
  EXPECT_TRUE(buoy.box.status()["uplinks"].list().at(0)["drained_in_s"].is_null()) << "no link delivers them";
  buoy.post_records(1);
  Program gateway;
  gateway.start({holdfast_binary(), "gateway", "--config", hub.config()}, {sticks / "log", sticks / "log"});
  EXPECT_EQ(buoy.box.command({"uplink", "open", "sat"}).code, 0);
  ASSERT_TRUE(eventually([&] {
    (void)buoy.box.ask("target kick", Json::Fields{{"target", "office"}});
    return buoy.box.target("office")["link"]["wait"].text() == "stick";
  })) << file_text(sticks / "log");
  EXPECT_EQ(hub.received(), Codes{"buoy r4"});

  device.post_records(7);
  EXPECT_EQ(device.load(stick).code, 0);
  EXPECT_EQ(hub.unload(stick)["delivered_records"], 10U);
  EXPECT_EQ(buoy.load(stick)["delivered_records"], 3U);
  EXPECT_TRUE(buoy.queues(0));
  EXPECT_TRUE(eventually([&] { return buoy.box.target("office")["state"].text() == "idle"; }));
  EXPECT_EQ(hub.endpoint.requests(), 11);
  const Printed fleet(run_program({holdfast_binary(), "fleet", "--json", "--config", hub.config()}));
  const Json::List& devices = fleet.json["devices"].list();
  const auto seen = std::ranges::find(devices, "lighthouse", [](const Json& one) { return one["site"].text(); });
  ASSERT_NE(seen, devices.end()) << fleet.text;
  EXPECT_EQ((*seen)["backlog_records"].count(), 7U) << fleet.text;
}

TEST_F(Carry, UnpreparedSticksLinksAndPipes_AreNotUsed) {
  device.post_records(1);
  const std::string bare = sticks / "bare", linked = sticks / "linked";
  fs::create_directory(bare);
  fs::create_directory(linked);
  fs::create_directory_symlink(stick + "/holdfast-carry", linked + "/holdfast-carry");
  for (const std::string& path : {bare, linked, sticks / "missing"}) {
    for (const Printed& refused : {device.load(path), hub.unload(path)}) {
      EXPECT_EQ(refused.code, 2) << path;
      EXPECT_EQ(refused.findings, Codes{"stick_not_prepared"}) << path;
    }
  }
  EXPECT_TRUE(fs::is_empty(bare));
  EXPECT_EQ(device.load(stick, {"--target", "nowhere"}).code, 2);
  EXPECT_EQ(device.load(stick, {"--max-size", "lots"}).code, 2);
  EXPECT_EQ(device.box.command({"carry", "unload", stick}).code, 2);

  EXPECT_EQ(device.load(stick).code, 0);
  const std::string other = new_stick();
  fs::create_symlink(files_on(stick, ".bundles").at(0), other + "/holdfast-carry/link.bundles");
  ASSERT_EQ(::mkfifo((other + "/holdfast-carry/pipe.bundles").c_str(), 0600), 0);
  EXPECT_EQ(hub.unload(other).code, 0);
  EXPECT_EQ(hub.endpoint.requests(), 0);
}

TEST_F(Carry, HugeFilesWithOddNames_AreRefusedQuicklyAndPrintedAsText) {
  device.post_records(2);
  for (const char* suffix : {".bundles", ".receipts"}) {
    const std::string path = stick + "/holdfast-carry/odd\x1b[2J\xff\n" + suffix;
    write_file(path, "");
    fs::resize_file(path, std::uint64_t{1} << 40);  // sparse
  }
  const ProgramAnswer loaded = device.box.command({"carry", "load", stick});
  EXPECT_EQ(loaded.code, 1);
  EXPECT_NE(loaded.err.find("receipt_forged"), std::string::npos) << loaded.err;
  EXPECT_EQ(loaded.err.find_first_of("\x1b\xff"), std::string::npos);
  const Printed unloaded = hub.unload(stick);
  EXPECT_EQ(unloaded.findings, Codes{"bundle_altered"}) << unloaded.text;
  EXPECT_EQ(unloaded["delivered_records"], 2U);
}

TEST_F(Carry, HeldRecord_DoesNotMakeLaterUnloadsRepeatTheOthers) {
  write_file(hub.directory / "devices", "");
  hub.enrol(device.key, "lighthouse", "turbine.>");
  device.post("bad");
  device.post_records(100);
  EXPECT_EQ(HttpConnection(device.port).exchange(post_request("/pump/flow", "held", "")).status / 100, 2);
  ++device.posted;
  EXPECT_EQ(device.load(stick)["loaded_records"], 102U);
  EXPECT_EQ(hub.unload(stick)["delivered_records"], 100U);
  const auto requests = hub.endpoint.requests();
  for (int again = 0; again < 2; ++again) {
    const Printed unloaded = hub.unload(stick);
    EXPECT_EQ(unloaded.findings, Codes{"subject_forbidden"}) << unloaded.text;
    EXPECT_EQ(unloaded["already_unloaded_records"], 101U);
  }
  EXPECT_EQ(hub.endpoint.requests(), requests);

  // Only an authentic receipt can excuse a record.
  const std::string altered = copy_of(stick);
  for (const std::string& file : files_on(altered, ".receipts")) flip_byte(file, fs::file_size(file) - 1);
  EXPECT_EQ(hub.unload(altered)["delivered_records"], 100U);

  const auto before = hub.endpoint.requests();
  write_file(hub.directory / "devices", "");
  hub.enrol(device.key, "lighthouse");
  expect_all_delivered_by(stick);
  EXPECT_EQ(hub.endpoint.requests(), before + 1);
  EXPECT_EQ(quarantine_reasons(device.box), std::vector<std::string>{"rejected"});
}

TEST_F(Carry, RejectionAtALaterUnload_IsProvenWithARecordOfTheFirst) {
  write_file(hub.directory / "devices", "");
  hub.enrol(device.key, "lighthouse", "turbine.>");
  device.post_records(3);
  EXPECT_EQ(HttpConnection(device.port).exchange(post_request("/pump/flow", "bad", "")).status / 100, 2);
  EXPECT_EQ(device.load(stick).code + hub.unload(stick).code, 75);
  write_file(hub.directory / "devices", "");
  hub.enrol(device.key, "lighthouse");
  EXPECT_EQ(hub.unload(stick).findings, Codes{"rejected"});
  EXPECT_EQ(hub.endpoint.requests(), 3 + 3) << "the rejected record twice, and r3 in between";
}

TEST_F(Carry, DeviceWithoutABacklog_ReachesTheFleetView) {
  const NatsServer server;
  hub.add_gateway_keys(fmt::format("url = \"{}\"\n", server.url()));
  for (int load = 0; load < 2; ++load) EXPECT_EQ(device.load(stick).code, 0);
  EXPECT_EQ(files_on(stick, ".report").size(), 1U);
  const Printed unloaded = hub.unload(stick);
  EXPECT_EQ(unloaded.code, 0) << unloaded.text;
  EXPECT_EQ(unloaded["reports"], 1U);
  const Printed fleet(run_program({holdfast_binary(), "fleet", "--json", "--config", hub.config()}));
  const Json row = fleet.json["devices"].list().at(0);
  // A busy machine can raise this alert at any time.
  EXPECT_EQ(row["state"].text(), json_text(row["holds"]) == R"(["slow_disk"])" ? "alert" : "ok") << fleet.text;
  EXPECT_EQ(files_on(stick, ".report").size() + files_on(stick, ".claim").size(), 0U);
  EXPECT_EQ(device.load(stick).findings, Codes{});

  write_file(hub.directory / "devices", "");
  hub.enrol(device.key, "lighthose");
  EXPECT_EQ(hub.unload(stick).findings, Codes{"site_refused"});
}

TEST_F(Carry, Report_ReflectsTheReceiptsOfItsOwnLoad_WithOrWithoutTheService) {
  for (const std::uint64_t round : {1U, 2U}) {
    device.post("bad\n");
    device.post_records(1, 1'100'000);
    EXPECT_EQ(device.load(stick)["loaded_records"], 2U);
    EXPECT_EQ(hub.unload(stick)["delivered_records"], 1U);
    if (round == 2) {
      ASSERT_EQ(device.box.terminate(), 0);
    }
    EXPECT_EQ(device.load(stick)["rejected_records"], 1U);
    EXPECT_EQ(hub.unload(stick)["reports"], 1U);
    const Printed fleet(run_program({holdfast_binary(), "fleet", "--json", "--config", hub.config()}));
    EXPECT_EQ(fleet.json["totals"]["backlog_records"].count(), 0U) << fleet.text;
    EXPECT_EQ(fleet.json["totals"]["quarantined"].count(), round) << fleet.text;
  }
}

TEST_F(Carry, UnknownDevice_BecomesPending_AndDeliversOnceEnrolled) {
  write_file(hub.directory / "devices", "");
  device.post_records(2);
  EXPECT_EQ(device.load(stick).code, 0);
  write_file(stick + "/holdfast-carry/junk.claim", "HFCL");
  const Printed unloaded = hub.unload(stick);
  EXPECT_EQ(unloaded.findings, Codes{"device_unknown"});
  EXPECT_EQ(unloaded["claims"], 1U) << unloaded.text;
  const auto pending = PendingClaims(hub.directory / "gateway-state").read(DeviceTable());
  ASSERT_TRUE(pending.ok() && pending->size() == 1);
  EXPECT_EQ(pending->front().key, device.key.public_key());
  hub.enrol(device.key, pending->front().site);
  expect_all_delivered_by(stick);
  EXPECT_TRUE(hub.received().contains("lighthouse r2"));
}

TEST_F(Carry, RevokedDevicesFile_IsNamedListedAndRemovedOnlyByForce) {
  const auto carry = [&](std::vector<std::string> words) {
    words.insert(words.begin(), {holdfast_binary(), "carry"});
    words.insert(words.end(), {"--json", "-c", hub.config()});
    return Printed(run_program(words));
  };
  Device revoked(hub, "buoy");
  revoked.post_records(1);
  device.post_records(1);
  EXPECT_EQ(revoked.load(stick).code, 0);
  const std::string name = fs::path(files_on(stick, ".bundles").at(0)).filename();
  const std::string key_id = to_hex(revoked.key.public_key().id());
  EXPECT_EQ(device.load(stick).code, 0);
  const Printed unloaded = hub.unload(stick);
  EXPECT_EQ(unloaded.code, 1);
  for (const std::string& text : {name, "carry remove DIR --device " + key_id})
    EXPECT_NE(unloaded.text.find(text), std::string::npos) << unloaded.text;

  const std::string other = stick + "/holdfast-carry/notes.txt";
  write_file(other, "not holdfast's");
  const Printed listed = carry({"list", stick});
  Codes files;
  for (const Json& file : listed.json["files"].list())
    files.insert(file["kind"].text() + ' ' + (file["site"].is_null() ? file["device"] : file["site"]).text());
  EXPECT_EQ(files, (Codes{"bundles " + key_id, "claim " + key_id, "report " + key_id, "receipts lighthouse"}));
  EXPECT_NE(revoked.box.command({"carry", "list", stick}).out.find("\nbuoy  " + key_id), std::string::npos);
  EXPECT_EQ(carry({"list", sticks / "missing"}).findings, Codes{"stick_not_prepared"});

  for (const char* bad : {"notes.txt", "../holdfast-carry/README.txt", "--force", "--older-than=soon"})
    EXPECT_EQ(carry({"remove", stick, bad}).code, 2) << bad;
  EXPECT_EQ(carry({"remove", stick, name}).findings, Codes{"file_has_records"});
  EXPECT_EQ(carry({"remove", stick, "--older-than", "1d", "--force"}).json["files"].list().size(), 0U);
  EXPECT_EQ(carry({"remove", stick, "--device", key_id, "--force", "--dry-run"}).json["files"].list().size(), 3U);
  EXPECT_EQ(carry({"list", stick}).json["files"].list().size(), 4U);
  EXPECT_EQ(carry({"remove", stick, "--device", key_id, "--force"}).code, 0);
  EXPECT_EQ(hub.unload(stick).code, 0);
  const std::string receipts = files_on(stick, ".receipts").at(0);
  fs::last_write_time(receipts, fs::last_write_time(receipts) - std::chrono::days(2));
  EXPECT_EQ(carry({"remove", stick, "--older-than", "1d", "--device", "lighthouse"}).code, 0);
  EXPECT_FALSE(fs::exists(receipts));
  EXPECT_TRUE(fs::exists(other) && revoked.queues(1));
}

TEST_F(Carry, Remove_KeepsReceiptsWhoseBundlesStay) {
  device.post("bad");
  EXPECT_EQ(device.load(stick).code + hub.unload(stick).code, 75);
  const Printed removed(device.box.command({"carry", "remove", stick, "--device", "lighthouse", "--json"}));
  EXPECT_EQ(removed.findings, (Codes{"file_has_records", "file_needed"})) << removed.text;
  EXPECT_EQ(files_on(stick, ".receipts").size(), 1U);
}

// A record of 600 kB, on sticks of 250 kB.
class CarryInParts : public Carry {
 protected:
  CarryInParts() {
    device.post_records(1, 600'000);
    photo = device.last_posted;
  }
  Printed load(const std::string& path) const {
    Printed loaded = device.load(path, {"--max-size", "250kB"});
    EXPECT_LE(loaded["loaded_bytes"], 250'000U);
    return loaded;
  }
  bool has_arrived() { return hub.body_of("lighthouse r1") == photo; }
  int trips_until_it_arrives() {
    int trips = 0;
    for (; !has_arrived() && trips < 8; ++trips) {
      load(stick);
      EXPECT_EQ(hub.unload(stick).code, 0);
    }
    return trips;
  }
  std::vector<std::string> load_three_sticks() {
    std::vector<std::string> three{stick, new_stick(), new_stick()};
    for (const std::string& path : three) EXPECT_GT(load(path)["loaded_part_bytes"], 0U);
    return three;
  }
  std::string cache() const { return hub.directory / "gateway-state/parts"; }

  std::string photo;
};

TEST_F(CarryInParts, Record_ArrivesAfterThreeTrips_BehindTheSmallOnes) {
  for (int trip = 1; trip <= 2; ++trip) {
    device.post_records(50);
    const Printed loaded = load(stick);
    EXPECT_EQ(loaded.findings, Codes{"stick_full"});
    EXPECT_NE(loaded.text.find("such as record"), std::string::npos) << loaded.text;
    EXPECT_EQ(loaded["loaded_records"], 50U);
    const Printed unloaded = hub.unload(stick);
    EXPECT_EQ(unloaded.findings, Codes{"record_incomplete"}) << unloaded.text;
    EXPECT_EQ(unloaded["delivered_records"], 50U);
    EXPECT_EQ(unloaded.code + unloaded["files_left"], 0U);
  }
  const Printed last = load(stick);
  EXPECT_EQ(last.code, 0) << last.text;
  EXPECT_EQ(last["loaded_records"], 1U);
  EXPECT_TRUE(device.queues(1));
  expect_all_delivered_by(stick);
  EXPECT_TRUE(has_arrived());
  EXPECT_EQ(hub.endpoint.requests(), 101);
  EXPECT_EQ(run_program({"find", device.box.state() + "/carry/parts", "-name", "*.*"}).out, "");
  const auto cached = [&] { return run_program({"find", cache(), "-mindepth", "1", "-type", "d"}).out; };
  EXPECT_NE(cached(), "");
  EXPECT_EQ(hub.unload(stick)["reports"], 1U);
  EXPECT_EQ(cached(), "") << "the device has reported an empty backlog";
}

TEST_F(CarryInParts, SticksWhoseAnswersDoNotReturn_MayArriveInAnyOrder) {
  const std::vector<std::string> three = load_three_sticks();
  device.box.kill9();
  device.box.start();
  EXPECT_EQ(device.load(new_stick())["already_carried_records"], 1U);
  EXPECT_EQ(hub.unload(three[2]).code + hub.unload(three[0]).code, 0);
  EXPECT_EQ(hub.endpoint.requests(), 0);
  expect_all_delivered_by(three[1]);
  EXPECT_TRUE(has_arrived());
  EXPECT_EQ(device.load(three[0]).code, 0);
  EXPECT_TRUE(files_on(three[0], ".answers").empty());
}

TEST_F(CarryInParts, LostStick_CostsOneMoreTrip) {
  const std::vector<std::string> three = load_three_sticks();
  EXPECT_EQ(hub.unload(three[1]).code + hub.unload(three[2]).code, 0);
  EXPECT_EQ(device.load(three[2], {"--max-size", "260kB"})["loaded_records"], 1U);
  expect_all_delivered_by(three[2]);
  EXPECT_TRUE(has_arrived());
}

TEST_F(CarryInParts, SticksThatAreAllLost_AreRepeatedWithAgain) {
  load_three_sticks();
  const std::string next = new_stick();
  EXPECT_GT(device.load(next, {"--again", "--max-size", "250kB"})["loaded_part_bytes"], 200'000U);
  EXPECT_EQ(load(next).code + load(next).code, 75);
  expect_all_delivered_by(next);
  EXPECT_TRUE(has_arrived());
}

TEST_F(CarryInParts, LostCache_CostsAResend) {
  load(stick);
  EXPECT_EQ(hub.unload(stick).code, 0);
  ASSERT_GT(fs::remove_all(cache()), 0U);
  EXPECT_EQ(trips_until_it_arrives(), 3);
  expect_all_delivered_by(stick);
}

TEST_F(CarryInParts, DamagedOffer_CostsNoPart_AndADamagedPartIsLoadedAgain) {
  load(stick);
  flip_byte(files_on(stick, ".parts").at(0), 60);
  EXPECT_TRUE(hub.unload(stick).findings.contains("bundle_altered"));
  EXPECT_EQ(load(stick)["receipts"], 1U);
  ASSERT_EQ(files_on(stick, ".parts").size(), 1U);
  flip_byte(files_on(stick, ".parts").at(0), 100'000);
  EXPECT_EQ(hub.unload(stick).code, 1);
  EXPECT_EQ(trips_until_it_arrives(), 2);
}

TEST_F(CarryInParts, TargetThatIsDown_CostsNoSecondCopy) {
  const std::vector<std::string> three = load_three_sticks();
  hub.endpoint.stop();
  EXPECT_EQ(hub.unload(three[0]).code + hub.unload(three[1]).code, 0);
  const Printed unloaded = hub.unload(three[2]);
  EXPECT_TRUE(unloaded.findings.contains("unreachable")) << unloaded.text;
  EXPECT_EQ(unloaded["files_left"], 1U);
  const Printed loaded = load(three[2]);
  EXPECT_EQ(loaded["returned_records"], 1U);
  EXPECT_LT(loaded["loaded_bytes"], 1000U) << "only the offer";
  hub.endpoint.start();
  expect_all_delivered_by(three[2]);
  EXPECT_TRUE(has_arrived());
}

TEST_F(CarryInParts, StickThatTakesTheWholeRecord_GetsABundle) {
  load(new_stick());
  const Printed loaded = device.load(stick);
  EXPECT_EQ(loaded["loaded_bundles"], 1U);
  EXPECT_TRUE(files_on(stick, ".parts").empty());
  expect_all_delivered_by(stick);
}

TEST_F(CarryInParts, OnlyAnAuthenticOutcomeForTheRecord_SettlesIt) {
  load(stick);
  const Channel channel(ChannelSide::gateway, hub.key, device.key.public_key());
  const std::string content = file_text(files_on(stick, ".parts").at(0));
  const ByteView offer = as_bytes(content).first(std::get<MessageHeader>(read_message_header(as_bytes(content))).size);
  const TransferId transfer = transfer_id(channel.device(), std::get<Part>(open_offer_or_part(channel, offer)).offer);
  const PartAnswer answer{short_digest(offer), transfer, {1}, {}, accepted()};
  const auto apply = [&](ByteView message) {
    write_file(stick + "/holdfast-carry/a.answers", as_text(message));
    return load(stick);
  };
  Bytes altered = seal_part_answer(channel, answer);
  altered.back() ^= 1;
  EXPECT_TRUE(apply(altered).findings.contains("receipt_forged"));
  EXPECT_TRUE(apply(seal_part_answer(channel.peer_side(), answer)).findings.contains("receipt_forged"));
  EXPECT_TRUE(
      apply(seal_part_answer(channel, {answer.request, {7}, {1}, {}, accepted()})).findings.contains("receipt_stale"));
  EXPECT_TRUE(apply(seal_receipt(channel, {answer.request, {}, {accepted()}})).findings.contains("receipt_malformed"));
  EXPECT_EQ(apply(seal_part_answer(channel, {answer.request, transfer, {1}}))["receipts"], 1U) << "nothing is missing";
  EXPECT_TRUE(device.queues(1));
  EXPECT_EQ(apply(seal_part_answer(channel, answer))["delivered_records"], 1U);
}

TEST_F(Carry, RecordThatTheHubsCacheCannotTake_RaisesAnAlert_AndKeepsBackNoOther) {
  hub.add_gateway_keys("parts_device_bytes = \"1MiB\"\n");
  device.post_records(1, 1'200'000);
  device.post_records(1, 600'000);
  const auto trip = [&] {
    EXPECT_EQ(device.load(stick, {"--max-size", "400kB"}).code, 75);
    return hub.unload(stick);
  };
  EXPECT_EQ(trip().findings, Codes{"parts_cache_full"});
  trip();
  trip();
  EXPECT_EQ(hub.received(), Codes{"lighthouse r2"});
  EXPECT_TRUE(needs_attention(device.box, "record_not_carried"));
  EXPECT_EQ(device.box.command({"status"}).code, 1);
  EXPECT_EQ(device.box.command({"spool", "discard", "all", "--reason", "test", "--yes"}).code, 0);
  EXPECT_TRUE(eventually([&] { return !needs_attention(device.box, "record_not_carried"); }));
}

TEST_F(Carry, RecordLargerThanABundle_TravelsInParts) {
  const std::string archive = "r1 " + std::string(kMaxBundleBytes, 'x');
  device.post(archive);
  ++device.posted;
  const Printed loaded = device.load(stick);
  EXPECT_EQ(loaded.code, 0) << loaded.text;
  EXPECT_EQ(loaded["loaded_records"], 1U);
  expect_all_delivered_by(stick);
  EXPECT_TRUE(hub.body_of("lighthouse r1") == archive);
}

TEST_F(CarryInParts, UnloadByRoot_LeavesTheCacheAndTheClaimsToTheGatewaysUser) {
  if (::geteuid() != 0) GTEST_SKIP() << "only root can act as another user";
  fs::permissions(hub.directory.path(), fs::perms::group_exec | fs::perms::others_exec, fs::perm_options::add);
  const Device unknown(hub, "buoy");
  EXPECT_EQ(load(stick).code + unknown.load(stick).code, 75);
  const Printed unloaded(
      run_program({holdfast_binary(), "carry", "unload", stick, "--user", "4321", "--json", "-c", hub.config()}));
  EXPECT_EQ(unloaded["claims"], 1U) << unloaded.text;
  EXPECT_GT(unloaded["part_bytes"], 0U) << unloaded.text;
  EXPECT_EQ(run_program({"find", hub.directory / "gateway-state", "!", "-uid", "4321"}).out, "");
}

class CarryOnFat : public Carry, public testing::WithParamInterface<bool> {};

TEST_P(CarryOnFat, RoundTrip_ShowsProgressAndSurvivesAFullStick) {
  FatStick fat(GetParam());
  if (!fat.trouble.empty()) GTEST_SKIP() << fat.trouble;
  const auto on_terminal = [&](const char* verb, const std::string& config, const std::vector<std::string>& texts) {
    PseudoTerminal terminal({holdfast_binary(), "carry", verb, fat.path(), "--config", config});
    EXPECT_EQ(terminal.end(), 0) << terminal.output();
    for (const std::string& text : texts)
      EXPECT_NE(terminal.output().find(text), std::string::npos) << terminal.output();
    EXPECT_NE(terminal.output().find("safe to remove"), std::string::npos) << terminal.output();
    ASSERT_TRUE(fat.travel());
  };
  device.post_records(30);
  device.post_records(3, kLarge);
  on_terminal("prepare", hub.config(), {"Prepared"});
  on_terminal("load", device.box.config_file(), {"Loading [", "Verifying [", "Loaded 33 records"});
  on_terminal("unload", hub.config(), {"Unloading [", "Delivered 33 records"});
  on_terminal("load", device.box.config_file(), {"Applying receipts [", "33 records delivered"});
  EXPECT_TRUE(device.queues(0));

  device.post_records(6, kLarge);
  const Printed loaded = device.load(fat.path());
  EXPECT_EQ(loaded.findings, Codes{"stick_full"}) << loaded.text;
  EXPECT_GT(loaded["loaded_records"], 0U);
  EXPECT_EQ(hub.unload(fat.path())["delivered_records"], loaded["loaded_records"]);
  EXPECT_EQ(device.load(fat.path())["loaded_records"], 6 - loaded["loaded_records"]);
  expect_all_delivered_by(fat.path());
}

TEST_P(CarryOnFat, RecordLargerThanTheStick_IsSplit_AndKeepsBackNoOther) {
  FatStick fat(GetParam());
  if (!fat.trouble.empty()) GTEST_SKIP() << fat.trouble;
  EXPECT_EQ(run_program({holdfast_binary(), "carry", "prepare", fat.path()}).code, 0);
  device.post_records(5);
  device.post_records(1, 2'500'000);
  const std::string photo = device.last_posted;
  device.post_records(5);
  const Printed first = device.load(fat.path());
  EXPECT_EQ(first["loaded_records"], 10U) << first.text;
  EXPECT_GT(first["loaded_part_bytes"], 0U) << first.text;
  for (int trip = 0; trip < 5 && hub.body_of("lighthouse r6").empty(); ++trip) {
    ASSERT_TRUE(fat.travel());
    const Printed unloaded = hub.unload(fat.path());
    EXPECT_EQ(unloaded.code, 0) << unloaded.text;
    device.load(fat.path());
  }
  EXPECT_TRUE(hub.body_of("lighthouse r6") == photo);
  EXPECT_TRUE(device.queues(0));
}

// On exFAT, because fusefat does not report the free space.
TEST_F(Carry, Parts_FillAStick_ButMakeWayForBundles) {
  FatStick fat(true);
  if (!fat.trouble.empty()) GTEST_SKIP() << fat.trouble;
  EXPECT_EQ(run_program({holdfast_binary(), "carry", "prepare", fat.path()}).code, 0);
  device.post_records(1, 3'000'000);
  const std::string photo = device.last_posted;
  const Printed first = device.load(fat.path());
  EXPECT_GT(first["loaded_part_bytes"], 0U) << first.text;
  device.post_records(1, kLarge);
  const Printed second = device.load(fat.path());
  EXPECT_EQ(second["loaded_records"], 1U) << second.text;
  for (int trip = 0; trip < 5 && hub.body_of("lighthouse r1").empty(); ++trip) {
    ASSERT_TRUE(fat.travel());
    EXPECT_EQ(hub.unload(fat.path()).code, 0);
    device.load(fat.path());
  }
  EXPECT_TRUE(hub.body_of("lighthouse r1") == photo);
  EXPECT_TRUE(device.queues(0));
}

INSTANTIATE_TEST_SUITE_P(Images, CarryOnFat, testing::Bool(),
                         [](const auto& instance) { return instance.param ? "exFAT" : "FAT32"; });

}  // namespace
}  // namespace holdfast

// Changing an installation that is in use: `holdfast reload`, SIGHUP and `holdfast key rotate`.
#include <fcntl.h>
#include <fmt/format.h>
#include <gtest/gtest.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <atomic>
#include <filesystem>
#include <fstream>
#include <thread>

#include "appliance/base/http/listen_address.h"
#include "appliance/service/control/control_client.h"
#include "spool/fs/posix_file.h"
#include "tests/integration/scene.h"
#include "tests/support/net/http_connection.h"
#include "tests/support/notify_socket.h"
#include "tests/support/servers/http_stub.h"
#include "tests/support/temporary_directory.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;
namespace fs = std::filesystem;

bool has(const std::string& text, const std::string& part) {
  return text.find(part) != std::string::npos;
}

void edit(const Appliance& box, const std::string& from, const std::string& to) {
  std::string text = file_text(box.config_file());
  ASSERT_TRUE(has(text, from)) << from;
  std::ofstream(box.config_file()) << text.replace(text.find(from), from.size(), to);
}

void append(const Appliance& box, const std::string& tables) {
  std::ofstream(box.config_file(), std::ios::app) << tables;
}

std::ptrdiff_t entries(const Appliance& box, const char* kind) {
  return std::distance(fs::directory_iterator(fmt::format("/proc/{}/{}", box.pid(), kind)), {});
}

ApplianceSetup without_servers() {
  return {nats_source("nats://127.0.0.1:1", kEdgeStream) + nats_target("hub", "nats://127.0.0.1:1"),
          "journal_bytes = \"4MiB\""};
}

std::string http_source(int port) {
  return fmt::format("[[source]]\nname = \"devices\"\ntype = \"http\"\nlisten = \"127.0.0.1:{}\"\n", port);
}

TEST(Reload, UnderLoad_LosesNothing_AndCommandsKeepWorking) {
  Scene scene("journal_bytes = \"4MiB\"");
  Appliance& box = scene.box;
  box.start();
  std::atomic<bool> done = false;
  std::uint64_t published = 0;
  std::thread producer([&] {
    JetStreamClient edge(scene.edge.url());
    for (; !done; published += 50) {
      edge.publish_many(kSubject, published + 1, 50, 100);
      const Json status = box.status();
      EXPECT_TRUE(status["running"].flag()) << "a command failed during a reload";
      // Stays ahead of the appliance, but not so far that the test becomes long.
      eventually([&] { return done || box.status()["accounting"]["delivered"].count() + 500 > published; }, kPatience);
    }
  });
  for (int round = 1; round <= 5; ++round) {
    EXPECT_TRUE(taken(box, box.status()["accounting"]["taken"].count() + 100));
    const ProgramAnswer answer = box.command({"reload"});
    EXPECT_EQ(answer.code, 0) << answer.err;
    EXPECT_EQ(box.status()["life"].count(), round + 1U);
  }
  done = true;
  producer.join();
  ASSERT_TRUE(delivered(box, published)) << pretty_json_text(box.status());
  EXPECT_EQ(arrivals(scene.hub, kHubStream, published), kEachOnce);
  EXPECT_TRUE(box.audit()["balanced"].flag());
  EXPECT_EQ(box.terminate(), 0);
}

// Without an Idempotency-Key, so a request that was stored but not answered would arrive twice.
TEST(Reload, UnderHttpLoad_EveryRequestThatGotA2xxArrivesOnce_AndThePortCanMove) {
  const NatsServer hub;
  JetStreamClient(hub.url()).make_stream(kHubStream, {"telemetry.>"});
  std::atomic<int> port = free_port();
  Appliance box(holdfast_binary(), {http_source(port) + nats_target("hub", hub.url()), "journal_bytes = \"4MiB\""});
  box.start();
  std::atomic<std::uint64_t> last = 0;
  std::atomic<bool> done = false;
  const auto produce = [&] {
    while (!done) {
      const std::string request = post_request("/telemetry/a", std::to_string(++last));
      ASSERT_TRUE(eventually([&] { return HttpConnection(port).exchange(request).status == 201; }, kPatience));
    }
  };
  {
    std::vector<std::jthread> producers(4);
    for (std::jthread& producer : producers) producer = std::jthread(produce);
    for (int round = 0; round < 4; ++round) {
      const std::uint64_t enough = last + 50;
      EXPECT_TRUE(eventually([&] { return last >= enough; }, kPatience));
      const int next = round == 2 ? free_port() : port.load();
      edit(box, http_source(port), http_source(next));
      EXPECT_EQ(box.command({"reload"}).code, 0);
      port = next;
    }
    done = true;
  }
  ASSERT_TRUE(eventually([&] { return box.status()["backlog"]["records"].count() == 0; }, kPatience));
  EXPECT_EQ(arrivals(hub, kHubStream, last), kEachOnce);
}

TEST(Reload, AppliesTheFile_AndKeepsAPausedTargetPaused) {
  Scene scene;
  Appliance& box = scene.box;
  box.start();
  ASSERT_EQ(box.command({"target", "hold", "hub"}).code, 0);
  ASSERT_TRUE(eventually([&] { return needs_attention(box, "target_held"); }));
  scene.publish(1, 10);
  ASSERT_TRUE(taken(box, 10));
  EXPECT_FALSE(needs_attention(box, "config_changed"));
  fs::create_directory(box.directory() + "/shelf");
  append(box, file_target("shelf", box.directory() + "/shelf"));
  EXPECT_TRUE(needs_attention(box, "config_changed"));

  const ProgramAnswer answer = box.command({"reload", "--json"});
  ASSERT_EQ(answer.code, 0) << answer.err;
  EXPECT_EQ(parse_json(answer.out).value_or(Json())["config"].text(), box.config_file());
  EXPECT_TRUE(box.target("shelf")["configured"].flag());
  EXPECT_FALSE(needs_attention(box, "config_changed"));
  scene.publish(11, 10);
  ASSERT_TRUE(eventually([&] { return box.target("shelf")["delivered"].count() == 10; }, kPatience));
  EXPECT_EQ(box.target("hub")["waiting_records"].count(), 20U);
  ASSERT_EQ(box.command({"target", "resume", "hub"}).code, 0);
  ASSERT_TRUE(delivered(box, 20));

  append(box, "# edited\n");
  EXPECT_TRUE(eventually([&] { return box.command({"status"}).code == 0; })) << "the alert is no failure";
  EXPECT_TRUE(has(box.command({"status"}).out, "configuration file differs"));
}

TEST(Reload, UnusableConfiguration_ChangesNothing_AndSaysWhy) {
  Appliance box(holdfast_binary(), without_servers());
  box.start();
  const std::string good = file_text(box.config_file()), other_key = box.directory() + "/other.key";
  ASSERT_EQ(run_program({box.program(), "keygen", other_key}).code, 0);
  const ListenAddress address{"127.0.0.1", static_cast<std::uint16_t>(free_port())};
  const Descriptor taken_port(*open_listener(address));
  const std::vector<std::array<std::string, 3>> mistakes = {
      {"journal_bytes", "journal_size", "spool.journal_size"},
      {"[spool]", "[spool", "holdfast.toml:6"},
      {box.key_file(), box.key_file() + ".missing", "spool.key.missing"},
      {box.key_file(), other_key, "holdfast key rotate"},
      {box.state(), box.state() + "2", "cannot change in a reload"},
      {"[control]", "creds_file = \"" + other_key + "\"\n[control]", "target.creds_file"},
      {"[control]", "[web]\nlisten = \"" + address.text() + "\"\n[control]", "cannot listen on " + address.text()},
      {"[control]",
       "[[source]]\nname = \"devices\"\ntype = \"http\"\ntoken_file = \"typo\"\nlisten = \"" +
           std::to_string(free_port()) + "\"\n[control]",
       "source.token_file"},
      {box.socket(), box.key_file(), "is not a socket"}};
  for (const auto& mistake : mistakes) {
    const std::string& cause = mistake[2];
    edit(box, mistake[0], mistake[1]);
    const ProgramAnswer answer = box.command({"reload"});
    EXPECT_EQ(answer.code, 2) << cause;
    EXPECT_TRUE(has(answer.err, cause)) << answer.err;
    EXPECT_TRUE(box.log_has(cause)) << cause;
    EXPECT_EQ(box.status()["life"].count(), 1U) << cause;
    std::ofstream(box.config_file()) << good;
  }
  fs::remove(box.config_file());
  ::kill(box.pid(), SIGHUP);
  EXPECT_TRUE(eventually([&] { return box.log_has("cannot be read"); }));
  EXPECT_EQ(box.status()["life"].count(), 1U);
  EXPECT_EQ(box.terminate(), 0);
  std::ofstream(box.config_file()) << good;
  EXPECT_EQ(box.command({"reload"}).code, 75) << "not running";
}

TEST(Reload, ConfigurationThatOnlyTheSpoolRefuses_RestoresThePreviousOne) {
  ApplianceSetup setup = without_servers();
  const TemporaryDirectory in_memory("/dev/shm");
  setup.state_dir = in_memory / "state";
  Appliance box(holdfast_binary(), setup);
  box.start();
  edit(box, "allow_unsafe_fs = true", "");
  append(box, nats_target("late", "nats://127.0.0.1:1"));
  const ProgramAnswer answer = box.command({"reload"});
  EXPECT_EQ(answer.code, 2);
  EXPECT_TRUE(has(answer.err, "tmpfs")) << answer.err;
  EXPECT_TRUE(box.target("hub")["configured"].flag());
  EXPECT_TRUE(box.target("late").is_null());
  EXPECT_EQ(box.terminate(), 0);
}

TEST(Reload, ChangedSocketAndLogFormat_TakeEffect_AndNothingLeaks) {
  Appliance box(holdfast_binary(), without_servers());
  const int port = free_port();
  append(box, fmt::format("[web]\nlisten = \"127.0.0.1:{}\"\n", port));
  box.start();
  ASSERT_TRUE(eventually([&] { return box.has_whole_journal(); }));
  const auto descriptors = entries(box, "fd"), threads = entries(box, "task");
  const std::string moved = box.directory() + "/run/moved.sock";
  edit(box, box.socket(), moved);
  edit(box, "log_format = \"text\"", "log_format = \"json\"");
  for (int round = 0; round < 10; ++round) ASSERT_EQ(box.command({"reload"}).code, 0);
  EXPECT_TRUE(ControlClient::connect(moved).ok());
  const std::string live = fmt::format("GET /live HTTP/1.1\r\nHost: 127.0.0.1:{}\r\n\r\n", port);
  EXPECT_EQ(HttpConnection(port).exchange(live).status, 200) << "although no server can be reached";
  EXPECT_FALSE(fs::exists(box.socket()));
  EXPECT_TRUE(box.log_has("\"reloaded\""));
  EXPECT_TRUE(eventually([&] { return entries(box, "fd") <= descriptors && entries(box, "task") <= threads; }));
  EXPECT_EQ(box.terminate(), 0);
  EXPECT_FALSE(fs::exists(moved));
}

// Slow syncs keep each reload going long enough for the next signal.
TEST(Reload, SignalsDuringAReload_AreNotLost) {
  NotifySocket manager;
  Appliance box(holdfast_binary(), without_servers());
  box.launch({manager.environment(), "LD_PRELOAD=" + slow_sync_library(), "SLOW_SYNC_MS=10"});
  ASSERT_TRUE(eventually([&] { return fs::exists(box.spool()); }));
  ::kill(box.pid(), SIGHUP);  // before it is ready
  ASSERT_TRUE(manager.hears("RELOADING=1", kPatience));
  append(box, nats_target("late", "nats://127.0.0.1:1"));
  ::kill(box.pid(), SIGHUP);
  ASSERT_TRUE(manager.hears("READY=1", kPatience));
  ASSERT_TRUE(manager.hears("RELOADING=1", kPatience));
  ASSERT_TRUE(manager.hears("READY=1", kPatience));
  EXPECT_TRUE(box.target("late")["configured"].flag());

  ::kill(box.pid(), SIGHUP);
  ASSERT_TRUE(manager.hears("RELOADING=1", kPatience));
  ::kill(box.pid(), SIGTERM);
  ASSERT_TRUE(manager.hears("STOPPING=1", kPatience));
  EXPECT_EQ(box.end(), 0);
  EXPECT_TRUE(box.log_has("everything_ended=yes"));
}

TEST(Reload, WhileTheHubHangs_SwitchesToAnotherHub) {
  Scene scene;
  NatsServer other;
  JetStreamClient(other.url()).make_stream(kHubStream, {"telemetry.>"});
  scene.box.start();
  ASSERT_TRUE(eventually([&] { return !needs_attention(scene.box, "target_not_reached"); }, kPatience));
  scene.hub.freeze();
  scene.publish(1, 100);
  ASSERT_TRUE(taken(scene.box, 100));
  edit(scene.box, scene.hub.url() + '"', other.url() + '"');
  ASSERT_EQ(scene.box.command({"reload"}).code, 0);
  ASSERT_TRUE(delivered(scene.box, 100));
  EXPECT_EQ(arrivals(other, kHubStream, 100), kEachOnce);
  scene.hub.thaw();
}

int post_reading(int port) {
  return HttpConnection(port).exchange(post_request("/telemetry/a", "reading")).status;
}

// Starts a reload that cannot finish yet, and posts for a second. Returns the number of readings.
std::uint64_t post_while_reloading(Appliance& box, int port) {
  ::kill(box.pid(), SIGHUP);
  EXPECT_TRUE(eventually([&] { return box.log_has("reload requested"); }));
  std::uint64_t posted = 0;
  const auto until = std::chrono::steady_clock::now() + 1s;
  EXPECT_TRUE(eventually([&] {
    EXPECT_EQ(post_reading(port), 201);
    ++posted;
    return std::chrono::steady_clock::now() >= until;
  }));
  EXPECT_FALSE(box.log_has("reloaded"));
  return posted;
}

TEST(Reload, WhileADeliveryHangs_TheHttpSourceKeepsAccepting) {
  HttpStub endpoint([](const StubRequest&) {
    StubAnswer answer;
    answer.manner = Manner::hang;
    return answer;
  });
  const int port = free_port();
  const std::string target = fmt::format("[[target]]\nname = \"api\"\ntype = \"http\"\nurl = \"{}\"\n", endpoint.url());
  Appliance box(holdfast_binary(), {http_source(port) + target, "journal_bytes = \"4MiB\""});
  box.start();
  ASSERT_EQ(post_reading(port), 201);
  ASSERT_TRUE(eventually([&] { return endpoint.requests() > 0; }));
  const std::uint64_t accepted = 1 + post_while_reloading(box, port);
  endpoint.stop();
  ASSERT_TRUE(eventually([&] { return box.log_has("reloaded"); }, kPatience));
  EXPECT_EQ(box.status()["backlog"]["records"].count(), accepted);
}

TEST(Reload, WhileAnotherSourcesServerHangs_TheHttpSourceKeepsAccepting) {
  NatsServer edge;
  JetStreamClient(edge.url()).make_stream(kEdgeStream, {"telemetry.>"});
  JetStreamClient(edge.url()).publish_many(kSubject, 1, 1, 100);
  const int port = free_port();
  const TemporaryDirectory shelf;
  Appliance box(holdfast_binary(),
                {nats_source(edge.url(), kEdgeStream) + http_source(port) + file_target("shelf", shelf.path()),
                 "journal_bytes = \"4MiB\""});
  box.start();
  ASSERT_TRUE(delivered(box, 1));
  edge.freeze();
  edit(box, "stream = ", "batch = 7\nstream = ");  // or the reload would not wait for this source
  const std::uint64_t accepted = post_while_reloading(box, port);
  edge.thaw();
  ASSERT_TRUE(eventually([&] { return box.log_has("reloaded"); }, kPatience));
  EXPECT_TRUE(delivered(box, 1 + accepted));
}

TEST(Start, WaitsForACommandThatHasLockedTheSpool) {
  Appliance box(holdfast_binary(), without_servers());
  box.start();
  ASSERT_EQ(box.terminate(), 0);
  {
    const Descriptor lock(::open((box.spool() + "/LOCK").c_str(), O_RDWR | O_CLOEXEC));
    ASSERT_EQ(::flock(lock.get(), LOCK_EX), 0);
    box.launch();
    EXPECT_TRUE(stays([&] { return box.running() && !box.log_has("ready"); }, std::chrono::milliseconds(300)));
  }
  EXPECT_TRUE(eventually([&] { return box.log_has("ready"); })) << box.log();
}

TEST(Status, DuringAnOutage_EstimatesWhenTheSpoolIsFull) {
  Scene scene("max_records = 100000");
  scene.hub.kill();
  scene.box.start();
  JetStreamClient edge(scene.edge.url());
  const auto estimated = [&] {
    edge.publish(kSubject, "21.5");
    return scene.box.status()["backlog"]["full_in_s"].number() > 0;
  };
  EXPECT_TRUE(eventually(estimated, kPatience, 50ms)) << pretty_json_text(scene.box.status());
}

TEST(Log, RejectedMessages_AreCountedByReason) {
  Scene scene("", "identity = { payload_field = \"id\" }");
  JetStreamClient edge(scene.edge.url());
  for (const char* payload : {"{}", "text", "{}"}) edge.publish(kSubject, payload);
  scene.box.start();
  EXPECT_TRUE(eventually([&] { return scene.box.log_has("reason=field_missing"); }, kPatience));
  EXPECT_TRUE(eventually([&] { return scene.box.log_has("reason=not_json"); }, kPatience));
  EXPECT_FALSE(scene.box.log_has("messages=3"));
}

// A stopped appliance with 20 queued records.
class KeyRotate : public testing::Test {
 protected:
  void SetUp() override {
    scene_.hub.kill();
    scene_.publish(1, 20);
    box_.start();
    ASSERT_TRUE(taken(box_, 20));
    fs::copy_file(box_.key_file(), old_key_);
    const ProgramAnswer refused = box_.command({"key", "rotate"});
    EXPECT_EQ(refused.code, 75);
    EXPECT_TRUE(has(refused.err, "stop it")) << refused.err;
    ASSERT_EQ(box_.terminate(), 0);
  }

  bool opens(const std::string& key) { return box_.command({"audit", "--key-file", key}).code == 0; }
  void use_credential() { edit(box_, "key_file = \"" + box_.key_file() + '"', "credential = \"spool.key\""); }
  void expect_everything_is_delivered() {
    scene_.hub.start();
    scene_.publish(21, 5);
    box_.launch({"CREDENTIALS_DIRECTORY=" + box_.directory()});
    ASSERT_TRUE(delivered(box_, 25));
    EXPECT_EQ(arrivals(scene_.hub, kHubStream, 25), kEachOnce);
  }

  Scene scene_{"journal_bytes = \"4MiB\""};
  Appliance& box_ = scene_.box;
  const std::string old_key_ = box_.directory() + "/old.key", new_key_ = box_.directory() + "/new.key";
};

TEST_F(KeyRotate, KeyFile_IsReplaced_AndTheBacklogIsDelivered) {
  const std::string listed = box_.command({"spool", "list", "--json"}).out;
  const ProgramAnswer answer = box_.command({"key", "rotate", "--json"});
  ASSERT_EQ(answer.code, 0) << answer.err;
  EXPECT_TRUE(has(answer.err, "Back it up"));
  EXPECT_EQ(box_.command({"spool", "list", "--json"}).out, listed);
  EXPECT_FALSE(opens(old_key_));
  EXPECT_EQ(box_.command({"key", "rotate", "--key-file", old_key_}).code, 2);
  expect_everything_is_delivered();
  EXPECT_TRUE(box_.log_has("key_id=" + parse_json(answer.out).value_or(Json())["key_id"].text()));
}

TEST_F(KeyRotate, Credential_IsFoundBesideTheConfiguration_UnlessItIsSealed) {
  use_credential();
  const ProgramAnswer status = box_.command({"status"});
  EXPECT_TRUE(has(status.out, "20 records")) << status.out << status.err;
  EXPECT_EQ(box_.command({"audit"}).code, 0);
  fs::copy_file(old_key_, box_.key_file() + ".cred");
  EXPECT_TRUE(has(box_.command({"audit"}).err, "--key-file"));
}

TEST_F(KeyRotate, Credential_IsReplacedBesideTheConfiguration_AndACopyIsLeftAlone) {
  use_credential();
  ASSERT_EQ(run_program({box_.program(), "keygen", new_key_}).code, 0);
  const std::string copy = file_text(old_key_);
  const ProgramAnswer answer = box_.command({"key", "rotate", "--key-file", old_key_, "--new-key-file", new_key_});
  ASSERT_EQ(answer.code, 0) << answer.err;
  EXPECT_EQ(file_text(box_.key_file()), file_text(new_key_));
  EXPECT_EQ(file_text(old_key_), copy);
  EXPECT_FALSE(opens(old_key_));
  expect_everything_is_delivered();
}

TEST_F(KeyRotate, SealedCredential_TakesTwoSteps) {
  use_credential();
  ASSERT_EQ(run_program({box_.program(), "keygen", new_key_}).code, 0);
  std::ofstream(box_.key_file() + ".cred") << "sealed";
  const ProgramAnswer refused = box_.command({"key", "rotate"});
  EXPECT_EQ(refused.code, 2);
  EXPECT_TRUE(has(refused.err, "--prepare")) << refused.err;
  ASSERT_EQ(box_.command({"key", "rotate", "--prepare", "--key-file", old_key_, "--new-key-file", new_key_}).code, 0);
  EXPECT_TRUE(opens(old_key_) && opens(new_key_));
  EXPECT_EQ(file_text(box_.key_file()), file_text(old_key_));

  fs::remove(box_.key_file() + ".cred");
  const std::vector<std::string> finish = {"key", "rotate", "--finish", "--key-file", new_key_};
  EXPECT_EQ(box_.command(finish).code, 2) << "the old key is visibly still installed";
  fs::copy_file(new_key_, box_.key_file(), fs::copy_options::overwrite_existing);
  ASSERT_EQ(box_.command(finish).code, 0);
  EXPECT_FALSE(opens(old_key_));
  expect_everything_is_delivered();
}

TEST_F(KeyRotate, UnreadableInstalledKey_ChangesNothing) {
  const std::string key = file_text(old_key_);
  ASSERT_EQ(run_program({box_.program(), "keygen", new_key_}).code, 0);
  ASSERT_EQ(box_.command({"key", "rotate", "--prepare", "--new-key-file", new_key_}).code, 0);
  fs::remove(box_.key_file());
  EXPECT_NE(box_.command({"key", "rotate", "--key-file", old_key_}).code, 0);
  EXPECT_EQ(file_text(old_key_), key) << "a copy is never replaced";
  EXPECT_NE(box_.command({"key", "rotate", "--finish", "--key-file", new_key_}).code, 0);
  EXPECT_TRUE(opens(old_key_));
}

TEST_F(KeyRotate, AsRoot_LeavesEveryFileWithItsOwner) {
  if (::geteuid() != 0) GTEST_SKIP() << "changing owners needs root";
  constexpr uid_t kService = 65534;
  const auto owner = [](const fs::path& path) {
    struct stat facts{};
    return ::stat(path.c_str(), &facts) == 0 ? facts.st_uid : ~uid_t{0};
  };
  ASSERT_EQ(::chown(box_.state().c_str(), kService, kService), 0);
  for (const auto& entry : fs::recursive_directory_iterator(box_.state()))
    ASSERT_EQ(::chown(entry.path().c_str(), kService, kService), 0);
  for (const uid_t key_owner : {uid_t{0}, kService}) {
    ASSERT_EQ(::chown(box_.key_file().c_str(), key_owner, key_owner), 0);
    const ProgramAnswer answer = box_.command({"key", "rotate"});
    ASSERT_EQ(answer.code, 0) << answer.err;
    EXPECT_EQ(owner(box_.key_file()), key_owner);
    EXPECT_EQ(fs::status(box_.key_file()).permissions(), fs::perms::owner_read | fs::perms::owner_write);
    for (const auto& entry : fs::recursive_directory_iterator(box_.state())) EXPECT_EQ(owner(entry), kService) << entry;
  }
}

}  // namespace
}  // namespace holdfast

// Removes or empties each file and directory of a real state directory in turn, and later puts it back. Every record is
// delivered, or a loss is reported.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <atomic>
#include <filesystem>
#include <fstream>
#include <mutex>
#include <set>

#include "tests/support/appliance.h"
#include "tests/support/net/free_port.h"
#include "tests/support/net/http_connection.h"
#include "tests/support/paths.h"
#include "tests/support/servers/http_stub.h"
#include "tests/support/status_alerts.h"

namespace holdfast {
namespace {

namespace fs = std::filesystem;

// The parameter: whether the service was killed, with records in its journal.
class StateSweep : public testing::TestWithParam<bool> {
 protected:
  // A quarantined record, a pack, a lone record, and two more records.
  void SetUp() override {
    box_.start();
    post("without a route", "/other");
    ASSERT_TRUE(eventually([&] { return count("quarantined") == 1; }));
    for (const int records : {2, 1}) {
      queue(records);
      ASSERT_EQ(box_.terminate(), 0);
      box_.start();
    }
    queue(2);
    if (GetParam()) {
      box_.kill9();
    } else {
      ASSERT_EQ(box_.terminate(), 0);
    }
    copy(box_.state(), original_);
    is_up_ = true;
  }

  static void copy(const fs::path& from, const fs::path& to) {
    fs::create_directories(to.parent_path());
    ASSERT_EQ(run_program({"cp", "-aT", "--remove-destination", from, to}).code, 0);
  }
  void restore_original() {
    fs::remove_all(box_.state());
    copy(original_, box_.state());
    const std::lock_guard lock(mutex_);
    arrived_.clear();
  }
  static void empty_out(const fs::path& path) {
    if (!fs::is_directory(path)) return fs::resize_file(path, 0);
    for (const auto& entry : fs::directory_iterator(path)) fs::remove_all(entry);
  }

  void post(const std::string& payload, const std::string& path = "/reading") const {
    ASSERT_TRUE(eventually([&] { return HttpConnection(port_).exchange("GET / HTTP/1.0\r\n\r\n").status != 0; }));
    const int status = HttpConnection(port_).exchange(post_request(path, payload)).status;
    ASSERT_TRUE(status == 201 || path != "/reading") << status;
  }
  void queue(int records) {
    for (; records > 0; --records) post(*queued_.insert(std::to_string(queued_.size())).first);
  }
  std::uint64_t count(const char* field) { return box_.audit()[field].count(); }
  void drain() {
    ASSERT_TRUE(eventually([&] { return count("in_custody") == 0; })) << box_.log_of_this_start();
  }
  bool has_arrived(const std::set<std::string>& payloads) {
    const std::lock_guard lock(mutex_);
    return std::ranges::includes(arrived_, payloads);
  }
  bool is_complete() { return has_arrived(queued_) && count("quarantined") == 1; }
  std::set<std::string> alerts() {
    std::set<std::string> codes;
    for (const Json& alert : alerts_except_slow_disk(box_.status())) codes.insert(alert["code"].text());
    return codes;
  }

  void lose_and_put_back(const fs::path& name, bool removes) {
    SCOPED_TRACE((removes ? "removed: " : "emptied: ") + name.string());
    restore_original();
    const fs::path path = box_.state() / name;
    removes ? static_cast<void>(fs::remove_all(path)) : empty_out(path);
    box_.start();
    post("later");
    drain();
    EXPECT_TRUE(has_arrived({"later"}));
    EXPECT_NE(is_complete(), alerts().contains("lost")) << box_.log_of_this_start();
    EXPECT_TRUE(box_.audit()["balanced"].flag());
    ASSERT_EQ(box_.terminate(), 0);
    copy(original_ / name, path);
    // SQLite cannot tell that a WAL is older than its database, and would mix their pages.
    if (name.filename() == "index.sqlite3-wal")
      copy(original_ / "spool/index.sqlite3", box_.spool() + "/index.sqlite3");
    box_.start();
    drain();
    EXPECT_TRUE(is_complete()) << box_.log_of_this_start();
    box_.kill9();
  }

  StubAnswer receive(const StubRequest& request) {
    if (!is_up_) return {503, {}, ""};
    const std::lock_guard lock(mutex_);
    arrived_.insert(request.body);
    return {};
  }

  std::mutex mutex_;
  std::set<std::string> arrived_, queued_;
  std::atomic<bool> is_up_{false};
  HttpStub target_{[this](const StubRequest& request) { return receive(request); }};
  const int port_ = free_port();
  Appliance box_{holdfast_binary(),
                 {fmt::format("[[source]]\nname = 'in'\ntype = 'http'\nlisten = '127.0.0.1:{}'\n"
                              "[[target]]\nname = 'out'\ntype = 'http'\nurl = '{}'\n"
                              "[[route]]\nsubjects = ['reading']\ntargets = ['out']\n",
                              port_, target_.url()),
                  "journal_bytes = '4MiB'"}};
  const fs::path original_ = box_.directory() + "/original";
};
INSTANTIATE_TEST_SUITE_P(AfterEitherEnd, StateSweep, testing::Bool(),
                         [](const auto& killed) { return killed.param ? "Killed" : "Stopped"; });

TEST_P(StateSweep, EachFileAndDirectory_IsHarmlessOrAReportedLoss_AndAllArrivesWhenItReturns) {
  int entries = 0;
  for (const auto& entry : fs::recursive_directory_iterator(original_)) {
    for (const bool removes : {true, false}) lose_and_put_back(entry.path().lexically_relative(original_), removes);
    ++entries;
  }
  RecordProperty("entries", entries);
  EXPECT_GE(entries, 20);
}

TEST_P(StateSweep, RestoredBackup_OfTheStateOrOnlyTheSpool_IsNoLoss) {
  for (const char* part : {"", "spool"}) {
    fs::remove_all(fs::path(box_.state()) / part);
    copy(original_ / part, fs::path(box_.state()) / part);
    box_.start();
    drain();
    EXPECT_TRUE(is_complete());
    EXPECT_EQ(alerts(), std::set<std::string>{"quarantine"});
    ASSERT_EQ(box_.terminate(), 0);
  }
}

TEST_P(StateSweep, SyncWithoutTheSpool_CountsTheLoss) {
  fs::remove_all(box_.spool());
  const ProgramAnswer synced = box_.command({"sync"});
  const ProgramAnswer audit = box_.command({"audit", "--json"});
  EXPECT_EQ(audit.code, 1);
  EXPECT_EQ(parse_json(audit.out).value_or(Json())["lost"].count(), 1U) << synced.err << audit.err;
}

TEST_P(StateSweep, BothManifestsDamagedAfterARotation_OnlyTheNewKeyOpensTheSpool) {
  const std::string old_key = box_.directory() + "/old.key";
  copy(box_.key_file(), old_key);
  ASSERT_EQ(box_.command({"key", "rotate"}).code, 0);
  const std::string erased(4096, '\xff');
  for (const char* name : {"/manifest.0", "/manifest.1"}) std::ofstream(box_.spool() + name) << erased;
  EXPECT_NE(box_.command({"spool", "list", "--key-file", old_key}).err.find("wrong key"), std::string::npos);
  const ProgramAnswer exported = box_.command({"spool", "export"});
  EXPECT_EQ(exported.code, 0) << exported.err;
  EXPECT_EQ(file_text(box_.spool() + "/manifest.0"), erased) << "an export writes nothing";
  box_.start();
  drain();
  EXPECT_TRUE(is_complete());
  EXPECT_EQ(alerts(), std::set<std::string>{"quarantine"});
}

}  // namespace
}  // namespace holdfast

// `holdfast sync` on a device with a drop directory. source_contract_test.cc has what holds for every source.
#include <sys/stat.h>
#include <unistd.h>

#include <future>

#include "appliance/cli/client/source_survey.h"
#include "appliance/service/config/config_file.h"
#include "appliance/service/config/key_file.h"
#include "tests/integration/sync_device.h"

namespace holdfast {
namespace {

constexpr const char* kRenamedFiles = "ready = \"renamed\"\n";
constexpr const char* kDailyBudget = "uplinks = [\"sat\"]\n[[uplink]]\nname = \"sat\"\nbudget = \"5MB/day\"\n";

// The parameter says whether the service runs.
class PeriodicSync : public testing::TestWithParam<bool>, protected SyncDevice {
 protected:
  void wake(const std::string& source, const std::string& target = "", const std::string& spool = "") {
    configure(fmt::format("type = \"directory\"\ndirectory = \"{}\"\n{}", drop.path(), source), target, spool);
    if (GetParam()) box.start();
  }
  // Its content begins with its name.
  void put(const std::string& name, std::size_t padding = 0) const {
    std::ofstream(drop / ".new") << name << std::string(padding, '.');
    std::filesystem::rename(drop / ".new", drop / name);
  }
  void put_many(const std::string& prefix, int count) const {
    for (int number = 0; number < count; ++number) put(prefix + std::to_string(number));
  }
  Json sync_result(int code) const {
    const ProgramAnswer answer = sync({"--json"});
    EXPECT_TRUE(exits_saying(answer, code, ""));
    return parse_json(answer.out).value_or(Json());
  }
  // A running service may have done so before the sync begins.
  Json sync_that_quarantines() const {
    const ProgramAnswer answer = sync({"--json"});
    Json result = parse_json(answer.out).value_or(Json());
    const bool was_earlier = GetParam() && result["quarantined_records"].count() == 0 && answer.code == 0;
    EXPECT_TRUE(was_earlier || answer.code == 1) << answer.out << answer.err;
    return result;
  }

  TemporaryDirectory drop;
};

TEST_P(PeriodicSync, QuietIsWaitedOut_AndTheFilesDoNotGather) {
  wake("quiet = \"1h\"", kDailyBudget);
  put_many("photo", 3);
  EXPECT_TRUE(exits_saying(box.command({"sync", "--timeout", "500ms"}), 75, "source in "));
  if (GetParam()) {
    ASSERT_EQ(box.terminate(), 0);
  }
  const auto began = std::chrono::steady_clock::now();
  wake("quiet = \"3s\"", kDailyBudget);
  // A sync does not count what the service delivered before it began.
  EXPECT_TRUE(exits_saying(sync(), 0, GetParam() ? "" : "sent 3 records to api"));
  EXPECT_EQ(endpoint.count(), 3);
  EXPECT_GE(std::chrono::steady_clock::now() - began, std::chrono::seconds(3));
}

TEST_P(PeriodicSync, QuietBeyondTheTimeout_EndsItEarly) {
  put("photo");
  wake("quiet = \"1h\"");
  const Json result = sync_result(75);
  EXPECT_EQ(result["outcome"].text(), "blocked");
  EXPECT_EQ(result["sources"].list().at(0)["reason"].text(), "not_ready");
}

TEST_P(PeriodicSync, FileThatKeepsChanging_IsReportedAndStays) {
  put("log");
  wake("quiet = \"1h\"");
  auto answer = std::async(std::launch::async, [this] { return sync(); });
  while (answer.wait_for(std::chrono::milliseconds(50)) != std::future_status::ready)
    std::ofstream(drop / "log", std::ios::app) << "line\n";
  EXPECT_TRUE(exits_saying(answer.get(), 0, "1 still changing"));
  EXPECT_EQ(endpoint.count(), 0);
}

TEST_P(PeriodicSync, FileWithoutAMarker_IsReportedAndStays) {
  for (const char* name : {"whole", "whole.done", "partial"}) put(name);
  wake("ready = \"marker\"");
  EXPECT_TRUE(exits_saying(sync(), 0, "1 without a marker"));
  EXPECT_EQ(endpoint.count(), 1);
  EXPECT_TRUE(std::filesystem::exists(drop / "partial"));
}

TEST_P(PeriodicSync, LogThatLeftBetweenTwoRuns_FailsOneSync) {
  const std::string follow = "follow = true\nsplit = \"lines\"";
  std::ofstream(drop / "log") << "first\n";
  wake(follow);
  EXPECT_TRUE(sync_result(0)["warnings"].list().empty());
  if (GetParam()) {
    ASSERT_EQ(box.terminate(), 0);
  }
  std::ofstream(drop / ".new") << "third\n";
  std::filesystem::rename(drop / ".new", drop / "log");
  wake(follow);
  const Json warnings = sync_result(1)["warnings"];
  ASSERT_EQ(warnings.list().size(), 1);
  EXPECT_EQ(warnings.list()[0]["code"].text(), "source_file_replaced");
  EXPECT_EQ(warnings.list()[0]["about"].text(), "in");
  EXPECT_EQ(endpoint.count(), 2);
  EXPECT_TRUE(exits_saying(sync(), 0, "warning (source_file_replaced)"));
  EXPECT_TRUE(exits_saying(box.command({"status"}), GetParam() ? 1 : 75, "another file replaced log"));
  EXPECT_TRUE(exits_saying(box.command({"alert", "clear"}), 0, ""));
  EXPECT_TRUE(sync_result(0)["warnings"].list().empty());
}

TEST_P(PeriodicSync, DoubtfulCsvHeader_IsListedWithItsFile) {
  std::ofstream(drop / "level.csv") << "Time,Temp,Level\n10:00,1,2\nTime,sync,failed\n10:01,3,4\n";
  wake("follow = true\nsplit = \"csv\"");
  sync_that_quarantines();
  EXPECT_TRUE(exits_saying(sync(), 0, "nothing to deliver"));
  EXPECT_EQ(endpoint.count(), 2);
  EXPECT_TRUE(exits_saying(box.command({"quarantine", "list"}), 0, "file: /level.csv:3"));
}

TEST_P(PeriodicSync, BlockedFile_FailsTheSyncAfterTheOthersAreDelivered) {
  put("video", 2'000'000);
  put("photo");
  wake("quiet = \"1s\"", "", "max_record_bytes = \"1MiB\"");
  EXPECT_TRUE(exits_saying(sync(), 75, "source in has data left: video stays in the directory"));
  EXPECT_EQ(endpoint.count(), 1);
  std::filesystem::remove(drop / "video");
  EXPECT_TRUE(exits_saying(sync(), 0, "nothing to deliver"));
}

TEST_P(PeriodicSync, FullSpoolThatCannotDrain_IsBlocked) {
  put("first");
  wake(std::string(kRenamedFiles) + "batch = 5", kDailyBudget, "max_records = 10");
  ASSERT_TRUE(exits_saying(sync(), 0, ""));
  ASSERT_EQ(box.command({"uplink", "close", "sat"}).code, 0);
  put_many("photo", 40);
  const Json result = sync_result(75);
  EXPECT_EQ(result["outcome"].text(), "blocked");
  EXPECT_EQ(result["sources"].list().at(0)["reason"].text(), "spool_full");
  ASSERT_EQ(box.command({"uplink", "open", "sat"}).code, 0);
  EXPECT_TRUE(exits_saying(sync(), 0, ""));
  EXPECT_EQ(endpoint.count(), 41);
}

TEST_P(PeriodicSync, RejectedRecord_EndsItEarly_AndIsExplainedAfterwards) {
  put("bad");
  wake(kRenamedFiles);
  const Json result = sync_result(75);
  EXPECT_EQ(result["outcome"].text(), "blocked");
  EXPECT_LT(result["elapsed_s"].number(), 15);
  const ProgramAnswer list = box.command({"spool", "list", "--json"});
  const std::string id = parse_json(list.out).value_or(Json())["records"].list().at(0)["id"].text();
  const std::string hint = "HTTP 400; see `holdfast spool show " + id;
  EXPECT_NE(result["targets"].list().at(0)["text"].text().find(hint), std::string::npos) << json_text(result);
  EXPECT_TRUE(exits_saying(box.command({"spool", "list"}), 0, "target_said: unit must be celsius"));
  const std::string file = box.state() + "/rejections.state";
  ASSERT_TRUE(eventually([&] { return std::filesystem::exists(file); }));
  box.kill9();
  const ProgramAnswer status = box.command({"status", "--json"});
  EXPECT_TRUE(exits_saying(status, 75, hint));
  EXPECT_TRUE(exits_saying(box.command({"spool", "show", id}), 0, "unit must be celsius"));
  for (const std::string& text : {json_text(result), list.out, status.out, box.log(), file_text(file)})
    EXPECT_EQ(text.find("celsius"), std::string::npos) << text;

  std::filesystem::resize_file(file, std::filesystem::file_size(file) - 1);
  endpoint.accepts_bad = true;
  EXPECT_TRUE(exits_saying(sync(), 0, "sent 1 record to api"));
  EXPECT_FALSE(std::filesystem::exists(file));
}

TEST_P(PeriodicSync, LargeRejectedRecord_GetsOneAttemptBeyondTheQuickOnes) {
  put("bad", 200'000);
  wake(kRenamedFiles, kDailyBudget);
  EXPECT_EQ(sync_result(75)["outcome"].text(), "blocked");
  EXPECT_LE(endpoint.requests(), 3);
}

TEST_P(PeriodicSync, ManySyncs_SpendATenthOfTheBudgetOnRetries_UntilTheOperatorAsksForMore) {
  put("bad", 200'000);
  wake(kRenamedFiles, kDailyBudget);
  for (int number = 0; number < 3; ++number) EXPECT_EQ(sync_result(75)["outcome"].text(), "blocked");
  if (GetParam()) {
    box.kill9();
    box.start();
  }
  EXPECT_TRUE(exits_saying(sync(), 75, "--retry-rejected"));
  EXPECT_EQ(endpoint.requests(), 3) << "two quick attempts; a retry is estimated at 300 kB, so one fits into 500 kB";
  put("good");
  EXPECT_TRUE(exits_saying(sync(), 75, "--retry-rejected"));
  EXPECT_EQ(endpoint.count("good"), 1);
  endpoint.accepts_bad = true;
  EXPECT_TRUE(exits_saying(sync({"--retry-rejected"}), 0, "sent 1 record to api"));
}

TEST_P(PeriodicSync, ManyLargeRejectedRecords_EndItEarly_AndTheNextSyncTriesOthers) {
  for (int number = 0; number < 20; ++number) put(fmt::format("bad{:02}", number), 200'000);
  wake(kRenamedFiles, std::string("window = 1\n") + kDailyBudget);
  const auto sync_and_count_rejected = [this] {
    EXPECT_EQ(sync_result(75)["outcome"].text(), "blocked");
    return endpoint.rejected();
  };
  const std::size_t first = sync_and_count_rejected();
  EXPECT_GT(sync_and_count_rejected(), first);
}

TEST_P(PeriodicSync, FileThatBecomesQuietAfterManyRejections_IsDelivered) {
  put_many("bad", 10);
  endpoint.refuses_all_with = 401;
  wake(kRenamedFiles, kDailyBudget);
  sync_result(75);
  box.kill9();
  endpoint.refuses_all_with = 0;
  put("good");
  wake("quiet = \"10s\"", std::string("window = 1\n") + kDailyBudget);
  const ProgramAnswer answer = sync();
  EXPECT_EQ(endpoint.count("good"), 1) << answer.out;
}

TEST_P(PeriodicSync, GoodRecordsBehindRejectedOnes_AreDelivered) {
  put_many("bad", 4);
  put_many("good", 5);
  wake(kRenamedFiles, std::string("in_flight = 1\nwindow = 1\n") + kDailyBudget);
  const Json result = sync_that_quarantines();
  EXPECT_EQ(result["outcome"].text(), "delivered");
  box.kill9();
  const Json status = parse_json(box.command({"status", "--json"}).out).value_or(Json());
  EXPECT_EQ(status["accounting"]["quarantined"].count(), 4U);
  EXPECT_EQ(endpoint.count("good"), 5) << json_text(result);
}

TEST_P(PeriodicSync, FaultOfAllRecords_EndsItEarly_ButAnOutageDoesNot) {
  endpoint.refuses_all_with = 401;
  put_many("photo", 30);
  wake(kRenamedFiles);
  for (const int status : {401, 403, 404, 400}) {
    endpoint.refuses_all_with = status;
    const Json result = sync_result(75);
    EXPECT_EQ(result["outcome"].text(), "blocked") << status;
    EXPECT_LT(result["elapsed_s"].number(), 15) << status;
  }
  endpoint.refuses_all_with = 503;
  EXPECT_TRUE(exits_saying(box.command({"sync", "--timeout", "7s"}), 75, "not delivered within"));
  endpoint.refuses_all_with = 0;
  EXPECT_TRUE(exits_saying(sync(), 0, ""));
  EXPECT_EQ(endpoint.count(), 30);
}

INSTANTIATE_TEST_SUITE_P(Service, PeriodicSync, testing::Bool(), testing::PrintToStringParamName());

TEST(LocalSync, FullSpool_PausesTheSourceAndEvictsNothing) {
  SyncDevice device;
  const TemporaryDirectory drop;
  device.configure(fmt::format("type = \"directory\"\ndirectory = \"{}\"\n{}batch = 5", drop.path(), kRenamedFiles),
                   "[[route]]\nsubjects = [\">\"]\ntargets = [\"api\"]\npriority = \"low\"",
                   "max_records = 10\nevict = [\"low\"]");
  for (int number = 0; number < 40; ++number) std::ofstream(drop / std::to_string(number)) << "photo" << number;
  device.endpoint.refuses_all_with = 401;
  EXPECT_TRUE(exits_saying(device.sync(), 75, "source in has data left: the spool is full"));
  device.endpoint.refuses_all_with = 0;
  EXPECT_TRUE(exits_saying(device.sync(), 0, ""));
  EXPECT_EQ(device.endpoint.count(), 40);
}

TEST(FirstSync, AsRoot_LeavesNoFileThatTheOwnerCannotUse) {
  if (::geteuid() != 0) GTEST_SKIP() << "only root can act for another user";
  constexpr uid_t kOwner = 65534;
  SyncDevice device;
  const TemporaryDirectory drop;
  device.configure(fmt::format("type = \"directory\"\ndirectory = \"{}\"\n{}", drop.path(), kRenamedFiles));
  std::filesystem::remove(device.box.state());
  std::ofstream(drop / "photo") << "photo";
  for (const std::string& path : {device.box.directory(), drop.path(), drop / "photo"})
    ASSERT_EQ(::chown(path.c_str(), kOwner, kOwner), 0);
  EXPECT_TRUE(exits_saying(device.sync(), 0, "sent 1 record to api"));
  for (const std::string& path : {device.box.state(), device.box.spool(), drop / ".holdfast"}) {
    struct stat facts{};
    ASSERT_EQ(::stat(path.c_str(), &facts), 0) << path;
    EXPECT_EQ(facts.st_uid, kOwner) << path;
  }
}

TEST(LocalSync, BeforeTheSpoolExists_AMissingServerFailsIt_ButAMissingCardDoesNot) {
  SyncDevice device;
  device.configure(fmt::format("type = 'nats'\nurl = 'nats://127.0.0.1:{}'\nstream = 'EDGE'", free_port()));
  EXPECT_TRUE(exits_saying(device.sync(), 75, "backlog not delivered\n  source in cannot be reached"));
  const TemporaryDirectory media;
  device.configure(fmt::format("type = 'directory'\ndirectory = '{}'", media / "card"));
  EXPECT_TRUE(exits_saying(device.sync(), 0, "nothing to deliver\n  source in cannot be reached"));
}

TEST(SourceSurvey, UnreadableDirectory_MayHaveFilesWaiting_ButAMissingOneIsUnreachable) {
  constexpr uid_t kNobody = 65534;
  SyncDevice device;
  const TemporaryDirectory parent;
  device.configure(fmt::format("type = \"directory\"\ndirectory = \"{}\"", parent / "drop"));
  const Config config = load_config(device.box.config_file()).config;
  EXPECT_FALSE(survey_sources(config, kPatience).list().at(0)["reachable"].flag());
  ASSERT_EQ(::mkdir((parent / "drop").c_str(), 0), 0);
  const uid_t user = ::geteuid();
  ASSERT_EQ(::seteuid(user == 0 ? kNobody : user), 0);
  const Json survey = survey_sources(config, kPatience);
  ASSERT_EQ(::seteuid(user), 0);
  std::filesystem::remove(parent / "drop");
  EXPECT_TRUE(survey.list().at(0)["reachable"].flag());
  EXPECT_NE(left_at_sources_text(survey).find("Permission denied"), std::string::npos);
}

TEST(CarryLoad, WithoutTheService_SaysWhatItLeftAtTheSources) {
  ASSERT_TRUE(init_crypto());
  const TemporaryDirectory drop, keys, stick;
  ASSERT_EQ(run_program({holdfast_binary(), "carry", "prepare", stick.path()}).code, 0);
  for (const char* name : {"device.key", "hub.key"}) ASSERT_TRUE(make_key_pair_files(keys / name).ok());
  Appliance box(
      holdfast_binary(),
      {fmt::format("[[source]]\nname = \"in\"\ntype = \"directory\"\ndirectory = \"{}\"\n"
                   "[[target]]\nname = \"hub\"\ntype = \"gateway\"\ngateway_key = \"{}\"\nkey_file = \"{}\"\n",
                   drop.path(), keys / "hub.key.pub", keys / "device.key")});
  box.start();
  ASSERT_EQ(box.terminate(), 0);
  std::ofstream(drop / "photo") << "photo";
  EXPECT_TRUE(exits_saying(box.command({"carry", "load", stick.path()}), 0, "source in: 1 file waiting at"));
}

}  // namespace
}  // namespace holdfast

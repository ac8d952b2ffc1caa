// `holdfast replay` and `holdfast sync --max-records`.
#include "tests/integration/sync_device.h"

namespace holdfast {
namespace {

// The archive has received five records, and all of them still wait for the targets "api" and "copy".
class SavedBacklog : public testing::Test, protected SyncDevice {
 protected:
  void fill(const std::string& lines = "a1\na2\nb3\nb4\nb5\n") {
    std::ofstream(drop / "readings") << lines;
    configure_copy("ndjson");
    ASSERT_TRUE(exits_saying(sync({"--target", "archive"}), 0, "sent 5 records to archive"));
  }
  void configure_copy(const std::string& format) {
    const auto table = [](const char* name, const TemporaryDirectory& directory, const std::string& as) {
      return fmt::format("[[target]]\nname = '{}'\ntype = 'file'\ndirectory = '{}'\nformat = '{}'\n", name,
                         directory.path(), as);
    };
    configure(fmt::format("type = 'directory'\ndirectory = '{}'\nready = 'renamed'\nsplit = 'lines'", drop.path()),
              table("archive", archive, "ndjson") + table("copy", copy, format));
  }
  static std::string segment(const TemporaryDirectory& directory) {
    for (const auto& entry : std::filesystem::recursive_directory_iterator(directory.path())) {
      if (entry.path().extension() == ".ndjson") return entry.path();
    }
    return "";
  }
  // Without the fields that depend on the position in the file.
  static std::vector<std::string> records_in(const TemporaryDirectory& directory) {
    std::ifstream file(segment(directory));
    std::vector<std::string> records;
    for (std::string line; std::getline(file, line);) records.push_back(line.substr(0, line.rfind(",\"window_at\"")));
    EXPECT_EQ(records.size(), 5u);
    return records;
  }
  std::string saved(const std::string& text) const {
    std::ofstream(scratch / "saved") << text;
    return scratch / "saved";
  }
  ProgramAnswer replay(const std::string& file, const std::string& target) const {
    return box.command({"replay", file, "--target", target});
  }

  TemporaryDirectory drop, archive, copy, scratch;
};

TEST_F(SavedBacklog, ReplayedArchive_IsTheSame_AndARepeatAddsNothing) {
  fill("a\n\xff\x01\n\"c\"\nd\ne\n");
  EXPECT_TRUE(exits_saying(replay(segment(archive), "copy"), 0, "sent 5 records to copy"));
  EXPECT_TRUE(exits_saying(replay(segment(archive), "copy"), 0, "5 already there"));
  EXPECT_NE(segment(copy).find("-copy-replay-1-"), std::string::npos) << "the service may be writing its own segment";
  EXPECT_EQ(records_in(copy), records_in(archive));
}

TEST_F(SavedBacklog, DirectoryOfJsonFiles_IsReplayedWithTheSameKeysAndValues) {
  fill("a\n\xff\x01\n\"c\"\nd\ne\n");
  configure_copy("json");
  ASSERT_TRUE(exits_saying(sync({"--target", "copy"}), 0, "sent 5 records to copy"));
  std::filesystem::rename(copy.path(), scratch / "2026-03-01");
  std::filesystem::create_directory(copy.path());
  std::ofstream(scratch / ".unfinished") << "{";
  EXPECT_TRUE(exits_saying(replay(scratch.path(), "copy"), 0, "sent 5 records to copy"));
  for (const auto& file : std::filesystem::directory_iterator(scratch / "2026-03-01"))
    EXPECT_EQ(file_text(copy / file.path().filename().string()), file_text(file.path()));
  EXPECT_TRUE(exits_saying(replay(archive.path(), "copy"), 0, "5 already there, 0 rejected, 0 damaged"));
}

TEST_F(SavedBacklog, JsonFiles_AreReplayedInTheOrderOfTheirTimestamps) {
  fill();
  for (const auto& [name, time] : {std::pair{"a", 30}, {"b", 4}, {"c", 20}})
    std::ofstream(scratch / (std::string(name) + ".json")) << fmt::format(
        R"({{"key":"{}","subject":"level","payload":"{}","headers":[],"stream":"","sequence":0,"timestamp_ns":{}}})",
        name, std::string(4000, 'A'), time);
  ASSERT_TRUE(exits_saying(replay(scratch.path(), "copy"), 0, "sent 3 records"));
  std::ifstream lines(segment(copy));
  std::string keys;
  for (std::string line; std::getline(lines, line);) keys += parse_json(line).value_or(Json())["key"].text();
  EXPECT_EQ(keys, "bca");
}

TEST_F(SavedBacklog, ReplayOfADirectory_NamesEachFileThatItSkips) {
  fill();
  EXPECT_TRUE(exits_saying(replay(scratch.path(), "api"), 2, "has no files"));
  std::string text = file_text(segment(archive));
  saved(text.replace(text.find("\"crc32c\""), 8, "\"crc33c\""));
  std::ofstream(scratch / "record.json.gz") << "\x1f\x8b..";
  std::ofstream(scratch / "raw") << R"({"timestamp_ns":1,"payload":"YTk="})";
  std::ofstream(scratch / "torn.json").close();
  const ProgramAnswer answer = replay(scratch.path(), "api");
  for (const char* part :
       {"torn.json is empty", "saved:1: skipped a damaged", "record.json.gz is compressed", "raw:1: skipped a damaged"})
    EXPECT_TRUE(exits_saying(answer, 1, part));
  EXPECT_EQ(endpoint.count(), 4);
}

TEST_F(SavedBacklog, ReplayedExport_IsWhatTheSpoolDelivers) {
  fill("a\n\xff\x01\n\"c\"\nd\ne\n");
  EXPECT_TRUE(exits_saying(replay(saved(box.command({"spool", "export"}).out), "copy"), 0, "sent 5 records"));
  EXPECT_EQ(records_in(copy), records_in(archive));
}

TEST_F(SavedBacklog, Replay_ReportsAndSkipsDamagedAndRejectedLines) {
  fill("a1\nbad\na3\na4\na5\n");
  std::string text = file_text(segment(archive));
  text.replace(text.find("\"YTM=\""), 6, "\"YTk=\"");
  text.resize(text.size() - 10);
  const ProgramAnswer answer = replay(saved(text), "api");
  for (const char* part : {"saved:2: skipped a rejected", "saved:3: skipped a damaged", "saved:5: skipped a damaged"})
    EXPECT_TRUE(exits_saying(answer, 1, part));
  EXPECT_EQ(endpoint.count(), 2);
}

TEST_F(SavedBacklog, FileFromAnEditor_IsReplayed_OrTheRemedyIsNamed) {
  fill();
  EXPECT_TRUE(exits_saying(replay(saved("\xef\xbb\xbf" + file_text(segment(archive)) + " \t\r\n"), "copy"), 0,
                           "sent 5 records"));
  std::string text = box.command({"spool", "export"}).out;
  text.replace(text.find("\"a1\""), 4, "\"a100\"");
  EXPECT_TRUE(exits_saying(replay(saved(text), "api"), 1, "set payload_bytes to 4"));
  EXPECT_TRUE(exits_saying(replay(saved(std::string("\xff\xfe{\0", 4)), "api"), 2, "is UTF-16; save it as UTF-8"));
}

TEST_F(SavedBacklog, Replay_StopsAtItsLimit_AndInAnOutage) {
  fill();
  EXPECT_TRUE(exits_saying(box.command({"replay", segment(archive), "--target", "api", "--max-records", "2"}), 0, ""));
  EXPECT_EQ(endpoint.count("a"), 2);
  EXPECT_EQ(endpoint.count("b"), 0);
  endpoint.refuses_all_with = 503;
  EXPECT_TRUE(exits_saying(replay(segment(archive), "api"), 75, ".ndjson:1, because target api is failing"));
}

TEST_F(SavedBacklog, Replay_RefusesWrongInputBeforeItSends) {
  fill();
  EXPECT_TRUE(
      exits_saying(box.command({"replay", segment(archive), scratch / "none", "--target", "api"}), 2, "cannot read"));
  EXPECT_TRUE(exits_saying(replay(saved("\x1f\x8b.."), "api"), 2, "is compressed"));
  EXPECT_TRUE(exits_saying(replay(segment(archive), "apo"), 2, "configured targets: api"));
  configure_copy("batches");
  EXPECT_TRUE(exits_saying(replay(segment(archive), "copy"), 2, "needs a spool"));
  EXPECT_EQ(endpoint.count(), 0);
}

TEST_F(SavedBacklog, LimitedSync_SendsEachTargetItsFirstRecords) {
  fill();
  const ProgramAnswer first = sync({"--max-records", "2", "--json"});
  EXPECT_TRUE(exits_saying(first, 0, ""));
  EXPECT_EQ(parse_json(first.out).value_or(Json())["outcome"].text(), "limit");
  EXPECT_EQ(endpoint.count("a"), 2);
  EXPECT_EQ(endpoint.count("b"), 0);
  EXPECT_EQ(std::ranges::count(file_text(segment(copy)), '\n'), 2);
  EXPECT_TRUE(exits_saying(sync({"--max-records", "3"}), 0, "backlog delivered"));
  EXPECT_EQ(endpoint.count(), 5);
}

TEST_F(SavedBacklog, LimitedSync_NeedsAStoppedService) {
  configure_copy("ndjson");
  EXPECT_TRUE(exits_saying(sync({"--max-records", "0"}), 2, "--max-records"));
  box.start();
  EXPECT_TRUE(exits_saying(sync({"--max-records", "1"}), 75, "stop the service"));
}

}  // namespace
}  // namespace holdfast

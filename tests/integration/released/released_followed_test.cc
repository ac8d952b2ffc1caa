// Continues the CSV files that a release followed (tests/fixtures/README.md).
#include <fmt/format.h>
#include <gtest/gtest.h>
#include <sys/stat.h>

#include <filesystem>
#include <fstream>
#include <map>
#include <string_view>

#include "crypto/bytes.h"
#include "crypto/digest.h"
#include "tests/integration/released/released_fixture.h"
#include "tests/support/status_alerts.h"

namespace holdfast {
namespace {

namespace fs = std::filesystem;
using namespace std::string_view_literals;

// Of a position: the checksum, magic, id and key; and the three times between its flags and its inode.
constexpr std::size_t kBytesBeforeTexts = 36, kBytesOfTimes = 24;

class ReleasedFollowed : public ReleasedFixture {
 protected:
  // The long window keeps the position of the deleted file, whose age is counted by the wall clock.
  void SetUp() override {
    ASSERT_NO_FATAL_FAILURE(unpack("followed"));
    box.configure(
        {"[[source]]\nname = 'gauge'\ntype = 'directory'\ndirectory = 'logs'\ninclude = ['*.csv']\n"
         "follow = true\nsplit = 'csv'\nquiet = '100ms'\n" +
             api.target("api"),
         fmt::format("{}\nledger_window = '3650d'", kFixtureJournal)});
    std::ifstream received(path("received"));
    for (std::string target, key; received >> target >> key;) {
      const std::size_t name = key.find('/') + 1, id = key.rfind(':') + 1;
      if (key.ends_with("#1")) ids_[key.substr(name, id - 1 - name)].push_back(key.substr(id, 24));
    }
    expect_row("crash.csv", 5, 6, R"({"row":5,"load":10})");
    expect_row("crash.csv", 6, 7, R"({"row":6,"load":10})");
  }

  // Unpacking gives the files new inodes, as a restore does. In an upgrade they keep those in their positions.
  // This does not use holdfast's codec, which need not write the format of that release.
  void record_current_inodes() const {
    for (const auto& entry : fs::directory_iterator(box.state() + "/source-gauge+positions.state")) {
      if (entry.path().extension() != ".position") continue;
      std::string position = file_text(entry.path());
      ByteReader in(as_bytes(position));
      in.raw(kBytesBeforeTexts);
      in.prefixed();
      const std::string file = log(std::string(as_text(in.prefixed())));
      in.prefixed();
      struct stat info{};
      if (::stat(file.c_str(), &info) != 0) continue;
      Bytes bytes(position.begin(), position.end());
      const bool is_first_version = GetParam() == kRelease040;
      in.raw((is_first_version ? sizeof(std::uint8_t) : sizeof(std::uint32_t)) + kBytesOfTimes);
      store_le(&bytes.at(bytes.size() - in.remaining()), std::uint64_t{info.st_ino});
      // The inode's time of creation becomes unknown.
      if (!is_first_version) store_le(&bytes.at(bytes.size() - sizeof(std::uint64_t)), std::uint64_t{0});
      store_le(bytes.data(), crc32c(ByteView(bytes).subspan(sizeof(std::uint32_t))));
      std::ofstream(entry.path()) << as_text(bytes);
    }
  }

  std::string log(const std::string& name) const { return path("logs/" + name); }
  void append(const std::string& name, std::string_view text) const { std::ofstream(log(name), std::ios::app) << text; }

  // The id is the one in the keys that the release sent. `generation` counts the files that began under that name.
  void expect_row(const std::string& first_path, int count, int line, const std::string& payload,
                  std::size_t generation = 0) {
    const std::string key = row_key(first_path, ids_.at(first_path).at(generation), payload, count);
    expected_.emplace(key, payload);
    lines_[key] = std::to_string(line);
  }
  // Runs holdfast, and compares what arrives with the expected rows. `unkeyed` are those whose id the release has not
  // sent, in the order of their paths.
  void expect_delivery(const std::vector<std::string>& unkeyed = {}) {
    deliver_backlog();
    PayloadsByKey received = api.take();
    for (const auto& [key, line] : std::exchange(lines_, {})) EXPECT_EQ(api.header_of(key, kLineHeader), line) << key;
    for (const std::string& payload : unkeyed)
      EXPECT_EQ(std::erase_if(received, [&](const auto& row) { return row.second == payload; }), 1U) << payload;
    EXPECT_EQ(received, std::exchange(expected_, {}));
  }
  void expect_no_loss(std::uint64_t rows) const {
    const Json status = parse_json(box.command({"status", "--json"}).out).value_or(Json());
    EXPECT_EQ(status["accounting"]["taken"].count(), rows);
    EXPECT_EQ(status["accounting"]["delivered"].count(), rows);
    for (const Json& alert : alerts_except_slow_disk(status))
      EXPECT_EQ(alert["code"].text(), "source_line_unfinished") << json_text(alert);
  }

  void expect_every_file_to_continue() {
    append("level.csv", "5;d;7\r\n5;5,5;e;\r\n");
    expect_row("level.csv", 4, 7, R"({"Row":4,"Level":4.5,"column_3":"d","Level_2":7})");
    expect_row("level.csv", 5, 8, R"({"Row":5,"Level":5.5,"column_3":"e","Level_2":null})");
    append("station.csv", "3,12.3\n");
    expect_row("station.csv", 3, 7, R"({"RECORD":3,"Volt":12.3})");
    append("utf16.csv", "3\0\t\0002\0003\0\n\0"sv);
    expect_row("utf16.csv", 3, 4, R"({"row":3,"celsius":23})");
    append("flow.csv", "6,1,60\n");
    expect_row("flow.csv", 3, 4, R"({"row":6,"speed":1,"flow":60})", 1);
    append("gone.csv", "row,wind\n1,10\n2,10\n3,10\n");
    expect_row("gone.csv", 3, 4, R"({"row":3,"wind":10})");
    append("upload.csv", "4,10\n5,10\n6,10\n7,10\n");
    expect_row("upload.csv", 7, 8, R"({"row":7,"rain":10})");
    append("crash.csv", "7,10\n");
    expect_row("crash.csv", 7, 8, R"({"row":7,"load":10})");
    append("empty.csv", "1,10\n");
    expect_delivery({R"({"row":1,"snow":10})"});

    // The second run reads the positions that the first has written.
    append("level.csv", "6;6,5;f;\r\n");
    expect_row("level.csv", 6, 9, R"({"Row":6,"Level":6.5,"column_3":"f","Level_2":null})");
    expect_delivery();
    expect_no_loss(36);
  }

 private:
  static constexpr const char* kLineHeader = "holdfast-header-holdfast-line";

  std::map<std::string, std::vector<std::string>> ids_;  // by first path, oldest first
  PayloadsByKey expected_;
  std::map<std::string, std::string> lines_;  // by key
};

TEST_P(ReleasedFollowed, UnchangedFiles_RepeatNoRow) {
  record_current_inodes();
  EXPECT_EQ(box.command({"spool", "verify"}).code, 0);
  expect_delivery();
  expect_no_loss(26);
}

TEST_P(ReleasedFollowed, GrownFiles_ContinueWithTheirColumnsAndKeys) {
  record_current_inodes();
  expect_every_file_to_continue();
}

TEST_P(ReleasedFollowed, RestoredFiles_ContinueWithTheirColumnsAndKeys) {
  expect_every_file_to_continue();
}

TEST_P(ReleasedFollowed, FileRotatedDuringTheUpgrade_IsFinishedUnderItsOldColumns) {
  record_current_inodes();
  append("flow.csv", "6,1,60\n");
  fs::rename(log("flow.csv.1"), log("flow.csv.2"));
  fs::rename(log("flow.csv"), log("flow.csv.1"));
  append("flow.csv", "flow,row\n70,7\n");
  expect_row("flow.csv", 3, 4, R"({"row":6,"speed":1,"flow":60})", 1);
  expect_delivery({R"({"flow":70,"row":7})"});
  expect_no_loss(28);
}

TEST_P(ReleasedFollowed, FileRotatedBeforeTheUpgrade_YieldsOnlyItsLateRow) {
  record_current_inodes();
  append("flow.csv.1", "4,11\n");
  expect_row("flow.csv", 4, 5, R"({"row":4,"flow":11})");
  expect_delivery();
  expect_no_loss(27);
}

TEST_P(ReleasedFollowed, UploadThatCorrectsARow_SkipsItsUnchangedBeginning) {
  record_current_inodes();
  std::ofstream(log("upload.csv")) << "row,rain\n1,10\n2,10\n3,11\n";
  expect_row("upload.csv", 7, 4, R"({"row":3,"rain":11})");
  expect_delivery();
  expect_no_loss(27);
}

TEST_P(ReleasedFollowed, UploadThatDropsItsOldestRows_IsSentAgainWithoutDates_AndShowsNoGap) {
  record_current_inodes();
  std::ofstream(log("upload.csv")) << "row,rain\n5,10\n6,10\n7,10\n";
  expect_row("upload.csv", 7, 2, R"({"row":5,"rain":10})");
  expect_row("upload.csv", 8, 3, R"({"row":6,"rain":10})");
  expect_row("upload.csv", 9, 4, R"({"row":7,"rain":10})");
  expect_delivery();
  expect_no_loss(29);
}

TEST_P(ReleasedFollowed, UploadThatDropsItsOldestRows_RepeatsNone_IfRowsAreUnique) {
  record_current_inodes();
  std::string config = file_text(box.config_file());
  std::ofstream(box.config_file()) << config.insert(config.find("follow = "), "rows_are_unique = true\n");
  std::ofstream(log("upload.csv")) << "row,rain\n5,10\n6,10\n7,10\n";
  expect_row("upload.csv", 7, 4, R"({"row":7,"rain":10})");
  expect_delivery();
  expect_no_loss(27);
}

// The position is behind the spool. With another subject, the rows that are read again would be conflicts.
TEST_P(ReleasedFollowed, RowsReadAgainAfterTheKill_KeepTheirSubject) {
  record_current_inodes();
  std::string config = file_text(box.config_file());
  std::ofstream(box.config_file()) << config.insert(config.find("follow = "), "subject = 'changed'\n");
  expect_delivery();
  expect_no_loss(26);
}

INSTANTIATE_TEST_SUITE_P(Releases, ReleasedFollowed, testing::Values(kRelease040, kRelease050));

}  // namespace
}  // namespace holdfast

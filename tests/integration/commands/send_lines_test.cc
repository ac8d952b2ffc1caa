// `holdfast send --lines` sends the lines that it has together, and they are stored as if each had come alone.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <fstream>
#include <sstream>

#include "crypto/text.h"
#include "spool/fs/file_system.h"
#include "tests/integration/scene.h"
#include "tests/support/net/free_port.h"
#include "tests/support/temporary_directory.h"

namespace holdfast {
namespace {

constexpr std::size_t kManyLines = 1500;

class SendLines : public testing::Test {
 protected:
  void start(const std::string& source, const std::string& routes = "") {
    box.configure({source + nats_target("hub", fmt::format("nats://127.0.0.1:{}", free_port())) + routes});
    box.start();
    ASSERT_TRUE(eventually([&] { return box.status()["sources"].list().at(0)["state"].text() == "flowing"; }));
    ASSERT_TRUE(eventually([&] { return box.has_whole_journal(); }));
  }
  static std::string listener(const char* type, const char* more = "") {
    return fmt::format("[[source]]\nname = 'in'\ntype = '{}'\nlisten = '127.0.0.1:{}'\n{}\n", type, free_port(), more);
  }
  std::string input_of(const std::vector<std::string>& lines) const {
    std::ofstream input(files / "input");
    for (const std::string& line : lines) input << line << "\r\n";
    return files / "input";
  }
  ProgramAnswer send(const std::vector<std::string>& lines) const {
    return box.command({"send", kSubject, input_of(lines), "--lines", "--id", "run"});
  }
  // Every tenth is empty. Some would change if they were split again.
  static std::vector<std::string> many_lines() {
    std::vector<std::string> lines;
    for (std::size_t number = 1; number <= kManyLines; ++number)
      lines.push_back(number % 10 == 0 ? "" : fmt::format("m,t=\"{} v=\"", number));
    lines[20] = "ends in CR\r";
    lines[22] = "\xef\xbb\xbfhas a byte order mark";
    lines[24] = "PK\x03\x04";
    return lines;
  }
  std::vector<Json> exported() const {
    std::vector<Json> records;
    std::istringstream text(box.command({"spool", "export"}).out);
    for (std::string line; std::getline(text, line);) records.push_back(parse_json(line).value_or(Json()));
    return records;
  }
  static std::string payload_of(const Json& record) {
    if (!record["payload_text"].is_null()) return record["payload_text"].text();
    return std::string(as_text(from_base64(record["payload_base64"].text()).value_or(Bytes())));
  }
  std::uint64_t write_calls() const {
    const std::string io = file_text(fmt::format("/proc/{}/io", box.pid()));
    return std::stoull(io.substr(io.find("syscw:") + 6));
  }

  void expect_stored_together(const std::vector<std::string>& lines, const char* suffix = "") {
    const std::uint64_t before = write_calls();
    const ProgramAnswer sent = send(lines);
    ASSERT_EQ(sent.out, fmt::format("stored {} messages\n", kManyLines / 10 * 9)) << sent.err;
    EXPECT_LT(write_calls() - before, kManyLines / 2) << "each commit writes at least once";
    const std::vector<Json> records = exported();
    ASSERT_EQ(records.size(), kManyLines / 10 * 9);
    for (std::size_t i = 0; i < records.size(); ++i) {
      const std::size_t number = i + i / 9 + 1;
      const std::string& key = records[i]["key"].text();
      ASSERT_TRUE(key.ends_with(fmt::format(":run#{}{}", number, suffix))) << key;
      ASSERT_EQ(payload_of(records[i]), lines[number - 1]) << json_text(records[i]);
    }
    EXPECT_EQ(send(lines).code, 0);
    EXPECT_EQ(box.status()["accounting"]["taken"].count(), records.size());
  }

  const TemporaryDirectory files;
  Appliance box{holdfast_binary(), {}};
};

TEST_F(SendLines, OverHttp_ShareRequests) {
  ASSERT_NO_FATAL_FAILURE(start(listener("http", "max_body_bytes = '8KiB'")));
  expect_stored_together(many_lines());
}

TEST_F(SendLines, ToASourceThatSplitsLines_KeepTheKeysOfSingleRequests) {
  ASSERT_NO_FATAL_FAILURE(start(listener("http", "split = 'lines'")));
  std::vector<std::string> lines = many_lines();
  lines[20] = lines[22] = lines[24] = "plain";
  expect_stored_together(lines, "#1");
}

TEST_F(SendLines, OverMqtt_ShareCommits) {
  ASSERT_NO_FATAL_FAILURE(start(listener("mqtt")));
  expect_stored_together(many_lines());
}

TEST_F(SendLines, OverNats_ShareCommits) {
  ASSERT_NO_FATAL_FAILURE(start(listener("nats", "stream = 'IN'")));
  expect_stored_together(many_lines());
}

TEST_F(SendLines, RefusedLine_IsNamed_AndSoAreTheLaterOnesThatWereSent) {
  ASSERT_NO_FATAL_FAILURE(start(listener("http", "on_conflict = 'quarantine'")));
  ASSERT_EQ(send({"", "", "", "", "earlier"}).code, 0);
  const ProgramAnswer sent = send({"1", "2", "", "4", "5", "6", "7"});
  EXPECT_EQ(sent.code, 1);
  EXPECT_EQ(sent.out, "stored 5 messages\n");
  EXPECT_NE(sent.err.find("line 5: "), std::string::npos) << sent.err;
  EXPECT_NE(sent.err.find("up to 7"), std::string::npos) << sent.err;
}

TEST_F(SendLines, EditedFileUnderTheSameId_StopsAtItsFirstChange) {
  ASSERT_NO_FATAL_FAILURE(start(listener("http", "on_conflict = 'quarantine'")));
  ASSERT_EQ(send({"1", "2", "3", "4", "5"}).code, 0);
  EXPECT_EQ(send({"1", "2", "inserted", "3", "4", "5"}).code, 1);
  EXPECT_EQ(quarantine_reasons(box).size(), 1U);
  EXPECT_EQ(exported().size(), 5U);
}

TEST_F(SendLines, SubjectWithoutARoute_QuarantinesOnlyTheFirstLine) {
  ASSERT_NO_FATAL_FAILURE(start(listener("http"), route({"other"}, {"hub"})));
  EXPECT_EQ(send(many_lines()).code, 1);
  EXPECT_EQ(quarantine_reasons(box), std::vector<std::string>{"no_route"});
}

TEST_F(SendLines, ToADirectory_ShareSyncs_AndKeepTheirOrder) {
  const TemporaryDirectory drop;
  if (!(*open_posix_file_system(drop.path()))->space()->syncs_whole) GTEST_SKIP() << "each file needs its own sync";
  ASSERT_NO_FATAL_FAILURE(start(
      fmt::format("[[source]]\nname = 'in'\ntype = 'directory'\ndirectory = '{}'\nsubject = '{}'\nready = 'renamed'\n",
                  drop.path(), kSubject)));
  std::vector<std::string> lines;
  for (int number = 1; number <= 200; ++number) lines.push_back(fmt::format("line {}", number));
  const ProgramAnswer sent =
      run_program({"/usr/bin/env", "LD_PRELOAD=" + slow_sync_library(), "SLOW_SYNC_FAIL=5", holdfast_binary(), "send",
                   kSubject, input_of(lines), "--lines", "--config", box.config_file()});
  ASSERT_EQ(sent.code, 0) << "a fifth sync fails: " << sent.err;
  ASSERT_TRUE(taken(box, lines.size()));
  std::vector<std::string> stored;
  for (const Json& record : exported()) stored.push_back(payload_of(record));
  EXPECT_EQ(stored, lines);
}

}  // namespace
}  // namespace holdfast

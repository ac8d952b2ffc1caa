// The key `encoding` in the built program, from a file or a request to a file target.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include "tests/integration/shell.h"

namespace holdfast {
namespace {

const std::string kCzechBytes = "D\xec\xe8\xedn", kCzechKey = "encoding = 'windows-1250'\n";
const std::string kDroppedFiles = "type = 'directory'\ndirectory = 'in'\nquiet = '100ms'\n";

class SourceEncoding : public testing::Test {
 protected:
  SourceEncoding() { shell.ok("mkdir in out && holdfast keygen key"); }

  void start(const std::string& source) {
    shell.stop();
    std::ofstream(shell / "holdfast.toml")
        << "[appliance]\nsite = 'mill'\nstate_dir = 'state'\n[spool]\nkey_file = 'key'\n[control]\nsocket = 'control'\n"
        << "[[target]]\nname = 'out'\ntype = 'file'\ndirectory = 'out'\nformat = 'raw'\n[[source]]\nname = "
           "'text'\n"
        << source;
    shell.start("holdfast run -c holdfast.toml");
  }
  void append(const std::string& path, const std::string& text) const {
    std::ofstream(shell / path, std::ios::app) << text;
  }
  bool has_file() const { return !shell.run("find in -name a.csv").out.empty(); }
  void await(const std::string& command, const std::string& part) const {
    std::string output;
    const auto has_part = [&] { return (output = shell.run(command + " -c .").out).find(part) != std::string::npos; };
    ASSERT_TRUE(eventually(has_part, kLimit, kPause)) << output;
  }

  Shell shell;
};

TEST_F(SourceEncoding, UndecodableHeader_KeepsItsFile_UntilTheKeyIsSet) {
  append("in/a.csv", "n;" + kCzechBytes + "\n1;2,5\n");
  start(kDroppedFiles + "split = 'csv'\n");
  await("holdfast status", "`encoding`");
  EXPECT_TRUE(has_file());
  start(kDroppedFiles + "split = 'csv'\n" + kCzechKey);
  shell.expect_delivered({R"({"n":1,"Děčín":2.5})"});
}

TEST_F(SourceEncoding, UndecodableRow_IsRight_AfterTheKeyAndARequeue) {
  const std::string source = kDroppedFiles + "ready = 'renamed'\nsplit = 'csv'\ncsv = { time = 'at' }\n";
  append("in/a.csv", "at;town\n1772359200;Brno\n1772359201;" + kCzechBytes + '\n');
  start(source);
  await("holdfast quarantine list", "unencodable");
  shell.expect_delivered({R"({"at":1772359200,"town":"Brno"})"});
  ASSERT_TRUE(eventually([this] { return !has_file(); }, kLimit, kPause));
  start(source + kCzechKey);
  shell.ok("holdfast quarantine requeue all -c .");
  shell.expect_delivered({R"({"at":1772359200,"town":"Brno"})", R"({"at":1772359201,"town":"Děčín"})"});
}

TEST_F(SourceEncoding, FollowedLines_AreStillKnown_AfterTheKeyIsSet) {
  const std::string source = kDroppedFiles + "split = 'lines'\nfollow = true\ninclude = ['log']\n";
  const std::string first = "2026-03-02 10:00 " + kCzechBytes, second = "2026-03-02 10:01 " + kCzechBytes;
  append("in/log", first + '\n');
  start(source);
  shell.expect_delivered({first});
  start(source + kCzechKey);
  append("in/new", second + '\n' + first + "\n\x98\nend\n");
  shell.ok("mv in/new in/log");
  await("holdfast quarantine list", "unencodable");
  shell.expect_delivered({first, "2026-03-02 10:01 Děčín", "end"});
}

TEST_F(SourceEncoding, SentLines_AreConvertedOnce_AndAnUndecodableBodyIsRefused) {
  start(fmt::format("type = 'http'\nlisten = '{}'\nsplit = 'lines'\n{}", free_address(), kCzechKey));
  append("whole", "1 " + kCzechBytes + '\n');
  append("lines", "2 " + kCzechBytes + '\n');
  append("marked", std::string("\xff\xfe\x1b\x01\n\0", 6));
  append("wrong", "\x98\n");
  for (const char* input : {"whole", "lines --lines", "marked --lines"})
    shell.ok(fmt::format("holdfast send -c . t {}", input));
  EXPECT_CONTAINS(shell.run("holdfast send -c . t wrong").err, "`encoding`");
  shell.expect_delivered({"1 Děčín", "2 Děčín", "ě"});
}

}  // namespace
}  // namespace holdfast

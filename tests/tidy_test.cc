// The house rules that a machine can see (CONTRIBUTING.md says why each is one). A rule that is broken names file and
// line.
#include <gtest/gtest.h>

#include <algorithm>
#include <boost/regex.hpp>  // eight times as fast as std::regex
#include <filesystem>
#include <fstream>
#include <map>
#include <set>
#include <sstream>
#include <string>
#include <vector>

#include "tests/support/paths.h"

namespace holdfast {
namespace {

namespace fs = std::filesystem;
using Names = std::set<std::string>;

const fs::path kRoot = source_dir();

// May be included by the rooms to the right of it.
const std::vector<std::string> kRooms = {"crypto", "spool", "forwarder", "appliance"};

// Which files may know a library: a whole name, or a prefix that ends in a slash or a dash. A header of ours may only
// when it is named whole.
const std::map<std::string, Names> kDoors = {
    {"fmt/", {"spool/", "forwarder/", "appliance/"}},
    {"sodium.h", {"crypto/"}},
    {"sqlite3.h", {"spool/sqlite/database.cc", "spool/sqlite/database_vfs.cc"}},
    {"nats/", {"forwarder/clients/nats/nats_connection.cc"}},
    {"curl/", {"forwarder/clients/http/curl_handle.h", "forwarder/clients/http/retry_after.cc"}},
    {"libpq-fe.h", {"forwarder/targets/sql/postgres/postgres_connection.cc"}},
    {"mysql.h", {"forwarder/targets/sql/mysql/mysql_connection.cc"}},
    {"sqlext.h", {"forwarder/targets/sql/odbc/odbc_driver.cc"}},
    {"cctz/", {"forwarder/time/local_time.cc", "forwarder/encoding/utc_time.cc"}},
    {"iconv.h", {"appliance/intake/rows/charset.cc"}},
    {"utf8cpp/", {"crypto/text.cc", "spool/base/text_encoding.cc"}},
    {"libdeflate.h", {"forwarder/encoding/gzip.cc"}},
    {"snappy-c.h", {"forwarder/encoding/remote_write.cc"}},
    {"zlib.h", {"forwarder/encoding/gzip.cc"}},
    {"zstd", {"forwarder/encoding/zstd.cc", "spool/columns/section.cc"}},
    {"protozero/", {"forwarder/targets/coherence/coherence_protocol.cc"}},
    {"toml++/", {"forwarder/settings/config_table.cc"}},
    {"CLI/", {"appliance/cli/", "appliance/cli/tree/command_tree.h"}},
    {"spdlog/", {"appliance/base/log.cc"}},
    {"systemd/", {"appliance/base/systemd.cc"}},
    {"boost/json",
     {"spool/record/json_view.cc", "forwarder/clients/nats/nats_json", "forwarder/targets/http/http_json.cc",
      "forwarder/targets/oracle_nosql/nosql_session.cc", "forwarder/targets/coherence/coherence_entry.cc",
      "forwarder/encoding/json_document.h", "appliance/base/json.cc"}},
    {"boost/asio", {"appliance/service/control/control_", "appliance/base/http/", "appliance/base/http/tls_stream.h"}},
    {"boost/beast", {"appliance/service/control/control_", "appliance/base/http/",
      "appliance/base/http/request_parser.h"}},
    {"openssl/", {"appliance/base/http/", "appliance/base/http/tls_stream.h", "crypto/sha256.cc",
      "forwarder/clients/http/raw_connection.cc",
                  "forwarder/clients/nats/nats_life.cc", "forwarder/clients/nats/nats_trust.cc",
                  "forwarder/encoding/file_content.cc", "forwarder/clients/http/curl_handle.cc"}},
    {"nghttp2/", {"forwarder/targets/coherence/http2_client.cc"}},
    {"prometheus/", {"appliance/service/web/"}},
    {"boost/unordered/", {"spool/journal/journal_records.h"}},
};

// What is there without a library: C++'s own headers (no dot, no slash), those of the C library and the kernel, and the
// compiler's.
const boost::regex kNoLibrary(
    "[a-z_]+|(sys|linux|net|netinet|netpacket|arpa)/[a-z0-9_]+\\.h"
    "|(dirent|dlfcn|fcntl|fnmatch|grp|ifaddrs|malloc|netdb|poll|pthread|pwd|sched|signal|spawn|string|syslog|termios"
    "|unistd)\\.h"
    "|nmmintrin\\.h");

constexpr std::size_t kColumns = 120;

struct Line {
  std::string file;
  std::size_t number = 0;
  std::string text;
};

std::ostream& operator<<(std::ostream& out, const Line& line) {
  return out << line.file << ":" << line.number << ": " << line.text;
}

bool starts_with_any(const std::string& text, const Names& prefixes) {
  return std::any_of(prefixes.begin(), prefixes.end(),
                     [&](const std::string& prefix) { return text.starts_with(prefix); });
}

// Every file of the project beneath `top`, by its name from the root. Build trees and the repository's own are not the
// project.
std::vector<std::string> files_under(const std::string& top, const Names& endings) {
  std::vector<std::string> found;
  if (!fs::exists(kRoot / top)) return found;
  for (auto entry = fs::recursive_directory_iterator(kRoot / top); entry != fs::recursive_directory_iterator();
       ++entry) {
    const std::string name = fs::relative(entry->path(), kRoot).generic_string();
    if (entry->is_directory()) {
      if (name == ".git" || name == "build" || name == ".cache") entry.disable_recursion_pending();
      continue;
    }
    const std::string file = entry->path().filename().string();
    if (endings.empty() ||
        std::any_of(endings.begin(), endings.end(), [&](auto& ending) { return file.ends_with(ending); }))
      found.push_back(name);
  }
  std::sort(found.begin(), found.end());
  return found;
}

std::vector<std::string> room_sources() {
  std::vector<std::string> found;
  for (const auto& room : kRooms)
    for (auto& file : files_under(room, {".h", ".cc"})) found.push_back(std::move(file));
  return found;
}

std::vector<std::string> all_sources() {
  std::vector<std::string> found = room_sources();
  for (auto& file : files_under("tests", {".h", ".cc"})) found.push_back(std::move(file));
  return found;
}

std::string content(const std::string& file) {
  std::ifstream in(kRoot / file, std::ios::binary);
  std::ostringstream out;
  out << in.rdbuf();
  return std::move(out).str();
}

std::vector<Line> lines_of(const std::string& file) {
  std::vector<Line> lines;
  std::istringstream in(content(file));
  for (std::string text; std::getline(in, text);) lines.push_back({file, lines.size() + 1, text});
  return lines;
}

std::vector<Line> lines_that_match(const std::vector<std::string>& files, const std::string& pattern) {
  const boost::regex wanted(pattern);
  std::vector<Line> found;
  for (const auto& file : files)
    for (auto& line : lines_of(file))
      if (boost::regex_search(line.text, wanted)) found.push_back(std::move(line));
  return found;
}

void expect_none(const std::vector<Line>& lines, const std::string& rule) {
  for (const auto& line : lines) ADD_FAILURE() << rule << "\n  " << line;
}

TEST(Tidy, RoomsIncludeOnlyAlongTheArrows) {
  const boost::regex include("^\\s*#\\s*include\\s*\"([^\"]+)\"");
  for (const auto& file : room_sources()) {
    const std::string room = file.substr(0, file.find('/'));
    const auto here = std::find(kRooms.begin(), kRooms.end(), room);
    for (const auto& line : lines_of(file)) {
      boost::smatch match;
      if (!boost::regex_search(line.text, match, include)) continue;
      const std::string other = match[1].str().substr(0, match[1].str().find('/'));
      EXPECT_NE(std::find(kRooms.begin(), here + 1, other), here + 1)
          << "a room may include itself and the rooms before it, by their path from the root\n  " << line;
    }
  }
}

TEST(Tidy, EachLibraryEntersByOneDoor) {
  const boost::regex include("^\\s*#\\s*include\\s*<([^>]+)>");
  for (const auto& file : room_sources()) {
    for (const auto& line : lines_of(file)) {
      boost::smatch match;
      if (!boost::regex_search(line.text, match, include)) continue;
      const std::string header = match[1];
      if (boost::regex_match(header, kNoLibrary)) continue;
      const auto library = std::find_if(kDoors.begin(), kDoors.end(),
                                        [&](const auto& known) { return header.starts_with(known.first); });
      if (library == kDoors.end()) {
        ADD_FAILURE() << "a library without a door (kDoors, and ARCHITECTURE.md says why we need it)\n  " << line;
        continue;
      }
      const auto& [name, doors] = *library;
      EXPECT_TRUE(file.ends_with(".cc") || doors.count(file) != 0)
          << "a library's header in a header of ours opens a second door\n  " << line;
      EXPECT_TRUE(starts_with_any(file, doors)) << name << " is known to " << *doors.begin() << " alone\n  " << line;
    }
  }
}

TEST(Tidy, StandardRegex_IsCompiledOnce) {
  std::vector<std::string> sources = all_sources();
  EXPECT_EQ(std::erase(sources, "tests/support/pattern.cc"), 1U);
  expect_none(lines_that_match(sources, "^#include <regex>"), "it is slow to compile; use tests/support/pattern.h");
}

TEST(Tidy, EverySourceIsCompiled) {
  const fs::path commands = fs::path(build_dir()) / "compile_commands.json";
  ASSERT_TRUE(fs::exists(commands)) << commands;
  std::ifstream in(commands);
  std::ostringstream text;
  text << in.rdbuf();
  // A unity build names its sources in generated files.
  const boost::regex unit("\"file\": \"(.+\\.cxx)\"");
  for (const auto& line : lines_of(commands))
    if (boost::smatch match; boost::regex_search(line.text, match, unit)) text << content(match[1]);
  std::vector<std::string> sources = all_sources();
  std::erase_if(sources, [](const std::string& file) { return file.ends_with(".h"); });
  ASSERT_FALSE(sources.empty());
  for (const auto& file : sources)
    EXPECT_NE(text.str().find(file + "\""), std::string::npos) << file << " is in no program";
}

TEST(Tidy, LinesFitTheirPage) {
  expect_none(lines_that_match(all_sources(), "^.{" + std::to_string(kColumns + 1) + ",}$"), "more than a line holds");
}

TEST(Tidy, HeadersGuardThemselves) {
  for (const auto& file : all_sources()) {
    if (!file.ends_with(".h")) continue;
    const auto lines = lines_of(file);
    const auto first = std::find_if(lines.begin(), lines.end(), [](const Line& line) {
      return !line.text.empty() && !line.text.starts_with("//");
    });
    EXPECT_TRUE(first != lines.end() && first->text == "#pragma once") << file;
  }
}

TEST(Tidy, HeadersBeginWithTheirPromise) {
  for (const auto& file : room_sources()) {
    if (!file.ends_with(".h")) continue;
    EXPECT_TRUE(content(file).starts_with("// ")) << file << " does not say what it promises";
  }
}

TEST(Tidy, NothingIsLeftForLater) {
  auto files = all_sources();
  for (const auto* top : {"packaging", "systemd", ".ci"})
    for (auto& file : files_under(top, {})) files.push_back(std::move(file));
  for (auto& file : files_under("tests", {".sh", "CMakeLists.txt"})) files.push_back(std::move(file));
  // Put together here, so that this line does not match itself.
  expect_none(lines_that_match(files, std::string("\\b(TO") + "DO|FIX" + "ME|XX" + "X|HA" + "CK)\\b"),
              "what is left for later is an issue, not a remark");
}

TEST(Tidy, TestsWaitForConditionsAndNotForTime) {
  auto files = files_under("tests", {".h", ".cc", ".sh"});
  // Where polling lives: it looks, and pauses before it looks again.
  std::erase_if(files, [](const std::string& file) { return file.starts_with("tests/support/"); });
  expect_none(lines_that_match(
                  files, std::string("sleep_") + "(for|until)\\s*\\(|\\b(u|nano)sleep" + "\\s*\\(|\\bsleep" + " [0-9]"),
              "poll a condition with a deadline (tests/support)");
}

TEST(Tidy, OnlyTheProcessSpeaks) {
  auto files = room_sources();
  // The two places that say why the program stops at a bug; and the appliance is the process.
  std::erase_if(files, [](const std::string& file) {
    return file.starts_with("appliance/") || file == "crypto/require.h" || file == "spool/base/result.cc";
  });
  expect_none(lines_that_match(files, "std::(cout|cerr|clog)\\b|\\b(std::)?(printf|fprintf|puts|fputs|syslog)\\s*\\("),
              "rooms report upward; they do not print or log");
}

TEST(Tidy, CodesAreFieldsOfErrors_AndNotPartsOfTheirTexts) {
  auto files = room_sources();
  std::erase(files, "forwarder/settings/config_text.cc");  // toml++ has no codes for its errors
  std::erase(files, "appliance/intake/sources/nats/pull_credit.cc");  // `why` is the server's text
  std::erase(files, "forwarder/clients/pieces/missing_pieces.cc");  // a receipt has no other field for these numbers
  const std::string own_text =
      R"((rror(\(\))?\.text|\b(detail|problem|why|remedy|last_error)_?|\b(detail_of|code_text|explanation)\([^()]*\))"
      R"re(|"(text|detail|problem|why)"\]\.text\(\)))re";
  expect_none(lines_that_match(files, own_text + R"((\.(starts_with|ends_with|r?find\w*)\(| [!=]= ("|k[A-Z])))"),
              "branch on a code, a kind or another field");
  expect_none(lines_that_match(files, "ErrorKind::[a-z_]+, (fmt::format\\()?\"[a-z]+_[a-z_]+: "), "use coded_error()");
}

TEST(Tidy, FactsTravelAsValues) {
  const std::vector<std::string> files = room_sources();
  expect_none(lines_that_match(files, R"(dynamic_(pointer_)?cast<.*(Factory\b|\bfactory\b))"), "use the type's traits");
  expect_none(lines_that_match(files, R"([!=]= "HTTP \d)"), "use TargetResponse::is_http()");
}

TEST(Tidy, OnlyListedFilesSyncOrRename) {
  const Names allowed = {
      // The file system, and the spool's stores.
      "spool/files/older_files.cc", "spool/files/record_files.cc", "spool/files/unread_file.cc",
      "spool/files/pack_directory.cc", "spool/files/pack_files.cc", "spool/files/directory_shrink.cc",
      "spool/engine/records/file_changes.cc", "spool/engine/state/spare_manifest.cc", "spool/kept/kept_store.cc",
      "spool/format/manifest.cc", "spool/fs/file_system.cc", "spool/fs/file_system.h",
      "spool/fs/overlay_file_system.cc", "spool/fs/posix_file_system.cc", "spool/fs/posix_path.cc",
      "spool/fs/posix_path.h", "spool/fs/reserve.cc", "spool/fs/state_file.cc", "spool/index/index.cc",
      "spool/journal/journal.cc", "spool/journal/segment_file.cc", "spool/journal/unread_starts.cc",
      "spool/sqlite/database_file.cc", "spool/sqlite/database_vfs.cc", "spool/sqlite/wal_renewal.cc",
      // The user's data.
      "appliance/service/carry/stick.cc", "appliance/gateway/unload/stick_parts.cc",
      "appliance/intake/sources/directory/drop/claim_store.cc",
      "appliance/intake/sources/directory/directory_sender.cc",
      "appliance/service/terminal/data_output.cc", "forwarder/targets/file/archive_keys.cc",
      "forwarder/targets/file/archive_segment.cc", "forwarder/targets/file/archive_target.cc",
      "forwarder/targets/file/file_permissions.cc", "forwarder/targets/file/file_target.cc",
      "forwarder/targets/file/batch_directory.cc", "forwarder/targets/file/file_join.cc",
      "appliance/intake/sources/directory/drop/piece_sender.cc",
      // It replaces many files with one sync.
      "appliance/gateway/outbox/outbox.cc",
      // A log that several gateways append to.
      "appliance/gateway/fleet/fleet_file.cc",
      // They rename or remove a state file.
      "forwarder/clients/batches/plan_store.cc", "appliance/intake/sources/directory/directory_source_factory.cc",
      "spool/engine/records/keeper_marks.cc", "appliance/intake/sources/mqtt/common/recent_messages.cc",
      "appliance/service/carry/carried_lists.cc", "forwarder/delivery/state/sent_records.cc",
      "forwarder/uplink/uplink_store.cc", "spool/fs/slot_file.cc", "appliance/intake/saved_times.cc",
      // Directories, keys, owners and installed files.
      "appliance/base/locked_file.cc", "appliance/cli/commands/image_commands.cc",
      "appliance/cli/commands/key_commands.cc", "appliance/cli/sync/sync_user.cc",
      "appliance/service/config/key_file.cc", "appliance/cli/install/install.cc", "appliance/service/custody.cc",
      "appliance/cli/setup/device_identity.cc", "appliance/cli/setup/new_files.cc", "appliance/base/state_marker.cc",
  };
  const char* call = R"((\.|->)(sync_directory|sync_all)\(|(\)->|file_?(\.|->))sync\(\))"
                     R"(|\bsync_(file|directory_of_file)\()"
                     R"(|Rename::|[^A-Za-z](std)?::(f?sync|fdatasync|syncfs|rename(at2?)?)\(|filesystem::rename)";
  Names unused = allowed;
  for (const auto& line : lines_that_match(room_sources(), call)) {
    EXPECT_TRUE(allowed.contains(line.file)) << "use replace_file() or overwrite_file()\n  " << line;
    unused.erase(line.file);
  }
  EXPECT_EQ(unused, Names()) << "remove these files from the list";
}

TEST(Tidy, OnlyTheCommandTableComparesACommandsName) {
  const char* comparison = R"((command|row\.name|get_name\(\))( [!=]= ["k]|\.(starts_with|ends_with|compare)\())"
                           R"(|[!=]= "(spool|quarantine|target|uplink|carry) [a-z-]+")";
  expect_none(lines_that_match(files_under("appliance", {".h", ".cc"}), comparison), "use a column of find_command()");
}

TEST(Tidy, NothingOfOursThrows) {
  expect_none(lines_that_match(room_sources(), "^[^/\"]*\\bthrow\\b[^\"]*;"), "failures are values");
}

// The last column of a rule in spool/INVARIANTS.md is the test that fails when the rule is taken out of the code; the
// code says where it keeps the rule.
TEST(Tidy, EveryRuleOfTheSpoolIsCitedByCode_AndNamesATestThatThereIs) {
  std::string tests;
  for (const auto& file : files_under("tests", {"_test.cc"})) tests += content(file);
  const boost::regex rule("^\\| (R[0-9]+) \\|.*\\| `(?:[A-Za-z]+\\.)?([A-Za-z0-9_]+)` \\|$");
  std::string code;
  for (const auto& file : files_under("spool", {".h", ".cc"})) code += content(file);
  std::size_t rules = 0;
  for (const auto& line : lines_of("spool/INVARIANTS.md")) {
    if (!line.text.starts_with("| R")) continue;
    boost::smatch match;
    ASSERT_TRUE(boost::regex_search(line.text, match, rule)) << line.file << ":" << line.number << " names no test";
    EXPECT_NE(tests.find(", " + match[2].str() + ")"), std::string::npos) << match[1] << ": no test " << match[2];
    EXPECT_TRUE(boost::regex_search(code, boost::regex("\\b" + match[1].str() + "\\b")))
        << match[1] << ": no code cites it";
    ++rules;
  }
  EXPECT_GE(rules, 50u);
}

// What a target says of a lane or of itself: an operator meets it in `status`, and looks it up.
TEST(Tidy, EveryCodeOfATarget_HasItsText_AndItsRowInTheTable) {
  std::string texts, table;
  for (const auto& file : files_under("forwarder", {"general_codes.h", "_factory.cc"})) texts += content(file);
  for (const auto& file : files_under("forwarder/targets", {"RESPONSES.md"})) table += content(file);
  for (const auto& file : files_under("docs/reference/targets", {".md"})) table += content(file);
  const boost::regex said("\\b(retry|hold_lane|hold_target)\\(\"([a-z_]+)\"");
  std::size_t codes = 0;
  for (const auto& line : lines_that_match(room_sources(), "(retry|hold_lane|hold_target)\\(\"")) {
    for (auto match = boost::sregex_iterator(line.text.begin(), line.text.end(), said);
         match != boost::sregex_iterator(); ++match, ++codes) {
      const std::string code = (*match)[2];
      EXPECT_NE(texts.find("{\"" + code + "\", \""), std::string::npos) << "no code table has a text for\n  " << line;
      EXPECT_NE(table.find("`" + code + "`"), std::string::npos)
          << "no RESPONSES.md in forwarder/targets has a row for\n  " << line;
    }
  }
  EXPECT_GE(codes, 10u);
}

TEST(Tidy, OneClassRunsAnOpenSpool) {
  const auto lines = lines_that_match(files_under("appliance", {".h", ".cc"}),
                                      R"((custody_?(\.|->)spool->|spool\(\)\.)maintain\(|\bPremises( [a-z_]+)?\{)");
  EXPECT_EQ(lines.size(), 2U);
  for (const auto& line : lines) EXPECT_EQ(line.file, "appliance/service/open_spool.cc") << "use OpenSpool\n  " << line;
}

// The host of a URL as it stands in a text; none where it is a variable or a pattern.
bool may_be_named(const std::string& host) {
  if (host.find('.') == std::string::npos) return true;  // "hub", "localhost": names of nobody
  static const boost::regex known(
      "(127\\.[0-9.]+|0\\.0\\.0\\.0|192\\.0\\.2\\.[0-9]+|198\\.51\\.100\\.[0-9]+|203\\.0\\.113\\.[0-9]+)"
      "|(.*\\.)?(example|invalid|test)(\\.(com|org|net))?|(www\\.)?(apache\\.org|nats\\.io)");
  return boost::regex_match(host, known);
}

TEST(Tidy, NoMachineOfOursIsNamed) {
  const auto files =
      files_under(".", {".h", ".cc", ".md", ".txt", ".json", ".sh", ".toml", ".service", ".1", ".5", "run"});
  ASSERT_GT(files.size(), 50u);
  expect_none(
      lines_that_match(files, std::string("(^|[^A-Za-z0-9_.])/(wo") + "rk|ho" + "me|Us" + "ers|mn" + "t)/[a-z]"),
      "a path of somebody's machine");
  // The name of an XML namespace is no address.
  const boost::regex url("[a-z0-9+](?<!xmlns=\"http)://(?:[^/@\\s\"']*@)?([A-Za-z0-9][A-Za-z0-9.-]*)");
  for (const auto& line : lines_that_match(files, "://")) {
    for (auto match = boost::sregex_iterator(line.text.begin(), line.text.end(), url);
         match != boost::sregex_iterator(); ++match)
      EXPECT_TRUE(may_be_named((*match)[1].str())) << "a host that is neither loopback nor an example\n  " << line;
  }
}

}  // namespace
}  // namespace holdfast

// Exports from a read-only disk, and exports to the spool's own disk. The disks are real ext4 on loop devices.
#include <fmt/format.h>
#include <gtest/gtest.h>
#include <sys/mount.h>

#include <filesystem>
#include <fstream>
#include <map>
#include <random>
#include <sstream>

#include "appliance/base/exit_code.h"
#include "tests/integration/scene.h"
#include "tests/support/loop_disk.h"
#include "tests/support/net/free_port.h"
#include "tests/support/net/http_connection.h"

namespace holdfast {
namespace {

namespace fs = std::filesystem;
using Words = std::vector<std::string>;

constexpr std::uint64_t kMebibyte = std::uint64_t{1} << 20;

testing::AssertionResult ends(const ProgramAnswer& answer, int code, const std::string& text) {
  if (answer.code == code && (answer.out + answer.err).find(text) != std::string::npos)
    return testing::AssertionSuccess();
  return testing::AssertionFailure() << "exit " << answer.code << '\n' << answer.out.substr(0, 2000) << answer.err;
}

Json::List json_lines(const std::string& text) {
  Json::List values;
  std::istringstream lines(text);
  for (std::string line; std::getline(lines, line);) values.push_back(parse_json(line).value_or(Json()));
  return values;
}

std::map<std::string, std::size_t> file_hashes(const std::string& directory) {
  std::map<std::string, std::size_t> hashes;
  for (const auto& entry : fs::recursive_directory_iterator(directory)) {
    std::string content(entry.is_regular_file() ? entry.file_size() : 0, '\0');
    std::ifstream(entry.path(), std::ios::binary).read(content.data(), static_cast<std::streamsize>(content.size()));
    hashes[entry.path()] = std::hash<std::string>()(content);
  }
  return hashes;
}

// A device whose only target is unreachable. Subjects other than r.> go to the quarantine.
class Export : public testing::Test {
 protected:
  explicit Export(unsigned mebibytes = 64) : disk(mebibytes) {}
  void SetUp() override {
    if (!disk.mounted()) GTEST_SKIP() << disk.trouble();
    configure("");
  }

  void configure(const std::string& route_keys, const std::string& target = "") {
    box.configure(
        {fmt::format("[[source]]\nname = \"in\"\ntype = \"http\"\nlisten = \"127.0.0.1:{}\"\n", port) +
             (target.empty() ? nats_target("hub", fmt::format("nats://127.0.0.1:{}", free_port())) : target) +
             route({"r.>"}, {"hub"}) + "priority = \"low\"\n" + route_keys + '\n',
         "journal_bytes = \"4MiB\"\nevict = [\"low\"]\nmax_bytes = \"60MiB\"\nquarantine_max_bytes = \"8MiB\"",
         disk.path() + "/state", "min_free_bytes = \"10MiB\""});
  }

  void post(const std::string& path, int count, std::size_t bytes, int status = 201) {
    ASSERT_TRUE(eventually([&] { return HttpConnection(port).exchange("GET / HTTP/1.1\r\n\r\n").status != 0; }));
    HttpConnection client(port);
    for (int i = 0; i < count; ++i)
      ASSERT_EQ(client.exchange(post_request(path, fmt::format("{:<{}}", ++posted, bytes))).status, status);
  }

  // Ten records in files and one in quarantine, then five that are only in the journal.
  void fill() {
    box.start();
    post("/r/a", 10, 100);
    ASSERT_EQ(box.terminate(), 0);
    box.start();
    post("/typo", 1, 100, 422);
    post("/r/a", 5, 100);
    ASSERT_TRUE(eventually([&] { return quarantine_reasons(box).size() == 1; }));
    ASSERT_EQ(box.status()["backlog"]["in_journal"].count(), 5U);
  }

  void remount(bool read_only) {
    ASSERT_EQ(::mount(nullptr, disk.path().c_str(), nullptr, MS_REMOUNT | (read_only ? MS_RDONLY : 0), nullptr), 0);
  }

  void expect_reading_works(std::size_t queued, std::size_t quarantined) {
    const std::string file = out / fmt::format("{}.ndjson", ++exports);
    ASSERT_TRUE(ends(box.command({"spool", "export", "-o", file}), 0, fmt::format("{} records exported", queued)));
    const Json first = json_lines(file_text(file)).at(0);
    const std::string& id = first["id"].text();
    EXPECT_TRUE(ends(box.command({"spool", "list"}), 0, id.substr(0, 16)));
    EXPECT_EQ(box.command({"spool", "show", id, "--raw"}).out, first["payload_text"].text());
    EXPECT_TRUE(ends(box.command({"spool", "verify"}), 0, fmt::format("{} records verified", queued)));
    const Json::List refused = json_lines(box.command({"quarantine", "export"}).out);
    ASSERT_EQ(refused.size(), quarantined);
    if (!refused.empty()) {
      EXPECT_TRUE(ends(box.command({"quarantine", "list"}), 0, "no_route"));
      EXPECT_TRUE(ends(box.command({"quarantine", "show", refused[0]["id"].text()}), 0, "no_route"));
    }
    EXPECT_TRUE(ends(box.command({"status", "--json"}), kExitTemporary, fmt::format("\"in_custody\": {},", queued)));
    EXPECT_TRUE(ends(box.command({"audit", "--json"}), 0, fmt::format("\"in_custody\": {},", queued)));
  }

  // `script` runs with the command as "$@".
  ProgramAnswer in_shell(const std::string& script, Words words) const {
    words.insert(words.begin(), {"bash", "-c", script, "bash", holdfast_binary(), "-c", box.config_file()});
    return run_program(words);
  }

  // Maintenance creates the reserve before it completes the journal. After that, only records take space.
  void start_with_all_files() {
    box.start();
    ASSERT_TRUE(eventually([&] { return box.has_whole_journal() && fs::exists(box.spool() + "/index.reserve"); }));
  }

  // Another program takes all but this much of what the spool can spare.
  void leave_spare(std::uint64_t bytes) {
    const std::uint64_t taken = fs::space(disk.path()).available - box.status()["disk"]["keep_free_bytes"].count();
    ASSERT_EQ(run_program({"fallocate", "-l", std::to_string(taken - bytes), disk.path() + "/other"}).code, 0);
  }

  LoopDisk disk;
  TemporaryDirectory out;
  const int port = free_port();
  Appliance box{holdfast_binary(), {""}};
  int posted = 0, exports = 0;
};

TEST_F(Export, ReadOnlyDisk_AllowsReading_AndRefusesChanges) {
  fill();
  box.kill9();
  ASSERT_GT(fs::file_size(box.spool() + "/index.sqlite3-wal"), 0U);
  remount(true);
  expect_reading_works(15, 1);
  EXPECT_TRUE(ends(box.command({"spool", "discard", "all", "--reason", "test", "--dry-run"}), 0, "15 records"));
  for (const Words& words : {Words{"spool", "discard", "all", "--reason", "test"}, Words{"quarantine", "drop", "all"},
                             Words{"quarantine", "requeue", "all"}, Words{"sync"}, Words{"run"}})
    EXPECT_TRUE(ends(box.command(words), kExitTemporary, "holdfast spool export")) << words[0];
}

TEST_F(Export, DiskThatFailsUnderTheService_AllowsReading) {
  fill();
  if (!disk.fail()) GTEST_SKIP() << "this kernel cannot be told that an ext4 is damaged";
  box.kill9();
  expect_reading_works(15, 1);
  EXPECT_TRUE(ends(box.command({"run"}), kExitTemporary, "holdfast spool export"));
}

TEST_F(Export, ReadOnlyDisk_WithAMissingOrCorruptIndex_HasEveryRecord) {
  fill();
  ASSERT_EQ(box.terminate(), 0);
  const std::string index = box.spool() + "/index.sqlite3";
  const std::string intact = file_text(index);
  // Some pages are read when the spool is opened, and others only by the command.
  for (std::size_t page = 0; page < intact.size(); page += 4096) {
    std::string corrupt = intact;
    corrupt.at(page + 2000) ^= 1;
    std::ofstream(index, std::ios::binary) << corrupt;
    remount(true);
    EXPECT_TRUE(ends(box.command({"spool", "export"}), 0, "15 records exported")) << page;
    remount(false);
  }
  fs::remove(index);
  fs::remove(box.spool() + "/LOCK");
  remount(true);
  expect_reading_works(15, 1);
}

class ExportOfFixtures : public Export {
 protected:
  ExportOfFixtures() : Export(128) {}
};

TEST_F(ExportOfFixtures, ReadOnlyDisk_WithSpoolsOfEarlierReleases_HasEveryRecord) {
  for (const std::string name : {"format-v1", "format-v2", "device-0.2.0", "device-0.3.0"}) {
    SCOPED_TRACE(name);
    fs::remove_all(box.state());
    const std::string fixture = fmt::format("{}/tests/fixtures/{}.tar.xz", source_dir(), name);
    ASSERT_EQ(run_program({"tar", "--no-same-owner", "-xpJf", fixture, "-C", disk.path()}).code, 0);
    fs::copy(disk.path() + "/spool.key", box.key_file(), fs::copy_options::overwrite_existing);
    remount(true);
    const bool device = name.starts_with("device");
    expect_reading_works(device ? 60 : 20, device ? 0 : 2);
    remount(false);
  }
}

TEST_F(Export, ReadingAStoppedSpool_ChangesNoFile) {
  fill();
  box.kill9();
  configure("expire_after = \"1s\"");
  std::ofstream(box.spool() + "/journal/9.tmp") << "a start would remove this";
  const auto before = file_hashes(box.state());
  expect_reading_works(15, 1);
  EXPECT_EQ(file_hashes(box.state()), before);
}

TEST_F(Export, AsRoot_OfAnotherUsersSpool_CreatesTheFileInRootsDirectory) {
  fill();
  box.kill9();
  ASSERT_EQ(run_program({"chown", "-R", "65534:65534", box.state()}).code, 0);
  const fs::path above = fs::path(disk.path()).parent_path();
  fs::permissions(above, fs::perms::others_exec, fs::perm_options::add);
  fs::permissions(out.path(), fs::perms::owner_all);
  remount(true);
  EXPECT_TRUE(ends(box.command({"spool", "export", "-o", out / "all"}), 0, "15 records exported"));
  EXPECT_EQ(json_lines(file_text(out / "all")).size(), 15U);
}

TEST_F(Export, ToTheSpoolsDisk_StopsBeforeEviction_AndLeavesNothing) {
  start_with_all_files();
  post("/r/a", 12, 500'000);
  post("/typo", 6, 500'000, 422);
  ASSERT_TRUE(in_files(box, 12));
  leave_spare(2 * kMebibyte);
  const std::string file = disk.path() + "/export", earlier = disk.path() + "/earlier";
  std::ofstream(earlier) << "earlier\n";
  for (const bool running : {true, false}) {
    SCOPED_TRACE(running ? "running" : "stopped");
    for (const Words& words :
         {Words{"spool", "export"}, Words{"spool", "export", "subject=r.>"}, Words{"quarantine", "export"}}) {
      EXPECT_TRUE(ends(in_shell("\"$@\" -o " + file, words), 1, "min_free_bytes"));
      EXPECT_FALSE(fs::exists(file));
      EXPECT_TRUE(ends(in_shell("\"$@\" >> " + earlier, words), 1, "nothing was exported"));
      EXPECT_EQ(file_text(earlier), "earlier\n");
    }
    EXPECT_TRUE(ends(box.command({"spool", "export", "-o", out / std::to_string(++exports)}), 0, "12 records"));
    if (!running) break;
    EXPECT_TRUE(ends(box.command({"spool", "export", "sequence=1", "-o", file}), 0, "1 record exported"));
    fs::remove(file);
    EXPECT_EQ(box.status()["accounting"]["evicted"].count(), 0U);
    EXPECT_EQ(box.status()["disk"]["pressure"].text(), "");
    box.kill9();
  }
  EXPECT_TRUE(ends(in_shell("set -o pipefail; \"$@\" | cat > " + file, {"spool", "export"}), 1, "pipe's reader"));
  EXPECT_GE(fs::space(disk.path()).available, 11 * kMebibyte);
}

TEST_F(Export, CarryLoad_ToTheSpoolsDisk_StopsBeforeEviction) {
  for (const char* key : {"office.key", "device.key"})
    ASSERT_EQ(run_program({holdfast_binary(), "keygen", "--pair", out / key}).code, 0);
  configure("", fmt::format("[[target]]\nname = \"hub\"\ntype = \"gateway\"\ngateway_key = \"{}\"\nkey_file = \"{}\"\n",
                            out / "office.key.pub", out / "device.key"));
  start_with_all_files();
  post("/r/a", 0, 0);
  std::minstd_rand random(7);
  for (int count = 0; count < 12; ++count) {
    std::string photo(500'000, '\0');
    std::ranges::generate(photo, [&] { return static_cast<char>(random() >> 8); });
    ASSERT_EQ(HttpConnection(port).exchange(post_request("/r/a", photo)).status, 201);
  }
  ASSERT_TRUE(in_files(box, 12));
  const std::string stick = disk.path() + "/stick";
  fs::create_directory(stick);
  ASSERT_EQ(run_program({holdfast_binary(), "carry", "prepare", stick}).code, 0);
  leave_spare(2 * kMebibyte);
  EXPECT_TRUE(ends(box.command({"carry", "load", stick}), kExitTemporary, "on the spool's disk"));
  EXPECT_GE(fs::space(disk.path()).available, 11 * kMebibyte);
  EXPECT_EQ(box.status()["accounting"]["in_custody"].count(), 12U);
  EXPECT_EQ(box.status()["disk"]["pressure"].text(), "");
  EXPECT_TRUE(ends(box.command({"carry", "load", stick, "--max-size", "2MB"}), kExitTemporary, "Loaded 3 records"));
}

TEST_F(Export, OnADiskWithoutSpareSpace_ShowIsRefused_AndAPipeWorks) {
  start_with_all_files();
  post("/r/a", 1, 500'000);
  ASSERT_TRUE(in_files(box, 1));
  leave_spare(0);
  const std::string id = box.ask("spool list")["records"].list().at(0)["id"].text(), file = disk.path() + "/shown";
  for (const Words& words : {Words{"spool", "show", id}, Words{"spool", "show", id, "--raw"}}) {
    EXPECT_TRUE(ends(in_shell("\"$@\" > " + file, words), 1, "min_free_bytes"));
    EXPECT_EQ(fs::file_size(file), 0U);
  }
  EXPECT_TRUE(ends(in_shell("set -o pipefail; \"$@\" | wc -l", {"spool", "export"}), 0, "1 record exported"));
}

TEST_F(Export, ThatFailsOnAnotherDisk_LeavesNoFile_AndKeepsAnEarlierOne) {
  box.start();
  post("/r/a", 6, 500'000);
  std::ofstream(out / "earlier") << "earlier";
  std::ofstream(out / "empty").close();
  const auto before = file_hashes(out.path());
  for (const char* name : {"new", "empty"})
    EXPECT_TRUE(ends(in_shell("ulimit -f 2000; \"$@\"", {"spool", "export", "-o", out / name}), 1, "File too large"));
  EXPECT_TRUE(ends(box.command({"spool", "export", "-o", out / "earlier"}), 1, "already exists"));
  EXPECT_TRUE(ends(box.command({"spool", "export", "id=ffffffffffff", "-o", out / "new"}), 1, "no record matches"));
  EXPECT_EQ(file_hashes(out.path()), before);
}

TEST_F(Export, EmptiedPack_RaisesTheLossAlert) {
  box.start();
  post("/r/a", 10, 100);
  ASSERT_EQ(box.terminate(), 0);
  fs::resize_file(box.record_files().at(0), 0);
  EXPECT_TRUE(ends(box.command({"spool", "export"}), 1, "10 records could not be read"));
  box.start();
  ASSERT_TRUE(eventually([&] { return box.status()["accounting"]["lost"].count() == 10; }, kPatience));
  EXPECT_TRUE(needs_attention(box, "lost"));
  EXPECT_EQ(box.audit()["quarantined"].count(), 0U);
  EXPECT_TRUE(box.audit()["balanced"].flag());
}

}  // namespace
}  // namespace holdfast

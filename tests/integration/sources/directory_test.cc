// The directory source and `layout = "path"` in real processes, with rsync, an FTP server and a slow writer.
#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <map>

#include "spool/fs/file_times.h"
#include "spool/fs/path.h"
#include "tests/integration/camera_scene.h"

namespace holdfast {
namespace {

namespace stdfs = std::filesystem;

struct TreeFile {
  std::string content;
  stdfs::file_time_type modified;
  bool operator==(const TreeFile&) const = default;
};
using Tree = std::map<std::string, TreeFile>;

// Without the names at its top that begin with a dot. It may be changing.
std::vector<std::string> paths_in(const std::string& root) {
  std::vector<std::string> paths;
  std::error_code error;
  for (stdfs::recursive_directory_iterator entry(root, error), end; !error && entry != end; entry.increment(error)) {
    std::string path = entry->path().string().substr(root.size() + 1);
    if (path.starts_with('.')) entry.disable_recursion_pending();
    if (std::error_code gone; !path.starts_with('.') && entry->is_regular_file(gone)) paths.push_back(std::move(path));
  }
  return paths;
}

Tree tree_of(const std::string& root) {
  Tree tree;
  for (const std::string& path : paths_in(root)) {
    const stdfs::path file = stdfs::path(root) / path;
    tree[path] = {file_text(file), stdfs::last_write_time(file)};
  }
  return tree;
}

void write_old_file(const std::string& root, const std::string& path, const std::string& content) {
  static std::int64_t modified_ns = 1'500'000'000'123'456'789;
  stdfs::create_directories(parent_path(root + '/' + path));
  std::ofstream(root + '/' + path, std::ios::binary) << content;
  modified_ns += 86'400'000'000'001;
  CHECK(times_of(**open_posix_file_system(root)).set_modified(path, modified_ns).ok());
}

std::string directory_source(const std::string& directory, const std::string& keys) {
  return fmt::format("[[source]]\nname = \"camera\"\ntype = \"directory\"\ndirectory = \"{}\"\n{}\n", directory, keys);
}

// A device that moves files from `drop` to `out`.
struct DropScene {
  explicit DropScene(const std::string& keys) : box(holdfast_binary(), setup(keys)) {}

  ApplianceSetup setup(const std::string& keys) const {
    return {directory_source(drop.path(), keys) + file_target("out", out.path(), "layout = \"path\"")};
  }
  void reload(const std::string& keys) {
    box.configure(setup(keys));
    const ProgramAnswer answer = box.command({"reload"});
    ASSERT_EQ(answer.code, 0) << answer.err;
  }
  bool counts(const char* field, std::uint64_t count) {
    const auto has_count = [&] {
      const Json status = box.status();
      return !status["sources"].list().empty() && status["sources"].list().front()[field].count() == count;
    };
    return eventually(has_count, kPatience, std::chrono::milliseconds(50));
  }
  bool delivers(std::size_t files) const {
    return eventually([&] { return paths_in(out / "test").size() >= files; }, kPatience, std::chrono::milliseconds(50));
  }
  Tree delivered() const { return tree_of(out / "test"); }
  std::uint64_t taken() { return box.status()["accounting"]["taken"].count(); }

  const TemporaryDirectory drop, out;
  Appliance box;
};

TEST(DropDirectory, Rsync_IsTakenAtEachRename_AndNeverWhileItCopies) {
  const TemporaryDirectory card;
  write_old_file(card.path(), "day 1/a.jpg", random_photo(150'000));
  write_old_file(card.path(), "day 1/b.jpg", random_photo(150'000, 2));
  const Tree sent = tree_of(card.path());
  DropScene scene("ready = \"renamed\"");
  scene.box.start();
  const ProgramAnswer copied =
      run_program({"rsync", "-a", "--bwlimit=200", "--remove-source-files", card / "", scene.drop / ""}, kPatience);
  ASSERT_EQ(copied.code, 0) << copied.err;
  ASSERT_TRUE(scene.delivers(2) && scene.counts("pending", 0)) << scene.box.log();
  EXPECT_TRUE(scene.delivered() == sent);
  EXPECT_EQ(scene.taken(), 2U);
  EXPECT_TRUE(paths_in(scene.drop.path()).empty());
}

TEST(DropDirectory, OldTimesFromRsync_DoNotShortenTheQuietTime_AndAReloadRepeatsNothing) {
  const TemporaryDirectory card;
  write_old_file(card.path(), "a.jpg", "from 2017");
  DropScene scene("quiet = \"1h\"");
  ASSERT_EQ(run_program({"rsync", "-a", "--inplace", card / "", scene.drop / ""}).code, 0);
  scene.box.start();
  ASSERT_TRUE(scene.counts("files_not_quiet", 1)) << scene.box.log();
  EXPECT_EQ(scene.taken(), 0U);
  scene.reload("quiet = \"100ms\"");
  ASSERT_TRUE(scene.delivers(1));
  scene.reload("quiet = \"200ms\"");
  ASSERT_TRUE(scene.counts("files_kept", 1));
  EXPECT_EQ(scene.taken(), 1U);
  EXPECT_TRUE(scene.delivered() == tree_of(card.path()));
}

// Uploads to a server of its own. A cut upload ends with the client's sockets closed and no further command.
void ftp_session(const std::string& directory, const std::string& commands) {
  const std::string script = R"(
import ftplib, io, logging, sys, threading
from pyftpdlib.authorizers import DummyAuthorizer
from pyftpdlib.handlers import FTPHandler
from pyftpdlib.servers import FTPServer
logging.basicConfig(level=logging.ERROR)
closed = threading.Event()
class Handler(FTPHandler):
    authorizer = DummyAuthorizer()
    def on_file_received(self, file): closed.set()
    def on_incomplete_file_received(self, file): closed.set()
Handler.authorizer.add_user("camera", "secret", sys.argv[1], perm="elradfmw")
server = FTPServer(("127.0.0.1", 0), Handler)
threading.Thread(target=server.serve_forever, daemon=True).start()
ftp = ftplib.FTP()
ftp.connect(*server.address)
ftp.login("camera", "secret")
def upload(command, data): ftp.storbinary(command, io.BytesIO(data))
def cut_upload(command, data):
    ftp.voidcmd("TYPE I")
    with ftp.transfercmd(command) as connection: connection.sendall(data)
    closed.wait()
    ftp.close()
)";
  const ProgramAnswer answer = run_program({"/usr/bin/python3", "-c", script + commands, directory}, kPatience);
  ASSERT_EQ(answer.code, 0) << answer.err;
}

TEST(DropDirectory, CutFtpUpload_IsNotTakenWhenItCloses) {
  DropScene scene("quiet = \"1h\"");
  scene.box.start();
  ftp_session(scene.drop.path(), "cut_upload('STOR a.jpg', b'first half')");
  ASSERT_TRUE(scene.counts("files_not_quiet", 1)) << scene.box.log();
  ftp_session(scene.drop.path(),
              "upload('APPE a.jpg', b', second half')\nupload('STOR b.jpg.part', b'whole')\n"
              "ftp.rename('b.jpg.part', 'b.jpg')\nclosed.clear()\ncut_upload('STOR c.jpg.part', b'cut')");
  EXPECT_EQ(scene.taken(), 0U);
  scene.reload("ready = \"renamed\"");
  ASSERT_TRUE(scene.delivers(2) && scene.counts("files_skipped", 1));
  EXPECT_EQ(file_text(scene.out / "test/a.jpg"), "first half, second half");
  EXPECT_EQ(file_text(scene.out / "test/b.jpg"), "whole");
  EXPECT_EQ(paths_in(scene.drop.path()), std::vector<std::string>{"c.jpg.part"});
}

TEST(DropDirectory, SlowWriter_LosesNothingThatItWritesAfterTheClaim) {
  DropScene scene("quiet = \"100ms\"");
  std::ofstream writer(scene.drop / "slow.log");
  writer << "early\n" << std::flush;
  scene.box.start();
  ASSERT_TRUE(scene.delivers(1)) << scene.box.log();
  writer << "late\n" << std::flush;
  ASSERT_TRUE(
      eventually([&] { return has(scene.box.command({"status"}).out, "keeps it open for writing"); }, kPatience));
  EXPECT_EQ(scene.taken(), 1U);
  writer.close();
  ASSERT_TRUE(scene.delivers(2)) << scene.box.log();
  const Tree tree = scene.delivered();
  EXPECT_EQ(tree.at("slow.log").content, "early\n");
  EXPECT_TRUE(tree.rbegin()->first.starts_with("slow~") && tree.rbegin()->first.ends_with(".log"));
  EXPECT_EQ(tree.rbegin()->second.content, "early\nlate\n");
}

TEST(DropDirectory, Sync_SendsWhatALoggerHasAddedToItsClaim) {
  DropScene scene("quiet = \"100ms\"");
  std::ofstream writer(scene.drop / "slow.log");
  for (std::size_t files = 1; files <= 2; ++files) {
    writer << "row\n" << std::flush;
    const ProgramAnswer answer = scene.box.command({"sync"});
    EXPECT_EQ(answer.code, 0) << answer.err;
    EXPECT_EQ(scene.delivered().size(), files);
  }
}

TEST(DropDirectory, LargeFile_IsNotBegunWhileItIsOpen) {
  DropScene scene("quiet = \"100ms\"\npieces_above = \"8MiB\"");
  write_old_file(scene.drop.path(), "first", "x");
  scene.box.start();
  ASSERT_TRUE(scene.delivers(1)) << scene.box.log();
  const std::string start(9U << 20U, 'v');
  std::ofstream writer(scene.drop / "video");
  writer << start << std::flush;
  ASSERT_TRUE(eventually([&] { return has(scene.box.command({"status"}).out, "video waits"); }, kPatience));
  EXPECT_EQ(scene.taken(), 1U);
  writer << "end";
  writer.close();
  ASSERT_TRUE(scene.delivers(2)) << scene.box.log();
  EXPECT_TRUE(file_text(scene.out / "test/video") == start + "end");
}

TEST(DropDirectory, StalledUpload_ArrivesOnceAndWhole_AfterAReloadHasChangedItsSource) {
  DropScene scene("quiet = \"100ms\"");
  write_old_file(scene.drop.path(), "first", "x");
  scene.box.start();
  ASSERT_TRUE(scene.delivers(1)) << scene.box.log();
  std::ofstream writer(scene.drop / "a.jpg");
  writer << "first half" << std::flush;
  const auto waits = [&] { return has(scene.box.command({"status"}).out, "a.jpg waits") || scene.taken() > 1; };
  ASSERT_TRUE(eventually(waits, kPatience));
  scene.reload("quiet = \"100ms\"\nexpect_every = \"1h\"");
  write_old_file(scene.drop.path(), "second", "x");
  ASSERT_TRUE(scene.delivers(2)) << scene.box.log();
  writer << ", second half";
  writer.close();
  ASSERT_TRUE(scene.delivers(3)) << scene.box.log();
  EXPECT_EQ(file_text(scene.out / "test/a.jpg"), "first half, second half");
  EXPECT_EQ(scene.taken(), 3U);
}

TEST(DropDirectory, Kills_LoseAndRepeatNothing) {
  const char* given = std::getenv("HOLDFAST_KILLS");
  const std::size_t kills = given == nullptr ? 4 : std::stoul(given), per_kill = 40;
  DropScene scene("ready = \"marker\"\nbatch = 4");
  Tree sent;
  for (std::size_t kill = 0; kill < kills; ++kill) {
    for (std::size_t n = 0; n < per_kill; ++n) {
      const std::string path = fmt::format("{}/{}.jpg", kill, n);
      write_old_file(scene.drop.path(), path, path);
      sent[path] = {path, stdfs::last_write_time(scene.drop / path)};
      std::ofstream(scene.drop / (path + ".done")).close();
    }
    scene.box.launch();
    const std::string watched =
        scene.drop / fmt::format("{}/{}.jpg{}", kill, kill * 7 % per_kill, kill % 2 == 0 ? "" : ".done");
    ASSERT_TRUE(eventually([&] { return !stdfs::exists(watched); }, kPatience, std::chrono::microseconds(200)));
    scene.box.kill9();
  }
  scene.box.start();
  ASSERT_TRUE(scene.delivers(sent.size()) && scene.counts("pending", 0)) << scene.box.log();
  EXPECT_TRUE(scene.delivered() == sent);
  EXPECT_EQ(scene.taken(), sent.size());
  EXPECT_TRUE(eventually([&] { return paths_in(scene.drop / ".holdfast").size() == 1; }, kPatience));
  EXPECT_TRUE(paths_in(scene.drop.path()).empty());
}

TEST(DropDirectory, CheckSendAndStatus_KnowTheSource) {
  DropScene scene("ready = \"renamed\"\ninclude = [\"*.jpg\"]");
  ApplianceSetup setup = scene.setup("ready = \"renamed\"\ninclude = [\"*.jpg\"]");
  setup.spool = "max_record_bytes = \"4KiB\"";
  scene.box.configure(setup);
  const ProgramAnswer checked = scene.box.command({"check"});
  EXPECT_EQ(checked.code, 0) << checked.err;
  EXPECT_TRUE(stdfs::is_empty(scene.drop.path()));

  const std::string photo = scene.box.directory() + "/photo";
  std::ofstream(photo) << "sent by hand";
  const ProgramAnswer sent = scene.box.command({"send", "files.camera", photo, "--header", "Holdfast-Path: hand.jpg"});
  ASSERT_EQ(sent.code, 0) << sent.err;
  write_old_file(scene.drop.path(), "large.jpg", std::string(5000, 'x'));
  scene.box.start();
  ASSERT_TRUE(scene.delivers(1) && scene.counts("files_blocked", 1)) << scene.box.log();
  EXPECT_EQ(file_text(scene.out / "test/hand.jpg"), "sent by hand");
  const ProgramAnswer status = scene.box.command({"status"});
  EXPECT_EQ(status.code, 1);
  EXPECT_TRUE(has(status.out, "large.jpg") && has(status.out, "spool.max_record_bytes")) << status.out;
  EXPECT_EQ(paths_in(scene.drop.path()), std::vector<std::string>{"large.jpg"});
}

using CameraFolder = testing::TestWithParam<Transport>;
HOLDFAST_OVER_BOTH_TRANSPORTS(CameraFolder);

TEST_P(CameraFolder, ThroughAGatewayOnALinkWithCuts_ArrivesAsTheSameTree) {
  const TemporaryDirectory drop, out, keys;
  for (int n = 0; n < 12; ++n)
    write_old_file(drop.path(), fmt::format("DCIM/10{}/IMG_{:04}.JPG", n % 3, n), random_photo(15'000, n));
  write_old_file(drop.path(), "video/clip 1.mp4", random_photo(1'500'000, 99));
  for (const char* odd : {"caf\xc3\xa9/50% 12:00?.txt", "latin-1 \xe9", "two\nlines"})
    write_old_file(drop.path(), odd, odd);
  write_old_file(drop.path(), "empty", "");
  const Tree sent = tree_of(drop.path());

  NatsServer hub{{.jetstream = false}};
  const std::string url = gateway_url(GetParam(), hub);
  const Office office;
  GatewayProgram gateway(office, url, file_target("hub", out.path(), "layout = \"path\""));
  FlakyLink link(port_of(url), 0, 400'000);
  const TestDevice identity{"camera-1"};
  write_key_pair(keys / "device.key", identity.key);
  replace_file(keys / "office.pub", office.key.public_key().text());
  office.enroll(identity.line("files.>"));
  const std::string target = fmt::format(
      "[[target]]\nname = \"office\"\ntype = \"gateway\"\nurl = \"{}{}\"\ngateway_key = \"{}\"\nkey_file = \"{}\"\n",
      url.substr(0, url.rfind(':') + 1), link.port(), keys / "office.pub", keys / "device.key");
  Appliance box(holdfast_binary(),
                {.tables = directory_source(drop.path(), "quiet = \"100ms\"") + target, .site = identity.site});
  gateway.start();
  box.start();

  const auto has_drained = [&] {
    box.ask("target kick", Json::Fields{{"target", "office"}});
    return box.status()["accounting"]["delivered"].count() == sent.size();
  };
  ASSERT_TRUE(eventually(has_drained, kPatience, std::chrono::milliseconds(100))) << box.log() << gateway.log();
  EXPECT_GE(link.cuts(), 4U) << "the video cannot cross this link in one piece";
  EXPECT_EQ(paths_in(out.path()).size(), sent.size());
  EXPECT_TRUE(tree_of(out / "camera-1") == sent);
  EXPECT_TRUE(paths_in(drop.path()).empty());
}

}  // namespace
}  // namespace holdfast

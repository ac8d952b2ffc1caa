// A default ext4 that a program of root keeps full, so that the service's user can never allocate another block.
#include <fcntl.h>
#include <fmt/format.h>
#include <gtest/gtest.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <thread>

#include "spool/fs/posix_file.h"
#include "tests/integration/scene.h"
#include "tests/support/loop_disk.h"
#include "tests/support/paths.h"

namespace holdfast {
namespace {

namespace fs = std::filesystem;
using namespace std::chrono_literals;

// Returns a script that runs holdfast as `nobody`. Its last argument is a file in the directory of the configuration.
std::string unprivileged_program(const TemporaryDirectory& tools, const std::string& state) {
  fs::copy_file(holdfast_binary(), tools / "holdfast");
  std::ofstream(tools / "as-nobody") << fmt::format(
      "#!/bin/sh\nfor last; do :; done\nchown -R 65534:65534 \"$(dirname \"$last\")\" '{}'\n"
      "exec setpriv --reuid=65534 --regid=65534 --clear-groups --pdeathsig=keep '{}' \"$@\"\n",
      state, tools / "holdfast");
  fs::permissions(tools / "as-nobody", fs::perms::owner_all);
  for (const fs::path& directory : {fs::path(tools.path()), fs::path(state).parent_path().parent_path()})
    fs::permissions(directory, fs::perms::others_exec, fs::perm_options::add);
  return tools / "as-nobody";
}

// Takes every block that becomes free.
std::jthread keep_full(const std::string& disk) {
  std::jthread writer([path = disk + "/messages.log"](const std::stop_token& stop) {
    const Descriptor log(::open(path.c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600));
    const std::string block(4096, 'x');
    const auto has_written = [&] {
      return stop.stop_requested() || ::write(log.get(), block.data(), block.size()) > 0;
    };
    while (!stop.stop_requested()) eventually(has_written, kPatience, 20ms);
  });
  EXPECT_TRUE(eventually([&] {
    struct statvfs space{};
    return ::statvfs(disk.c_str(), &space) == 0 && space.f_bavail == 0;
  }));
  return writer;
}

enum class Interruption : std::uint8_t { none, stop, kill };

class TakenDisk : public testing::TestWithParam<Interruption> {};

TEST_P(TakenDisk, TheServiceStarts_Delivers_AndSettles) {
  constexpr std::uint64_t kReadings = 30'000;
  const TemporaryDirectory tools;
  const LoopDisk disk(tools / "image", 96, 0);
  if (!disk.mounted()) GTEST_SKIP() << disk.trouble();
  NatsServer edge, hub;
  JetStreamClient(edge.url()).make_stream(kEdgeStream, {"telemetry.>"});
  JetStreamClient(hub.url()).make_stream(kHubStream, {"telemetry.>"});
  hub.kill();
  const std::string state = disk.path() + "/state";
  Appliance box(unprivileged_program(tools, state),
                {nats_source(edge.url(), kEdgeStream) + nats_target("hub", hub.url()), "", state, ""});
  JetStreamClient(edge.url()).publish_random(kSubject, 1, kReadings, 72);
  box.start();
  ASSERT_TRUE(eventually([&] { return box.status()["accounting"]["taken"].count() == kReadings; })) << box.log();
  if (GetParam() == Interruption::stop) {
    ASSERT_EQ(box.terminate(), 0);
  }
  if (GetParam() == Interruption::kill) box.kill9();

  const std::jthread writer = keep_full(disk.path());
  hub.start();
  if (GetParam() == Interruption::kill) {
    const ProgramAnswer sync = box.command({"sync"});
    EXPECT_EQ(JetStreamClient(hub.url()).stream(kHubStream).messages, kReadings) << sync.out << sync.err;
  }
  if (GetParam() != Interruption::none) box.start();
  ASSERT_TRUE(delivered(box, kReadings)) << pretty_json_text(box.status());
  EXPECT_TRUE(eventually([&] { return box.has_no_record_files(); }));
  EXPECT_EQ(box.terminate(), 0);

  hub.kill();
  box.start();
  const Json audit = box.audit();
  EXPECT_TRUE(audit["balanced"].flag()) << pretty_json_text(audit);
  EXPECT_EQ(audit["delivered"].count(), kReadings);
  EXPECT_EQ(box.status()["backlog"]["records"].count(), 0U);
  hub.start();
  EXPECT_EQ(arrivals(hub, kHubStream, kReadings), kEachOnce);
}

INSTANTIATE_TEST_SUITE_P(After, TakenDisk, testing::Values(Interruption::none, Interruption::stop, Interruption::kill));

}  // namespace
}  // namespace holdfast

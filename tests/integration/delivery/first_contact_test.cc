// What status reports about a target from the first contact with it.
#include <gtest/gtest.h>

#include <filesystem>

#include "tests/integration/scene.h"
#include "tests/support/paths.h"

namespace holdfast {
namespace {

bool status_says(Appliance& box, int exit_code, const std::string& text) {
  return eventually(
      [&] {
        const ProgramAnswer status = box.command({"status"});
        return status.code == exit_code && status.out.find(text) != std::string::npos;
      },
      kPatience, std::chrono::milliseconds(100));
}

TEST(FirstContact, IdleTargetThatIsDown_IsNotOkUntilItIsReached) {
  Scene scene;
  scene.hub.stop();
  scene.box.start();
  ASSERT_TRUE(status_says(scene.box, 1, "unreachable"));
  EXPECT_TRUE(needs_attention(scene.box, "target_not_reached"));
  EXPECT_TRUE(status_says(scene.box, 1, ": WAITING"));
  EXPECT_FALSE(scene.box.target("hub")["reached"].flag());
  scene.hub.start();
  EXPECT_TRUE(status_says(scene.box, 0, ": OK"));
  EXPECT_TRUE(scene.box.target("hub")["reached"].flag());
}

TEST(FirstContact, OptionalTargetThatIsDown_IsAWarning) {
  Scene scene;
  scene.box.configure({nats_source(scene.edge.url(), kEdgeStream) + nats_target("hub", scene.hub.url()) +
                       file_target("out", scene.box.directory() + "/out", "required = false")});
  scene.box.start();
  EXPECT_TRUE(status_says(scene.box, 0, "directory_missing"));
}

TEST(FirstContact, MissingDirectory_IsNamed) {
  for (const char* format : {"format = \"json\"", "format = \"ndjson\""}) {
    Scene scene;
    const std::string directory = scene.box.directory() + "/out";
    scene.box.configure({nats_source(scene.edge.url(), kEdgeStream) + file_target("out", directory, format)});
    scene.box.start();
    ASSERT_TRUE(status_says(scene.box, 1, "directory_missing"));
    std::filesystem::create_directory(directory);
    EXPECT_TRUE(status_says(scene.box, 0, ": OK"));
  }
}

TEST(FirstContact, DirectoryInMemory_GetsItsRecordsWithAWarning) {
  std::string directory = "/dev/shm/holdfast-XXXXXX";
  if (::mkdtemp(directory.data()) == nullptr) GTEST_SKIP() << "/dev/shm is not writable";
  Scene scene;
  scene.box.configure({nats_source(scene.edge.url(), kEdgeStream) + file_target("out", directory)});
  scene.box.start();
  scene.publish(1, 3);
  EXPECT_TRUE(delivered(scene.box, 3));
  EXPECT_TRUE(eventually([&] { return needs_attention(scene.box, "target_at_risk"); }));
  EXPECT_TRUE(status_says(scene.box, 0, "tmpfs"));
  std::filesystem::remove_all(directory);
}

}  // namespace
}  // namespace holdfast

// A sync that fails once, at any point of a life, and the kernel has forgotten it by the next: the process leaves with
// 75 and says why, and what was acknowledged is there.
#include <gtest/gtest.h>

#include "appliance/base/exit_code.h"
#include "tests/integration/scene.h"
#include "tests/support/paths.h"

namespace holdfast {
namespace {

constexpr std::uint64_t kPerLife = 1000;

TEST(FailedSync, EndsTheLife_AndTheNextOneHasWhatWasAcknowledged) {
  Scene scene("linger = \"200ms\"", "batch = 20");  // many syncs: of the journal, of files, of the index
  scene.hub.kill();
  std::uint64_t published = 0;
  const auto live = [&](const std::string& function, int nth) {
    scene.publish(published + 1, kPerLife);
    published += kPerLife;
    scene.box.launch(
        {"LD_PRELOAD=" + slow_sync_library(), "SLOW_SYNC_FAILS=" + function, "SLOW_SYNC_FAIL=" + std::to_string(nth)});
    const std::string when = function + " " + std::to_string(nth) + "\n";
    EXPECT_EQ(scene.box.end(), kExitTemporary) << when << scene.box.log_of_this_start();
    EXPECT_TRUE(scene.box.log_has("cannot sync") && scene.box.log_has("Input/output error"))
        << when << scene.box.log_of_this_start();
  };
  for (const int nth : {1, 2, 3, 5, 8, 13, 21, 34}) live("fdatasync", nth);
  for (const int nth : {1, 2, 3, 4}) live("fsync", nth);  // of directories
  for (const int nth : {1, 2}) live("syncfs", nth);       // of record files
  scene.hub.start();
  scene.box.start();
  ASSERT_TRUE(delivered(scene.box, published)) << pretty_json_text(scene.box.status());
  EXPECT_EQ(arrivals(scene.hub, kHubStream, published), kEachOnce);
  const Json audit = scene.box.audit();
  EXPECT_TRUE(audit["balanced"].flag()) << pretty_json_text(audit);
  EXPECT_EQ(audit["lost"].count(), 0u);
}

}  // namespace
}  // namespace holdfast

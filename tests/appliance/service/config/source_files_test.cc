#include "appliance/service/config/source_files.h"

#include <gtest/gtest.h>

#include <future>

#include "tests/support/patience.h"

namespace holdfast {
namespace {

TEST(SourceFiles, PlaceThatHangs_GetsNoFurtherCall_UntilItResponds) {
  std::promise<void> responds;
  EXPECT_FALSE(run_file_call("share", [until = responds.get_future().share()] { until.wait(); }));
  EXPECT_TRUE(has_late_file_call());
  EXPECT_FALSE(run_file_call("share", [] {}));
  EXPECT_TRUE(run_file_call("disk", [] {}));
  responds.set_value();
  EXPECT_TRUE(eventually([] { return !has_late_file_call(); }));
  EXPECT_TRUE(run_file_call("share", [] {}));
}

}  // namespace
}  // namespace holdfast

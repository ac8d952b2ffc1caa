// File offsets and sizes do not pass through a 32-bit type. tests/interop also runs this on armhf.
#include <gtest/gtest.h>

#include "spool/fs/file_system.h"
#include "tests/support/temporary_directory.h"

namespace holdfast {
namespace {

TEST(LargeFile, OffsetsAndSizesBeyond4GiB_AreExact) {
  constexpr std::uint64_t kOffset = std::uint64_t{1} << 32;
  const TemporaryDirectory directory;
  const auto files = open_posix_file_system(directory.path());
  ASSERT_TRUE(files.ok());
  FileSystem& fs = **files;
  const auto file = fs.open("sparse", OpenMode::create_new);
  ASSERT_TRUE(file.ok());
  const Bytes low{1, 2, 3};
  const Bytes high{4, 5, 6};
  ASSERT_TRUE((*file)->write_at(0, low).ok());
  ASSERT_TRUE((*file)->write_at(kOffset, high).ok());

  Bytes read(3);
  ASSERT_TRUE((*file)->read_at(0, read).ok());
  EXPECT_EQ(read, low);
  ASSERT_TRUE((*file)->read_at(kOffset, read).ok());
  EXPECT_EQ(read, high);
  EXPECT_EQ(*(*file)->size(), kOffset + 3);

  ASSERT_TRUE((*file)->truncate(kOffset + 1).ok());
  EXPECT_EQ(fs.inspect("sparse")->size, kOffset + 1);
  // Narrowed to 32 bits, the size would be 1 and within the limit.
  EXPECT_FALSE(read_file(fs, "sparse", 1024).ok());
}

}  // namespace
}  // namespace holdfast

// Any bytes as a followed archive. Its content is what the one-step decoders give, in whatever order it is read.
#include "appliance/intake/sources/directory/files/row_reader.h"
#include "appliance/intake/sources/directory/follow/file_contents.h"
#include "forwarder/encoding/expansion.h"
#include "spool/base/check.h"
#include "tests/fuzz/fuzz_case.h"
#include "tests/support/sim/timed_disk.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace holdfast;
  constexpr std::size_t kLimit = std::size_t{2} << 20U, kPart = 5000;
  const ByteView input(data, size);
  SimulatedFileSystem disk;
  disk.plant("log", input);
  TimedDisk files(disk, [](auto, auto) { return std::optional<Error>(); });
  FileContents contents;
  const OpenContent content = *contents.open(files, "log");
  if (!content.is_archive) return 0;
  Bytes expected;
  const Expansion result = (data[0] == 0x1f ? expand_gzip : expand_zstd)(input, collect_into(expected, kLimit));
  if (result == Expansion::stopped || as_text(expected).find("ustar") != std::string_view::npos) return 0;
  const auto length = content.file->size();
  CHECK(length.ok() == (result == Expansion::complete));
  if (!length) return 0;
  CHECK(*length == expected.size());
  for (const std::size_t offset : {expected.size(), std::size_t{0}, expected.size() / 2, expected.size() / 7}) {
    const ByteView part = ByteView(expected).subspan(offset, std::min(kPart, expected.size() - offset));
    CHECK(std::ranges::equal(*read_bytes_at(*content.file, offset, kPart), part));
  }
  return 0;
}

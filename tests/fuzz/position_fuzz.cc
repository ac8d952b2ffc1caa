// Any bytes, with a valid checksum, as a followed file's position. One that is accepted encodes to the same bytes and
// can be searched. The bytes are also read as a followed file, whose rows must not depend on the size of a batch.
#include "appliance/intake/sources/directory/files/row_reader.h"
#include "appliance/intake/sources/directory/follow/known_rows.h"
#include "spool/base/check.h"
#include "tests/fuzz/fuzz_case.h"
#include "tests/fuzz/long_run.h"
#include "tests/support/sim/simulated_file_system.h"

namespace {

using namespace holdfast;

std::vector<Bytes> rows_of(File& file, const DirectoryOptions& options, std::size_t batch) {
  std::vector<Bytes> rows;
  RowReader reader(options);
  for (RowCursor cursor;;) {
    const RowChunk chunk = *reader.read(file, cursor, batch, true);
    if (chunk.rows.empty()) return rows;
    CHECK(chunk.rows.back().end.offset > cursor.offset);
    cursor = chunk.rows.back().end;
    for (const FileRow& row : chunk.rows) {
      rows.push_back(row.payload);
      rows.back().push_back(is_dated(row, options) ? 1 : 0);
    }
    if (batch < 10) reader = RowReader(options);  // the cursor must hold all that a restart needs
  }
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const ByteView input(data, size);
  SimulatedFileSystem files;
  files.plant("log", as_bytes(with_long_run(as_text(input), 140'000, 256).value_or(std::string(as_text(input)))));
  const auto file = *files.open("log", OpenMode::read);
  DirectoryOptions options;
  options.max_record_bytes = 256;
  CHECK(rows_of(*file, options, 2) == rows_of(*file, options, 1000));
  options.csv.emplace();
  CHECK(rows_of(*file, options, 2) == rows_of(*file, options, 1000));

  Bytes bytes;
  ByteWriter out(bytes);
  out.u32(crc32c(input));
  out.raw(input);
  auto position = decode_file_position(bytes);
  if (!position) return 0;
  const Bytes encoded = encode_file_position(*position);
  CHECK(decode_file_position(encoded).ok());
  if (as_text(input).starts_with("HFP3") || as_text(input).starts_with("HFP4"))
    CHECK(as_text(encoded).substr(8).starts_with(as_text(input).substr(4)));
  if (as_text(input).starts_with("HFP5")) CHECK(encoded == bytes);
  PositionStore store(files, "gauge");
  KnownRows rows;
  const auto known = rows.extend_beginning(store, *position, 3);
  if (known.ok() && position->blocks == 0 && rows.load(store, *position).ok()) rows.match(3);
  CHECK(known.ok() || known.error().kind == ErrorKind::corrupt);
  return 0;
}

// Any bytes as a CSV file; the first chooses the settings. A good row is JSON, and the rows are the same whether they
// arrive whole or in pieces. A long run of one byte does not multiply a row's size.
#include <string>
#include <vector>

#include "appliance/intake/rows/csv_splitter.h"
#include "appliance/intake/rows/date_text.h"
#include "appliance/intake/rows/undecoded_row.h"
#include "crypto/text.h"
#include "spool/base/check.h"
#include "spool/record/payload_field.h"
#include "tests/fuzz/fuzz_case.h"
#include "tests/fuzz/long_run.h"

namespace holdfast {
namespace {

CsvOptions options_of(std::uint8_t bits) {
  CsvOptions options;
  if ((bits & 3U) != 0) options.header_line = (bits & 3U) - 1;
  if ((bits & 3U) == 1 || (bits & 64U) != 0) options.names = {"a", "b", "c"};
  if ((bits & 4U) != 0) options.data_line = 4;
  options.needs_line_ending = (bits & 3U) == 2;
  if ((bits & 8U) != 0) options.delimiter = ' ';
  if ((bits & 32U) != 0) options.time = {{"a"}, {.zone = *LocalZone::load("+01:00")}};
  if ((bits & 128U) != 0) options.encoding = Charset::named("cp932").value_or(Charset());
  return options;
}

std::vector<std::string> rows_of(CsvSplitter splitter, std::string_view text, std::size_t step) {
  std::vector<std::string> rows;
  CsvOptions western;
  western.encoding = Charset::named("windows-1252").value_or(Charset());
  std::uint64_t line = splitter.layout().data_line;
  for (std::size_t start = splitter.layout().data_offset, arrived = start;; arrived += step) {
    const bool ended = arrived >= text.size();
    std::string_view rest = text.substr(0, arrived).substr(start);
    const std::size_t before = rest.size();
    while (const auto row = splitter.next(rest, line, ended)) {
      CHECK(row->problem != nullptr || payload_as_written(row->payload).has_value());
      CHECK(!row->is_undecoded || is_utf8(as_text(row->payload)));
      const auto decoded = decode_stored_row(western, row->payload);
      CHECK(!decoded || !decoded->has_value() || payload_as_written(**decoded).has_value());
      CHECK(row->is_undecoded || row->payload.size() <= 3 * text.size() + (std::size_t{5} << 18U));
      rows.push_back(std::to_string(row->line).append(row->raw).append(as_text(row->payload)) + row->remarks +
                     std::to_string(row->time.facts.own_time_ns));
    }
    start += before - rest.size();
    CHECK(splitter.waiting_bytes() <= rest.size());
    CHECK(!ended || rest.empty());
    if (ended) return rows;
  }
}

}  // namespace
}  // namespace holdfast

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace holdfast;
  if (size == 0) return 0;
  const std::string_view text = as_text(ByteView(data, size).subspan(1));
  const bool is_dated = has_date_and_time(text) || find_date_text(text).is_unix_time();
  CHECK(!is_dated || text.find_first_of("0123456789") != std::string_view::npos);
  const auto opened = CsvSplitter::open(options_of(data[0]), text, (data[0] & 16U) == 0);
  if (!opened) return 0;
  if (const std::optional<CsvSplitter>& splitter = *opened)
    CHECK(rows_of(*splitter, text, 1 + size / 64) == rows_of(*splitter, text, size));
  const auto longer = with_long_run(text, 400'000, 64);
  if (const std::optional<CsvSplitter>& splitter = *opened; splitter && longer)
    CHECK(rows_of(*splitter, *longer, longer->size() / 2) == rows_of(*splitter, *longer, longer->size()));
  return 0;
}

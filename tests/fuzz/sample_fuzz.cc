// Any bytes as a sample. The keys that `init` would write are valid, and the columns have valid, distinct names.
#include <set>
#include <string>
#include <vector>

#include "appliance/cli/setup/sample/csv_layout.h"
#include "appliance/cli/setup/sample/sample_columns.h"
#include "appliance/cli/setup/sample/survey_steps.h"
#include "appliance/intake/sources/directory/sample/time_search.h"
#include "forwarder/settings/config_table.h"
#include "forwarder/targets/sql/model/sql_name.h"
#include "spool/base/ascii.h"
#include "spool/base/check.h"
#include "tests/fuzz/fuzz_case.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace holdfast;
  std::vector<SampledFile> files{{{"a.csv", Bytes(data, data + size), true}}};
  SampledFormat format = format_of_content(files.front().start, Charset());
  read_sampled_files(files, format, false);
  (void)needs_encoding(files.front(), format);
  search_header(files, format);
  pin_layout(files, format, true);
  find_missing_words(files, format);
  InitPlan plan;
  plan.drop_directory = "in";
  plan.sample.format = format;
  plan.sample.csv_keys = added_csv_keys({}, format.csv.value_or(CsvOptions()));
  settle_logger_title(plan, files, [](const std::string&) { return std::nullopt; });
  const std::string keys = join_each(plan.sample.csv_keys, ", ");
  Findings findings;
  CHECK(!ConfigTable::parse("csv = { " + keys + " }", findings, [](ConfigTable& in) { read_csv_options(in, true); }));
  CHECK(findings.errors().empty());

  const std::vector<std::string>& rows = files.front().rows.payloads;
  const FoundTime time = find_row_time(rows).value_or(FoundTime());
  for (const std::string& text : time.formats) CHECK(text.empty() || TimeFormat::parse(text).ok());
  (void)stated_zone(files.front(), time.names);
  (void)sample_items(rows, ".");
  std::set<std::string> names;
  for (const SampleColumn& column : sample_columns(sample_fields(rows), size % 2 == 0, {}))
    CHECK(valid_sql_name(column.name) && names.insert(column.name).second);
  return 0;
}

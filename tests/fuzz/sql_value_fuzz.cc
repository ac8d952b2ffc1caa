// Any bytes as a time, as a value for an array or range column, and as the stored counts of filled columns.
#include "crypto/text.h"
#include "forwarder/targets/sql/checks/sql_fill_watch.h"
#include "forwarder/targets/sql/model/sql_compare.h"
#include "forwarder/targets/sql/model/sql_dialect.h"
#include "forwarder/targets/sql/model/sql_fit.h"
#include "forwarder/targets/sql/model/sql_time.h"
#include "forwarder/time/time_parser.h"
#include "spool/base/check.h"
#include "spool/record/payload_field.h"
#include "tests/fuzz/fuzz_case.h"

namespace holdfast {
namespace {

// What goes to a column with a zone is the same moment as what goes to one without.
void check_time_text(std::string_view text) {
  static const SqlType plain = parse_sql_type("timestamp"), zoned = parse_sql_type("timestamp with time zone");
  static const SqlType time = parse_sql_type("time with time zone");
  // A leading space keeps the parser from its shortcut.
  CHECK(sql_time_text(zoned, false, text) == sql_time_text(zoned, false, ' ' + std::string(text)) ||
        text.ends_with("infinity"));
  const auto in_utc = sql_time_text(plain, false, text), with_zone = sql_time_text(zoned, false, text);
  CHECK(with_zone || !in_utc);
  CHECK(!with_zone || !sql_time_text(time, false, text));
  if (!with_zone || with_zone->starts_with("10000")) return;
  CHECK(sql_time_text(zoned, false, *with_zone) == with_zone);
  const bool needs_zone = parse_written_time(text).value_or(WrittenTime()).offset_may_be_time;
  CHECK(needs_zone ? !in_utc : sql_time_text(plain, false, *with_zone) == in_utc);
}

// A converted literal is read the same way again.
void check_time_literal(std::string_view text) {
  SqlColumn column;
  SqlLocalTimes times;
  column.zones = {{"PST", "-08:00"}};
  for (const char* declaration : {"tstzrange", "tstzmultirange[]", "timestamp with time zone[]"}) {
    const SqlType type = parse_sql_type(declaration);
    SqlValue value = sql_text(std::string(text));
    if (fit_to_column(postgres_dialect(), column, type, value, times) || value.own.find("10000") != std::string::npos)
      continue;
    SqlValue again = value;
    CHECK(!fit_to_column(postgres_dialect(), column, type, again, times) && again.own == value.own);
  }
}

// The parser's index and the scan for elements agree.
void check_json_array(std::string_view text) {
  const auto read = read_json_value(text);
  const auto* array = std::get_if<JsonValue>(&read);
  if (array == nullptr || array->type != JsonType::array) return;
  CHECK(array->text == sql_trimmed(text));
  const auto at = [](std::size_t index) { return FieldPath{std::to_string(index), {std::to_string(index)}}; };
  std::size_t index = 0;
  for (const std::string_view element : json_elements(array->text)) {
    CHECK(field_as_written(at(index), as_bytes(text)) == element);
    CHECK(find_json_value(at(index++), as_bytes(text)) == read_json_value(element));
  }
  CHECK(!field_as_written(at(index), as_bytes(text)));
  SqlValue value = sql_text(std::string(text));
  if (SqlLocalTimes times; fit_to_column(postgres_dialect(), {}, parse_sql_type("text[]"), value, times)) return;
  CHECK(value.own.starts_with('{') && is_utf8(value.own) && value.own.find('\0') == std::string::npos);
}

// The text's halves, as a value that is sent and one that is stored.
void check_comparison(std::string_view text) {
  const std::string sent(text.substr(0, text.size() / 2)), stored(text.substr(sent.size()));
  for (const char* declaration : {"jsonb", "timestamp(3)", "numeric(6,2)", "real", "char(9)"}) {
    const SqlType type = parse_sql_type(declaration);
    CHECK(is_stored_as(postgres_dialect(), type, sql_text(sent), sent));
    CHECK(!is_stored_as(postgres_dialect(), type, sql_text(sent), stored) || !stored.empty() || sent.empty());
  }
}

struct FuzzedState : TargetStateStore {
  std::string text;
  std::string read() const override { return text; }
  Result<void> update(const Change&) const override { return {}; }
};

void check_fill_counts(std::string_view text) {
  std::vector<SqlTable> tables(1);
  tables[0].name = "t";
  tables[0].columns.emplace_back().name = "c";
  const auto state = std::make_shared<FuzzedState>();
  state->text = text;
  RetentionCheck retention;
  const SqlFillWatch watch(tables, state, retention);
  for (const RetentionFinding& finding : retention.findings())
    CHECK(is_utf8(finding.text) && text.find("100\t") != std::string_view::npos);
}

}  // namespace
}  // namespace holdfast

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string_view text = holdfast::as_text(holdfast::ByteView(data, size));
  holdfast::check_time_text(text);
  holdfast::check_time_literal(text);
  holdfast::check_json_array(text);
  holdfast::check_comparison(text);
  holdfast::check_fill_counts(text);
  return 0;
}

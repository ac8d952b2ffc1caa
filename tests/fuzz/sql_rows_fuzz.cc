// Any bytes as a payload to make rows of, as a field history, and as a time format with a value on the next line.
#include <set>

#include "crypto/text.h"
#include "forwarder/targets/sql/checks/sql_rename_watch.h"
#include "forwarder/targets/sql/checks/sql_unmapped.h"
#include "forwarder/targets/sql/model/sql_items.h"
#include "forwarder/targets/sql/model/sql_json.h"
#include "forwarder/time/local_time.h"
#include "forwarder/time/time_format.h"
#include "forwarder/time/time_parser.h"
#include "spool/base/ascii.h"
#include "spool/record/non_finite.h"
#include "spool/record/payload_field.h"
#include "tests/fuzz/fuzz_case.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace holdfast;
  Envelope envelope;
  envelope.payload.assign(data, data + size);
  for (const FieldPath& path : {FieldPath(), FieldPath{"r", {"r"}}}) {
    const auto found = sql_items(path, envelope, PayloadView(envelope.payload));
    const auto* items = std::get_if<std::vector<SqlItem>>(&found);
    if (items == nullptr) continue;
    std::set<std::string> keys;
    for (const SqlItem& item : *items)
      CHECK(payload_as_written(as_bytes(item.json)) == item.json && keys.insert(sql_item_key("k", item)).second);
  }
  if (const auto json = without_non_finite(envelope.payload))
    CHECK(!payload_as_written(envelope.payload) && payload_as_written(*json) && !without_non_finite(*json));
  std::string_view text = as_text(envelope.payload);
  if (const JsonView json(text); !json.error()) {
    std::vector<const char*> held;
    json.for_each([&](const JsonField& field) {
      if (field.type == JsonType::number) held.push_back(field.text.data());
      return true;
    });
    const std::string rest = json_without(json, json.root(), held);
    const JsonView others(rest);
    CHECK(rest.empty() || (!others.error() && (has_repeated_key(text) || !has_repeated_key(rest))));
    if (!rest.empty())
      others.for_each([](const JsonField& field) {
        CHECK(field.type != JsonType::number);
        return true;
      });
  }
  SqlTable table;
  table.columns.resize(2);
  table.rows = FieldPath{"r.0", {"r", "0"}};
  for (const auto& [path, value] : unmapped_fields(table, text, {}))
    CHECK(payload_as_written(as_bytes(value)) == value);
  SqlRenameWatch first(table), second(table);
  const SqlRow row{.key = {}, .effect = {}, .values = {sql_null(), sql_null()}};
  const Outcome outcome = accepted();
  SqlRenameWatch sample(table);
  (void)sample.note({&row, 1}, {&outcome, 1});
  first.read_line(sample.lines().substr(0, sample.lines().rfind('\t') + 1) + std::string(text));
  const std::string line = first.lines();
  second.read_line(std::string_view(line).substr(0, line.find('\n')));
  CHECK(second.lines() == line && line.empty() != is_utf8(text));
  const auto format = TimeFormat::parse(take_until(text, "\n"));
  if (const auto time = format ? format->read(text) : std::nullopt)
    CHECK(parse_written_time(*time).has_value() && LocalZone::utc().to_utc(*time, std::nullopt).ok());
  return 0;
}

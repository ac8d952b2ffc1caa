#include "forwarder/targets/sql/model/sql_items.h"

#include <set>
#include <utility>

#include "spool/record/identity.h"
#include "spool/record/payload_field.h"

namespace holdfast {
namespace {

std::variant<std::string_view, Outcome> find_item_container(const FieldPath& path, const Envelope& envelope) {
  if (envelope.payload_omitted) return rejected(Reason::payload_omitted, "rows: the payload was omitted");
  const bool whole = path.keys.empty();
  const auto json = whole ? payload_as_written(envelope.payload) : field_as_written(path, envelope.payload);
  if (json && json->find_first_of("[{") == 0) return *json;
  if (json)
    return rejected(Reason::field_missing, "rows: " + (whole ? "the payload" : '`' + path.text + '`') +
                                               " is neither an array nor an object; correct `rows` or the producer");
  const FieldPath sought = whole ? FieldPath{"0", {"0"}} : path;  // any path shows why a payload is not JSON
  const auto found = find_field(sought, envelope.payload);
  const Reason* reason = std::get_if<Reason>(&found);
  if (reason == nullptr) return rejected(Reason::not_json, "rows: the payload is not JSON");
  return rejected(*reason, "rows: " + explain_missing_field(sought, envelope.payload));
}

}  // namespace

std::variant<std::vector<SqlItem>, Outcome> sql_items(const FieldPath& path, const Envelope& envelope) {
  auto container = find_item_container(path, envelope);
  if (auto* refusal = std::get_if<Outcome>(&container)) return std::move(*refusal);
  const std::string_view json = std::get<std::string_view>(container);
  const bool is_object = json.starts_with('{');
  const std::size_t most = is_object ? 2 * kMaxSqlItems : kMaxSqlItems;
  const std::vector<std::string_view> parts = json_elements(json, most + 1);
  if (parts.size() > most) return rejected(Reason::oversize, "rows: more than 10000 elements; send smaller messages");
  std::vector<SqlItem> items;
  std::set<std::string> names;
  for (std::size_t at = 0; at < parts.size(); ++at) {
    if (!is_object) {
      items.push_back({std::to_string(at), parts[at]});
      continue;
    }
    auto read = read_json_value(parts[at++]);
    auto* name = std::get_if<JsonValue>(&read);
    if (name == nullptr) return rejected(Reason::oversize, "rows: a member's name is longer than 1 MiB");
    if (!names.insert(name->text).second) return rejected(Reason::field_repeated, "rows: two members have one name");
    items.push_back({std::move(name->text), parts.at(at)});
  }
  return items;
}

// A record's key may contain '#' too, so the last one must be the separator.
std::string sql_item_key(const std::string& record_key, const SqlItem& item) {
  std::string key = record_key + '#';
  for (const char& c : escape_component(item.key)) key += c == '#' ? "%23" : std::string_view(&c, 1);
  return wire_key(key);
}

}  // namespace holdfast

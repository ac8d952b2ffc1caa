#include "forwarder/targets/sql/model/sql_items.h"

#include <set>
#include <utility>

#include "spool/record/identity.h"

namespace holdfast {
namespace {

std::variant<JsonField, Outcome> find_item_container(const FieldPath& path, const PayloadView& payload) {
  const bool whole = path.keys.empty();
  const auto located = payload.locate(path);
  if (const auto* field = std::get_if<JsonField>(&located)) {
    if (field->is_container()) return *field;
    return rejected(Reason::field_missing, "rows: " + (whole ? "the payload" : '`' + path.text + '`') +
                                               " is neither an array nor an object; correct `rows` or the producer");
  }
  const FieldPath sought = whole ? FieldPath{"0", {"0"}} : path;  // any path shows why a payload is not JSON
  const auto found = payload.field(sought);
  const Reason* reason = std::get_if<Reason>(&found);
  if (reason == nullptr) return rejected(Reason::not_json, "rows: the payload is not JSON");
  return rejected(*reason, "rows: " + payload.explain_missing(sought));
}

}  // namespace

std::variant<std::vector<SqlItem>, Outcome> sql_items(const FieldPath& path, const Envelope& envelope,
                                                      const PayloadView& payload) {
  if (envelope.payload_omitted) return rejected(Reason::payload_omitted, "rows: the payload was omitted");
  auto container = find_item_container(path, payload);
  if (auto* refusal = std::get_if<Outcome>(&container)) return std::move(*refusal);
  std::vector<SqlItem> items;
  std::set<std::string> names;
  std::string buffer;
  std::optional<Outcome> refusal;
  payload.json().for_each_member(std::get<JsonField>(container), [&](const JsonField& field) {
    const bool is_member = !field.name.empty();
    std::string key = is_member ? std::string(field.decoded_name(buffer, kMaxFieldText)) : std::to_string(items.size());
    if (items.size() == kMaxSqlItems) {
      refusal = rejected(Reason::oversize, "rows: more than 10000 elements; send smaller messages");
    } else if (key.size() > kMaxFieldText) {
      refusal = rejected(Reason::oversize, "rows: a member's name is longer than 1 MiB");
    } else if (is_member && !names.insert(key).second) {
      refusal = rejected(Reason::field_repeated, "rows: two members have one name");
    }
    items.push_back({std::move(key), field.text, is_member});
    return !refusal;
  });
  if (refusal) return *std::move(refusal);
  return items;
}

// A record's key may contain '#' too, so the last one must be the separator.
std::string sql_item_key(const std::string& record_key, const SqlItem& item) {
  std::string key = record_key + '#';
  for (const char& c : escape_component(item.key)) key += c == '#' ? "%23" : std::string_view(&c, 1);
  return wire_key(key);
}

}  // namespace holdfast

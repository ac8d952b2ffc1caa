// Any bytes as JSON. Each field's position spells a value of its type, and its holder finds it. The list and the
// repeated parse of a large text give the same fields. The first line is also read as a value source.
#include <algorithm>

#include "forwarder/reading/value_source.h"
#include "spool/base/check.h"
#include "tests/fuzz/fuzz_case.h"

namespace holdfast {
namespace {

std::vector<JsonField> members_of(const JsonView& json, const JsonField& holder) {
  std::vector<JsonField> members;
  json.for_each_member(holder, [&](const JsonField& field) {
    members.push_back(field);
    return true;
  });
  return members;
}

// `twin` is the same value in `large`, which is not listed.
void check_viewed_field(const JsonView& json, const JsonField& field, const JsonView& large, const JsonField& twin) {
  CHECK(field.text == twin.text && field.name == twin.name && field.type == twin.type && field.depth + 1 == twin.depth);
  const JsonView alone(field.text);
  CHECK(!alone.error() && alone.root().type == field.type && alone.root().text == field.text);
  const std::vector<JsonField> members = members_of(json, field), twins = members_of(large, twin);
  CHECK(members.size() == twins.size());
  std::vector<std::string> keys;
  std::string buffer;
  keys.reserve(members.size());
  for (const JsonField& member : members)
    keys.push_back(member.name.empty() ? std::to_string(keys.size()) : std::string(member.decoded_name(buffer)));
  for (std::size_t i = 0; i < members.size(); ++i) {
    const auto found = json.member(field, keys[i]);
    if (std::ranges::count(keys, keys[i]) > 1) {
      CHECK(std::get<Reason>(found) == Reason::field_repeated);
    } else {
      CHECK(std::get<JsonField>(found).text.data() == members[i].text.data());
    }
    check_viewed_field(json, members[i], large, twins[i]);
  }
}

void check_json_view(std::string_view text) {
  const JsonView json(text);
  if (json.error()) return;
  std::string padded = '[' + std::string(text);
  for (std::size_t i = 0; i < kMostListedFields; ++i) padded += ",0";
  const JsonView large(padded += ']');
  if (large.error()) {
    CHECK(large.error()->kind == JsonError::Kind::too_deep);
    return;
  }
  check_viewed_field(json, json.root(), large, std::get<JsonField>(large.member(large.root(), "0")));
}

void check_value_source(std::string_view text, std::string_view payload) {
  const auto source = ValueSource::parse(text);
  CHECK(source.has_value() == (ValueSource::rule(text) == nullptr));
  if (!source) return;
  Envelope message;
  message.subject = "a.b";
  message.payload.assign(payload.begin(), payload.end());
  const Reading reading(message, "farm");
  std::string buffer;
  CHECK(source->text(reading, buffer) || !source->explain_missing(reading).empty());
}

}  // namespace
}  // namespace holdfast

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace holdfast;
  const std::string_view text = as_text(ByteView(data, size));
  const std::size_t line = std::min(text.find('\n'), size);
  check_value_source(text.substr(0, line), text.substr(line));
  check_json_view(text.substr(line));
  return 0;
}

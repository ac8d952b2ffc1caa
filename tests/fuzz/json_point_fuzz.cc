// Any bytes as a subject and request target, a line feed and a payload. A point is one line with a time, whatever its
// names and strings contain. `add_time` leaves JSON with the field, and nothing to add the second time.
#include "crypto/text.h"
#include "forwarder/clients/http/added_time.h"
#include "forwarder/clients/point_encoder.h"
#include "forwarder/encoding/influx_lines.h"
#include "forwarder/encoding/json_text.h"
#include "forwarder/settings/config_table.h"
#include "spool/base/ascii.h"
#include "spool/base/check.h"
#include "spool/record/identity.h"
#include "spool/record/non_finite.h"
#include "tests/fuzz/fuzz_case.h"

namespace holdfast {
namespace {

std::shared_ptr<const PointEncoder> fuzzed_encoder(std::string_view keys) {
  std::shared_ptr<const PointEncoder> encoder;
  Findings findings;
  CHECK(!ConfigTable::parse(keys, findings, [&](ConfigTable& in) { encoder = read_point_encoder(in, "farm"); }));
  CHECK(findings.errors().empty());
  return encoder;
}

void check_point(const PointEncoder& encoder, const DueRecord& record) {
  const ByteView payload = record.envelope.payload;
  if (!encoder.takes(record.envelope, payload)) return;
  Bytes point, with_time;
  if (const auto rejection = encoder.append({&record, "key"}, payload, point)) {
    CHECK(point.empty() && (!rejection->words.empty() || !rejection->detail.empty()));
    return;
  }
  // The scanner of line protocol must find exactly one point, which ends where the time was.
  const std::string_view text = as_text(point), start = text.substr(0, text.rfind(' '));
  const std::string_view time = text.substr(start.size() + 1, text.size() - start.size() - 2);
  CHECK(parse_decimal<std::int64_t>(time).has_value() && text.find('\n') == text.size() - 1);
  CHECK(
      append_with_influx_times(std::string(start) + '\n', {parse_decimal<std::int64_t>(time).value_or(0)}, with_time) &&
      with_time == point);
}

void check_added_time(const AddedTime& added, const Envelope& envelope) {
  Bytes once, twice;
  if (!added.append(envelope, "north", envelope.payload, once)) {
    CHECK(once.empty());
    return;
  }
  CHECK(!added.append(envelope, "north", once, twice));
  if (bare_json_text(as_text(once)).starts_with('[')) return;
  const auto found = find_key_field({"ts", {"ts"}}, once);
  // Wrapping can pass the limit of depth.
  CHECK(std::holds_alternative<FieldValue>(found) || envelope.payload.size() >= 2 * kMaxJsonDepth);
}

// The prefixes are the only difference.
void check_site_prefix(const Envelope& envelope) {
  constexpr std::string_view kPrefix = "north/";
  const auto sent = [&](bool site_prefix) {
    Bytes out;
    const AddedTime added("ts", AddedTime::Format::unix_ms, "values", site_prefix);
    std::string text(as_text(added.append(envelope, "north", envelope.payload, out) ? out : envelope.payload));
    for (std::size_t at = 0; (at = text.find(kPrefix, at)) != std::string::npos;) text.erase(at, kPrefix.size());
    return text;
  };
  CHECK(sent(true) == sent(false));
}

}  // namespace
}  // namespace holdfast

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace holdfast;
  static const auto kPlain = fuzzed_encoder("");
  static const auto kMapped =
      fuzzed_encoder("point = { measurement = 'field:m', tags = { id = 'field:id', n = '{2}' }, time = 'field:t' }");
  std::string_view text = as_text(ByteView(data, size));
  DueRecord record;
  record.envelope.subject = take_until(text, "\n");
  record.envelope.payload.assign(text.begin(), text.end());
  record.envelope.origin.timestamp_ns = 1'790'000'000'000'000'000;
  record.envelope.reading.is_marked = true;
  record.envelope.headers = {{std::string(kPathHeader), record.envelope.subject}};
  check_point(*kPlain, record);
  check_point(*kMapped, record);
  check_added_time({"ts", AddedTime::Format::rfc3339, ""}, record.envelope);
  check_added_time({"ts", AddedTime::Format::unix_ms, "values"}, record.envelope);
  check_site_prefix(record.envelope);
  return 0;
}

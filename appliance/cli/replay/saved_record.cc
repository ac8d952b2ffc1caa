#include "appliance/cli/replay/saved_record.h"

#include <algorithm>
#include <utility>

#include "appliance/base/json.h"
#include "crypto/text.h"
#include "forwarder/encoding/utc_time.h"
#include "forwarder/former_site.h"
#include "forwarder/targets/file/archive_line.h"
#include "forwarder/targets/nats/provenance_header.h"

namespace holdfast {
namespace {

// Reads fields, and remembers the first one that is missing or invalid.
class SavedFields {
 public:
  void require(bool is_valid, std::string_view name) {
    if (!is_valid && invalid_.empty()) invalid_ = name;
  }
  Bytes base64(const Json& object, const std::string& name) {
    std::optional<Bytes> bytes = from_base64(text(object, name));
    require(bytes.has_value(), name);
    return std::move(bytes).value_or(Bytes());
  }
  const std::string& text(const Json& object, const std::string& name) {
    const Json& value = object[name];
    require(!value.text().empty() || json_text(value) == "\"\"", name);
    return value.text();
  }
  // Text that is not UTF-8 is in the field NAME_base64.
  std::string exact_text(const Json& object, const std::string& name) {
    if (object[name + "_base64"].is_null()) return text(object, name);
    return std::string(as_text(base64(object, name + "_base64")));
  }
  template <typename Number>
  Number number(const Json& object, std::string_view name) {
    const auto value = parse_decimal<Number>(json_text(object[name]));
    require(value.has_value(), name);
    return value.value_or(0);
  }
  const std::string& invalid() const { return invalid_; }

 private:
  std::string invalid_;
};

// An archive has no source, priority or acceptance time, and a json file has a spool sequence only in `reading`.
void read_archived_fields(const Json& line, SavedFields& in, DueRecord& record) {
  Envelope& envelope = record.envelope;
  envelope.source = "replay";
  envelope.payload = in.base64(line, "payload");
  envelope.origin.sequence = in.number<std::uint64_t>(line, "sequence");
  envelope.origin.timestamp_ns = in.number<std::int64_t>(line, "timestamp_ns");
  envelope.payload_omitted = line["payload_omitted"].flag();
  if (envelope.payload_omitted) envelope.original_size = in.number<std::uint64_t>(line, "original_size");
  if (!line["spool_sequence"].is_null()) record.sequence = in.number<Sequence>(line, "spool_sequence");
  record.accepted_wall_ns = envelope.origin.timestamp_ns;
  record.clock_trusted = line["clock"].text() == "trusted";
}

// Releases before 0.4.0 exported only whole seconds.
std::int64_t read_exported_time(const Json& acceptance, SavedFields& in) {
  if (!acceptance["accepted_ns"].is_null()) return in.number<std::int64_t>(acceptance, "accepted_ns");
  std::string text = acceptance["accepted"].text();
  std::ranges::replace(text, ' ', 'T');
  const auto time = parse_time(text);
  in.require(time.has_value(), "accepted");
  return time.value_or(0);
}

void read_exported_fields(const Json& line, SavedFields& in, DueRecord& record) {
  Envelope& envelope = record.envelope;
  envelope.source = in.text(line, "source");
  if (line["payload_base64"].is_null()) {
    const ByteView payload = as_bytes(in.text(line, "payload_text"));
    envelope.payload.assign(payload.begin(), payload.end());
  } else {
    envelope.payload = in.base64(line, "payload_base64");
  }
  envelope.origin.sequence = in.number<std::uint64_t>(line, "stream_sequence");
  envelope.origin.timestamp_ns = in.number<std::int64_t>(line, "stream_time_ns");
  envelope.payload_omitted = !line["payload_omitted_bytes"].is_null();
  if (envelope.payload_omitted) envelope.original_size = in.number<std::uint64_t>(line, "payload_omitted_bytes");
  const Json& acceptance = line["provenance"].is_null() ? line : line["provenance"];
  record.sequence = in.number<Sequence>(acceptance, "sequence");
  record.accepted_wall_ns = read_exported_time(acceptance, in);
  record.clock_trusted = acceptance["clock"].text() == "trusted";
}

// A record without the field stays unmarked.
void read_reading_facts(const Json& line, SavedFields& in, Envelope& envelope) {
  if (line["reading"].is_null()) return;
  const Json::List& saved = line["reading"].list();
  const auto number = [&](std::size_t index) { return index < saved.size() ? saved[index].count() : 0; };
  const auto facts = facts_from_numbers(true, {number(0), 0, 0, number(1), number(2), number(3)});
  in.require(facts && !saved.empty(), "reading");
  envelope.reading = facts.value_or(ReadingFacts());
  if (!line["own_time_ns"].is_null()) envelope.reading.own_time_ns = in.number<std::int64_t>(line, "own_time_ns");
}

// Targets put keys and sites into headers unchanged.
bool has_control_character(std::string_view text) {
  return std::ranges::any_of(text, [](unsigned char byte) { return byte < 0x20 || byte == 0x7f; });
}

}  // namespace

Result<DueRecord> parse_saved_record(std::string_view line, const std::string& own_site) {
  const Json fields = parse_json(line).value_or(Json());
  if (!fields.is_fields()) return Error{ErrorKind::corrupt, "it is not a complete JSON object"};
  // Either field marks a line of a segment, so that damage to one of them cannot turn off the checksum.
  const bool is_of_segment = !fields["crc32c"].is_null() || !fields["window_at"].is_null();
  const bool is_archived = is_of_segment || !fields["timestamp_ns"].is_null();
  if (!is_archived && fields["payload_bytes"].is_null())
    return Error{ErrorKind::corrupt, "it is not from a json or ndjson archive, or from `holdfast spool export`"};
  if (is_of_segment && !read_archive_line(line)) return Error{ErrorKind::corrupt, "its checksum does not match"};

  SavedFields in;
  DueRecord record;
  Envelope& envelope = record.envelope;
  record.key = in.exact_text(fields, "key");
  in.require(!record.key.empty() && !has_control_character(record.key), "key");
  envelope.subject = in.exact_text(fields, "subject");
  in.require(!envelope.subject.empty(), "subject");
  envelope.origin.stream = in.exact_text(fields, "stream");
  in.require(fields["headers"].is_list(), "headers");
  for (const Json& header : fields["headers"].list())
    envelope.headers.push_back({in.exact_text(header, "name"), in.exact_text(header, "value")});
  record.priority = priority_from_text(fields["priority"].text()).value_or(kNormalPriority);
  (is_archived ? read_archived_fields : read_exported_fields)(fields, in, record);
  read_reading_facts(fields, in, envelope);
  // Earlier releases saved no site.
  const std::string site = fields["site"].is_null() ? site_named_by_key(record.key) : fields["site"].text();
  in.require(is_utf8(site) && !has_control_character(site), "site");
  const std::size_t size = is_archived ? envelope.payload.size() : in.number<std::size_t>(fields, "payload_bytes");
  if (!in.invalid().empty()) return Error{ErrorKind::corrupt, "its field " + in.invalid() + " is missing or invalid"};
  if (size != envelope.payload.size())
    return Error{ErrorKind::corrupt, "its payload has another size than stated; after an edit, set payload_bytes to " +
                                         std::to_string(envelope.payload.size())};
  if (!site.empty() && site != own_site) envelope.provenance = Provenance{site, record.first_accepted()};
  // A reader that was older than its gateways could not decode the header.
  const bool may_restore = fields["reason"].text() == reason_text(Reason::no_provenance);
  if (auto restored = may_restore ? restore_from_provenance(envelope) : std::nullopt) {
    record.key = std::move(restored->key);
    record.priority = restored->priority;
  }
  record.bytes = encoded_size(record.key, envelope);
  return record;
}

}  // namespace holdfast

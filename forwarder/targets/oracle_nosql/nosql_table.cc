#include "forwarder/targets/oracle_nosql/nosql_table.h"

#include <fmt/format.h>

#include <limits>

#include "crypto/text.h"
#include "forwarder/encoding/stored_credentials.h"

namespace holdfast {
namespace {

struct TextField {
  std::string name;
  std::string text;
};

// The proxy would replace bytes that are not UTF-8.
TextField text_field(std::string_view name, std::string_view text) {
  if (is_utf8(text)) return {std::string(name), std::string(text)};
  return {std::string(name) + "_base64", to_base64(as_bytes(text))};
}

void write_text(NsonWriter& out, std::string_view name, std::string_view text) {
  const TextField field = text_field(name, text);
  out.name(field.name).string(field.text);
}

void write_unsigned(NsonWriter& out, std::uint64_t value) {
  if (value <= std::numeric_limits<std::int64_t>::max()) return out.int64(static_cast<std::int64_t>(value));
  out.value({NsonType::number, 0, std::to_string(value)});
}

void write_record(NsonWriter& out, const Delivery& delivery) {
  const Envelope& envelope = delivery.record->envelope;
  out.begin_map();
  write_text(out, "key", delivery.wire_key);
  write_text(out, "subject", envelope.subject);
  out.name("payload").string(to_base64(envelope.payload));
  out.name("headers").begin_array();
  for (const Header& header : envelope.headers) {
    if (holds_credential(header)) continue;
    out.begin_map();
    write_text(out, "name", header.name);
    write_text(out, "value", header.value);
    out.end();
  }
  out.end();
  write_text(out, "stream", envelope.origin.stream);
  write_unsigned(out.name("sequence"), envelope.origin.stream.empty() ? 0 : envelope.origin.sequence);
  out.name("timestamp_ns").int64(timestamp_of(envelope));
  if (envelope.payload_omitted) {
    out.name("payload_omitted").boolean(true);
    write_unsigned(out.name("original_size"), envelope.original_size);
  }
  out.end();
}

bool has_field(const NsonValue& map, const TextField& field) {
  const auto found = find_nson(map, field.name);
  return found && found->type == NsonType::string && found->bytes == field.text;
}

}  // namespace

std::string nosql_table_ddl(const NosqlTable& table) {
  const std::string name_space =
      table.name_space.empty() ? "" : fmt::format("CREATE NAMESPACE IF NOT EXISTS {};\n", table.name_space);
  return fmt::format("{0}CREATE TABLE IF NOT EXISTS {1} (\n  {2} STRING,\n  {3} JSON,\n  PRIMARY KEY ({2})\n);\n",
                     name_space, table.full_name(), table.key_column, table.value_column);
}

void write_nosql_key(NsonWriter& out, const NosqlTable& table, const Delivery& delivery) {
  out.begin_map();
  out.name(table.key_column).string(table.key_prefix + delivery.wire_key);
  out.end();
}

void write_nosql_row(NsonWriter& out, const NosqlTable& table, const Delivery& delivery) {
  out.begin_map();
  out.name(table.key_column).string(table.key_prefix + delivery.wire_key);
  write_record(out.name(table.value_column), delivery);
  out.end();
}

bool nosql_row_holds(const NsonValue& row, const NosqlTable& table, const Envelope& envelope) {
  const auto record = find_nson(row, table.value_column);
  return record && has_field(*record, text_field("subject", envelope.subject)) &&
         has_field(*record, {"payload", to_base64(envelope.payload)});
}

}  // namespace holdfast

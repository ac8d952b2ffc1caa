#include "spool/record/identity.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>

#include "crypto/digest.h"
#include "spool/base/ascii.h"
#include "spool/base/hex_digits.h"
#include "spool/record/non_finite.h"
#include "spool/record/file_key.h"

namespace holdfast {
namespace {

// What a message broker takes for a header value without trouble (spool/IDENTITY.md, "On the wire").
constexpr std::size_t kMaxWireKey = 200;

constexpr std::array<std::string_view, 3> kMessageIdHeaders{"Nats-Msg-Id", "Nats-Message-Id", "message-id"};

bool stays_as_it_is(char c) {
  const auto byte = static_cast<unsigned char>(c);
  return byte >= 0x21 && byte <= 0x7e && byte != '%' && byte != ':';
}

void append_escaped(std::string& out, std::string_view component) {
  constexpr std::string_view kDigits = "0123456789ABCDEF";
  const auto plain = static_cast<std::size_t>(std::ranges::find_if_not(component, stays_as_it_is) - component.begin());
  out.append(component.data(), plain);
  for (const char c : component.substr(plain)) {
    if (stays_as_it_is(c)) {
      out.push_back(c);
      continue;
    }
    const auto byte = static_cast<unsigned char>(c);
    out.push_back('%');
    out.push_back(kDigits[byte >> 4]);
    out.push_back(kDigits[byte & 0xf]);
  }
}

// `{prefix}:{site}:{stream}:{sequence}:{timestamp_ns}`. Made once per message: one allocation in the usual case.
std::string position_key(std::string_view prefix, std::string_view site, const Origin& origin) {
  constexpr std::size_t kRoomForNumbers = 48;
  std::string key;
  key.reserve(prefix.size() + site.size() + origin.stream.size() + kRoomForNumbers);
  key.append(prefix);
  key.push_back(':');
  append_escaped(key, site);
  key.push_back(':');
  append_escaped(key, origin.stream);
  key.push_back(':');
  key.append(fmt::format_int(origin.sequence).c_str());
  key.push_back(':');
  key.append(fmt::format_int(origin.timestamp_ns).c_str());
  return key;
}

// The names in their order; of one that came several times the first value that is not empty.
std::string_view message_id(const Envelope& envelope) {
  for (const std::string_view name : kMessageIdHeaders) {
    for (const Header& header : envelope.headers) {
      if (!header.value.empty() && equal_ignoring_case(header.name, name)) return header.value;
    }
  }
  return envelope.origin.stream.empty() ? find_header(envelope, kIdempotencyKeyHeader).value_or("") : "";
}

// `gen:{site}:{timestamp_ns}{sequence}`, each number as 16 hexadecimal digits.
std::string generated_key(std::string_view site, const Origin& origin) {
  std::array<char, 1 + (2 * kDigitsOfHex64)> numbers{':'};
  write_hex64(static_cast<std::uint64_t>(origin.timestamp_ns), &numbers[1]);
  write_hex64(origin.sequence, &numbers[1 + kDigitsOfHex64]);
  std::string key;
  key.reserve(site.size() + sizeof "gen:" + numbers.size());
  key.append("gen:");
  append_escaped(key, site);
  key.append(numbers.data(), numbers.size());
  return key;
}

std::string request_key(std::string_view site, const Envelope& envelope) {
  const auto header = [&](std::string_view name) { return escape_component(find_header(envelope, name).value_or("")); };
  if (find_header(envelope, kIdempotencyKeyHeader).value_or("").empty()) return generated_key(site, envelope.origin);
  return fmt::format("req:{}:{}:{}:{}:{}", escape_component(site), escape_component(envelope.source),
                     header(kClientHeader), header(kPathHeader), header(kIdempotencyKeyHeader));
}

// Only a directory source sets these headers. Empty for any other message.
std::string file_key(std::string_view site, const Envelope& envelope) {
  const std::string_view id = find_header(envelope, kIdempotencyKeyHeader).value_or("");
  if (!id.starts_with(kFileIdPrefix) || !envelope.origin.stream.empty() ||
      (!find_header(envelope, "Holdfast-Line") && !find_header(envelope, "Holdfast-Modified")))
    return "";
  std::string key;
  key.reserve(site.size() + envelope.source.size() + id.size() + sizeof "::");
  key.append("file");
  for (const std::string_view part : {site, std::string_view(envelope.source), id.substr(kFileIdPrefix.size())}) {
    key.push_back(':');
    append_escaped(key, part);
  }
  return key;
}

std::string message_id_key(MessageIdScope scope, std::string_view site, std::string_view stream, std::string_view id) {
  std::string key = "msg:";
  if (scope != MessageIdScope::global) {
    append_escaped(key, site);
    key.push_back(':');
  }
  if (scope == MessageIdScope::stream) {
    append_escaped(key, stream);
    key.push_back(':');
  }
  append_escaped(key, id);
  return key;
}

const char* type_text(FieldType type) {
  switch (type) {
    case FieldType::string:
      return "string";
    case FieldType::number:
      return "number";
    case FieldType::boolean:
      return "boolean";
  }
  return "";
}

std::string field_key(const FieldPath& path, const FieldValue& value) {
  std::string key = "field:";
  append_escaped(key, path.text);
  key.append(":").append(type_text(value.type)).push_back(':');
  append_escaped(key, value.text);
  return key;
}

std::string hash_key(std::string_view subject, ByteView payload) {
  std::string key = "hash:";
  append_escaped(key, subject);
  return key + ":" + to_hex(sha256(payload));
}

using KeyOrReason = std::variant<std::string, Reason>;

KeyOrReason key_of_field(const FieldPath& path, ByteView payload) {
  const auto found = find_key_field(path, payload);
  if (const Reason* reason = std::get_if<Reason>(&found)) return *reason;
  return field_key(path, std::get<FieldValue>(found));
}

KeyOrReason key_of(const IdentityRule& rule, std::string_view site, const Envelope& envelope) {
  if (rule.strategy == Strategy::request || rule.strategy == Strategy::message_id) {
    if (std::string key = file_key(site, envelope); !key.empty()) return key;
  }
  switch (rule.strategy) {
    case Strategy::stream_sequence:
      return position_key("seq", site, envelope.origin);
    case Strategy::message_id: {
      const std::string_view id = message_id(envelope);
      if (id.empty()) return Reason::no_identity;
      if (id.size() > kMaxFieldText) return Reason::identity_too_long;
      return message_id_key(rule.scope, site, envelope.origin.stream, id);
    }
    case Strategy::payload_field:
      if (envelope.payload_omitted) return Reason::payload_omitted;
      return key_of_field(rule.field, envelope.payload);
    case Strategy::payload_hash:
      if (envelope.payload_omitted) return Reason::payload_omitted;
      return hash_key(envelope.subject, envelope.payload);
    case Strategy::request:
      return request_key(site, envelope);
  }
  return Reason::no_identity;
}

}  // namespace

std::string_view strategy_text(Strategy strategy) {
  switch (strategy) {
    case Strategy::stream_sequence:
      return "stream_sequence";
    case Strategy::message_id:
      return "message_id";
    case Strategy::payload_field:
      return "payload_field";
    case Strategy::payload_hash:
      return "payload_hash";
    case Strategy::request:
      return "request";
  }
  return "unknown";
}

std::variant<Identity, Reason> identify(const IdentityRule& rule, std::string_view site, const Envelope& envelope) {
  auto key = key_of(rule, site, envelope);
  if (const Reason* reason = std::get_if<Reason>(&key)) return *reason;
  return Identity{std::get<std::string>(std::move(key)), rule.strategy};
}

bool is_id_header(std::string_view name) {
  const auto is = [&](std::string_view other) { return equal_ignoring_case(name, other); };
  return is(kIdempotencyKeyHeader) || std::ranges::any_of(kMessageIdHeaders, is);
}

std::string refused_key(std::string_view site, const Envelope& envelope) {
  return position_key("refused", site, envelope.origin);
}

bool is_generated_key(std::string_view key) {
  return key.starts_with("gen:");
}

bool is_refused_key(std::string_view key) {
  // What is made of one (of a conflict, of a duplicate) has more parts.
  return key.starts_with("refused:") && std::ranges::count(key, ':') == 4;
}

std::string escape_component(std::string_view component) {
  std::string escaped;
  escaped.reserve(component.size());
  append_escaped(escaped, component);
  return escaped;
}

std::string wire_key(std::string_view key) {
  if (key.size() <= kMaxWireKey) return std::string(key);
  return "h:" + to_hex(sha256(as_bytes(key)));
}

}  // namespace holdfast

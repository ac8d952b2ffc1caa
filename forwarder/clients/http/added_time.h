// The key `add_time` of HTTP and MQTT targets: writes a record's time into its JSON payload (docs/guides/times.md).
// The same payload and time give the same bytes. Pure; accepts any bytes.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "spool/record/envelope.h"

namespace holdfast {

class ConfigTable;
class JsonView;
struct JsonField;

class AddedTime {
 public:
  // Each value but the first is the number of nanoseconds in the unit.
  enum class Format : std::uint32_t {
    rfc3339 = 0,
    unix_s = 1'000'000'000,
    unix_ms = 1'000'000,
    unix_us = 1'000,
    unix_ns = 1
  };

  // The names are UTF-8. With an empty `wrap`, the field joins the payload's own members. With one, the result has
  // ThingsBoard's form: an object is dated only if it has both members, each object of an array is dated, and a bare
  // value is named after its subject. The values also get the record's origin, and milliseconds its `shift_ms`.
  // In milliseconds, a dated object's own time is converted to them.
  // With `site_prefix`, which needs `wrap`, each value's name begins with "SITE/", also in an object that has its time.
  AddedTime(std::string field, Format format, std::string_view wrap, bool site_prefix = false);
  // Nothing if the target lacks the key.
  static std::optional<AddedTime> read(ConfigTable& target);

  // Appends `payload`, which is the envelope's own or its decoded form, with the envelope's time. `site` is the
  // record's. Returns false and appends nothing if it must stay as it is.
  bool append(const Envelope& envelope, std::string_view site, ByteView payload, Bytes& out) const;
  // Whether append() writes the record's origin_labels().
  bool carries_origin(const Envelope& envelope, ByteView payload) const;
  // By how much an object can grow besides its origin and site, or a bare number besides its subject.
  std::size_t most_added_bytes() const;

 private:
  bool append_with_milliseconds(const Envelope& envelope, ByteView payload, Bytes& out) const;
  bool append_with_time(const Envelope& envelope, ByteView payload, Bytes& out) const;
  bool is_dated(const JsonView& json, const JsonField& object) const;
  // `value` is JSON, but no array. The objects of one array get a millisecond each, by their `position`.
  void append_dated(const Envelope& envelope, std::string_view value, std::uint64_t position, Bytes& out) const;
  // For a payload that is no object, array or number.
  bool append_word(const Envelope& envelope, std::string_view text, Bytes& out) const;

  std::string field_, wrap_;
  Format format_;
  bool site_prefix_;
  // If it is set, the names in the objects of any other subject begin with "TOPIC/", after the site.
  std::string plain_subject_;
  std::string before_time_, after_time_;  // JSON text
};

}  // namespace holdfast

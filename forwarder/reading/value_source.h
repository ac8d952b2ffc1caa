// The one grammar for where a value comes from, such as "field:temp", "site" or "{2}". SQL columns and the parts of a
// point use it (docs/reference/targets/sql.md). Each user decides which types of source it takes. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "forwarder/clients/subject_template.h"
#include "spool/record/non_finite.h"

namespace holdfast {

enum class ColumnSource : std::uint8_t {
  payload,       // its bytes
  payload_text,  // as text: UTF-8, or the record is rejected
  field,         // of the JSON payload; numbers as decimal text
  header,        // the first of that name, without regard to case
  key,           // as it travels
  subject,
  site,
  source,  // the name of the source
  file,    // the logger's file that a row or message came from
  query,   // reading_query() of the request
  stream,
  stream_sequence,
  timestamp,     // the stream's own, or else the time of receipt, in UTC
  timestamp_ns,  // likewise, nanoseconds since 1970
  spool_sequence,
  accepted_at,    // when it was committed here, by a clock that may be wrong
  clock,          // "trusted" or "untrusted": that clock
  priority,       // 0 to 9
  from_template,  // such as "{2}"; no value if a variable has none
  // Only SQL rows have the remaining ones, and the last two have no text that parse() takes.
  item,      // with SqlTable::rows: the element, or a field of it
  item_key,  // its index or name
  joined,    // several sources with spaces between them; NULL if one has no value
  digest,    // SqlRow::digest; only in an optional column
};

// What sources read: a message, and the view of its payload, which is parsed at most once. It borrows its arguments.
// One thread.
struct Reading {
  // A message that is no record yet. It has no key, spool sequence, time of acceptance, clock or priority.
  Reading(const Envelope& message, std::string_view own_site)
      : envelope(message), payload(message.payload), site(own_site) {}
  // `decoded` is the record's payload or its decoded form, and `own_site` is this appliance's.
  Reading(const Delivery& of, ByteView decoded, const std::string& own_site)
      : envelope(of.record->envelope), payload(decoded), site(of.record->site(own_site)), delivery(&of) {}

  const Envelope& envelope;
  FiniteView payload;
  std::string_view site;  // that accepted it
  const Delivery* delivery = nullptr;
};

// How "{2}" spells a word of a message from MQTT: as its topic does, or with the subject's escapes, which keys need.
enum class WordSpelling : std::uint8_t { topic, subject };

struct ValueSource {
  ColumnSource source = ColumnSource::payload;
  FieldPath field{};                // field and item
  std::string header{};             // header
  SubjectTemplate text_template{};  // from_template
  std::string source_text{};        // as configured

  // Null if parse() takes the text; otherwise the rest of a sentence. It is a TextRule.
  static const char* rule(std::string_view text);
  static std::optional<ValueSource> parse(std::string_view text);

  // Whether the producer chooses the value: a field, a header or a template.
  bool is_from_message() const;
  // Nothing if the message has no such value, or a field is no string, number or boolean, or is an empty string. The
  // result points into `buffer` or the message, and can be any bytes.
  std::optional<std::string_view> text(const Reading& reading, std::string& buffer,
                                       WordSpelling spelling = WordSpelling::topic) const;
  // Why text() gives nothing, for an operator.
  std::string explain_missing(const Reading& reading) const;
};

}  // namespace holdfast

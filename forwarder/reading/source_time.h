// Where the messages of a source state their own time: its keys `time` or `csv.time` (T1 to T6 in RULES.md).
// Immutable; any thread.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "forwarder/reading/own_time.h"
#include "forwarder/reading/value_source.h"

namespace holdfast {

class SourceTime {
 public:
  // The keys of a [[source]]. Null if it lacks `time`.
  static std::shared_ptr<const SourceTime> read(ConfigTable& source);
  // For rows that have become JSON objects. Case is ignored if no name is spelled like a column.
  static std::shared_ptr<const SourceTime> of_columns(std::vector<std::string> columns, TimeSyntax syntax);

  // Sets the envelope's facts about its own time. If it fails, `lacks_time` is set, and the error says what to do.
  // Its kind is `unavailable` if only the zone is missing, and otherwise `invalid`.
  Result<void> apply(Envelope& envelope, std::string_view site) const;

  // Differs if a key differs, and is never 0.
  std::uint64_t checksum() const { return checksum_; }
  // Whether the source reads the times while it splits its files.
  bool has_columns() const { return !columns_.empty(); }
  const std::optional<LocalZone>& zone() const { return syntax_.zone; }

 private:
  void compute_checksum();
  // Empty if the message need not have a time.
  Result<std::string> text_of(const Reading& reading) const;
  Error error(ErrorKind kind, const Envelope& envelope, std::string_view problem) const;

  std::vector<ValueSource> sources_;  // their values are joined with spaces, like those of `columns_`
  std::vector<std::string> columns_;
  TimeSyntax syntax_;
  bool is_optional_ = false;
  std::uint64_t checksum_ = 0;
};

struct LeadingTime {
  std::string_view text{};  // empty if there is none
  bool is_local = false;    // it has no offset
};
// The first one or two words of a line, perhaps in brackets, if they are a date with a time.
LeadingTime time_at_line_start(std::string_view line);

// A TextRule for the entries of a key `time`.
const char* time_source_rule(std::string_view value);

}  // namespace holdfast

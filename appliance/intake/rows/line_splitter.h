// The one rule by which text becomes a record per line, for `split = "lines"` and `holdfast send --lines`. Pure.
//
// Lines end in LF or CRLF. A leading byte order mark is removed, and overrides the given encoding. Text in another
// encoding is converted to UTF-8. Other bytes are kept.
#pragma once

#include <cstddef>
#include <optional>
#include <string_view>
#include <utility>

#include "appliance/base/alert.h"
#include "appliance/intake/rows/charset.h"
#include "crypto/bytes.h"
#include "spool/base/result.h"

namespace holdfast {

// For a line that still contains a CR. It is not split there, because CR also separates the parts of some messages.
inline constexpr std::string_view kCarriageReturnProblem = "a line contains CR without LF, which does not end a line";
inline constexpr std::string_view kCarriageReturnRemedy = "if CR was meant to end it, use LF or CRLF instead";

inline Alert line_endings_alert() {
  Alert alert{"source_line_endings", "", std::string(kCarriageReturnProblem), std::string(kCarriageReturnRemedy)};
  alert.safety = "such a line is stored as one record";
  return alert;
}

// Why a source with `needs_line_ending` quarantines a line.
inline constexpr const char* kMissingLineEnding =
    "the last line has no ending, so it may be cut; if the logger omits that ending, set `needs_line_ending = false`";

// PNG, JPEG, GIF, PDF, an old Excel workbook, or an SQLite database.
bool has_binary_signature(std::string_view start);

// Also in UTF-16.
inline bool ends_with_line_ending(std::string_view text) {
  if (text.ends_with('\0')) text.remove_suffix(1);
  return text.ends_with('\n') || text.ends_with('\r');
}

// For a line that was just removed from `rest`: whether only the end of the input has ended it.
inline bool lacks_line_ending(std::string_view line, std::string_view rest) {
  return line.data() + line.size() == rest.data();
}

// Splits one input, which may arrive in pieces.
class LineSplitter {
 public:
  LineSplitter() = default;
  explicit LineSplitter(Charset encoding) : encoding_(std::move(encoding)) {}

  // Removes the next line from `rest` and returns it in the input's encoding, without its ending. It may be empty.
  // Returns nothing if `rest` has no whole line: unless the input has `ended`, call again with more appended.
  // An error means that the input is not text that can be split.
  Result<std::optional<std::string_view>> next(std::string_view& rest, bool ended);
  // The same after begin(), for a caller that looks ahead. The first `searched` bytes have no line ending.
  std::optional<std::string_view> take(std::string_view& rest, bool ended, std::size_t searched = 0) const;

  // For a caller that continues in the middle of the input; otherwise next() does this. Finds the encoding in the start
  // of the input, and removes its byte order mark. False if that takes more input.
  Result<bool> begin(std::string_view& rest, bool ended);
  // After begin(): if the input's first 4 KiB have a line that ends in CR and no LF, CR becomes the line ending.
  void allow_carriage_return_endings(std::string_view start, bool ended);
  // Removes the NUL characters that a power loss or a truncation can leave before a line.
  void skip_zeros(std::string_view& rest) const;

  // The payload of a line that next() returned. Fails if it cannot be converted.
  Result<Bytes> payload(std::string_view line) const;
  // The same, but only malformed UTF-16 fails. Other lines then keep their bytes (undecoded_row.h).
  Result<Bytes> stored_payload(std::string_view line) const;
  // The bytes by which a followed file knows the line. They do not change with the key `encoding`.
  Bytes identity(std::string_view line) const;
  // Whether payload() converts lines, and so can fail.
  bool converts() const { return !encoding_.is_utf8(); }
  const Charset& encoding() const { return encoding_; }
  // Whether some line so far contained a CR.
  bool saw_carriage_return() const { return saw_carriage_return_; }

 private:
  bool begun_ = false;
  Charset encoding_;
  std::string_view line_feed_ = "\n", carriage_return_ = "\r";  // in that encoding
  std::size_t searched_ = 0;                                    // bytes of `rest` that hold no line ending
  bool saw_carriage_return_ = false;
};

}  // namespace holdfast

// Reads the files that a source's directory has now, and tries its time keys on them, for `init`, `add` and `check`. It
// lists a bounded number of names, reads a little of a few files, and changes nothing. It may hang on a network share.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "appliance/intake/rows/csv_options.h"
#include "crypto/bytes.h"

namespace holdfast {

class SourceTime;

// Without `csv` and `splits_lines`, each file is one message.
struct SampledFormat {
  std::optional<CsvOptions> csv{};
  bool splits_lines = false;
  Charset encoding{};
};

// The key `own_time` of a source that does not read its rows' time.
enum class OwnTimeKey : std::uint8_t {
  unset,
  unchecked,  // a file whose rows have a time waits
  ignored,    // the owner wants the time of reading
};

struct PresentFiles {
  std::string source;  // its name, for messages
  std::string directory;
  std::vector<std::string> paths{};  // relative to it; the most recently modified first
  SampledFormat format{};
  OwnTimeKey own_time = OwnTimeKey::unset;
};

// `takes` gets each file's relative path. What cannot be listed is left out.
PresentFiles find_present_files(const std::string& source, const std::string& directory,
                                std::span<const std::string> exclude,
                                const std::function<bool(const std::string&)>& takes);

struct FileStart {
  std::string path;  // printable
  Bytes bytes;       // of a long text file, also the last lines
  bool is_whole = false;
  bool lacks_last_ending = false;  // of the whole file
  std::int64_t modified_ns = 0;
};

// Of up to 32 files, and under 2 MiB in all. Names that differ in more than their digits come first.
std::vector<FileStart> read_file_starts(const PresentFiles& files);

// A time that rows state, and that no key names.
struct UnreadTime {
  std::string fields;  // printable
  std::string payload;
  std::string path{};  // printable
};

// Files that cannot be read, and times before 1971, count for nothing.
struct TimeTrial {
  bool has_instant = false;
  std::string without_zone{};  // the printable path of a file with local times, if their zone is not set
  std::string problem{};       // why the first time that cannot be read fails, with its file

  bool fits_no_row() const { return !problem.empty() && !has_instant && without_zone.empty(); }
};

TimeTrial try_row_times(const PresentFiles& files, const CsvOptions& csv);
// Each line is a message, or else each file.
TimeTrial try_message_times(const PresentFiles& files, const SourceTime& time, bool splits_lines);

}  // namespace holdfast

// Tries a source's time keys on the files that its directory has now, for `init`, `add` and `check`. It lists a bounded
// number of names, reads the start of a few files, and changes nothing. It may hang on a network share.
#pragma once

#include <functional>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "appliance/intake/rows/csv_options.h"

namespace holdfast {

class SourceTime;

struct PresentFiles {
  std::string source;  // its name, for messages
  std::string directory;
  std::vector<std::string> paths{};  // relative to it; the most recently modified first
};

// `takes` gets each file's relative path. What cannot be listed is left out.
PresentFiles find_present_files(const std::string& source, const std::string& directory,
                                std::span<const std::string> exclude,
                                const std::function<bool(const std::string&)>& takes);

// The names in the CSV headers.
std::vector<std::string> present_column_names(const PresentFiles& files);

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

// The factory of a source that reads files derives from this.
class SourceWithFiles {
 public:
  virtual ~SourceWithFiles() = default;
  // `time` is the source's own.
  virtual TimeTrial try_times(const SourceTime& time) const = 0;
};

}  // namespace holdfast

// What `init` and `add` are told about a source's data, and what they learn from it (sample/RULES.md).
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "appliance/intake/present_files.h"

namespace holdfast {

// As typed.
struct SampleOptions {
  std::string file, encoding;
  std::string csv;        // keys of the table `csv`, in TOML
  std::string completes;  // the name of an existing source
  bool ignores_time = false;
};

// The input whose first rows end the command's output.
struct ShownSample {
  std::string file, text;       // no text: nothing is shown
  std::string source, subject;  // empty: those of the plan
};

struct SamplePlan {
  SampleOptions options;
  bool guesses_split = false, has_typed_columns = false, has_typed_zone = false;

  // Of an existing configuration.
  bool has_dating_target = false;   // it gets the source's messages
  bool has_unread_sources = false;  // their messages reach the new table too
  bool has_mysql = false, reads_existing_files = false;
  bool keeps_layout = false, keeps_time = false;  // of a source that is in use
  std::string usual_zone;

  // The results.
  SampledFormat format;
  std::vector<std::string> csv_keys;  // assignments, without those for the time
  std::vector<std::string> include, exclude;
  std::vector<std::string> more_time_fields;  // after the plan's `time_field`
  std::string local_time;                     // an example, if the time needs a zone
  bool is_time_optional = false;
  bool has_time_at_line_start = false;
  OwnTimeKey own_time = OwnTimeKey::unset;
  std::optional<bool> needs_line_ending;  // unset: the key is not written
  bool has_cut_line = false;              // a present file's last line lacks the ending that the key requires
  std::vector<std::string> rows;          // payloads
  bool makes_columns = false;
  ShownSample shown;
  std::string notes;  // whole lines
};

}  // namespace holdfast

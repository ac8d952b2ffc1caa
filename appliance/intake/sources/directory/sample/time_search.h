// Finds the fields in which rows state their own time, and its format (appliance/cli/setup/sample/RULES.md). Pure.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "appliance/intake/present_files.h"

namespace holdfast {

struct FoundTime {
  std::vector<std::string> names{}, paths{};  // as in SampleValue; their values are joined with spaces
  // Each fits the rows equally well. An empty text means that no format is needed. None: the form is unknown.
  std::vector<std::string> formats{};
  std::string example{};
  bool is_local = false;     // it needs a zone
  bool is_unix = false;      // it is a number
  bool is_complete = false;  // every row has it
  bool is_constant = false;  // several rows have it, and all the same
  std::string doubtful{};    // one of `names`, if the rows do not show that it belongs to their time
};

// With `names`, only their format is sought. The fields in `excluded` are no part of the time.
std::optional<FoundTime> find_row_time(std::span<const std::string> payloads, std::span<const std::string> names = {},
                                       std::span<const std::string> excluded = {});

// Nothing unless the first rows of the text have a time. Errors in the text count for nothing.
std::optional<UnreadTime> find_unread_time(const SampledFormat& format, std::string_view text, bool ended);
// The same for the first of these files that has one. It may hang on a network share.
std::optional<UnreadTime> find_unread_time(const PresentFiles& files);
// For a source with `own_time = "unchecked"`: an error blocks the file, and names the command that ends that.
Result<void> refuse_unread_time(const SampledFormat& format, const std::string& source, std::string_view text,
                                bool ended);

}  // namespace holdfast

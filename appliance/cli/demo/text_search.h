// Searches a directory tree for a text, to show that the spool holds no plaintext.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace holdfast {

inline constexpr std::size_t kTextSearchBlockBytes = std::size_t{64} << 10;  // of one read

// A file with several hard links, such as a pack, is read and counted once. Files and directories that disappear during
// the search are skipped.
std::uint64_t count_files_containing(const std::string& directory, std::string_view text);

}  // namespace holdfast

// The keys that a directory source derives from a file's text (spool/IDENTITY.md, "Files and rows"). Pure.
#pragma once

#include <string_view>

namespace holdfast {

// Begins the `Idempotency-Key` of such a message.
inline constexpr std::string_view kFileIdPrefix = "file.";

// Two messages with such a key had the same text in their files, even if settings gave them other payloads or subjects.
inline bool is_file_key(std::string_view key) {
  return key.starts_with("file:");
}

}  // namespace holdfast

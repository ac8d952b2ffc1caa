// The files of the journal's ring: `journal/<number>.seg`, and `.tmp` until one is whole.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "spool/fs/file_system.h"

namespace holdfast {

inline constexpr std::string_view kJournalDirectory = "journal";

std::string segment_path(std::uint32_t number);
std::string temporary_segment_path(std::uint32_t number);
// The n of `<n><suffix>`, in decimal without leading zeros; nothing for names that are not ours.
std::optional<std::uint32_t> segment_number(std::string_view name, std::string_view suffix);

// Of written zeros, durable under its name when this returns (R36). An error leaves nothing behind that is not removed
// at the next open.
Result<std::unique_ptr<File>> make_segment_file(FileSystem& fs, std::uint32_t number, std::uint64_t bytes);

}  // namespace holdfast

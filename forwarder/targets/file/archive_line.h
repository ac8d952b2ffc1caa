// One record as one line of an archive: a contract with whoever reads it. The line and its two digests are specified in
// FORMAT.md, "Archive format". Pure.
#pragma once

#include <array>
#include <compare>
#include <optional>
#include <string_view>

#include "spool/spool.h"

namespace holdfast {

using ArchiveDigest = std::array<std::uint8_t, 16>;

struct ArchiveMark {
  ArchiveDigest key{};
  ArchiveDigest content{};
  std::uint64_t spool_sequence = 0;
  auto operator<=>(const ArchiveMark&) const = default;
};

struct ArchiveLine {
  Bytes bytes;  // with its newline
  ArchiveMark mark;
};
ArchiveLine make_archive_line(const DueRecord& record, std::string_view wire_key, std::uint64_t window_at,
                              std::string_view site = {});

struct ReadLine {
  ArchiveMark mark;
  std::uint64_t window_at = 0;
};
// Of a line without its newline. Nothing: it is not whole, or not ours.
std::optional<ReadLine> read_archive_line(std::string_view line);

}  // namespace holdfast

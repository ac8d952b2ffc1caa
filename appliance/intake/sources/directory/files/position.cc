#include "appliance/intake/sources/directory/files/position.h"

#include <algorithm>
#include <utility>

#include "crypto/nonce.h"
#include "spool/fs/path.h"
#include "spool/record/subject.h"

namespace holdfast {
namespace {

constexpr std::string_view kPositionMagic = "HFP5", kFourthPositionMagic = "HFP4", kThirdPositionMagic = "HFP3";
constexpr std::string_view kSecondPositionMagic = "HFP2", kFirstPositionMagic = "HFP1";
constexpr unsigned kFirstPositionFlags = 15, kReportedPositionFlag = 8, kEqualRowsPositionFlag = 32;

// In the order of the format. Only version 1 has flag 8, and only version 2 has flag 32.
auto flags_in(auto& position) {
  return std::array{std::pair(1U, &position.is_rotated),
                    std::pair(2U, &position.is_matching),
                    std::pair(4U, &position.is_missing),
                    std::pair(16U, &position.was_replaced),
                    std::pair(64U, &position.was_edited),
                    std::pair(128U, &position.lacks_csv_state),
                    std::pair(256U, &position.cursor.csv.has_decimal_comma),
                    std::pair(512U, &position.cursor.csv.is_below_header),
                    std::pair(1024U, &position.has_moved_away),
                    std::pair(2048U, &position.cursor.csv.has_decimal_point),
                    std::pair(4096U, &position.may_reuse_keys),
                    std::pair(8192U, &position.is_waiting_reported),
                    std::pair(16384U, &position.cursor.csv.order.repeat_descends),
                    std::pair(32768U, &position.has_file_ids),
                    std::pair(65536U, &position.lacks_first_rows)};
}
auto last_numbers_in(auto& position) {
  return std::array{&position.cursor.csv.order.repeats_until, &position.series, &position.last_time,
                    &position.continued_time};
}
auto waiting_numbers_in(auto& position) {
  return std::array{&position.waiting.offset, &position.waiting.size, &position.waiting.digest};
}
auto later_numbers_in(auto& position) {
  auto& csv = position.cursor.csv;
  return std::array{&position.archive_size, &position.former_start, &position.former_end,
                    &csv.header_offset,     &csv.skipped,           &csv.order.latest,
                    &csv.order.earlier,     &csv.order.latest_rows, &csv.order.earlier_rows};
}
auto times_in(auto& position) {
  return std::array{&position.created_ns, &position.missing_since_ns, &position.modified_ns};
}
auto numbers_in(auto& position) {
  return std::array{&position.inode,       &position.size,        &position.examined,    &position.cursor.offset,
                    &position.cursor.line, &position.count,       &position.head.offset, &position.head.size,
                    &position.head.digest, &position.tail.offset, &position.tail.size,   &position.tail.digest,
                    &position.first,       &position.blocks,      &position.run_start,   &position.run_length};
}

bool is_consistent(const FilePosition& position) {
  constexpr std::uint64_t kLargest = std::uint64_t{1} << 52U;  // so that no sum overflows
  const std::uint64_t largest =
      std::max({position.size, position.examined, position.cursor.offset, position.cursor.line, position.count,
                position.head.offset, position.tail.offset, position.blocks, position.run_start, position.run_length,
                position.cursor.csv.header_offset, position.waiting.offset});
  return largest <= kLargest && is_inner_path(position.first_path) && is_inner_path(position.path) &&
         (position.subject.empty() || valid_subject(position.subject)) && position.cursor.line > 0 &&
         std::max({position.head.size, position.tail.size, position.waiting.size}) <= kAnchorBytes &&
         (position.waiting.size > 0 || !position.is_waiting_reported) && position.leading.size() <= kLeadingRows &&
         position.recent.size() < kDigestsInBlock && position.first <= position.run_start &&
         position.run_start + position.run_length <= position.history_end() &&
         position.former_start <= position.former_end && position.former_end <= position.history_end();
}

}  // namespace

FilePosition new_file_position(const std::string& path, std::int64_t now_ns) {
  FilePosition position;
  std::copy_n(fresh_nonce().begin(), position.id.size(), position.id.begin());
  std::copy_n(fresh_nonce().begin(), position.key.size(), position.key.begin());
  position.first_path = position.path = path;
  position.created_ns = now_ns;
  position.has_file_ids = true;
  return position;
}

Bytes encode_file_position(const FilePosition& position) {
  CHECK(position.recent.size() < kDigestsInBlock);
  Bytes bytes(sizeof(std::uint32_t));
  ByteWriter out(bytes);
  out.raw(as_bytes(kPositionMagic));
  out.raw(position.id);
  out.raw(position.key);
  out.prefixed(as_bytes(position.first_path));
  out.prefixed(as_bytes(position.path));
  out.prefixed(as_bytes(position.subject));
  unsigned flags = 0;
  for (const auto& [bit, flag] : flags_in(position)) flags |= *flag ? bit : 0;
  out.u32(flags);
  for (const std::int64_t* time : times_in(position)) out.u64(static_cast<std::uint64_t>(*time));
  for (const std::uint64_t* number : numbers_in(position)) out.u64(*number);
  for (const auto* list : {&position.leading, &position.recent}) {
    out.u32(static_cast<std::uint32_t>(list->size() * sizeof(std::uint64_t)));
    for (const std::uint64_t digest : *list) out.u64(digest);
  }
  out.u64(static_cast<std::uint64_t>(position.copies_from_ns));
  for (const std::uint64_t* number : later_numbers_in(position)) out.u64(*number);
  out.u64(static_cast<std::uint64_t>(position.born_ns));
  out.u64(position.heading);
  for (const std::uint64_t* number : waiting_numbers_in(position)) out.u64(*number);
  for (const std::uint64_t* number : last_numbers_in(position)) out.u64(*number);
  store_le(bytes.data(), crc32c(ByteView(bytes).subspan(sizeof(std::uint32_t))));
  return bytes;
}

Result<FilePosition> decode_file_position(ByteView bytes) {
  const auto damaged = [] { return Error{ErrorKind::corrupt, "the position is damaged"}; };
  ByteReader in(bytes);
  const std::uint32_t checksum = in.u32();
  if (checksum != crc32c(bytes.last(in.remaining()))) return damaged();
  const std::string_view magic = as_text(in.raw(kPositionMagic.size()));
  const bool is_first_version = magic == kFirstPositionMagic;
  const bool has_waiting = magic == kPositionMagic || magic == kFourthPositionMagic;
  const bool has_heading = has_waiting || magic == kThirdPositionMagic;
  if (!is_first_version && !has_heading && magic != kSecondPositionMagic) return damaged();
  FilePosition position;
  std::ranges::copy(in.raw(position.id.size()), position.id.begin());
  std::ranges::copy(in.raw(position.key.size()), position.key.begin());
  position.first_path = as_text(in.prefixed());
  position.path = as_text(in.prefixed());
  position.subject = as_text(in.prefixed());
  unsigned flags = is_first_version ? in.u8() : in.u32();
  if (is_first_version && flags > kFirstPositionFlags) return damaged();
  position.was_reported = is_first_version && (flags & kReportedPositionFlag) != 0;
  if (is_first_version) flags &= ~kReportedPositionFlag;
  for (const auto& [bit, flag] : flags_in(position)) {
    *flag = (flags & bit) != 0;
    flags &= ~bit;
  }
  for (std::int64_t* time : times_in(position)) *time = static_cast<std::int64_t>(in.u64());
  for (std::uint64_t* number : numbers_in(position)) *number = in.u64();
  for (auto* list : {&position.leading, &position.recent}) {
    ByteReader digests(in.prefixed());
    while (digests.remaining() > 0) list->push_back(digests.u64());
    if (!digests.done()) return damaged();
  }
  if (is_first_version) {
    position.copies_from_ns = std::min(position.modified_ns, INT64_MAX - 1) + 1;
    position.former_start = position.run_start;
    position.former_end = position.history_end();
  } else {
    position.copies_from_ns = static_cast<std::int64_t>(in.u64());
    for (std::uint64_t* number : later_numbers_in(position)) *number = in.u64();
    position.born_ns = static_cast<std::int64_t>(in.u64());
  }
  if (has_heading) {
    position.heading = in.u64();
  } else {
    position.lacks_csv_state = position.cursor.offset > 0;
    flags &= ~kEqualRowsPositionFlag;
  }
  if (has_waiting) {
    for (std::uint64_t* number : waiting_numbers_in(position)) *number = in.u64();
  }
  if (magic == kPositionMagic) {
    for (std::uint64_t* number : last_numbers_in(position)) *number = in.u64();
  }
  if (!in.done() || flags != 0 || !is_consistent(position)) return damaged();
  return position;
}

}  // namespace holdfast

#include "appliance/sources/directory/files/position.h"

#include <algorithm>

#include "crypto/nonce.h"
#include "spool/fs/path.h"
#include "spool/record/subject.h"

namespace holdfast {
namespace {

constexpr std::string_view kPositionMagic = "HFP1";
constexpr unsigned kRotatedFlag = 1, kMatchingFlag = 2, kMissingFlag = 4, kUploadFlag = 8;

// In the order of the format.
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
                position.head.offset, position.tail.offset, position.blocks, position.run_start, position.run_length});
  return largest <= kLargest && is_inner_path(position.first_path) && is_inner_path(position.path) &&
         (position.subject.empty() || valid_subject(position.subject)) && position.cursor.line > 0 &&
         std::max(position.head.size, position.tail.size) <= kAnchorBytes && position.leading.size() <= kLeadingRows &&
         position.recent.size() < kDigestsInBlock && position.first <= position.run_start &&
         position.run_start + position.run_length <= position.history_end();
}

}  // namespace

FilePosition new_file_position(const std::string& path, std::int64_t now_ns) {
  FilePosition position;
  std::copy_n(fresh_nonce().begin(), position.id.size(), position.id.begin());
  std::copy_n(fresh_nonce().begin(), position.key.size(), position.key.begin());
  position.first_path = position.path = path;
  position.created_ns = now_ns;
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
  out.u8(
      static_cast<std::uint8_t>((position.is_rotated ? kRotatedFlag : 0) | (position.is_matching ? kMatchingFlag : 0) |
                                (position.is_missing ? kMissingFlag : 0) | (position.may_be_upload ? kUploadFlag : 0)));
  for (const std::int64_t* time : times_in(position)) out.u64(static_cast<std::uint64_t>(*time));
  for (const std::uint64_t* number : numbers_in(position)) out.u64(*number);
  for (const auto* list : {&position.leading, &position.recent}) {
    out.u32(static_cast<std::uint32_t>(list->size() * sizeof(std::uint64_t)));
    for (const std::uint64_t digest : *list) out.u64(digest);
  }
  store_le(bytes.data(), crc32c(ByteView(bytes).subspan(sizeof(std::uint32_t))));
  return bytes;
}

Result<FilePosition> decode_file_position(ByteView bytes) {
  const auto damaged = [] { return Error{ErrorKind::corrupt, "the position is damaged"}; };
  ByteReader in(bytes);
  const std::uint32_t checksum = in.u32();
  if (checksum != crc32c(bytes.last(in.remaining())) || as_text(in.raw(kPositionMagic.size())) != kPositionMagic)
    return damaged();
  FilePosition position;
  std::ranges::copy(in.raw(position.id.size()), position.id.begin());
  std::ranges::copy(in.raw(position.key.size()), position.key.begin());
  position.first_path = as_text(in.prefixed());
  position.path = as_text(in.prefixed());
  position.subject = as_text(in.prefixed());
  const unsigned flags = in.u8();
  position.is_rotated = (flags & kRotatedFlag) != 0;
  position.is_matching = (flags & kMatchingFlag) != 0;
  position.is_missing = (flags & kMissingFlag) != 0;
  position.may_be_upload = (flags & kUploadFlag) != 0;
  for (std::int64_t* time : times_in(position)) *time = static_cast<std::int64_t>(in.u64());
  for (std::uint64_t* number : numbers_in(position)) *number = in.u64();
  for (auto* list : {&position.leading, &position.recent}) {
    ByteReader digests(in.prefixed());
    while (digests.remaining() > 0) list->push_back(digests.u64());
    if (!digests.done()) return damaged();
  }
  if (!in.done() || flags > (kRotatedFlag | kMatchingFlag | kMissingFlag | kUploadFlag) || !is_consistent(position))
    return damaged();
  return position;
}

}  // namespace holdfast

#include "appliance/intake/sources/directory/follow/position_store.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "appliance/intake/sources/directory/files/unstored_claims.h"
#include "appliance/intake/state/source_state.h"
#include "spool/fs/state_file.h"

namespace holdfast {
namespace {

constexpr std::string_view kPositionSuffix = ".position";
constexpr const char* kBaselineName = "/baseline";
constexpr std::size_t kMostPositionBytes = std::size_t{64} << 10;
constexpr std::size_t kBlockDigestBytes = kDigestsInBlock * sizeof(std::uint64_t);
constexpr std::size_t kHistoryBlockBytes = kBlockDigestBytes + sizeof(std::uint64_t);
constexpr std::uint64_t kBlocksInSegment = 256, kDigestsInSegment = kBlocksInSegment * kDigestsInBlock;
constexpr std::uint64_t kRememberedEarlierRows = 1'000'000;  // each rewrite may load them all

}  // namespace

// With the name of a state file, `image prepare` removes the directory.
PositionStore::PositionStore(FileSystem& state, const std::string& source_id)
    : state_(state), source_id_(source_id), directory_(source_state_name(source_id + "+positions")) {}

std::string PositionStore::position_path(const FilePosition& position) const {
  return fmt::format("{}/{}{}", directory_, to_hex(position.id), kPositionSuffix);
}

std::string PositionStore::segment_path(const FilePosition& position, std::uint64_t segment) const {
  return fmt::format("{}/{}.{}.history", directory_, to_hex(position.id), segment);
}

std::vector<std::string> PositionStore::paths_of(const FilePosition& position) const {
  std::vector<std::string> paths{position_path(position)};
  for (std::uint64_t segment = position.first / kDigestsInSegment; segment * kBlocksInSegment < position.blocks;
       ++segment)
    paths.push_back(segment_path(position, segment));
  return paths;
}

Result<StoredPositions> PositionStore::load() const {
  std::set<std::string> paths;
  HOLDFAST_TRY(unless_missing(state_.list(directory_, [&](std::string_view name, NameType type) {
    if (type == NameType::file) paths.insert(fmt::format("{}/{}", directory_, name));
    return true;
  })));
  StoredPositions stored;
  for (const std::string& path : paths) {
    if (!path.ends_with(kPositionSuffix)) continue;
    Bytes bytes;
    const auto read = read_range(state_, path, 0, kMostPositionBytes, bytes);
    if (!read && read.error().kind != ErrorKind::corrupt) return read.error();
    auto position = read ? decode_file_position(bytes) : read.error();
    if (position.ok() && position_path(*position) == path &&
        (position->history_end() - position->first) / kDigestsInSegment <= paths.size()) {
      stored.positions.push_back(*std::move(position));
    } else {
      ++stored.damaged;
    }
  }
  for (const FilePosition& position : stored.positions) {
    for (const std::string& path : paths_of(position)) paths.erase(path);
  }
  paths.erase(directory_ + kBaselineName);
  stored.leftovers.assign(paths.begin(), paths.end());
  return stored;
}

// The source's own state file shows that its id is in use (rule S4). Saving it also syncs the new directory's name.
Result<void> PositionStore::prepare_directory() {
  const auto made = state_.make_directory(directory_);
  if (!made && made.error().kind != ErrorKind::exists) return made.error();
  if (!made && is_prepared_) return {};
  is_prepared_ = false;
  const SourceStateFile own(state_, source_id_, kUnstoredClaimsKind);
  const auto claims = own.load();
  HOLDFAST_TRY(own.save(claims ? *claims : std::vector<std::string>()));
  is_prepared_ = true;
  return {};
}

Result<std::int64_t> PositionStore::load_baseline() const {
  Bytes bytes;
  const auto read = read_range(state_, directory_ + kBaselineName, 0, kMostPositionBytes, bytes);
  if (!read && read.error().kind != ErrorKind::corrupt) return read.error();
  ByteReader in(bytes);
  const std::uint64_t time = in.u64();
  const std::uint32_t checksum = in.u32();
  if (!in.done() || checksum != crc32c(ByteView(bytes).first(sizeof time)))
    return Error{ErrorKind::not_found, "the baseline is damaged"};
  return static_cast<std::int64_t>(time);
}

Result<void> PositionStore::save_baseline(std::int64_t modified_ns) {
  HOLDFAST_TRY(prepare_directory());
  Bytes bytes;
  ByteWriter out(bytes);
  out.u64(static_cast<std::uint64_t>(modified_ns));
  out.u32(crc32c(bytes));
  return replace_file(state_, directory_ + kBaselineName, bytes, FileSync::content_and_name);
}

Result<void> PositionStore::write_blocks(FilePosition& position) {
  HOLDFAST_TRY(prepare_directory());
  std::vector<std::uint64_t>& recent = position.recent;
  while (recent.size() >= kDigestsInBlock) {
    const std::uint64_t in_segment = position.blocks % kBlocksInSegment;
    const auto blocks = static_cast<std::size_t>(
        std::min<std::uint64_t>(recent.size() / kDigestsInBlock, kBlocksInSegment - in_segment));
    Bytes bytes;
    ByteWriter out(bytes);
    for (std::size_t block = 0; block < blocks; ++block) {
      for (std::size_t n = 0; n < kDigestsInBlock; ++n) out.u64(recent[block * kDigestsInBlock + n]);
      out.u64(position.digest(ByteView(bytes).last(kBlockDigestBytes)) + position.blocks + block);
    }
    const FileSync sync = in_segment == 0 ? FileSync::content_and_name : FileSync::content;  // F3
    HOLDFAST_TRY(overwrite_file(state_, segment_path(position, position.blocks / kBlocksInSegment), bytes, sync,
                                in_segment * kHistoryBlockBytes));
    position.blocks += blocks;
    recent.erase(recent.begin(), recent.begin() + static_cast<std::ptrdiff_t>(blocks * kDigestsInBlock));
  }
  recent.shrink_to_fit();
  return {};
}

Result<void> PositionStore::limit_recent(FilePosition& position) {
  return position.recent.size() < kDigestsInSegment ? Result<void>() : write_blocks(position);
}

Result<std::vector<std::uint64_t>> PositionStore::read_block(const FilePosition& position, std::uint64_t block) const {
  Bytes bytes;
  HOLDFAST_TRY(unless_missing(read_range(state_, segment_path(position, block / kBlocksInSegment),
                                         static_cast<std::size_t>(block % kBlocksInSegment) * kHistoryBlockBytes,
                                         kHistoryBlockBytes, bytes)));
  ByteReader in(bytes);
  std::vector<std::uint64_t> digests(kDigestsInBlock);
  for (std::uint64_t& digest : digests) digest = in.u64();
  const std::uint64_t checksum = in.u64();
  if (!in.done() || checksum != position.digest(ByteView(bytes).first(kBlockDigestBytes)) + block)
    return Error{ErrorKind::corrupt, "the history is damaged"};
  return digests;
}

Result<void> PositionStore::save(FilePosition& position) {
  HOLDFAST_TRY(write_blocks(position));
  const std::uint64_t remembered = position.run_start - std::min(position.run_start, kRememberedEarlierRows);
  position.first =
      std::max(position.first, position.is_matching ? std::min(remembered, position.former_start) : remembered);
  const Bytes bytes = encode_file_position(position);
  HOLDFAST_TRY(replace_file(state_, position_path(position), bytes, FileSync::content_and_name));
  std::uint64_t segment = position.first / kDigestsInSegment;
  while (segment > 0 && state_.remove(segment_path(position, segment - 1)).ok()) --segment;
  return {};
}

void PositionStore::remove(const FilePosition& position) {
  for (const std::string& path : paths_of(position)) (void)state_.remove(path);
}

void PositionStore::remove_leftovers(const StoredPositions& stored) {
  for (const std::string& path : stored.leftovers) (void)state_.remove(path);
}

}  // namespace holdfast

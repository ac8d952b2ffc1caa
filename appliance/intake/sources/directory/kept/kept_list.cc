#include "appliance/intake/sources/directory/kept/kept_list.h"

#include <algorithm>
#include <utility>

#include "appliance/base/locked_file.h"
#include "appliance/intake/source_with_files.h"
#include "spool/fs/state_file.h"
#include "spool/fs/state_frame.h"

namespace holdfast {
namespace {

constexpr std::string_view kKeptListMagic = "HFV1";
constexpr std::size_t kKeptBlockBytes = 4096, kKeptEntryBytes = 56;
constexpr std::size_t kKeptBodyBytes = (kKeptBlockBytes - kStateFrameHeaderBytes) / kKeptEntryBytes * kKeptEntryBytes;
constexpr std::uint64_t kKeptListSlack = std::uint64_t{256} << 10;  // so that a short list is seldom rewritten

void append_kept_entry(Bytes& entries, std::uint64_t key, const KeptVersion& version) {
  ByteWriter out(entries);
  out.u64(key);
  out.u32(version.number);
  out.u32(version.head);
  out.u64(version.size);
  out.u64(static_cast<std::uint64_t>(version.modified_ns));
  out.u64(static_cast<std::uint64_t>(version.changed_ns));
  out.raw(version.digest);
}

Bytes kept_blocks_of(ByteView entries) {
  Bytes blocks;
  for (std::size_t at = 0; at < entries.size(); at += kKeptBodyBytes) {
    Bytes block =
        encode_state_frame(kKeptListMagic, entries.subspan(at, std::min(kKeptBodyBytes, entries.size() - at)));
    block.resize(kKeptBlockBytes);
    ByteWriter(blocks).raw(block);
  }
  return blocks;
}

}  // namespace

KeptList::KeptList(std::string state_dir, std::string_view source)
    : state_dir_(std::move(state_dir)), name_(kept_list_name(source)) {}

KeptList::KeptList(FileSystem& files, std::string_view source, std::size_t limit)
    : files_(&files), name_(kept_list_name(source)), limit_(limit) {}

std::uint64_t KeptList::key_of(std::string_view path) {
  return short_digest({}, as_bytes(path));
}

Result<FileSystem*> KeptList::directory() {
  if (files_ != nullptr) return files_;
  auto opened = open_state_directory(state_dir_);
  if (!opened) return opened.error();
  opened_ = *std::move(opened);
  files_ = opened_.get();
  return files_;
}

Result<void> KeptList::load() {
  versions_.clear();
  damaged_blocks_ = 0;
  const auto files = directory();
  if (!files) return files.error();
  const auto file = (*files)->open(name_, OpenMode::read);
  if (!file) return file.error();
  const auto size = (*file)->size();
  if (!size) return size.error();
  Bytes block(kKeptBlockBytes);
  for (end_ = 0; end_ < *size; end_ += kKeptBlockBytes) {
    const auto read = (*file)->read_at(end_, block);
    if (!read && read.error().kind != ErrorKind::corrupt) return read.error();
    if (!read || !read_block(ByteView(block).first(*read))) ++damaged_blocks_;
  }
  must_rewrite_ = damaged_blocks_ > 0;
  must_sync_ = true;  // the previous process may have ended before its sync
  return {};
}

bool KeptList::read_block(ByteView block) {
  const std::optional<ByteView> body = decode_state_frame(kKeptListMagic, block);
  if (!body || body->size() % kKeptEntryBytes != 0) return false;
  for (ByteReader in(*body); in.remaining() > 0;) {
    const std::uint64_t key = in.u64();
    KeptVersion version;
    version.number = in.u32();
    version.head = in.u32();
    version.size = in.u64();
    version.modified_ns = static_cast<std::int64_t>(in.u64());
    version.changed_ns = static_cast<std::int64_t>(in.u64());
    std::ranges::copy(in.raw(version.digest.size()), version.digest.begin());
    insert(key, version);
  }
  return true;
}

void KeptList::insert(std::uint64_t key, KeptVersion version) {
  version.order = next_order_++;
  version.is_present = true;
  const auto [first, last] = versions_.equal_range(key);
  const auto number_of = [](const Versions::value_type& one) { return one.second.number; };
  auto replaced = std::ranges::find(first, last, version.number, number_of);
  if (replaced == last && std::cmp_greater_equal(std::distance(first, last), kMostVersionsOfPath))
    replaced = std::ranges::min_element(first, last, {}, number_of);
  if (replaced == last) {
    versions_.emplace(key, version);
  } else {
    replaced->second = version;
  }
}

KeptVersion* KeptList::latest_of(std::string_view path) {
  KeptVersion* latest = nullptr;
  for (auto& [key, version] : versions_of(path)) {
    if (latest == nullptr || version.number > latest->number) latest = &version;
  }
  return latest;
}

void KeptList::remember(std::string_view path, const KeptVersion& version) {
  append_kept_entry(unsaved_, key_of(path), version);
  insert(key_of(path), version);
}

void KeptList::mark_all_absent() {
  for (auto& [key, version] : versions_) version.is_present = false;
}

std::vector<KeptList::Versions::iterator> KeptList::oldest_first() {
  std::vector<Versions::iterator> all;
  all.reserve(versions_.size());
  for (auto one = versions_.begin(); one != versions_.end(); ++one) all.push_back(one);
  std::ranges::sort(all, {}, [](Versions::iterator one) { return one->second.order; });
  return all;
}

std::size_t KeptList::forget_absent() {
  std::size_t forgotten = 0;
  for (const Versions::iterator one : oldest_first()) {
    if (one->second.is_present || forgotten >= limit_ / 10) continue;
    versions_.erase(one);
    ++forgotten;
    must_rewrite_ = true;
  }
  return forgotten;
}

Result<void> KeptList::save() {
  if (is_saved()) return {};
  const auto files = directory();
  if (!files) return files.error();
  // A failed sync cannot be repeated (I4), so any error leads to a new file.
  if (std::exchange(must_rewrite_, true) || end_ == 0 || end_ > (2 * size() * kKeptEntryBytes) + kKeptListSlack) {
    HOLDFAST_TRY(rewrite(**files));
  } else {
    // A block of its own, because a power loss can destroy all of a block that is being written.
    const Bytes blocks = kept_blocks_of(unsaved_);
    HOLDFAST_TRY(
        overwrite_file(**files, name_, blocks, must_sync_ ? FileSync::content_and_name : FileSync::content, end_));
    end_ += blocks.size();
  }
  unsaved_ = {};
  must_rewrite_ = must_sync_ = false;
  return {};
}

Result<void> KeptList::rewrite(FileSystem& files) {
  const auto fill = [this](File& file) -> Result<void> {
    end_ = 0;
    Bytes entries;
    std::size_t left = size();
    for (const Versions::iterator one : oldest_first()) {
      append_kept_entry(entries, one->first, one->second);
      if (--left > 0 && entries.size() < kKeptBodyBytes) continue;
      HOLDFAST_TRY(file.write_at(end_, kept_blocks_of(std::exchange(entries, {}))));
      end_ += kKeptBlockBytes;
    }
    return {};
  };
  return replace_file(files, name_, fill, FileSync::content_and_name);
}

}  // namespace holdfast

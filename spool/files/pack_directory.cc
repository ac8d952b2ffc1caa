#include "spool/files/pack_directory.h"

#include <algorithm>

#include "spool/files/pack.h"
#include "spool/files/record_files.h"
#include "spool/pack/pack_blocks.h"

namespace holdfast {
namespace {

constexpr std::uint64_t kBlankFile = UINT64_MAX;  // in place of a pack's id, which is random

}  // namespace

Result<PackDirectory> PackDirectory::open(FileSystem& fs, const Namer& namer, Sequence directory) {
  auto opened = fs.open_directory(record_directory(directory));
  if (!opened) return opened.error();
  return PackDirectory(fs, namer, record_directory(directory), *std::move(opened));
}

Result<void> PackDirectory::recognise(std::uint64_t pack_id) {
  const auto number = directory_->file_number(pack_name(pack_id));
  if (!number) return unless_missing(number.error());
  packs_[*number] = pack_id;
  return {};
}

Result<std::uint64_t> PackDirectory::file_of(const std::string& name) {
  const auto number = directory_->file_number(name);
  if (!number) return number.error();
  if (const auto known = packs_.find(*number); known != packs_.end()) return known->second;
  const auto file = fs_.open(path(name), OpenMode::read);
  if (!file && file.error().kind == ErrorKind::invalid) return std::uint64_t{0};
  if (!file) return file.error();
  const auto id = read_pack_id(**file, namer_);
  if (!id) return id.error();
  if (const std::optional<std::uint64_t>& pack = *id) return packs_[*number] = *pack;
  Bytes content;
  const auto read = read_file_into(fs_, path(name), kMaxPackBlocks * kPackBlockSize, content);
  if (!read && (read.error().kind == ErrorKind::io || read.error().kind == ErrorKind::unavailable)) return read.error();
  return packs_[*number] = read && all_zero(content) ? kBlankFile : 0;
}

Result<std::uint64_t> PackDirectory::pack_of(const std::string& name) {
  const auto id = file_of(name);
  return id && *id == kBlankFile ? std::uint64_t{0} : id;
}

Result<GroupedNames> PackDirectory::group(const PackNames& names) {
  GroupedNames groups;
  const auto skip = [&](const Error& error) -> Result<void> {
    if (error.kind != ErrorKind::out_of_reach) return unless_missing(error);
    groups.has_unreadable_name = true;
    return {};
  };
  for (const std::uint64_t id : names.packs) {
    const auto recognised = recognise(id);
    if (!recognised) HOLDFAST_TRY(skip(recognised.error()));
    if (recognised) groups.packs[id].has_own_name = true;
  }
  std::vector<std::uint64_t> sorted = names.members;
  std::ranges::sort(sorted);
  std::string buffer;
  for (const std::uint64_t name : sorted) {
    const auto id = file_of(short_name(name, buffer));
    if (!id) {
      HOLDFAST_TRY(skip(id.error()));
    } else if (*id == 0 || *id == kBlankFile) {
      (*id == 0 ? groups.others : groups.blank).push_back(name);
    } else {
      groups.packs[*id].names.push_back(name);
    }
  }
  return groups;
}

Result<std::vector<std::string>> PackDirectory::names_of(std::uint64_t pack_id) {
  PackNames all;
  const auto listed = fs_.list(path_, [&](std::string_view name, NameType type) {
    if (type == NameType::file) all.add(name);
    return true;
  });
  if (!listed && listed.error().kind != ErrorKind::out_of_reach) return listed.error();
  std::vector<std::string> names;
  for (const std::uint64_t value : all.members) {
    const auto pack = pack_of(short_name(value));
    if (!pack && pack.error().kind != ErrorKind::not_found) return pack.error();
    if (pack && *pack == pack_id) names.push_back(short_name(value));
  }
  if (!listed && names.empty()) return listed.error();
  return names;
}

Result<void> PackDirectory::link(const std::string& from, const std::string& to) {
  auto linked = directory_->link(from, to);
  if (linked || linked.error().kind != ErrorKind::invalid) return linked;
  const auto source = fs_.open(path(from), OpenMode::read);
  if (!source) return source.error();
  const auto size = (*source)->size();
  if (!size) return size.error();
  const auto bytes = read_readable_blocks(
      **source, static_cast<std::size_t>(std::min<std::uint64_t>(*size, kMaxPackBlocks * kPackBlockSize)));
  if (!bytes) return bytes.error();
  return write_new_file(fs_, path(to), *bytes, /*sync=*/true);
}

Result<void> PackDirectory::replace(const std::string& from, const std::string& to) {
  HOLDFAST_TRY(remove(kTemporaryLink));
  HOLDFAST_TRY(link(from, kTemporaryLink));
  return fs_.rename(path(kTemporaryLink), path(to), Rename::replace);
}

Result<void> PackDirectory::remove(const std::string& name) {
  return unless_missing(directory_->remove(name));
}

}  // namespace holdfast

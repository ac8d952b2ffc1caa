#include <algorithm>

#include "spool/engine/records/pack_directory_work.h"
#include "spool/engine/records/record_reader.h"
#include "spool/pack/pack_reader.h"

namespace holdfast {
namespace {

using Names = std::vector<std::uint64_t>;  // sorted

Names names_without(const Names& all, const Names& some) {
  Names rest;
  std::ranges::set_difference(all, some, std::back_inserter(rest));
  return rest;
}

bool has_name(const Names& names, std::uint64_t name) {
  return std::ranges::binary_search(names, name);
}

void add_names(Names& names, const Names& more) {
  Names both;
  both.reserve(names.size() + more.size());
  std::ranges::set_union(names, more, std::back_inserter(both));
  names = std::move(both);
}

// First finds the dead names and the missing ones. A dead name may be the missing name of a rewritten pack.
class NameRepairer {
 public:
  explicit NameRepairer(PackDirectoryWork& work) : work_(work) {}

  Result<NameRepair> run();

 private:
  struct Pack {
    IndexedPack row;  // blank if the index does not know it
    GroupedNames::Pack file;
    bool is_known = false;
    Names missing{};
  };

  Result<void> plan(std::uint64_t id, Pack& pack);
  Result<std::optional<Names>> live_names(const IndexedPack& pack);
  Result<void> link_missing(Pack& pack);
  Result<bool> link(const std::string& source, const std::string& name, bool replaces);
  Result<bool> unlink(const std::string& name);
  Result<void> remove_dead_names();
  Result<void> conclude(std::uint64_t id, Pack& pack);

  PackDirectoryWork& work_;
  Storage& storage_ = work_.storage;
  std::map<std::uint64_t, Pack> packs_;  // by id
  Names dead_;                           // sorted after plan(); in the end: those that could not be removed
  Names gone_;                           // no longer lead where they did
  NameRepair result_;
};

Result<NameRepair> NameRepairer::run() {
  const GroupedNames& groups = work_.groups;
  const auto known = work_.catalog.lock_index()->packs_in(work_.first);
  if (!known) return known.error();
  for (const auto& [id, file] : groups.packs) packs_[id].file = file;
  for (const IndexedPack& row : *known) {
    packs_[row.key.id].row = row;
    packs_[row.key.id].is_known = true;
  }
  dead_ = groups.blank;
  for (const std::uint64_t name : groups.others) {
    if (work_.unflushed_names.contains(name)) dead_.push_back(name);  // a torn pack (R208)
  }
  for (auto& [id, pack] : packs_) HOLDFAST_TRY(plan(id, pack));
  std::ranges::sort(dead_);
  dead_.erase(std::unique(dead_.begin(), dead_.end()), dead_.end());
  const auto is_removed = [](const auto& entry) {
    return entry.second.row.live == 0 && !entry.second.file.is_left_alone;
  };
  if (std::ranges::any_of(packs_, is_removed))
    HOLDFAST_TRY(work_.changes.inventory.before_removal(InventoryStore::Removal::packs));
  for (auto& [id, pack] : packs_) HOLDFAST_TRY(link_missing(pack));
  HOLDFAST_TRY(remove_dead_names());
  for (auto& [id, pack] : packs_) HOLDFAST_TRY(conclude(id, pack));
  for (const std::uint64_t name : groups.others)
    result_.unexplained += has_name(gone_, name) || has_name(dead_, name) ? 0U : 1U;
  return std::move(result_);
}

Result<void> NameRepairer::plan(std::uint64_t id, Pack& pack) {
  const Names& names = pack.file.names;
  if (pack.file.is_left_alone) {
    result_.unexplained += std::max<std::uint64_t>(names.size(), 1);  // (R49)
    return {};
  }
  if (pack.row.live == 0) {
    dead_.insert(dead_.end(), names.begin(), names.end());
    return {};
  }
  if (!work_.groups.packs.contains(id)) {
    if (!work_.groups.has_unreadable_name) result_.missing.push_back(pack.row);
    return {};
  }
  if (pack.row.names.count == pack.row.live && pack.row.names == summarise_names(names)) return {};
  const auto read = live_names(pack.row);
  if (!read) return read.error();
  // If a live member is unreadable, any name may be its own.
  if (const std::optional<Names>& live = *read) {
    for (const std::uint64_t name : names_without(names, *live)) dead_.push_back(name);
    pack.missing = names_without(*live, names);
  }
  return {};
}

Result<std::optional<Names>> NameRepairer::live_names(const IndexedPack& pack) {
  const std::optional<Names> unknown;
  const auto rows = work_.catalog.lock_index()->live_members(pack.key);
  if (!rows) return rows.error();
  const auto read = storage_.packs.read(pack.key);
  if (!read) return is_spool_failure(read.error().kind) ? Result<std::optional<Names>>(read.error()) : unknown;
  const std::optional<PackContent>& content = *read;
  if (!content) return unknown;
  if (content->damaged_blocks > 0 && content->lost.none()) storage_.repairs.note_repaired(pack.key);
  Names names;
  std::shared_ptr<const DecodedChunk> chunk;
  for (const IndexedRecord& row : *rows) {
    if (!chunk || chunk->header().offset != row.packed.offset)
      chunk = open_chunk(*content, row.packed.offset, storage_.keyring).chunk;
    if (!chunk || row.packed.member >= chunk->size()) return unknown;
    names.push_back(storage_.packs.name_value(chunk->id(row.packed.member, storage_.keyring.namer())));
  }
  std::ranges::sort(names);
  names.erase(std::unique(names.begin(), names.end()), names.end());
  return std::optional(std::move(names));
}

Result<void> NameRepairer::link_missing(Pack& pack) {
  if (pack.row.live == 0 || !work_.groups.packs.contains(pack.row.key.id)) return {};
  const std::string own_name = pack_name(pack.row.key.id);
  const std::string source = pack.file.has_own_name ? own_name : short_name(pack.file.names.front());
  if (!pack.file.has_own_name) {
    const auto linked = link(source, own_name, false);
    if (!linked) return linked.error();
    if (*linked) storage_.repairs.note_relinked(work_.first);
    if (!*linked) std::erase(dead_, pack.file.names.front());  // it may be the last way to the pack
  }
  Names added, replaced;
  for (const std::uint64_t name : pack.missing) {
    const bool replaces = has_name(dead_, name) || std::ranges::binary_search(work_.groups.others, name);
    const auto linked = link(source, short_name(name), replaces);
    if (!linked) return linked.error();
    if (!*linked) continue;
    added.push_back(name);
    if (replaces) replaced.push_back(name);
    if (!replaces && pack.row.names.count > 0) storage_.repairs.note_relinked(work_.first);
  }
  if (!replaced.empty()) {
    dead_ = names_without(dead_, replaced);
    add_names(gone_, replaced);
  }
  pack.missing = std::move(added);
  return {};
}

// Delivery needs no particular name, so a full disk or a name that is taken stops nothing.
Result<bool> NameRepairer::link(const std::string& source, const std::string& name, bool replaces) {
  const auto linked = replaces ? work_.directory.replace(source, name) : work_.directory.link(source, name);
  if (!linked) return is_spool_failure(linked.error().kind) ? Result<bool>(linked.error()) : false;
  work_.changes.lot.name_added(work_.first);
  result_.needs_sync = true;
  return true;
}

Result<bool> NameRepairer::unlink(const std::string& name) {
  const auto removed = work_.directory.remove(name);
  if (removed) return true;
  if (removed.error().kind == ErrorKind::unavailable) result_.is_unfinished = true;
  return concerns_one_unlink(removed.error().kind) ? Result<bool>(false) : removed.error();
}

Result<void> NameRepairer::remove_dead_names() {
  if (dead_.empty() || !storage_.options.removes_dead_names) return {};
  work_.changes.lot.name_went(work_.first);
  std::string buffer;
  Names stuck;
  for (const std::uint64_t name : dead_) {
    const auto removed = unlink(short_name(name, buffer));
    if (!removed) return removed.error();
    if (!*removed) stuck.push_back(name);
  }
  add_names(gone_, names_without(dead_, stuck));
  dead_ = std::move(stuck);
  return {};
}

// The index keeps a pack for as long as a name may lead to it, or the pack would be adopted (R231).
Result<void> NameRepairer::conclude(std::uint64_t id, Pack& pack) {
  if (pack.file.is_left_alone) return {};
  const PackKey key{work_.first, id};
  std::erase_if(pack.file.names, [&](std::uint64_t name) { return has_name(gone_, name); });
  ShortNames names = summarise_names(pack.file.names);
  names.add(summarise_names(pack.missing));
  if (pack.row.live > 0) {
    if (names != pack.row.names && work_.groups.packs.contains(id)) result_.change.pack_names.emplace_back(key, names);
    return {};
  }
  const auto removed = pack.file.has_own_name ? unlink(pack_name(id)) : true;
  if (!removed) return removed.error();
  work_.changes.lot.name_went(work_.first);
  result_.needs_sync = true;
  if (*removed && names.count == 0 && !work_.groups.has_unreadable_name) {
    if (pack.is_known) result_.change.packs_removed.push_back(key);
  } else if (!pack.is_known || names != pack.row.names) {
    result_.change.pack_names.emplace_back(key, names);
  }
  return {};
}

}  // namespace

Result<NameRepair> repair_names(PackDirectoryWork& work) {
  return NameRepairer(work).run();
}

}  // namespace holdfast

#include "spool/engine/maintenance/comparison.h"

#include <algorithm>

namespace holdfast {
namespace {

Sequence before(Sequence first) {
  return first == 0 ? 0 : first - 1;
}

}  // namespace

Result<Comparison> compare_directory(PackCheck& packs, Catalog& catalog, Sequence first, const RowVisitor& visit) {
  Comparison compared;
  auto checked = packs.check(first);
  if (!checked) return checked.error();
  compared.rows = static_cast<std::size_t>(checked->members);
  compared.ignored = checked->ignored;
  compared.unexplained = checked->unexplained;
  compared.missing_packs = std::move(checked->missing);
  const std::vector<RecordId>* names = &checked->long_names;
  const bool out_of_reach = !checked->readable;
  std::vector<bool> expected(out_of_reach ? 0 : names->size());
  const auto expect = [&](const RecordId& id) {
    const auto name = std::ranges::lower_bound(*names, id);
    const bool found = name != names->end() && *name == id;
    if (found) expected[static_cast<std::size_t>(name - names->begin())] = true;
    return found;
  };
  const Sequence end = first + kDirectorySequences;
  HOLDFAST_TRY(catalog.each_listed(&Index::list_frames, before(first), end, [&](const IndexedRecord& row) {
    ++compared.rows;
    if (!out_of_reach && !expect(row.id)) compared.without_file.push_back(row);
    if (visit) visit(row);
  }));
  if (out_of_reach) return compared;
  // Of files that are on their way out: each has its tombstone.
  HOLDFAST_TRY(catalog.each_listed(&Index::tombstones_to_unlink, before(first), end,
                                   [&](const auto& tombstone) { expect(tombstone.second); }));
  for (std::size_t place = 0; place < expected.size(); ++place) {
    if (!expected[place]) compared.without_row.push_back((*names)[place]);
  }
  return compared;
}

Result<std::optional<Sequence>> DirectoryWalk::next(Sequence from) {
  if (!directories_) {
    auto listed = storage_.files.directories();
    if (!listed) return listed.error();
    directories_ = *std::move(listed);
  }
  const auto index = catalog_.lock_index();
  const auto row = index->list(before(from), 1);
  if (!row) return row.error();
  std::optional<Sequence> next;
  if (!row->empty()) next = first_in_directory(row->front().sequence);
  const auto with_packs = index->next_pack_directory(from);
  if (!with_packs) return with_packs.error();
  if (*with_packs && (!next || **with_packs < *next)) next = *with_packs;
  const auto there = std::ranges::lower_bound(*directories_, from);
  if (there != directories_->end() && (!next || *there < *next)) next = *there;
  return next;
}

}  // namespace holdfast

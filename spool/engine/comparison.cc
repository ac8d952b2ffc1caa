#include "spool/engine/comparison.h"

#include <algorithm>

namespace holdfast {
namespace {

Sequence before(Sequence first) {
  return first == 0 ? 0 : first - 1;
}

Result<std::vector<IndexedRecord>> rows_in_directory(Catalog& catalog, Sequence first) {
  std::vector<IndexedRecord> rows;
  for (Sequence after = before(first);;) {
    const auto index = catalog.lock_index();
    auto some = index->list(after, kPage);
    if (!some) return some.error();
    for (IndexedRecord& row : *some) {
      if (row.sequence >= first + kDirectorySequences) return rows;
      after = row.sequence;
      rows.push_back(std::move(row));
    }
    if (some->size() < kPage) return rows;
  }
}

// Of files that are on their way out: each has its tombstone.
Result<std::vector<RecordId>> leaving_from_directory(Catalog& catalog, Sequence first) {
  std::vector<RecordId> ids;
  for (Sequence after = before(first);;) {
    const auto index = catalog.lock_index();
    const auto some = index->tombstones_to_unlink(after, kPage);
    if (!some) return some.error();
    for (const auto& [sequence, id] : *some) {
      if (sequence >= first + kDirectorySequences) return ids;
      after = sequence;
      ids.push_back(id);
    }
    if (some->size() < kPage) return ids;
  }
}

}  // namespace

Result<Comparison> compare_directory(Storage& storage, Catalog& catalog, Sequence first) {
  Comparison compared;
  const auto names = storage.files.names(first, compared.ignored);
  const bool out_of_reach = !names && names.error().kind == ErrorKind::out_of_reach;
  if (!names && !out_of_reach) return names.error();
  auto rows = rows_in_directory(catalog, first);
  if (!rows) return rows.error();
  compared.rows = *std::move(rows);
  if (out_of_reach) {
    storage.life.notice(out_of_reach_text(record_directory(first)));
    return compared;
  }
  auto expected = leaving_from_directory(catalog, first);
  if (!expected) return expected.error();
  for (const IndexedRecord& row : compared.rows) {
    expected->push_back(row.id);
    if (!std::ranges::binary_search(*names, row.id)) compared.without_file.push_back(row);
  }
  std::ranges::sort(*expected);
  std::ranges::set_difference(*names, *expected, std::back_inserter(compared.without_row));
  return compared;
}

Result<std::optional<Sequence>> next_directory(Storage& storage, Catalog& catalog, Sequence from) {
  std::uint64_t ignored = 0;
  const auto directories = storage.files.directories(ignored);
  if (!directories) return directories.error();
  const auto index = catalog.lock_index();
  const auto row = index->list(before(from), 1);
  if (!row) return row.error();
  std::optional<Sequence> next;
  if (!row->empty()) next = first_in_directory(row->front().sequence);
  const auto there = std::ranges::lower_bound(*directories, from);
  if (there != directories->end() && (!next || *there < *next)) next = *there;
  return next;
}

}  // namespace holdfast

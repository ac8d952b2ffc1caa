#include "appliance/service/carry/carried_parts.h"

#include <algorithm>
#include <iterator>
#include <tuple>

namespace holdfast {
namespace {

std::vector<ByteRange> beginning_at(const ByteRanges& ranges, std::uint64_t offset) {
  ByteRanges later = ranges, earlier = ranges;
  remove_range(later, {0, offset});
  remove_range(earlier, {offset, UINT64_MAX});
  later.insert(later.end(), earlier.begin(), earlier.end());
  return later;
}

}  // namespace

std::vector<CarriedParts::File> CarriedParts::files() {
  std::vector<File> all;
  for (const ListSummary& list : lists_.summaries()) {
    if (list.parts) all.push_back({list, *list.parts});
  }
  std::ranges::sort(all, {},
                    [](const File& one) { return std::tie(one.list.load.target, one.list.last, one.parts.number); });
  return all;
}

std::vector<CarriedParts::File> CarriedParts::files_of(const std::string& target, Sequence sequence) {
  std::vector<File> some = files();
  std::erase_if(some, [&](const File& file) { return file.list.load.target != target || file.list.last != sequence; });
  return some;
}

ListState CarriedParts::state_of(const ShortDigest& file) {
  const ListState state = lists_.state_of(file);
  if (state != ListState::carried) return state;
  const auto is_awaited = [&](const ListSummary& list) { return list.bundle == file && list.resend_in; };
  return std::ranges::any_of(lists_.summaries(), is_awaited) ? ListState::carried : ListState::listed;
}

CarriedParts::Plan CarriedParts::plan(const BundleLoad& load, Sequence sequence, const TransferId& transfer,
                                      std::uint64_t size) {
  Plan plan;
  std::vector<ByteRange> covered, ever_written;
  bool is_first = true, trusts_link = sent_by_link_ != nullptr;
  for (const auto& [list, parts] : files_of(load.target, sequence)) {
    plan.number = parts.number + 1;
    // The hub keeps parts by its own key too.
    if (parts.transfer != transfer || list.load.gateway != load.gateway) continue;
    is_first = false;
    trusts_link = trusts_link && list.resend_in.has_value();
    plan.is_under_way = plan.is_under_way || list.resend_in.has_value();
    std::ranges::copy(list.resend_in ? parts.written : parts.received, std::back_inserter(covered));
    std::ranges::copy(parts.written, std::back_inserter(ever_written));
  }
  if (trusts_link) std::ranges::copy(sent_by_link_(load.target, sequence, transfer), std::back_inserter(covered));
  plan.to_load = beginning_at(gaps_between(covered, size), ever_written.empty() ? 0 : ever_written.back().end);
  plan.is_new_copy = is_first || gaps_between(ever_written, size).empty();
  return plan;
}

bool CarriedParts::is_carried(const std::string& target, Sequence sequence,
                              const std::function<ContentDigest()>& digest) {
  if (!lists_.is_marked(target, sequence, digest)) return false;
  const std::vector<File> all = files_of(target, sequence);
  if (all.empty()) return false;
  const File& last = all.back();
  const Plan left = plan(last.list.load, sequence, last.parts.transfer, last.parts.size);
  return left.to_load.empty() && left.is_under_way;
}

Result<void> CarriedParts::release(const std::string& target, Sequence sequence) {
  for (const File& file : files_of(target, sequence)) HOLDFAST_TRY(lists_.unmark(file.list.bundle));
  return {};
}

Result<void> CarriedParts::note_answer(const ShortDigest& file, const std::optional<ByteRanges>& received,
                                       const std::string& hold) {
  const auto list = lists_.read(file);
  if (!list || !list->parts) return {};
  ListedParts answered = *list->parts;
  for (File& earlier : files_of(list->load.target, list->records.front().sequence)) {
    if (!received || earlier.parts.number >= answered.number) break;
    earlier.parts.received.clear();
    HOLDFAST_TRY(lists_.unmark(earlier.list.bundle));
    HOLDFAST_TRY(lists_.update(earlier.list.bundle, earlier.parts));
  }
  answered.answered = true;
  answered.received = received.value_or(answered.received);
  answered.hold = hold;
  HOLDFAST_TRY(lists_.unmark(file));
  return lists_.update(file, answered);
}

// The latest file that is answered or overdue decides, but an overdue one does not hide the cause of a hold.
std::vector<CarriedParts::Stuck> CarriedParts::stuck() {
  std::vector<Stuck> found;
  for (const auto& [list, parts] : files()) {
    const bool is_listed =
        !found.empty() && found.back().target == list.load.target && found.back().sequence == list.last;
    if (parts.answered && is_listed) found.pop_back();
    const bool is_stuck = parts.answered ? !parts.hold.empty() : list.carried && !list.resend_in && !is_listed;
    if (is_stuck) found.push_back({list.load.target, list.last, list.first_id, parts.hold});
  }
  return found;
}

}  // namespace holdfast

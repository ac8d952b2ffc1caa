#include "appliance/intake/sources/gateway/open_messages.h"

#include <algorithm>
#include <utility>

#include "crypto/text.h"

namespace holdfast {
namespace {

constexpr std::size_t kMostOpenMessages = 10'000;  // the hub lists no more

}  // namespace

OpenMessages OpenMessages::decode(std::string_view text) {
  OpenMessages messages;
  for (VarintReader in(as_bytes(text)); !in.done() && messages.entries_.size() < kMostOpenMessages;) {
    Entry entry;
    std::ranges::copy(in.raw(entry.id.bytes.size()), entry.id.bytes.begin());
    entry.sequence = in.number();
    entry.latest = read_reported_result(in);
    entry.loaded_reason = entry.latest.result.reason;
    entry.final_failures.resize(in.size(text.size()));
    for (auto& [sequence, target] : entry.final_failures) {
      sequence = in.number();
      target = static_cast<TargetNumber>(in.number(UINT16_MAX));
    }
    if (!in.good()) break;
    messages.entries_.push_back(std::move(entry));
  }
  return messages;
}

std::string OpenMessages::encode() const {
  VarintWriter out;
  for (const Entry& entry : entries_) {
    out.raw(entry.id.bytes);
    out.number(entry.sequence);
    write_reported_result(out, entry.latest);
    out.number(entry.final_failures.size());
    for (const auto& [sequence, target] : entry.final_failures) {
      out.number(sequence);
      out.number(static_cast<std::uint64_t>(target));
    }
  }
  return std::string(as_text(out.bytes()));
}

OpenMessages::Entry& OpenMessages::entry_for(const MessageDigest& message, const RecordId& id, Sequence sequence) {
  const auto known = std::ranges::find_if(entries_, [&](const Entry& one) { return one.latest.message == message; });
  if (known != entries_.end()) return *known;
  if (entries_.size() == kMostOpenMessages) entries_.pop_front();
  return entries_.emplace_back(Entry{id, sequence, {message, {MessageOutcome::waiting}}});
}

bool OpenMessages::note_failure(const MessageFailure& failure) {
  Entry& entry = entry_for(message_digest(failure.key), failure.id, failure.sequence);
  const std::string before = entry.latest.result.reason;
  if (entry.waits() && entry.final_failures.empty() && !failure.code.empty() && is_outcome_reason(failure.code))
    entry.latest.result = {MessageOutcome::waiting, std::string(failure.code),
                           static_cast<std::uint16_t>(failure.http_status)};
  if (failure.is_final && !has_failed(failure.id, failure.sequence, failure.target))
    entry.final_failures.emplace_back(failure.sequence, failure.target);
  return failure.is_final || entry.latest.result.reason != before;
}

bool OpenMessages::failed_in_earlier_run(const RecordId& id, std::string_view code) const {
  const auto entry = std::ranges::find(entries_, id, &Entry::id);
  return entry != entries_.end() && !code.empty() && entry->loaded_reason == code;
}

bool OpenMessages::has_failed(const RecordId& id, Sequence sequence, TargetNumber target) const {
  return std::ranges::any_of(entries_, [&](const Entry& entry) {
    return entry.id == id && std::ranges::count(entry.final_failures, std::pair(sequence, target)) > 0;
  });
}

void OpenMessages::note_settled(const RecordId& id) {
  const auto entry = std::ranges::find(entries_, id, &Entry::id);
  if (entry != entries_.end()) entry->is_reviewed = false;
}

std::vector<OpenMessages::Review> OpenMessages::take_unreviewed(bool all) {
  std::vector<Review> reviews;
  for (Entry& entry : entries_) {
    if ((std::exchange(entry.is_reviewed, true) && !all) || !entry.is_queued) continue;
    Review& review = reviews.emplace_back(Review{entry.id, entry.sequence});
    for (const auto& [sequence, target] : entry.final_failures) review.failed_at.push_back(target);
  }
  return reviews;
}

bool OpenMessages::apply(const Review& review) {
  const auto entry =
      std::ranges::find_if(entries_, [&](const Entry& one) { return one.id == review.id && one.is_queued; });
  if (entry == entries_.end()) return false;
  const RecordFate fate = review.fate;
  entry->is_queued = fate == RecordFate::queued;
  if (entry->is_queued && (!entry->waits() || review.failed_at.empty())) return false;
  MessageResult& result = entry->latest.result;
  if (!entry->waits()) {
    forget_finished();
  } else if (fate == RecordFate::delivered) {
    result = {MessageOutcome::delivered};
  } else if (!review.failed_at.empty() || (fate == RecordFate::quarantined && !entry->final_failures.empty())) {
    result.outcome = MessageOutcome::failed;
  } else if (fate == RecordFate::expired) {
    result.outcome = MessageOutcome::expired;
  } else {
    result = fate == RecordFate::unknown ? MessageResult()
                                         : MessageResult{MessageOutcome::failed, std::string(fate_name(fate))};
  }
  return true;
}

// A reason that keeps changing must not spend a budget. A final one is about to be followed by its outcome.
bool OpenMessages::has_news() const {
  return std::ranges::any_of(entries_, [](const Entry& entry) {
    const bool has_first_reason = entry.at_hub.reason.empty() && !entry.latest.result.reason.empty();
    return entry.waits() ? has_first_reason && entry.final_failures.empty() : entry.at_hub != entry.latest.result;
  });
}

std::vector<ReportedResult> OpenMessages::unreported(std::size_t bytes) const {
  std::vector<ReportedResult> results;
  VarintWriter out;
  for (const Entry& entry : entries_) {
    if (entry.latest.result == entry.at_hub) continue;
    write_reported_result(out, entry.latest);
    if (out.bytes().size() > bytes) break;
    results.push_back(entry.latest);
  }
  return results;
}

void OpenMessages::confirm(std::span<const ReportedResult> results) {
  for (Entry& entry : entries_) {
    const auto found = std::ranges::find(results, entry.latest.message, &ReportedResult::message);
    if (found != results.end()) entry.at_hub = found->result;
  }
  forget_finished();
}

void OpenMessages::forget_finished() {
  std::erase_if(entries_, [](const Entry& entry) { return !entry.is_queued && entry.at_hub == entry.latest.result; });
}

}  // namespace holdfast

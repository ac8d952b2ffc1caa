#include "appliance/intake/sources/nats/read_position.h"

#include <algorithm>

#include "appliance/intake/sources/nats/acknowledged_mark.h"
#include "crypto/text.h"
#include "spool/record/subject.h"

namespace holdfast {
namespace {

std::uint64_t last_removed(const StreamInfo& stream) {
  return std::max<std::uint64_t>(stream.first_sequence, 1) - 1;
}

// Such a stream replaces old messages on purpose. With fewer messages than the limit, no subject has reached it.
bool may_replace_messages(const StreamInfo& stream) {
  return stream.max_messages_per_subject > 0 &&
         std::cmp_greater_equal(stream.messages, stream.max_messages_per_subject);
}

}  // namespace

// A mirror skips the sequences that it does not copy.
bool reads_every_sequence(const StreamInfo& stream, const ConsumerConfig& consumer) {
  const auto is_read = [&](const std::string& subject) {
    return std::ranges::any_of(consumer.filters, [&](const auto& filter) { return pattern_covers(filter, subject); });
  };
  if (stream.is_mirror) return false;
  return consumer.filters.empty() || (stream.only_subjects && std::ranges::all_of(stream.subjects, is_read));
}

ReadPosition ReadPosition::at_start(const StreamInfo& stream, const ConsumerInfo& consumer) {
  const bool has_gaps = last_removed(stream) + stream.messages != stream.last_sequence ||
                        consumer.config.deliver_policy == "last_per_subject";
  return {has_gaps ? stream.last_sequence : std::max(last_removed(stream), acknowledged_up_to(consumer)), {}};
}

void ReadPosition::add_gap(std::uint64_t first, std::uint64_t last) {
  take_gaps(first, last);
  if (unread_.size() < kMostGaps) unread_[first] = last;
}

ReadPosition::Gaps ReadPosition::take_gaps(std::uint64_t first, std::uint64_t last) {
  Gaps taken;
  for (auto after = unread_.upper_bound(last); after != unread_.begin(); after = unread_.upper_bound(last)) {
    const auto [from, to] = *std::prev(after);
    if (to < first) break;
    unread_.erase(from);
    if (from < first) unread_[from] = first - 1;
    if (to > last) unread_[last + 1] = to;
    taken[std::max(from, first)] = std::min(to, last);
  }
  return taken;
}

void ReadPosition::note_received(std::uint64_t sequence, std::uint64_t pending) {
  if (reads_all_ && sequence > reached_ + 1) add_gap(reached_ + 1, sequence - 1);
  take_gaps(sequence, sequence);
  reached_ = std::max(reached_, sequence);
  if (pending > 0) return;
  is_behind_ = false;
  caught_up_at_ = std::max(caught_up_at_, sequence);
}

void ReadPosition::note_unread(std::uint64_t sequence) {
  add_gap(sequence, sequence);
}

void ReadPosition::note_waiting(const StreamInfo& stream, std::uint64_t sequence) {
  if (reads_all_ || sequence <= reached_) return;
  note_unread(sequence);
  if (last_removed(stream) <= reached_) reached_ = sequence - 1;
}

void ReadPosition::note_caught_up(std::uint64_t last_sequence) {
  if (!reads_all_ && !is_behind_) reached_ = std::max(reached_, last_sequence);
}

ReadPosition::Removed ReadPosition::look(const Look& look) {
  const StreamInfo& stream = look.stream;
  reads_all_ = reads_every_sequence(stream, look.consumer.config);
  const std::uint64_t removed = last_removed(stream);
  // A message may have been sent just before its removal, so it has until the next look to arrive.
  const std::uint64_t overdue = look.was_away ? removed : std::min(removed, removed_before_);
  removed_before_ = removed;
  if (look.was_away) caught_up_at_ = 0;

  Removed found;
  if (removed > reached_) {
    // On other streams, messages also leave when other consumers acknowledge them, or when nobody wants them.
    const bool keeps_messages = !stream.work_queue && !stream.by_interest;
    if (reads_all_) {
      add_gap(reached_ + 1, removed);
    } else if (keeps_messages && (look.was_away || was_paused_ || is_behind_)) {
      found.unknown = removed - reached_;
      for (const auto& [first, last] : unread_) {
        if (last > reached_ && first <= removed)
          found.unknown -= std::min(last, removed) - std::max(first - 1, reached_);
      }
    }
    reached_ = removed;
  }
  found.gone = take_gaps(0, overdue);
  // The consumer has passed these, although the stream still has earlier messages: no limit has removed them.
  if (!look.was_away && look.consumer.floor_sequence > removed) take_gaps(removed + 1, look.consumer.floor_sequence);

  was_paused_ = look.is_paused;
  // The pending messages may have arrived since the consumer was asked.
  is_behind_ = look.consumer.pending > 0 && caught_up_at_ <= look.consumer.delivered_sequence;
  if (look.consumer.pending == 0) note_caught_up(stream.last_sequence);
  if (!may_replace_messages(stream)) return found;
  unread_.clear();
  is_behind_ = false;
  return {};
}

std::vector<std::string> read_position_entries(const ReadPosition& position) {
  std::vector<std::string> entries{std::to_string(position.reached())};
  for (const auto& [first, last] : position.unread())
    entries.insert(entries.end(), {std::to_string(first), std::to_string(last)});
  return entries;
}

std::optional<ReadPosition> parse_read_position(std::span<const std::string> entries) {
  const auto reached = entries.size() % 2 == 1 ? parse_decimal<std::uint64_t>(entries.front()) : std::nullopt;
  if (!reached) return std::nullopt;
  ReadPosition::Gaps unread;
  std::uint64_t previous = 0;
  for (std::size_t place = 1; place < entries.size(); place += 2) {
    const std::uint64_t first = parse_decimal<std::uint64_t>(entries[place]).value_or(0);
    const std::uint64_t last = parse_decimal<std::uint64_t>(entries[place + 1]).value_or(0);
    if (first <= previous || last < first) return std::nullopt;
    unread[first] = previous = last;
  }
  return ReadPosition(*reached, std::move(unread));
}

}  // namespace holdfast

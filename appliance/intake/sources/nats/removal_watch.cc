#include "appliance/intake/sources/nats/removal_watch.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <iterator>

#include "appliance/intake/sources/nats/acknowledged_mark.h"
#include "crypto/text.h"
#include "spool/record/subject.h"

namespace holdfast {
namespace {

constexpr const char* kReadPositionKind = "nats read position";
constexpr const char *kStoppedState = "stopped", *kRunningState = "running";
constexpr std::size_t kEntriesBeforePosition = 2;
// After a crash, a filtered consumer's saved position is behind by at most this part of the stream.
constexpr std::uint64_t kSavesPerStreamLength = 8;

std::uint64_t last_removed(const StreamInfo& stream) {
  return std::max<std::uint64_t>(stream.first_sequence, 1) - 1;
}

// Such a stream replaces old messages on purpose. With fewer messages than the limit, no subject has reached it.
bool may_replace_messages(const StreamInfo& stream) {
  return stream.max_messages_per_subject > 0 &&
         std::cmp_greater_equal(stream.messages, stream.max_messages_per_subject);
}

struct NoticedRemovals {
  Removals totals;
  std::string stream;
};

std::uint64_t take_number(std::string_view& text) {
  const std::size_t end = std::min(text.find(' '), text.size());
  const auto number = parse_decimal<std::uint64_t>(text.substr(0, end));
  text.remove_prefix(std::min(end + 1, text.size()));
  return number.value_or(0);
}

NoticedRemovals noticed_removals(const LossNotice& notice) {
  if (notice.details().empty()) return {};
  std::string_view text = notice.details().back();
  const std::uint64_t lost = take_number(text), unknown = take_number(text);
  return {{lost, unknown}, std::string(text)};
}

std::string stream_messages_text(std::uint64_t count) {
  return fmt::format("{} message{}", count, count == 1 ? "" : "s");
}

std::string removals_text(const NoticedRemovals& noticed) {
  const auto [lost, unknown] = noticed.totals;
  if (lost + unknown == 0) return "its stream removed messages before the source had read them";
  const std::string removed = fmt::format("stream {} removed {} before the source had read that far", noticed.stream,
                                          stream_messages_text(lost + unknown));
  if (unknown == 0) return removed + (lost == 1 ? ". It is lost" : ". They are lost");
  return fmt::format("{}. {}. The server does not record the subjects of removed messages", removed,
                     lost == 0 ? "Any that had the source's subjects are lost"
                               : fmt::format("Those that had the source's subjects are lost, at least {}", lost));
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

std::string removed_messages_notice(const std::string& id) {
  return id + "+removed";
}

void report_removed_messages(const LossNotice& notice, SourceStatus& status) {
  if (notice.count() == 0) return;
  const NoticedRemovals noticed = noticed_removals(notice);
  status.alerts.push_back(
      {.code = "source_messages_removed",
       .about = "",
       .problem = removals_text(noticed),
       .action = "unless the stream was purged, raise its max_age, max_msgs or max_bytes. " + notice.how_to_clear(),
       .on_hold = true,
       .safety = "records that reached the spool are safe",
       .tally = notice.tally()});
}

RemovalWatch::RemovalWatch(const NatsSourceOptions& options, const StreamMemory& memory)
    : options_(options), memory_(memory), file_(options.state_dir, options.id + "+read", kReadPositionKind) {
  if (!options.state_dir.empty()) notice_.emplace(options.state_dir, removed_messages_notice(options.id));
}

std::optional<ReadPosition> RemovalWatch::load(const StreamInfo& stream, const ConsumerInfo& consumer) const {
  const auto entries = file_.load();
  if (!entries || entries->size() < kEntriesBeforePosition || entries->front() != input_) return std::nullopt;
  auto position = parse_read_position(std::span(*entries).subspan(kEntriesBeforePosition));
  if (!position || (*entries)[1] == kStoppedState) return position;
  // The ledger may have forgotten the last message, and then only the consumer knows.
  const auto last = memory_.last_committed(stream.last_sequence);
  const std::uint64_t stored = last && !last->empty() ? last->front().sequence : acknowledged_up_to(consumer);
  return ReadPosition(std::max(position->reached(), stored), {});
}

// A failure costs at most a repeated alert, or one about messages that were read after the last save.
void RemovalWatch::save(const char* state) {
  std::vector<std::string> entries{input_, state};
  {
    const std::lock_guard lock(mutex_);
    if (!position_) return;
    saved_reached_ = position_->reached();
    std::ranges::move(read_position_entries(*position_), std::back_inserter(entries));
  }
  (void)file_.save(entries);
}

void RemovalWatch::note_bound(const StreamInfo& stream, const ConsumerInfo& consumer, bool went_back) {
  if (options_.state_dir.empty()) return;
  const std::lock_guard ordered(look_mutex_);
  const std::string input =
      fmt::format("{} {} {}", options_.stream, options_.consumer.name, fmt::join(consumer.config.filters, " "));
  const bool is_first = std::exchange(input_, input).empty();
  std::optional<ReadPosition> saved = is_first ? load(stream, consumer) : std::nullopt;
  bool starts_anew = false;
  {
    const std::lock_guard lock(mutex_);
    if (is_first) position_ = std::move(saved);
    starts_anew = !position_ || went_back || position_->reached() > stream.last_sequence;
    if (starts_anew) position_ = ReadPosition::at_start(stream, consumer);
  }
  judge({.stream = stream, .consumer = consumer, .was_away = true});
  if (is_first || starts_anew) save(kRunningState);
}

void RemovalWatch::look(const StreamInfo& stream, const ConsumerInfo& consumer, bool is_paused) {
  const std::lock_guard ordered(look_mutex_);
  judge({.stream = stream, .consumer = consumer, .is_paused = is_paused});
}

void RemovalWatch::judge(const ReadPosition::Look& look) {
  std::unique_lock lock(mutex_);
  if (!position_) return;
  const auto [gone, unknown] = position_->look(look);
  const std::uint64_t unsaved = position_->reached() - std::min(position_->reached(), saved_reached_);
  lock.unlock();
  Removals found{.unknown = unknown};
  for (const auto& [first, last] : gone) found.lost += last - first + 1 - count_stored(first, last);
  const bool is_loss = found.lost + found.unknown > 0;
  if (is_loss) add_to_notice(found);  // first, so that a crash repeats the loss rather than forgets it
  // The ledger does not know how far such a consumer has passed the messages of others.
  const bool is_stale = !reads_every_sequence(look.stream, look.consumer.config) && !look.stream.work_queue &&
                        !look.stream.by_interest && unsaved > look.stream.messages / kSavesPerStreamLength;
  if (is_loss || (is_stale && !look.was_away && look.consumer.pending == 0)) save(kRunningState);
}

// A message can be committed although its acknowledgement never reached the source.
std::uint64_t RemovalWatch::count_stored(std::uint64_t first, std::uint64_t last) const {
  std::uint64_t count = 0;
  for (; last >= first && last > 0; ++count) {
    const auto found = memory_.last_committed(last);
    if (!found || found->empty() || found->front().sequence < std::max<std::uint64_t>(first, 1)) break;
    last = found->front().sequence - 1;
  }
  return count;
}

void RemovalWatch::add_to_notice(Removals found) {
  const std::lock_guard lock(mutex_);
  if (!notice_) return;
  (void)notice_->sync();
  const Removals before = noticed_removals(*notice_).totals;
  if (!notice_->details().empty()) notice_->withdraw(std::string(notice_->details().back()));
  notice_->add(fmt::format("{} {} {}", before.lost + found.lost, before.unknown + found.unknown, options_.stream));
  (void)notice_->sync();  // the alert reports a failure
}

void RemovalWatch::note_received(std::uint64_t sequence, std::uint64_t pending) {
  const std::lock_guard lock(mutex_);
  if (position_) position_->note_received(sequence, pending);
}

void RemovalWatch::note_unread(const std::vector<std::uint64_t>& sequences) {
  const std::lock_guard lock(mutex_);
  if (!position_) return;
  for (const std::uint64_t sequence : sequences) position_->note_unread(sequence);
}

void RemovalWatch::note_waiting(const StreamInfo& stream, std::uint64_t sequence) {
  const std::lock_guard lock(mutex_);
  if (position_) position_->note_waiting(stream, sequence);
}

void RemovalWatch::note_caught_up(std::uint64_t last_sequence) {
  const std::lock_guard lock(mutex_);
  if (position_) position_->note_caught_up(last_sequence);
}

bool RemovalWatch::is_behind() const {
  const std::lock_guard lock(mutex_);
  return position_ && position_->is_behind();
}

bool RemovalWatch::needs_waiting_sequence() const {
  const std::lock_guard lock(mutex_);
  return position_ && position_->needs_waiting_sequence();
}

void RemovalWatch::refresh() {
  const std::lock_guard lock(mutex_);
  if (notice_) (void)notice_->sync();
}

void RemovalWatch::stop() {
  const std::lock_guard ordered(look_mutex_);
  save(kStoppedState);
}

void RemovalWatch::report(SourceStatus& status) const {
  const std::lock_guard lock(mutex_);
  if (notice_) report_removed_messages(*notice_, status);
}

}  // namespace holdfast

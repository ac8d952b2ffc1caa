#include "appliance/gateway/relay/relay_window.h"

#include <algorithm>
#include <utility>

#include "forwarder/encoding/exclusive_key.h"
#include "forwarder/producer_request.h"
#include "spool/record/identity.h"

namespace holdfast {
namespace {

// Targets keep some state for each place until their call returns.
constexpr std::size_t kMostPlaces = 16384;
// A call cannot end while a record is open. These further places last until its timeout.
constexpr std::size_t kPlacesForUrgent = 8192;
constexpr Nanoseconds kSlowRelayedRecord = std::chrono::seconds(3);

constexpr Nanoseconds kFirstLanePause = std::chrono::seconds(5), kLongestLanePause = std::chrono::minutes(5);
// Not on success: other records of the subject may be accepted before each timeout.
constexpr Nanoseconds kLanePauseForgottenAfter = std::chrono::minutes(10);
constexpr std::size_t kMostLanePauses = 16384;

// A NATS target reports the last two only after it has waited for a better response.
bool follows_timeout(const Outcome& outcome) {
  if (outcome.kind == OutcomeKind::hold_target || outcome.retry_after) return false;
  const std::string_view code = outcome.state;
  return code == "no_answer" || code == "not_a_stream" || code == "wrong_stream";
}

}  // namespace

void LanePauses::note(const KeyId& device, std::string_view subject, const Outcome& outcome, Nanoseconds now) {
  if (!follows_timeout(outcome)) return;
  if (pauses_.size() >= kMostLanePauses) pauses_.clear();
  Pause& pause = pauses_[{device, std::hash<std::string_view>()(subject)}];
  if (now < pause.until) return;  // it was sent before the pause
  if (now - pause.until > kLanePauseForgottenAfter) pause.length = Nanoseconds(0);
  pause.length = std::clamp(2 * pause.length, kFirstLanePause, kLongestLanePause);
  pause.until = now + pause.length;
  pause.outcome = outcome;
}

std::optional<Outcome> LanePauses::outcome_for(const KeyId& device, std::string_view subject, Nanoseconds now) const {
  if (pauses_.empty()) return std::nullopt;
  const auto found = pauses_.find({device, std::hash<std::string_view>()(subject)});
  if (found == pauses_.end() || now >= found->second.until) return std::nullopt;
  Outcome outcome = found->second.outcome;
  outcome.retry_after = found->second.until - now;
  return outcome;
}

RelayWindow::RelayWindow(std::size_t most_records, std::size_t most_bytes, Observer observer, const LanePauses& pauses)
    : most_records_(most_records), most_bytes_(most_bytes), observer_(std::move(observer)), pauses_(pauses) {
  deliveries_.reserve(std::max(kMostPlaces, most_records) + kPlacesForUrgent);
}

void RelayWindow::add(std::shared_ptr<const RelayWork> work) {
  const KeyId device = work->bundle->channel.device();
  Sender& sender = senders_[{device, work->urgent}];
  sender.device = device;
  sender.urgent = work->urgent;
  if (sender.waiting.empty()) turns_of(sender).push_back(&sender);
  sender.waiting.push_back(std::move(work));
}

bool RelayWindow::has_waiting(const KeyId& device) const {
  const auto waits = [&](bool urgent) {
    const auto found = senders_.find({device, urgent});
    return found != senders_.end() && !found->second.waiting.empty();
  };
  return waits(true) || waits(false);
}

// Behind a slow record, urgent records are measured only against each other.
bool RelayWindow::has_room(bool urgent, std::size_t own_records, std::size_t own_bytes) const {
  const bool passes = urgent && has_slow_record_;
  if (deliveries_.size() + (passes ? 0 : kPlacesForUrgent) >= deliveries_.capacity()) return false;
  return (passes ? urgent_records_ : records_) + own_records < most_records_ &&
         (passes ? urgent_bytes_ : bytes_) + own_bytes < most_bytes_;
}

bool RelayWindow::may_admit_next(const Sender& sender) const {
  if (sender.waiting.empty() || !has_room(sender.urgent, sender.records, sender.bytes)) return false;
  const RelayWork& work = *sender.waiting.front();
  return !open_keys_.contains(work.bundle->content.records[work.items[sender.next_item].place].key);
}

void RelayWindow::admit(Sender& sender, Nanoseconds now) {
  for (bool is_new_run = true; may_admit_next(sender);) {
    const RelayWork& work = *sender.waiting.front();
    const Bundle& content = work.bundle->content;
    const DueRecord& record = content.records[work.items[sender.next_item].place];
    if (auto paused = pauses_.outcome_for(sender.device, record.envelope.subject, now)) {
      tell(work, sender.next_item, *std::move(paused));
      is_new_run = true;
    } else {
      if (std::exchange(is_new_run, false)) {
        runs_.push_back({sender.waiting.front(), &sender, deliveries_.size(), sender.next_item, 0, 0, now});
        ++sender.runs;
      }
      deliveries_.push_back({&record, wire_key(record.key)});
      if (withholds_credentials_ && !query_credentials(record.envelope).empty()) {
        const auto copy = std::make_shared<DueRecord>(record);
        remove_query_credentials(copy->envelope);
        deliveries_.back().record = runs_.back().copies.emplace_back(copy).get();
      }
      run_of_.push_back(runs_.size() - 1);
      open_keys_.insert(record.key);
      ++runs_.back().size;
      ++runs_.back().open;
      ++records_;
      ++sender.records;
      bytes_ += record.bytes;
      sender.bytes += record.bytes;
      if (sender.urgent) ++urgent_records_;
      if (sender.urgent) urgent_bytes_ += record.bytes;
    }
    if (++sender.next_item < work.items.size()) continue;
    sender.waiting.pop_front();
    sender.next_item = 0;
    is_new_run = true;
  }
}

std::span<const Delivery> RelayWindow::grow(Nanoseconds now) {
  release_finished();
  while (oldest_open_ < runs_.size() && runs_[oldest_open_].open == 0) ++oldest_open_;
  has_slow_record_ = oldest_open_ < runs_.size() && now - runs_[oldest_open_].began >= kSlowRelayedRecord;
  take_turns(urgent_turns_, now);
  take_turns(turns_, now);
  return deliveries_;
}

void RelayWindow::take_turns(std::deque<Sender*>& turns, Nanoseconds now) {
  for (std::size_t left = turns.size(); may_grow_ && left > 0 && has_room(turns.front()->urgent, 0, 0); --left) {
    Sender* sender = turns.front();
    turns.pop_front();
    admit(*sender, now);
    if (!sender->waiting.empty()) {
      turns.push_back(sender);
    } else if (sender->runs == 0) {
      forget(*sender);
    }
  }
}

void RelayWindow::tell(const RelayWork& work, std::size_t item, Outcome outcome) {
  observer_(work, work.items[item], outcome);
  if (work.job) work.job->report(work.items[item].index, std::move(outcome), work.target);
}

void RelayWindow::report(std::size_t place, Outcome outcome) {
  const std::size_t number = std::exchange(run_of_.at(place), kReported);
  if (number == kReported) return;
  Run& run = runs_[number];
  const std::size_t bytes = deliveries_[place].record->bytes;
  // A receipt cannot say that a setting has skipped the record, and the device would quarantine it (D16).
  if (outcome.reason == Reason::discarded && !has_exclusive_key(*deliveries_[place].record)) outcome.harmless = true;
  open_keys_.erase(deliveries_[place].record->key);
  --records_;
  --run.sender->records;
  bytes_ -= bytes;
  run.sender->bytes -= bytes;
  if (run.sender->urgent) --urgent_records_;
  if (run.sender->urgent) urgent_bytes_ -= bytes;
  if (--run.open == 0) finished_.push_back(number);
  if (outcome.kind == OutcomeKind::hold_target) may_grow_ = false;
  tell(*run.work, run.first_item + (place - run.first_place), std::move(outcome));
}

// Not in report(), whose caller may still refer to the record.
void RelayWindow::release_finished() {
  static const DueRecord released;
  for (const std::size_t number : finished_) {
    Run& run = runs_[number];
    for (Delivery& delivery : std::span(deliveries_).subspan(run.first_place, run.size)) {
      delivery.record = &released;
    }
    run.work.reset();
    run.copies.clear();
    if (--run.sender->runs == 0 && run.sender->waiting.empty()) forget(*run.sender);
  }
  finished_.clear();
}

void RelayWindow::close(const Outcome& unreported) {
  for (std::size_t place = 0; place < run_of_.size(); ++place) {
    if (run_of_[place] != kReported) report(place, unreported);
  }
  release_finished();
  deliveries_.clear();
  run_of_.clear();
  runs_.clear();
  oldest_open_ = 0;
  may_grow_ = true;
}

void RelayWindow::fail_waiting(Sender& sender, const Outcome& outcome) {
  CHECK(deliveries_.empty());
  for (const auto& work : sender.waiting) {
    for (std::size_t item = std::exchange(sender.next_item, 0); item < work->items.size(); ++item)
      tell(*work, item, outcome);
  }
  std::deque<Sender*>& turns = turns_of(sender);
  turns.erase(std::ranges::find(turns, &sender));
  forget(sender);
}

void RelayWindow::fail_waiting(const KeyId& device, const Outcome& outcome) {
  for (const bool urgent : {true, false}) {
    if (const auto found = senders_.find({device, urgent}); found != senders_.end())
      fail_waiting(found->second, outcome);
  }
}

void RelayWindow::fail_waiting(const Outcome& outcome) {
  while (!urgent_turns_.empty()) fail_waiting(*urgent_turns_.front(), outcome);
  while (!turns_.empty()) fail_waiting(*turns_.front(), outcome);
}

}  // namespace holdfast

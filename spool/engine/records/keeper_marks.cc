// When delivery marks are taken and saved (R290).
#include "spool/engine/records/keeper.h"
#include "spool/every_target.h"
#include "spool/fs/state_file.h"

namespace holdfast {
namespace {

constexpr Nanoseconds kMarkDeliveriesEvery = std::chrono::seconds(1);
// A save costs about as much as three commits, so it waits for many marks, or for hours.
constexpr std::size_t kMarksPerSave = 128;
constexpr Nanoseconds kShortestMarkSavePause = std::chrono::minutes(10), kLongestMarkSavePause = std::chrono::hours(6);
constexpr std::size_t kLargestMarksFile = std::size_t{4} << 20;

}  // namespace

bool Keeper::marks_deliveries() const {
  return storage_.options.removes_dead_names && (is_enabled() || manifest_.has_provenance);
}

// A file that cannot be read is replaced or removed like any other, so its marks cannot return.
DeliveryMarks& Keeper::marks() {
  if (marks_) return *marks_;
  const auto bytes = read_file(storage_.fs, kDeliveryMarksFile, kLargestMarksFile);
  const auto loaded = bytes ? DeliveryMarks::decode(*bytes, storage_.keyring.namer()) : std::nullopt;
  return marks_.emplace(loaded.value_or(DeliveryMarks()));
}

Result<void> Keeper::save_marks(bool replaces_wrong_ones) {
  unsaved_marks_ = 0;
  auto saved = replace_file(storage_.fs, kDeliveryMarksFile, marks().encode(storage_.keyring.namer()),
                            replaces_wrong_ones ? FileSync::content_and_name : FileSync::content);
  if (saved || saved.error().kind == ErrorKind::io) return saved;
  if (!replaces_wrong_ones) return {};
  const auto gone = storage_.fs.remove(kDeliveryMarksFile);
  if (gone || gone.error().kind == ErrorKind::not_found) return storage_.fs.sync_directory("");
  marks_.reset();  // so that the next attempt saves again
  return gone.error();
}

Result<void> Keeper::mark_deliveries(const OldestDue& oldest_due, bool is_closing) {
  const Nanoseconds now = storage_.clock.monotonic();
  if (!marks_deliveries() || (now < next_mark_ && !is_closing) || catalog_.rebuilding()) return {};
  next_mark_ = now + kMarkDeliveriesEvery;
  const Sequence next = storage_.next_sequence();
  marks().end_requeue(next);
  for (std::uint32_t number = 1; number <= manifest_.targets.size(); ++number) {
    const TargetNumber target{number};
    const auto oldest = marks().is_drained(target, next) ? std::optional<Sequence>() : oldest_due(target);
    if (!oldest) return oldest.error();
    const Sequence waiting = std::min(oldest->value_or(next), next);
    if (marks().lower(target, waiting)) HOLDFAST_TRY(save_marks(true));
    const auto trusted = true_now();
    if (!trusted && !is_enabled()) continue;
    const Nanoseconds time = trusted ? *trusted : storage_.clock.wall().since_1970;
    if (time < Nanoseconds(0) || !marks().add(trusted ? target : by_untrusted_clock(target), {time, waiting, next}))
      continue;
    if (unsaved_marks_++ == 0) first_unsaved_mark_ = now;
  }
  const Nanoseconds pause = unsaved_marks_ >= kMarksPerSave ? kShortestMarkSavePause : kLongestMarkSavePause;
  return unsaved_marks_ > 0 && (is_closing || now - first_unsaved_mark_ >= pause) ? save_marks(false) : Result<void>();
}

Result<void> Keeper::note_retarget(TargetNumber to, Sequence first) {
  return marks_deliveries() && marks().lower(to, first) ? save_marks(true) : Result<void>();
}

// Only a hub asks when its records arrived.
Result<void> Keeper::note_requeue(Sequence sequence) {
  return manifest_.has_provenance && marks().add_requeue(sequence) ? save_marks(true) : Result<void>();
}

DeliveryStart Keeper::delivered_since(TargetNumber target, Nanoseconds time) {
  return marks().since(target, time);
}

}  // namespace holdfast

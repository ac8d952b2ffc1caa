#include "appliance/intake/sources/directory/follow/position_saver.h"

#include <algorithm>
#include <utility>

#include "appliance/intake/source_type.h"

namespace holdfast {
namespace {

constexpr Nanoseconds kSavePositionWithin = std::chrono::seconds(55);
constexpr std::size_t kMostUnsavedRows = 4096;
// A crash leaves at most those rows unsaved, and one batch of the largest size that the configuration allows.
constexpr std::size_t kMostRepeatedRows = kMostUnsavedRows + kLargestSourceBatch;

}  // namespace

PositionSaver::PositionSaver(FollowContext& context, FilePosition& position) : context_(context), position_(position) {
  if (may_repeat_) new_from_count_ = position_.count + kMostRepeatedRows;
}

void PositionSaver::save_within_a_minute() {
  due_at_ = std::min(due_at_, context_.clock.monotonic() + kSavePositionWithin);
}

void PositionSaver::save_next() {
  due_at_ = Nanoseconds::min();
}

void PositionSaver::save_before_rows() {
  must_save_first_ = true;
  save_within_a_minute();
}

void PositionSaver::hasten_first_save() {
  if (!has_saved_ && due_at_ != Nanoseconds::max()) save_next();
}

void PositionSaver::note_examined() {
  if (position_.examined < position_.size) return;
  if (!position_.is_matching) may_repeat_ = false;
  if (is_saved_as_unstored_) save_next();  // otherwise a crash and a deletion would report stored rows as lost
}

void PositionSaver::note_committed(std::size_t rows) {
  unsaved_rows_ += rows;
  save_within_a_minute();
  if (unsaved_rows_ >= kMostUnsavedRows) save_next();
}

void PositionSaver::note_verdict(const Incoming& message) {
  if (message.verdict.kind != VerdictKind::duplicate) may_repeat_ = false;
  if (message.verdict.kind == VerdictKind::accepted && !message.ignored) has_accepted_row_ = true;
}

void PositionSaver::note_idle() {
  if (!may_repeat_ && !std::exchange(position_.subject, "").empty()) save_next();
}

bool PositionSaver::prepare_for(std::span<const FileRow> rows) {
  const auto is_known = [this](const FileRow& row) { return is_known_by_text(row, context_.options); };
  if (std::exchange(position_.may_reuse_keys, false) && !std::ranges::all_of(rows, is_known)) {  // F8
    position_.count += kMostRepeatedRows;
    must_save_first_ = true;
  }
  if (!may_repeat_ && std::exchange(position_.subject, context_.options.subject) != context_.options.subject)
    must_save_first_ = true;
  if ((must_save_first_ || unsaved_rows_ >= kMostUnsavedRows) && !save()) return false;
  must_save_first_ = false;
  return true;
}

bool PositionSaver::is_next_row_new() const {
  return has_accepted_row_ && position_.count >= new_from_count_;  // F6
}

bool PositionSaver::save_if_due(bool at_once) {
  return due_at_ != Nanoseconds::max() && (at_once || context_.clock.monotonic() >= due_at_) && save();
}

bool PositionSaver::save() {
  if (context_.clock.monotonic() < retry_at_) return false;
  const Result<void> saved = context_.store.save(position_);
  error_ = saved ? "" : saved.error().text;
  if (!saved) {
    retry_at_ = context_.clock.monotonic() + kRetryPosition;
    save_next();
    return false;
  }
  has_saved_ = true;
  is_saved_as_unstored_ = position_.size > position_.examined;
  unsaved_rows_ = 0;
  cancel();
  return true;
}

}  // namespace holdfast

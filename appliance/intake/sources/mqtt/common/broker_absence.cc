#include "appliance/intake/sources/mqtt/common/broker_absence.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "appliance/base/locked_file.h"
#include "appliance/intake/state/source_state.h"
#include "spool/fs/state_file.h"
#include "spool/fs/state_frame.h"

namespace holdfast {
namespace {

constexpr std::string_view kAbsenceMagic = "HFA1";
constexpr std::size_t kMostAbsenceBytes = 64, kMostStatedTimes = 4096;
// Both must have passed, so that the file adds little to what the spool writes, and nothing while no message arrives.
constexpr Nanoseconds kAbsenceSavePause = std::chrono::minutes(10);
constexpr std::uint64_t kMessagesPerAbsenceSave = 16;

}  // namespace

BrokerAbsence::BrokerAbsence(std::string state_dir, const std::string& source_id)
    : state_dir_(std::move(state_dir)), name_(source_state_name(source_id + "+absence")) {
  const auto files = open_state_directory(state_dir_);
  const Result<Bytes> bytes = files ? read_file(**files, name_, kMostAbsenceBytes) : files.error();
  const std::optional<ByteView> body = bytes ? decode_state_frame(kAbsenceMagic, *bytes) : std::nullopt;
  if (!body) return;
  ByteReader in(*body);
  const Nanoseconds since(static_cast<std::int64_t>(in.u64()));
  const bool awaits_retained = in.u8() != 0;
  if (!in.done()) return;
  since_ = saved_since_ = std::max(since, kEarliestTrueTime);
  awaits_retained_ = saved_awaits_retained_ = awaits_retained;
}

void BrokerAbsence::begin_connection(bool session_present, Nanoseconds now) {
  extend(now);
  note_alive(now);
  if (!session_present && now >= kEarliestTrueTime) since_ = now;
}

void BrokerAbsence::extend(Nanoseconds now) {
  lasts_ = true;
  returned_at_ = now;
  probe_ = {};
  stated_.clear();
  saved_received_.reset();
}

void BrokerAbsence::expect_retained(Nanoseconds now) {
  extend(now);
  awaits_retained_ = true;
}

void BrokerAbsence::note_alive(Nanoseconds time) {
  // A clock that was ahead may have been set back.
  const bool was_set_back = time < alive_at_ - std::chrono::days(1);
  alive_at_ = was_set_back ? time : std::max(alive_at_, time);
}

void BrokerAbsence::note_settled(std::uint64_t received) {
  received_ = received;
  if (!lasts_ && alive_at_ >= kEarliestTrueTime) since_ = alive_at_;
}

void BrokerAbsence::note_stated_time(std::string_view subject, Nanoseconds time) {
  if (time >= returned_at_) return;
  if (stated_.size() >= kMostStatedTimes) stated_.clear();
  const std::uint64_t hash = std::hash<std::string_view>()(subject) + static_cast<std::uint64_t>(time.count());
  if (stated_.insert(hash).second) probe_.forget_evidence();
}

void BrokerAbsence::note_response(std::uint64_t received) {
  probe_.note_response(received);
  if (probe_.is_drained()) lasts_ = awaits_retained_ = false;
}

void BrokerAbsence::save(bool is_stopping) {
  const bool has_traffic = !saved_received_ || received_ >= *saved_received_ + kMessagesPerAbsenceSave;
  const bool is_due = is_stopping ? since_ != saved_since_
                                  : has_traffic && std::chrono::abs(since_ - saved_since_) >= kAbsenceSavePause;
  if (!is_due && awaits_retained_ == saved_awaits_retained_) return;
  saved_since_ = since_;
  saved_awaits_retained_ = awaits_retained_;
  if (!lasts_) saved_received_ = received_;
  Bytes body;
  ByteWriter out(body);
  out.u64(static_cast<std::uint64_t>(since_.count()));
  out.u8(awaits_retained_ ? 1 : 0);
  if (const auto files = open_state_directory(state_dir_))
    (void)overwrite_file(**files, name_, encode_state_frame(kAbsenceMagic, body), FileSync::none);
}

}  // namespace holdfast

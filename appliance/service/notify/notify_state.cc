#include "appliance/service/notify/notify_state.h"

#include <algorithm>

#include "spool/fs/state_frame.h"

namespace holdfast {
namespace {

constexpr std::string_view kNotifyMagic = "HFY1";
constexpr std::size_t kDeviceSlotBytes = std::size_t{64} << 10, kGatewaySlotBytes = std::size_t{512} << 10;
constexpr std::uint64_t kLongestStoredMs = std::uint64_t{1} << 41;  // 69 years; a sum of a few fits into nanoseconds

constexpr Nanoseconds kLongestStop = std::chrono::days(366), kLongestUntrustedStop = std::chrono::days(1);

Json stored_ms(Nanoseconds time) {
  return static_cast<std::uint64_t>(std::chrono::floor<std::chrono::milliseconds>(std::max(time, {})).count());
}

Nanoseconds loaded_ms(const Json& time, std::uint64_t most = kLongestStoredMs) {
  return std::chrono::milliseconds(std::min(time.count(), most));
}

Json stored_failure(const SendFailure& failure) {
  return Json::Fields{{"text", failure.text}, {"outage", failure.is_outage}};
}

SendFailure loaded_failure(const Json& failure) {
  return {failure["text"].text(), failure["outage"].flag()};
}

Json body_of_slot(ByteView slot) {
  const auto body = decode_state_frame(kNotifyMagic, slot);
  return body ? parse_json(as_text(*body)).value_or(Json()) : Json();
}

}  // namespace

Nanoseconds ElapsedTime::resume(const ClockReading& saved, Nanoseconds assumed) {
  if (!reading_.boot_id.empty() && reading_.boot_id == saved.boot_id && reading_.monotonic >= saved.monotonic)
    return reading_.monotonic - saved.monotonic;
  const Nanoseconds passed = reading_.wall.since_1970 - saved.wall.since_1970;
  if (saved.wall.trusted && reading_.wall.trusted) return std::clamp(passed, Nanoseconds(0), kLongestStop);
  if (saved.wall.trusted) counted_until_ = saved.wall.since_1970 + assumed;
  if (saved.wall.trusted || reading_.wall.trusted || saved.wall.since_1970 < kEarliestTrueTime) return assumed;
  // A real-time clock without NTP is usually right, but one wrong reading must not repeat a message.
  return std::max(assumed, std::min(passed, kLongestUntrustedStop));
}

Nanoseconds ElapsedTime::advance(ClockReading now) {
  const Nanoseconds passed = now.monotonic - reading_.monotonic;
  reading_ = std::move(now);
  if (!counted_until_) return passed;
  *counted_until_ += passed;
  if (!reading_.wall.trusted) return passed;
  const Nanoseconds missed = reading_.wall.since_1970 - *counted_until_;
  counted_until_.reset();
  return passed + std::clamp(missed, Nanoseconds(0), kLongestStop);
}

Json encode_notify_state(const SavedNotifyState& saved) {
  const NotifyState& state = saved.state;
  Json::Fields conditions;
  for (const auto& [key, known] : state.conditions)
    conditions.emplace_back(
        key, Json::List{known.scope, static_cast<int>(known.kind), stored_ms(known.since), stored_ms(known.present_for),
                        stored_ms(known.absent_for), known.is_told, known.is_muted});
  return Json::Fields{{"boot", saved.at.boot_id},
                      {"monotonic", stored_ms(saved.at.monotonic)},
                      {"wall", stored_ms(saved.at.wall.since_1970)},
                      {"trusted", saved.at.wall.trusted},
                      {"now", stored_ms(state.now)},
                      {"conditions", std::move(conditions)},
                      {"losses", Json::Fields(state.untold_losses.begin(), state.untold_losses.end())},
                      {"ends", json_list(state.untold_ends, [](const auto& end) { return Json(end.first); })},
                      {"sent", json_list(state.sent_at, stored_ms)},
                      {"owes_all_clear", state.owes_all_clear},
                      {"heartbeat", state.heartbeat_at ? stored_ms(*state.heartbeat_at) : Json()},
                      {"message_failure", stored_failure(state.message_failure)},
                      {"heartbeat_failure", stored_failure(state.heartbeat_failure)}};
}

SavedNotifyState decode_notify_state(const Json& body) {
  constexpr std::size_t kConditionFields = 7;
  SavedNotifyState saved;
  saved.at = {body["boot"].text(),
              loaded_ms(body["monotonic"]),
              {loaded_ms(body["wall"], 4 * kLongestStoredMs), body["trusted"].flag()}};
  NotifyState& state = saved.state;
  state.now = loaded_ms(body["now"]);
  const auto past = [&](const Json& time) { return std::min(loaded_ms(time), state.now); };
  for (const auto& [key, stored] : body["conditions"].fields()) {
    const Json::List& row = stored.list();
    if (row.size() < kConditionFields || row[1].count() > static_cast<std::uint64_t>(ConditionKind::loss)) continue;
    state.conditions[key] = {row[0].text(),     static_cast<ConditionKind>(row[1].count()),
                             past(row[2]),      loaded_ms(row[3]),
                             loaded_ms(row[4]), row[5].flag(),
                             row[6].flag()};
  }
  for (const auto& [key, alert] : body["losses"].fields()) state.untold_losses[key] = alert;
  for (const Json& key : body["ends"].list()) state.untold_ends.try_emplace(key.text());
  for (const Json& time : body["sent"].list()) state.sent_at.push_back(past(time));
  state.owes_all_clear = body["owes_all_clear"].flag();
  if (!body["heartbeat"].is_null()) state.heartbeat_at = past(body["heartbeat"]);
  state.message_failure = loaded_failure(body["message_failure"]);
  state.heartbeat_failure = loaded_failure(body["heartbeat_failure"]);
  return saved;
}

NotifyStateFile::NotifyStateFile(FileSystem& files, std::string name, bool is_of_gateway)
    : slot_bytes_(is_of_gateway ? kGatewaySlotBytes : kDeviceSlotBytes), slots_(files, std::move(name), slot_bytes_) {}

std::optional<SavedNotifyState> NotifyStateFile::load() {
  const Json body =
      body_of_slot(slots_.load([](ByteView slot) { return body_of_slot(slot)["generation"].count(); }).slot);
  generation_ = body["generation"].count();
  return generation_ == 0 ? std::nullopt : std::optional(decode_notify_state(body));
}

Result<void> NotifyStateFile::save(const SavedNotifyState& saved) {
  // A killed process may have left the loaded slot in the page cache, and the other is overwritten next.
  if (!std::exchange(has_synced_, true)) HOLDFAST_TRY(slots_.sync_loaded());
  Json body = encode_notify_state(saved);
  body.set("generation", ++generation_);
  Bytes frame = encode_state_frame(kNotifyMagic, as_bytes(json_text(body)));
  if (frame.size() > slot_bytes_) return Error{ErrorKind::full, "there are too many alerts for " + slots_.path()};
  return slots_.save(std::move(frame), FileSync::content);
}

}  // namespace holdfast

#include "appliance/cli/sync/sync_sources.h"

#include <algorithm>
#include <utility>

#include "appliance/cli/sync/sync_text.h"

namespace holdfast {
namespace {

// A source that is lost during a sync probably has messages left, so it gets longer, and then fails the sync.
constexpr Nanoseconds kSourceReturnLimit = std::chrono::seconds(30);
constexpr Nanoseconds kBlockedSourceLimit = std::chrono::seconds(2);  // for the attempt that the catch-up causes
// A file that changes in this time is incomplete, which is no failure.
constexpr Nanoseconds kLateSourceLimit = std::chrono::seconds(5);

}  // namespace

bool SyncSources::TrackedSource::is_excused(Nanoseconds now) const {
  return may_be_absent && state == State::unreachable && !text.empty() && !was_reached &&
         now - since >= kSourceResponseLimit;
}

bool SyncSources::note(const SyncBacklog& backlog, Nanoseconds now, Nanoseconds time_left,
                       const std::string& only_target) {
  noted_at_ = now;
  auto before = std::exchange(sources_, {});  // a reload may have removed some
  bool may_have_committed = false;
  for (const SyncSource& listed : backlog.sources) {
    if (!only_target.empty() && listed.gateway_target.value_or(only_target) != only_target) continue;
    TrackedSource& source = sources_[listed.name] = before[listed.name];
    if (source.state == State::done) continue;
    const State state = asked_ ? listed.state : State::not_asked;
    const std::uint64_t join = state == State::spool_full ? listed.awaited_join : 0;
    const bool awaits_same_join = std::exchange(source.awaited_join, join) == join && join != 0;
    const bool is_active =
        state == State::reading || state == State::not_ready || (state == State::spool_full && !awaits_same_join);
    const bool is_too_late = state == State::not_ready && std::chrono::duration<double>(listed.ready_in_s) > time_left;
    // The time of a handshake that fails counts as time without a response.
    const bool has_failed = source.state == State::handshake && state == State::unreachable && !listed.text.empty();
    if ((state != source.state && !has_failed) || is_too_late != source.is_too_late) source.since = now;
    const bool is_given_up = is_too_late && now - source.since >= kLateSourceLimit;
    may_have_committed = may_have_committed || (is_active && !is_given_up) || state != source.state;
    source.state = state;
    source.may_be_absent = !listed.is_server;
    source.is_too_late = is_too_late;
    source.text = asked_ ? listed.text : "";
    source.found_loss = asked_ && listed.found_loss;
    source.was_reached = source.was_reached || is_active || state == State::connecting || state == State::blocked;
    if (is_active) source.lost_at.reset();
    if (state == State::unreachable && source.was_reached && !source.lost_at) source.lost_at = now;
  }
  return may_have_committed;
}

void SyncSources::note_survey(const Json& entry, bool is_absent_directory) {
  noted_at_ = kSourceResponseLimit;  // a survey has made its own attempt
  sources_[entry["name"].text()] = entry["reachable"].flag()
                                       ? TrackedSource{State::done, ""}
                                       : TrackedSource{State::unreachable, entry["text"].text(), is_absent_directory};
}

bool SyncSources::must_ask() const {
  return std::ranges::any_of(sources_, [](const auto& entry) { return entry.second.state == State::not_asked; });
}

bool SyncSources::worth_waiting_for(Nanoseconds now, bool spool_drains) const {
  return std::ranges::any_of(sources_, [&](const auto& entry) {
    const TrackedSource& source = entry.second;
    const Nanoseconds lasted = now - source.since;
    if (source.state == State::unreachable)
      return source.lost_at ? now - *source.lost_at < kSourceReturnLimit : lasted < kSourceResponseLimit;
    if (source.is_too_late) return lasted < kLateSourceLimit;
    if (source.state == State::blocked) return lasted < kBlockedSourceLimit;
    return !source.has_committed_all() && (source.state != State::spool_full || spool_drains);
  });
}

bool SyncSources::is_complete() const {
  return std::ranges::all_of(sources_, [this](const auto& entry) {
    return entry.second.has_committed_all() || entry.second.is_excused(noted_at_);
  });
}

Json SyncSources::result() const {
  return json_list(sources_, [](const auto& entry) {
    const auto& [name, source] = entry;
    Json fields = Json::Fields{{"name", name}, {"complete", source.has_committed_all()}};
    const bool is_reading = source.state == State::reading || source.state == State::connecting ||
                            source.state == State::handshake || source.state == State::not_asked;
    const State state = source.state.value_or(State::not_asked);
    if (!source.has_committed_all()) fields.set("reason", is_reading ? "in_progress" : sync_source_state_name(state));
    if (source.found_loss) fields.set("found_loss", true);
    fields.set("text", source.text.empty() ? usual_source_text(state) : source.text);
    return fields;
  });
}

}  // namespace holdfast

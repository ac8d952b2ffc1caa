#include "appliance/cli/sync/sync_sources.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace holdfast {
namespace {

// A source that is lost during a sync probably has messages left, so it gets longer, and then fails the sync.
constexpr Nanoseconds kSourceReturnLimit = std::chrono::seconds(30);
constexpr Nanoseconds kBlockedSourceLimit = std::chrono::seconds(2);  // for the attempt that the catch-up causes
// A file that changes in this time is incomplete, which is no failure.
constexpr Nanoseconds kLateSourceLimit = std::chrono::seconds(5);

const char* usual_source_text(const std::string& state) {
  if (state == "done") return "";
  if (state == "unreachable") return "it does not respond";
  if (state == "spool_full") return "the spool is full; restore delivery, free disk space or raise the spool's limits";
  return "reading had not finished; run `holdfast sync` again";
}

// A service of an earlier release lists its sources only in the status.
Json sources_of_backlog(const Json& backlog) {
  if (!backlog["sources"].is_null()) return backlog["sources"];
  Json sources;
  for (const Json& source : backlog["status"]["sources"].list()) {
    if (source["listen"].is_null())
      sources.add(Json::Fields{{"name", source["name"]},
                               {"state", "unreachable"},
                               {"text", "the running version cannot tell what waits there; restart the service"}});
  }
  return sources;
}

}  // namespace

bool SyncSources::TrackedSource::is_excused(Nanoseconds now) const {
  return state == "unreachable" && !was_reached && now - since >= kSourceResponseLimit;
}

bool SyncSources::note(const Json& backlog, Nanoseconds now, Nanoseconds time_left, const std::string& only_target) {
  noted_at_ = now;
  const bool is_current = asked_ || backlog["sources"].is_null();
  auto before = std::exchange(sources_, {});  // a reload may have removed some
  bool may_have_committed = false;
  const Json listed = sources_of_backlog(backlog);
  for (const Json& fields : listed.list()) {
    if (!only_target.empty() && !fields["target"].is_null() && fields["target"].text() != only_target) continue;
    TrackedSource& source = sources_[fields["name"].text()] = before[fields["name"].text()];
    if (source.state == "done") continue;
    const std::string state = is_current ? fields["state"].text() : "not_asked";
    const bool is_active = state == "reading" || state == "not_ready" || state == "spool_full";
    const bool is_too_late =
        state == "not_ready" && std::chrono::duration<double>(fields["ready_in_s"].number()) > time_left;
    // The time of a handshake that fails counts as time without a response.
    const bool has_failed = source.state == "handshake" && state == "unreachable" && !fields["text"].text().empty();
    if ((state != source.state && !has_failed) || is_too_late != source.is_too_late) source.since = now;
    const bool is_given_up = is_too_late && now - source.since >= kLateSourceLimit;
    may_have_committed = may_have_committed || (is_active && !is_given_up) || state != source.state;
    source.state = state;
    source.is_too_late = is_too_late;
    source.text = is_current ? fields["text"].text() : "";
    source.found_loss = is_current && fields["found_loss"].flag();
    source.was_reached = source.was_reached || is_active || state == "connecting" || state == "blocked";
    if (is_active) source.lost_at.reset();
    if (state == "unreachable" && source.was_reached && !source.lost_at) source.lost_at = now;
  }
  return may_have_committed;
}

void SyncSources::note_survey(const Json& survey) {
  noted_at_ = kSourceResponseLimit;  // a survey has made its own attempt
  for (const Json& fields : survey.list()) {
    sources_[fields["name"].text()] =
        fields["reachable"].flag() ? TrackedSource{"done", ""} : TrackedSource{"unreachable", fields["text"].text()};
  }
}

bool SyncSources::must_ask() const {
  return std::ranges::any_of(sources_, [](const auto& entry) { return entry.second.state == "not_asked"; });
}

bool SyncSources::worth_waiting_for(Nanoseconds now, bool spool_drains) const {
  return std::ranges::any_of(sources_, [&](const auto& entry) {
    const TrackedSource& source = entry.second;
    const Nanoseconds lasted = now - source.since;
    if (source.state == "unreachable")
      return source.lost_at ? now - *source.lost_at < kSourceReturnLimit : lasted < kSourceResponseLimit;
    if (source.is_too_late) return lasted < kLateSourceLimit;
    if (source.state == "blocked") return lasted < kBlockedSourceLimit;
    return source.state == "spool_full" ? spool_drains : source.state != "done";
  });
}

bool SyncSources::is_complete() const {
  return std::ranges::all_of(sources_, [this](const auto& entry) {
    return entry.second.state == "done" || entry.second.is_excused(noted_at_);
  });
}

Json SyncSources::result() const {
  return json_list(sources_, [](const auto& entry) {
    const auto& [name, source] = entry;
    Json fields = Json::Fields{{"name", name}, {"complete", source.state == "done"}};
    const bool is_reading = source.state == "reading" || source.state == "connecting" || source.state == "handshake" ||
                            source.state == "not_asked";
    if (source.state != "done") fields.set("reason", is_reading ? "in_progress" : source.state);
    if (source.found_loss) fields.set("found_loss", true);
    fields.set("text", source.text.empty() ? usual_source_text(source.state) : source.text);
    return fields;
  });
}

std::string sync_sources_text(const Json& sources) {
  std::string text;
  for (const Json& source : sources.list()) {
    if (source["text"].text().empty()) continue;
    const char* state = source["reason"].text() == "unreachable" ? " cannot be reached" : " has data left";
    text += fmt::format("  source {}{}: {}\n", source["name"].text(), source["complete"].flag() ? "" : state,
                        source["text"].text());
  }
  return text;
}

}  // namespace holdfast

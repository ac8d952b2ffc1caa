#include "appliance/cli/client/source_survey.h"

#include <fmt/format.h>

#include "appliance/service/status/status_text.h"
#include "appliance/service/terminal/terminal_text.h"
#include "forwarder/net/bounded_call.h"

namespace holdfast {
namespace {

constexpr Nanoseconds kSurveyStopLimit = std::chrono::seconds(1);

struct SurveyCall {
  const SourceConfig& source;
  std::shared_ptr<Result<SourceBacklog>> result;
  std::optional<BoundedCall> call;
  bool is_late = false;

  bool ended_by(Moment deadline) { return !call || call->wait_until(deadline); }
};

Json survey_entry(const SourceConfig& source, const Result<SourceBacklog>& result) {
  // A directory that may not be read is there, and files may wait in it.
  const bool is_reachable = result.ok() || result.error().kind == ErrorKind::invalid;
  Json entry = Json::Fields{{"name", source.name}, {"reachable", is_reachable}};
  if (!result) {
    entry.set("text", result.error().text);
    if (result.error().kind == ErrorKind::not_found) entry.set("absent", true);
  } else if (const std::optional<std::uint64_t> count = result->count) {
    entry.set("waiting", *count);
    entry.set("text", fmt::format("{}{} waiting at {}", result->is_upper_bound ? "up to " : "",
                                  counted(*count, result->noun), source.factory->address()));
  } else {
    entry.set("text", fmt::format("{}s may be waiting at {}", result->noun, source.factory->address()));
  }
  return entry;
}

}  // namespace

Json survey_sources(const Config& config, Nanoseconds limit) {
  const Moment deadline = std::chrono::steady_clock::now() + limit;
  std::stop_source stop;
  std::vector<SurveyCall> calls;
  for (const SourceConfig& source : config.sources) {
    if (source.listen) continue;
    auto result = std::make_shared<Result<SourceBacklog>>(SourceBacklog());
    const auto count = [result, factory = source.factory, site = config.appliance.site, token = stop.get_token()] {
      *result = factory->count_waiting(site, token);
    };
    calls.push_back({source, result, BoundedCall::start(count)});
  }
  for (SurveyCall& one : calls) one.is_late = !one.ended_by(deadline);
  stop.request_stop();
  Json survey{Json::List()};
  for (SurveyCall& one : calls) {
    const Error silent{ErrorKind::unavailable, one.source.factory->address() + " does not respond"};
    const bool has_result = one.ended_by(deadline + kSurveyStopLimit) && (!one.is_late || one.result->ok());
    survey.add(survey_entry(one.source, has_result ? *one.result : silent));
  }
  return survey;
}

bool may_have_waiting(const Json& source) {
  return source["waiting"].is_null() || source["waiting"].count() > 0;
}

std::string left_at_sources_text(const Json& survey) {
  std::string text;
  for (const Json& source : survey.list()) {
    if (!may_have_waiting(source)) continue;
    text += fmt::format("Not in the spool yet: source {}{}: {}.\n", source["name"].text(),
                        source["reachable"].flag() ? "" : " cannot be reached", escape_line(source["text"].text()));
  }
  return text;
}

}  // namespace holdfast

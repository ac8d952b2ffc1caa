// Reads and checks [[expect]].

#include <algorithm>

#include "appliance/service/config/route_reach.h"
#include "appliance/service/subjects/subject_watch.h"
#include "forwarder/clients/mqtt/typed_pattern.h"
#include "forwarder/settings/config_table.h"

namespace holdfast {
namespace {

const char* expected_pattern_rule(std::string_view value) {
  const std::vector<std::string> meant = patterns_of_typed(std::string(value));
  const bool is_topic =
      !meant.empty() && std::ranges::count(meant, value) == 0 && value.find("//") == std::string_view::npos;
  if (!is_topic && from_mqtt_pattern(value).empty()) return pattern_rule(value);
  return "looks like an MQTT filter; write // for a dot, . for /, * for + and > for #, as in \"tele.*.SENSOR\"";
}

// An ignored message is no sign of life.
void check_expected_pattern(const Config& config, const std::string& pattern, Findings& findings) {
  std::vector<std::string> ignored;
  for (const RouteConfig& route : config.routes) {
    if (!take_some(route.subjects, pattern)) continue;
    if (!route.ignore) return;
    const auto passes_by = [&](const SourceConfig& source) {
      return !is_open_to(route, source) && source.may_produce(pattern);
    };
    if (!route.sources.empty() && std::ranges::any_of(config.sources, passes_by)) continue;
    ignored.insert(ignored.end(), route.subjects.begin(), route.subjects.end());
    if (!take_all(ignored, pattern)) continue;
    findings.error(route.lines, "ignore",
                   "drops all of \"" + pattern + "\", which an [[expect]] waits for; change one of the two");
    return;
  }
}

}  // namespace

Expectations expectations_of(const Config& config) {
  const auto* all = find_settings<Expectations>(config);
  return all == nullptr ? Expectations() : *all;
}

void read_expectations(ConfigTable& top, Config& config) {
  Expectations all;
  top.each("expect", [&](ConfigTable& in) {
    Expectation& one = all.emplace_back();
    if (!in.has("subjects")) in.complain("subjects", "is missing; list the subjects to watch, like \"tele.*.SENSOR\"");
    in.texts("subjects", one.subjects, expected_pattern_rule, "is empty; add an entry");
    if (!in.has("every")) in.complain("every", "is missing; give the longest silence that is normal, like \"15m\"");
    in.duration("every", one.every, std::chrono::seconds(1), std::chrono::days(365));
  });
  if (!all.empty() && top.lines().keys.contains("gateway") && !config.takes_custody)
    top.complain("expect", "needs a gateway with a [spool]; add one, or put [[expect]] into each device's file");
  config.feature_settings.emplace_back(std::move(all));
}

void check_expectations(const Config& config, Findings& findings) {
  for (const Expectation& rule : expectations_of(config)) {
    for (const std::string& pattern : rule.subjects) {
      if (pattern_rule(pattern) == nullptr) check_expected_pattern(config, pattern, findings);
    }
  }
}

}  // namespace holdfast

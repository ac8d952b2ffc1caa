// Reads [[expect]].

#include <algorithm>

#include "appliance/service/config/config_sections.h"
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

}  // namespace

std::vector<Expectation> read_expectations(ConfigTable& top) {
  std::vector<Expectation> all;
  top.each("expect", [&](ConfigTable& in) {
    Expectation& one = all.emplace_back();
    if (!in.has("subjects")) in.complain("subjects", "is missing; list the subjects to watch, like \"tele.*.SENSOR\"");
    in.texts("subjects", one.subjects, expected_pattern_rule, "is empty; add an entry");
    if (!in.has("every")) in.complain("every", "is missing; give the longest silence that is normal, like \"15m\"");
    in.duration("every", one.every, std::chrono::seconds(1), std::chrono::days(365));
  });
  return all;
}

}  // namespace holdfast

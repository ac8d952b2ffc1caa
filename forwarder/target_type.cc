#include "forwarder/target_type.h"

#include <algorithm>
#include <utility>

#include "spool/record/subject.h"

namespace holdfast {

bool SourceTraits::may_produce(std::string_view pattern) const {
  return subjects.empty() ||
         std::ranges::any_of(subjects, [&](const auto& one) { return patterns_overlap(one, pattern); });
}

std::unique_ptr<Target> make_target(const TargetConfig& config) {
  auto target = config.factory->create();
  target->retention().allow_discard(config.allow_discard);
  return target;
}

CertifiedTarget make_certified_target(const TargetConfig& config, const std::string& subject) {
  CertifiedTarget certified = config.factory->for_certification(subject);
  certified.make = [make = std::move(certified.make), allow = config.allow_discard](const std::string& connect_to) {
    auto target = make(connect_to);
    target->retention().allow_discard(allow);
    return target;
  };
  return certified;
}

void warn_of_empty_payloads(const TargetConfig& target, std::string_view key, SourceList inputs, Findings& findings) {
  for (const SourceTraits* source : inputs) {
    if (!source->omits_payload()) continue;
    findings.warning(
        source->lines, source->payload_omitted_by,
        "omits the payload, so target \"" + target.name + "\" will store empty content" + target.lines.elsewhere(key));
  }
}

}  // namespace holdfast

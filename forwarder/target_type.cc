#include "forwarder/target_type.h"

#include <algorithm>
#include <utility>

#include "forwarder/settings/environment.h"
#include "spool/base/error_code.h"
#include "spool/record/subject.h"

namespace holdfast {
namespace {

// Stands in for a target whose keys still contain ${NAME}, which would deliver to the wrong place.
class UnsetVariableHold final : public Target {
 public:
  explicit UnsetVariableHold(const std::string& variable) : problem_(unset_variable_problem(variable)) {}

  Result<void> deliver(std::span<const Delivery> window, const Report& report) override {
    note_unsent(0, window.size());
    for (std::size_t place = 0; place < window.size(); ++place)
      report(place, with_detail(hold_target(kCode), problem_));
    return {};
  }
  Result<void> probe() override { return coded_error(ErrorKind::unavailable, kCode, problem_); }

 private:
  static constexpr const char* kCode = "variable_unset";
  const std::string problem_;
};

}  // namespace

bool SourceTraits::may_produce(std::string_view pattern) const {
  return subjects.empty() ||
         std::ranges::any_of(subjects, [&](const auto& one) { return patterns_overlap(one, pattern); });
}

std::unique_ptr<Target> make_target(const TargetConfig& config) {
  if (!config.unset_variable.empty()) return std::make_unique<UnsetVariableHold>(config.unset_variable);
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

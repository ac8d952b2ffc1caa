#include "forwarder/targets/s3/s3_conditions.h"

#include <optional>

namespace holdfast {
namespace {

// A target that insists on the condition says of the second delivery, at the latest, that the store does not keep it.
Result<bool> keeps_condition(S3TargetOptions options, const DueRecord& record) {
  options.conditional = S3Conditional::required;
  S3Target insisting(std::move(options));
  insisting.retention().allow_discard(true);  // a lifecycle rule has no bearing on the condition
  const Delivery delivery{&record, wire_key(record.key)};
  std::optional<Outcome> said;
  for (int times = 0; times < 2; ++times) {
    HOLDFAST_TRY(insisting.deliver({&delivery, 1}, [&](std::size_t, Outcome outcome) { said = std::move(outcome); }));
    const std::string_view state = said ? said->state : "";
    if (state == "condition_unsupported" || state == "condition_ignored") return false;
    // Certification has already delivered with these settings, so an ambiguous 501 is about the condition.
    if (state == "setting_refused") return false;
  }
  if (!is_accepted(said)) return Error{ErrorKind::unavailable, "the test of conditional writes was inconclusive"};
  return true;
}

}  // namespace

Result<std::vector<Condition>> ask_s3_conditions(const S3TargetOptions& target, const DueRecord& record) {
  std::vector<Condition> conditions;
  if (target.on_existing == OnExisting::replace) {
    conditions.push_back({"replace", "existing objects are overwritten; safe if no other writer uses the same names"});
    return conditions;
  }
  if (!target.compare)
    conditions.push_back(
        {"compare",
         "an existing object counts as a duplicate without comparison; safe if no other writer uses the same names"});
  if (target.conditional == S3Conditional::required) return conditions;  // else nothing would be sent
  const auto keeps = keeps_condition(target, record);
  if (!keeps.ok()) return keeps.error();
  if (!*keeps)
    conditions.push_back({"conditional",
                          "the store lacks conditional writes, so a concurrent upload can be overwritten; safe if no "
                          "other writer uses the same names"});
  return conditions;
}

}  // namespace holdfast

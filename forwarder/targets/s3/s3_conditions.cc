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
  if (!is_accepted(said)) return Error{ErrorKind::unavailable, "whether the store keeps the condition did not show"};
  return true;
}

}  // namespace

Result<std::vector<Condition>> ask_s3_conditions(const S3TargetOptions& target, const DueRecord& record) {
  std::vector<Condition> conditions;
  if (target.on_existing == S3OnExisting::replace) {
    conditions.push_back(
        {"replace", "what has a record's name already is overwritten: safe if nobody else has such names"});
    return conditions;
  }
  if (!target.compare)
    conditions.push_back(
        {"compare", "what has a record's name already is taken for it unseen: safe if nobody else puts such names"});
  if (target.conditional == S3Conditional::required) return conditions;  // else nothing would be sent
  const auto keeps = keeps_condition(target, record);
  if (!keeps.ok()) return keeps.error();
  if (!*keeps)
    conditions.push_back(
        {"conditional",
         "the store does not keep the condition of a put: what somebody else puts under a record's name "
         "in the same moment is overwritten; safe if nobody does"});
  return conditions;
}

}  // namespace holdfast

#include "forwarder/clients/on_existing.h"

#include "forwarder/settings/config_table.h"

namespace holdfast {

void read_on_existing(ConfigTable& in, OnExisting& policy, std::string_view key) {
  in.choice<OnExisting>(key, policy,
                        {{"fail", OnExisting::fail}, {"skip", OnExisting::skip}, {"replace", OnExisting::replace}});
}

Outcome outcome_of_existing(OnExisting policy, bool same_content) {
  if (same_content) return harmless_duplicate();
  if (policy == OnExisting::fail) return rejected(Reason::exists_otherwise);
  if (policy == OnExisting::replace) return accepted();
  // A skipped record's content is lost, so a new one raises `duplicate_unexpected`.
  Outcome skipped = accepted(OutcomeKind::duplicate);
  skipped.reason = Reason::discarded;
  return skipped;
}

}  // namespace holdfast

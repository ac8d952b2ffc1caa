#include "forwarder/certify/certification.h"

#include <algorithm>
#include <set>
#include <functional>

#include "forwarder/certify/certification_checks.h"

namespace holdfast {
namespace {

constexpr std::size_t kRemovedAtOnce = 64;
// More than a run makes: what an earlier one may have left is removed by its number.
constexpr std::size_t kMostRecords = 256;
constexpr auto kRemovalPause = std::chrono::milliseconds(250);  // before records that are still there are removed again

class Certification {
 public:
  Certification(CertifiedTarget target, const CertificationOptions& options)
      : trial_(std::move(target), options), options_(options) {}

  CertificationReport run() {
    if (const std::string& unsafe = trial_.about().unsafe; !unsafe.empty()) {
      add("configuration", {Proof::failed, unsafe + "; nothing was sent"});
      return end();
    }
    begin("delivery");
    add("delivery", check_delivery(trial_));
    const Proof delivered = report_.properties.front().verdict;
    if (delivered == Proof::passed || delivered == Proof::conditional) {
      for (const Check& check : stored_checks()) try_out(check.name, check.run);
      for (const Check& check : fault_checks()) try_out(check.name, check.run);
      for (const Provocation& provocation : trial_.about().provocations)
        try_out(provocation.name, [&](Trial&) { return judge(provocation); });
      if (trial_.about().take_joined_file) try_out("join", check_join);
      ask_conditions();
      try_out("in_the_end", check_in_the_end);
      try_out("other_content", check_other_content);
      if (trial_.about().with_other_values) try_out("same_effect", check_same_effect);
    }
    add_findings();
    remove();
    return end();
  }

  // Only by their keys: they were made by another process.
  Result<std::string> remove_earlier() {
    trial_.make_earlier_records(kMostRecords);
    HOLDFAST_TRY(remove_all());
    return trial_.leftovers();
  }

 private:
  CertificationReport end() {
    report_.records = trial_.made().size();
    report_.safety = safety_of(report_.properties);
    return std::move(report_);
  }

  void begin(std::string_view name) const {
    if (options_.on_begin) options_.on_begin(name);
  }
  void add(std::string name, Judgement judgement) {
    report_.properties.push_back({std::move(name), judgement.verdict, std::move(judgement.reason)});
  }

  void try_out(const std::string& name, const std::function<Judgement(Trial&)>& check) {
    if (trial_.over()) return add(name, judge_out_of_time());
    begin(name);
    add(name, check(trial_));
  }

  Judgement judge(const Provocation& provocation) {
    DueRecord altered = *trial_.make_record(provocation.name);
    provocation.alter(altered);
    const TrialBatch batch{std::make_shared<const DueRecord>(std::move(altered))};
    const Attempt attempt = trial_.deliver(trial_.make_target(), batch);
    if (!attempt.returned) return judge_late();
    if (attempt.accepted(0)) return {Proof::failed, "an undeliverable record was reported as delivered"};
    if (!attempt.outcomes[0]) return {Proof::unproven, "the target reported no outcome for the record"};
    if (attempt.outcomes[0]->kind != provocation.expected)
      return {Proof::failed, "the target reported the wrong outcome for the record"};
    return {Proof::passed, provocation.passed};
  }

  void ask_conditions() {
    if (!trial_.about().conditions || trial_.over()) return;
    begin("conditions");
    const auto conditions = trial_.about().conditions(*trial_.make_record("conditions"));
    // Trying again does not help without the right to ask.
    if (!conditions.ok() && std::ranges::count(trial_.findings(), Risk::unverified, &RetentionFinding::risk) > 0)
      return add("conditions", {Proof::conditional, "not verified: " + conditions.error().text});
    if (!conditions.ok())
      return add("conditions", {Proof::unproven, "cannot query the endpoint's settings: " + conditions.error().text});
    for (const Condition& condition : *conditions) add(condition.name, {Proof::conditional, condition.text});
  }

  void add_findings() {
    std::vector<Property>& properties = report_.properties;
    std::set<std::string> added;
    for (const Property& property : properties) added.insert(property.reason);
    for (const RetentionFinding& finding : trial_.findings()) {
      if (finding.risk == Risk::unverified) {
        properties.front().reason += "; not verified: " + finding.text;
        continue;
      }
      const Proof verdict = finding.risk == Risk::discards ? Proof::failed : Proof::conditional;
      const auto same = std::ranges::find(properties, std::string_view(finding.code), &Property::name);
      const bool is_new = added.insert(finding.text).second;
      if (same == properties.end()) {
        add(finding.code, {verdict, finding.text});
        continue;
      }
      if (verdict == Proof::failed || same->verdict == Proof::passed) same->verdict = verdict;
      if (is_new) same->reason += "; " + finding.text;
    }
  }

  void remove() {
    // Whatever has the keys of records that were never sent belongs to somebody else.
    if (!trial_.may_have_sent()) return add("removal", {Proof::not_applicable, "no test record was sent"});
    report_.may_be_left = true;
    if (options_.keep) return add("removal", {Proof::not_applicable, "the test records were kept (--keep)"});
    if (trial_.is_broker())
      return add("removal", {Proof::not_applicable, "the broker has passed the test records on to its subscribers"});
    if (!trial_.sees())
      return add("removal", {Proof::conditional,
                             "test records may remain because read-back is unavailable; remove them manually"});
    begin("removal");
    const Result<void> removed = remove_all();
    if (!removed.ok()) return add("removal", {Proof::conditional, "test records may remain: " + removed.error().text});
    if (const std::string left = trial_.leftovers(); !left.empty())
      return add("removal", {Proof::conditional, "the test records were deleted, but " + left});
    report_.may_be_left = false;
    add("removal", {Proof::passed, "the test records were removed"});
  }

  Result<void> remove_all() {
    const TrialBatch& made = trial_.made();
    for (std::size_t begun = 0; begun < made.size(); begun += kRemovedAtOnce) {
      const auto from = made.begin() + static_cast<std::ptrdiff_t>(begun);
      const TrialBatch part(from, from + static_cast<std::ptrdiff_t>(std::min(kRemovedAtOnce, made.size() - begun)));
      HOLDFAST_TRY(remove_until_gone(part));
    }
    return {};
  }

  // A removal may take effect late, and so may a request whose connection was cut.
  Result<void> remove_until_gone(const TrialBatch& batch) {
    const Moment deadline = std::chrono::steady_clock::now() + options_.patience;
    for (;; trial_.pause(kRemovalPause)) {
      const bool last = trial_.over() || std::chrono::steady_clock::now() >= deadline;
      HOLDFAST_TRY(trial_.remove(batch));
      const auto held = trial_.look(batch);
      if (!held.ok()) return held.error();
      if (std::ranges::all_of(*held, [](const Held& one) { return one.copies == 0; })) return {};
      if (last) return Error{ErrorKind::unavailable, "some records still exist after deletion"};
    }
  }

  Trial trial_;
  const CertificationOptions& options_;
  CertificationReport report_;
};

}  // namespace

std::string_view proof_text(Proof proof) {
  switch (proof) {
    case Proof::passed:
      return "passed";
    case Proof::conditional:
      return "conditional";
    case Proof::failed:
      return "failed";
    case Proof::unproven:
      return "unproven";
    case Proof::not_applicable:
      return "not_applicable";
  }
  return "";
}

std::string_view safety_text(Safety safety) {
  switch (safety) {
    case Safety::safe:
      return "safe";
    case Safety::safe_with_conditions:
      return "safe_with_conditions";
    case Safety::not_safe:
      return "not_safe";
    case Safety::unproven:
      return "unproven";
  }
  return "";
}

Safety safety_of(const std::vector<Property>& properties) {
  const auto any = [&](Proof proof) { return std::ranges::count(properties, proof, &Property::verdict) > 0; };
  if (any(Proof::failed)) return Safety::not_safe;
  if (any(Proof::unproven)) return Safety::unproven;
  if (any(Proof::conditional)) return Safety::safe_with_conditions;
  return any(Proof::passed) ? Safety::safe : Safety::unproven;
}

CertificationReport certify(CertifiedTarget target, const CertificationOptions& options) {
  return Certification(std::move(target), options).run();
}

Result<std::string> remove_certification_records(CertifiedTarget target, const CertificationOptions& options) {
  if (!target.readback)
    return Error{ErrorKind::invalid, "this target has no read-back; remove the test records manually"};
  return Certification(std::move(target), options).remove_earlier();
}

}  // namespace holdfast

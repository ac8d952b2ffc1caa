#include "appliance/gateway/stick_unloader.h"

#include <fmt/format.h>

#include <algorithm>
#include <deque>
#include <map>
#include <memory>
#include <set>
#include <thread>
#include <utility>

#include "appliance/carry/carry_user.h"
#include "appliance/carry/stick.h"
#include "appliance/config/gateway_config.h"
#include "appliance/fleet/fleet_service.h"
#include "appliance/gateway/relay.h"
#include "appliance/gateway/shared_key_sites.h"
#include "forwarder/delivery/forwarder_status.h"
#include "forwarder/producer_request.h"
#include "spool/base/error_code.h"
#include "spool/record/subject.h"

namespace holdfast {
namespace {

constexpr int kUnloadRetries = 3;  // of records for which a target asks for a retry
constexpr Nanoseconds kFirstUnloadPause = std::chrono::milliseconds(100),
                      kLongestUnloadPause = std::chrono::seconds(10);
constexpr std::size_t kMostUnprovenBundles = 8;  // in memory
constexpr Nanoseconds kOptionalTargetWait = std::chrono::seconds(30), kRelayStopWait = std::chrono::seconds(5);
constexpr std::string_view kUnloadOtherKeyText =
    "written for a key that is not in key_files; add that key and unload again, or install the gateway's current "
    "public key on the device and run `holdfast carry load` there";

// Null if no route matches.
const RouteConfig* first_route_of(const Config& config, const std::string& subject) {
  const auto matches = [&](const std::string& pattern) { return subject_matches(pattern, subject); };
  for (const RouteConfig& route : config.routes) {
    if (std::ranges::any_of(route.subjects, matches)) return &route;
  }
  return nullptr;
}

bool is_routed_to(const Config& config, const std::string& subject, const std::string& target) {
  const RouteConfig* route = first_route_of(config, subject);
  return route != nullptr ? std::ranges::count(route->targets, target) > 0 : config.routes.empty();
}

constexpr const char* kUnloadTimeout = "no_answer";

bool has_timed_out(const Outcome& outcome) {
  return std::string_view(outcome.state) == kUnloadTimeout;
}

// The subjects and routes of one file that keep timing out. Each such attempt delays the rest of the stick (D3).
class UnloadTimeouts {
 public:
  bool keeps_timing_out(const Config& config, const std::string& subject) const {
    if (subjects_.empty() && routes_.empty()) return false;
    const auto by_subject = subjects_.find(subject);
    const auto by_route = routes_.find(first_route_of(config, subject));
    return (by_subject != subjects_.end() && by_subject->second >= kMostForSubject) ||
           (by_route != routes_.end() && by_route->second >= kMostForRoute);
  }

  // `places` are those that were attempted.
  void note(const Config& config, const Bundle& bundle, std::span<const std::size_t> places,
            const std::vector<Outcome>& outcomes) {
    std::set<std::string> subjects;
    for (const std::size_t place : places) {
      if (has_timed_out(outcomes[place])) subjects.insert(bundle.records[place].envelope.subject);
    }
    if (subjects_.size() > kMostSubjects) subjects_.clear();
    std::set<const RouteConfig*> routes;
    for (const std::string& subject : subjects) {
      ++subjects_[subject];
      routes.insert(first_route_of(config, subject));
    }
    for (const RouteConfig* route : routes) ++routes_[route];
    for (const std::size_t place : places) {
      if (subjects_.empty() && routes_.empty()) break;
      if (!is_accepted(outcomes[place])) continue;
      subjects_.erase(bundle.records[place].envelope.subject);
      routes_.erase(first_route_of(config, bundle.records[place].envelope.subject));
    }
  }

 private:
  // One bundle is no evidence, because a single record may be at fault.
  static constexpr int kMostForSubject = 2, kMostForRoute = 4;
  static constexpr std::size_t kMostSubjects = 16384;  // forgetting one costs another timeout

  // Bundles in a row with a timeout and without an accepted record.
  std::map<std::string, int> subjects_;
  std::map<const RouteConfig*, int> routes_;
};

std::uint64_t accepted_by(const RelayTargetStatus& target) {
  return target.delivered + target.duplicates;
}

// Of records that this command, or an earlier one, may have delivered already. The device cannot know that.
void expect_duplicates(std::vector<Outcome>& outcomes) {
  for (Outcome& outcome : outcomes) {
    if (outcome.kind == OutcomeKind::duplicate) outcome = harmless_duplicate();
  }
}

class StickUnloader {
 public:
  StickUnloader(Stick& stick, const Config& config, const Authenticator& authenticator, Relay& relay,
                FleetService* fleet, CarryReport& report)
      : stick_(stick), config_(config), authenticator_(authenticator), relay_(relay), fleet_(fleet), report_(report) {}

  Result<void> run(const CarryProgress& progress) {
    const auto files = stick_.files(kBundlesSuffix);
    if (!files) return files.error();
    auto receipts = stick_.files(kReceiptsSuffix);
    if (!receipts) return receipts.error();
    earlier_receipts_ = *std::move(receipts);
    HOLDFAST_TRY(read_unsent_marks(*files));
    std::uint64_t total = 0, done = 0;
    for (const StickFile& file : *files) total += file.size;
    for (const StickFile& file : *files) {
      progress("Unloading", done, total);
      HOLDFAST_TRY(unload_file(file, [&](std::uint64_t end) { progress("Unloading", done + end, total); }));
      done += file.size;
    }
    for (const RelayTargetStatus& target : relay_.status()) {
      if (target.skipped)
        report_.add(CarrySeverity::temporary, "unload_stopped",
                    "target " + target.name + " keeps failing, so its records were skipped; fix it, and unload again");
      for (const RetentionFinding& finding : target.retention) {
        if (std::string_view(finding.code) == kQueryDropped)
          report_.add(CarrySeverity::note, kQueryDropped, "target " + target.name + ": " + finding.text);
      }
    }
    for (const Alert& alert : key_sites_.alerts(Nanoseconds(0)))
      report_.add(CarrySeverity::note, kSharedKeySite, alert.text());
    HOLDFAST_TRY(stick_.sync());
    const auto left = stick_.files(kBundlesSuffix);
    if (!left) return left.error();
    report_.count("files_left", left->size());
    report_.set_safe_to_remove();
    return {};
  }

 private:
  struct Delivered {
    std::shared_ptr<const AuthenticBundle> bundle;
    std::vector<Outcome> outcomes;
    // For each target that accepted nothing after its last rejection: its place, and its count of accepted records.
    std::vector<std::pair<std::size_t, std::uint64_t>> rejecting{};
    std::vector<RelayTargetStatus> holding{};  // the required targets that held some of the records
  };
  struct AcceptedRecord {
    std::shared_ptr<const AuthenticBundle> bundle;
    std::size_t place = 0;
  };

  Result<void> unload_file(const StickFile& file, const std::function<void(std::uint64_t)>& reached) {
    finished_ = true;
    any_held_ = any_sent_ = false;
    timeouts_ = {};
    Result<void> wrote;
    const auto scan = stick_.scan(file, [&](const MessageHeader&, ByteView message, std::uint64_t end) {
      const auto check = unload_bundle(message);
      if (!check) wrote = check.error();
      reached(end);
      return check ? *check : MessageCheck::stop;
    });
    if (!scan) {
      report_.add(scan.error());
      return {};
    }
    report_.add_scan(file.name, *scan, "bundle_altered", "bundle_truncated");
    if (!wrote) return wrote.error();
    HOLDFAST_TRY(conclude_unproven(0));
    HOLDFAST_TRY(close_receipts());
    if (any_held_ && !any_sent_ && !is_repeat_) HOLDFAST_TRY(mark_unsent());
    if (finished_ && scan->is_whole()) HOLDFAST_TRY(stick_.remove_if_unchanged(file));
    return {};
  }

  Result<MessageCheck> unload_bundle(ByteView message) {
    const OpenedBundle opened = authenticator_.open(message);
    if (const auto* refused = std::get_if<RefusedBundle>(&opened)) return refuse(message, *refused);
    const auto& bundle = std::get<std::shared_ptr<AuthenticBundle>>(opened);
    HOLDFAST_TRY(open_receipts(
        bundle->digest,
        bundle->refusal(Refusal::site_refused).size()));  // first, so that a read-only stick causes no duplicates
    if (fleet_ != nullptr) fleet_->note_bundle(bundle->device.key, bundle->device.site, bundle->content.origin.health);
    key_sites_.note(*bundle, *authenticator_.devices(), Nanoseconds(0));
    unproven_.push_back(deliver(bundle));
    HOLDFAST_TRY(conclude_unproven(kMostUnprovenBundles));
    return MessageCheck::authentic;
  }

  Result<MessageCheck> refuse(ByteView message, const RefusedBundle& refused) {
    finished_ = false;
    const bool for_other_keys =
        refused.refusal == Refusal::device_unknown || refused.refusal == Refusal::gateway_key_unknown;
    if (!refused.authentic && !for_other_keys) return MessageCheck::damaged;
    const Code& code = refusal_code(refused.refusal);
    std::string device = !refused.site.empty() ? refused.site : to_hex(refused.device.value_or(KeyId{}));
    if (!refused.claimed_site.empty()) device += " (as enrolled), which claims site " + refused.claimed_site;
    report_.count("refused_bundles");
    std::string_view text = refused.why.empty() ? code.text : std::string_view(refused.why);
    if (refused.refusal == Refusal::gateway_key_unknown) text = kUnloadOtherKeyText;
    report_.add(CarrySeverity::failure, code.code, fmt::format("from device {}: {}", device, text), 1, "bundle");
    if (!refused.authentic) return MessageCheck::unchecked;
    HOLDFAST_TRY(open_receipts(short_digest(message), refused.reply.size()));
    HOLDFAST_TRY(receipts_->append(refused.reply));
    return MessageCheck::authentic;
  }

  // Delivers the records with this outcome again. Returns false if there are none.
  bool deliver_again(Delivered& delivered, OutcomeKind kind, Nanoseconds pause) {
    std::vector<std::size_t> places;
    for (std::size_t place = 0; place < delivered.outcomes.size(); ++place) {
      if (delivered.outcomes[place].kind != kind) continue;
      places.push_back(place);
      pause = std::max(pause, delivered.outcomes[place].retry_after.value_or(pause));
    }
    if (places.empty() || pause > kLongestUnloadPause) return false;
    std::this_thread::sleep_for(pause);
    std::vector<Outcome> outcomes = relay_.deliver(delivered.bundle, places);
    expect_duplicates(outcomes);
    for (std::size_t at = 0; at < places.size(); ++at) delivered.outcomes[places[at]] = std::move(outcomes[at]);
    return true;
  }

  // The place after the target's last rejected record, or else accepted one. 0 if it has none.
  std::size_t end_of_last(const Delivered& delivered, const std::string& target, bool rejected) const {
    std::size_t end = delivered.outcomes.size();
    for (; end > 0; --end) {
      const Outcome& outcome = delivered.outcomes[end - 1];
      if (rejected ? outcome.kind != OutcomeKind::rejected : !is_accepted(outcome)) continue;
      if (is_routed_to(config_, delivered.bundle->content.records[end - 1].envelope.subject, target)) break;
    }
    return end;
  }

  // The records that are worth an attempt. A repeated unload attempts all, or records that always time out would
  // block those behind them for ever (D1).
  std::vector<std::size_t> places_to_attempt(const Bundle& content) {
    std::vector<std::size_t> places;
    for (std::size_t place = 0; place < content.records.size(); ++place) {
      if (is_repeat_ || !timeouts_.keeps_timing_out(config_, content.records[place].envelope.subject))
        places.push_back(place);
    }
    report_.add(CarrySeverity::temporary, "unload_stopped",
                "skipped, because their subject or route keeps timing out; unload again to attempt them all",
                content.records.size() - places.size(), "record");
    return places;
  }

  // Returns the number of retries. They end when an attempt brings timeouts and no accepted record.
  int retry_records(Delivered& delivered) {
    Nanoseconds pause = kFirstUnloadPause;
    std::ptrdiff_t accepted_before = 0;
    for (int retries = 0;; ++retries, pause *= 3) {
      const auto accepted_now =
          std::ranges::count_if(delivered.outcomes, [](const Outcome& one) { return is_accepted(one); });
      const bool hangs = std::exchange(accepted_before, accepted_now) == accepted_now &&
                         std::ranges::any_of(delivered.outcomes, [](const Outcome& one) {
                           return one.kind == OutcomeKind::retry && has_timed_out(one);
                         });
      if (retries == kUnloadRetries || hangs || !deliver_again(delivered, OutcomeKind::retry, pause)) return retries;
    }
  }

  Delivered deliver(const std::shared_ptr<const AuthenticBundle>& bundle) {
    const std::vector<RelayTargetStatus> before = relay_.status();
    const std::vector<std::size_t> places = places_to_attempt(bundle->content);
    Delivered delivered{bundle, std::vector(bundle->content.records.size(), hold_lane(kUnloadTimeout))};
    std::vector<Outcome> outcomes = relay_.deliver(bundle, places);
    for (std::size_t at = 0; at < places.size(); ++at) delivered.outcomes[places[at]] = std::move(outcomes[at]);
    if (is_repeat_) expect_duplicates(delivered.outcomes);
    const int retries = retry_records(delivered);
    timeouts_.note(config_, bundle->content, places, delivered.outcomes);
    const bool any_rejected = std::ranges::count(delivered.outcomes, OutcomeKind::rejected, &Outcome::kind) > 0;
    const std::vector<RelayTargetStatus> after = relay_.status();
    for (std::size_t target = 0; target < after.size(); ++target) {
      if (!after[target].required) continue;
      if (after[target].held > before[target].held) delivered.holding.push_back(after[target]);
      const auto accepted_end = end_of_last(delivered, after[target].name, false);
      if (accepted_end > 0) last_accepted_[target] = {bundle, accepted_end - 1};
      if (!any_rejected || after[target].rejected == before[target].rejected) continue;
      // After a retry, the order in the bundle is not the order of delivery.
      if (retries > 0 || end_of_last(delivered, after[target].name, true) > accepted_end)
        delivered.rejecting.emplace_back(target, accepted_by(after[target]));
    }
    return delivered;
  }

  // Whether each rejecting target has accepted a record since. As a `last_resort`, a target that has not is sent the
  // last record that it accepted. That costs one duplicate, where another trip would repeat the whole file.
  bool is_proven(const Delivered& delivered, bool last_resort) {
    for (const auto& [target, accepted] : delivered.rejecting) {
      if (accepted_by(relay_.status()[target]) > accepted) continue;
      const auto last = last_accepted_.find(target);
      if (!last_resort || last == last_accepted_.end()) return false;
      (void)relay_.deliver(last->second.bundle, {&last->second.place, 1});
      if (accepted_by(relay_.status()[target]) > accepted) continue;
      last_accepted_.erase(last);
      return false;
    }
    return true;
  }

  // A target that rejects everything, or has begun to, is at fault itself. As in window.h, a rejection is therefore
  // final only if that target accepts another record afterwards, and then rejects this one again.
  Result<void> conclude_unproven(std::size_t most_left) {
    for (auto next = unproven_.begin(); next != unproven_.end();) {
      const bool must_conclude = unproven_.size() > most_left && next == unproven_.begin();
      const bool proven = is_proven(*next, must_conclude);
      if (!proven && !must_conclude) {
        ++next;
        continue;
      }
      Delivered delivered = std::move(*next);
      next = unproven_.erase(next);
      if (proven) deliver_again(delivered, OutcomeKind::rejected, Nanoseconds(0));
      for (std::size_t place = 0; place < delivered.outcomes.size(); ++place) {
        Outcome& outcome = delivered.outcomes[place];
        if (!proven && outcome.kind == OutcomeKind::rejected) outcome = hold_lane(kRejectedUnproven);
        note_outcome(delivered, place);
      }
      report_.count("bundles");
      HOLDFAST_TRY(receipts_->append(delivered.bundle->receipt(std::move(delivered.outcomes))));
    }
    return {};
  }

  // Who did not accept the record, and why.
  std::string returned_text(const Delivered& delivered, std::size_t place) {
    const Outcome& outcome = delivered.outcomes[place];
    const std::string_view state = outcome.state;
    const std::string& site = delivered.bundle->device.site;
    const std::string& subject = delivered.bundle->content.records[place].envelope.subject;
    if (state == kSubjectForbidden || state == kGatewayNoRoute) {
      const std::string& first = first_subjects_.try_emplace({site, outcome.state}, subject).first->second;
      return fmt::format("from device {} not accepted (first subject: {}): {}", site, first, code_text(state));
    }
    std::string targets;
    for (const RelayTargetStatus& target : delivered.holding) {
      if ((*target.code == '\0' || target.code == state) && is_routed_to(config_, subject, target.name))
        targets += (targets.empty() ? " by target " : ", ") + target.name;
    }
    const bool adds_detail = !outcome.detail.empty() && !outcome.detail.starts_with("at the gateway's target ");
    return fmt::format("not accepted{}{}: {}", targets, adds_detail ? " (" + outcome.detail + ')' : "",
                       code_text(state));
  }

  void note_duplicate(const std::string& site, const Outcome& outcome) {
    report_.count("duplicate_records");
    if (outcome.harmless) return;
    report_.add(CarrySeverity::note, "duplicate",
                fmt::format("from device {} discarded by a target as already received; unless that device has sent "
                            "them before, check whether another uses the same site name or message ids",
                            site),
                1, "record");
  }

  void note_outcome(const Delivered& delivered, std::size_t place) {
    const Outcome& outcome = delivered.outcomes[place];
    const bool held = outcome.kind == OutcomeKind::hold_lane || outcome.kind == OutcomeKind::hold_target;
    (held ? any_held_ : any_sent_) = true;
    if (is_accepted(outcome)) {
      report_.count("delivered_records");
      if (outcome.kind == OutcomeKind::duplicate) note_duplicate(delivered.bundle->device.site, outcome);
    } else if (outcome.kind == OutcomeKind::rejected) {
      report_.count("rejected_records");
      report_.add(CarrySeverity::note, "rejected",
                  fmt::format("rejected ({}), to be quarantined on the device", reason_text(outcome.reason)), 1,
                  "record");
    } else {
      finished_ = false;
      report_.count("returned_records");
      report_.add(CarrySeverity::temporary, outcome.state, returned_text(delivered, place), 1, "record");
    }
  }

  // Marks without their bundles are removed.
  Result<void> read_unsent_marks(const std::vector<StickFile>& bundles) {
    const auto marks = stick_.files(kUnsentSuffix);
    if (!marks) return marks.error();
    for (const StickFile& mark : *marks) {
      if (std::ranges::count(bundles, mark.bundle(), &StickFile::bundle) > 0) {
        unsent_marks_.insert(mark.bundle());
      } else {
        HOLDFAST_TRY(stick_.remove(mark.name));
      }
    }
    return {};
  }

  // Every record of the file was held, so the next unload is still their first delivery.
  Result<void> mark_unsent() {
    auto mark = stick_.create(unsent_mark_);
    return mark ? mark->finish() : mark.error();
  }

  // Whether an earlier unload may have passed records of this file to a target. The hub cannot decrypt its own
  // receipts, but a refusal is shorter than any receipt with outcomes.
  bool was_unloaded(const ShortDigest& first, std::size_t refusal_bytes) const {
    return std::ranges::any_of(earlier_receipts_, [&, name = to_hex(first)](const StickFile& file) {
      if (file.bundle() != name) return false;
      const auto scan = stick_.scan(file, [&](const MessageHeader&, ByteView message, std::uint64_t) {
        return message.size() == refusal_bytes ? MessageCheck::unchecked : MessageCheck::stop;
      });
      return !scan || !scan->is_whole();
    });
  }

  Result<void> open_receipts(const ShortDigest& first, std::size_t refusal_bytes) {
    if (receipts_) return {};
    unsent_mark_ = to_hex(first) + std::string(kUnsentSuffix);
    const bool marked = unsent_marks_.erase(to_hex(first)) > 0;
    if (marked) HOLDFAST_TRY(stick_.remove(unsent_mark_));
    any_held_ = marked;
    is_repeat_ = !marked && was_unloaded(first, refusal_bytes);
    const Nonce random = fresh_nonce();
    auto created =
        stick_.create(fmt::format("{}-{}{}", to_hex(first), to_hex(ByteView(random).first(4)), kReceiptsSuffix));
    if (!created) return created.error();
    receipts_ = std::make_unique<StickWriter>(*std::move(created));
    return stick_.sync();  // for was_unloaded(), should this command be cut short
  }

  Result<void> close_receipts() {
    const std::unique_ptr<StickWriter> receipts = std::move(receipts_);
    if (!receipts) return {};
    HOLDFAST_TRY(receipts->finish());
    HOLDFAST_TRY(stick_.sync());
    if (stick_.reads_back(*receipts)) return {};
    return coded_error(ErrorKind::corrupt, "stick_unreliable",
                       "the stick did not keep the receipts; the device will send those records again, so "
                       "give it another stick");
  }

  Stick& stick_;
  const Config& config_;
  const Authenticator& authenticator_;
  Relay& relay_;
  FleetService* const fleet_;  // may be null
  CarryReport& report_;
  std::map<std::size_t, AcceptedRecord> last_accepted_;                        // by target
  std::map<std::pair<std::string, std::string>, std::string> first_subjects_;  // by site and code
  std::vector<StickFile> earlier_receipts_;
  std::set<std::string> unsent_marks_;  // by digest
  SharedKeySites key_sites_;
  // Of the current file.
  bool finished_ = true, is_repeat_ = false, any_held_ = false, any_sent_ = false;
  UnloadTimeouts timeouts_;
  std::string unsent_mark_;
  std::unique_ptr<StickWriter> receipts_;
  std::deque<Delivered> unproven_;
};

Result<void> unload_into(const std::string& directory, const GatewayConfig& config, const std::string& user,
                         const CarryProgress& progress, CarryReport& report) {
  auto stick = Stick::open(directory);
  if (!stick) return stick.error();
  const auto authenticator = Authenticator::create(config.key_files, config.devices);
  if (!authenticator) return with_kind(ErrorKind::invalid, authenticator.error());
  for (const Finding& problem : (*authenticator)->devices()->problems())
    report.add(CarrySeverity::note, "devices_file", finding_text(config.devices, problem));
  const auto file_user = prepare_file_user(config, user);
  if (!file_user) return file_user.error();
  const auto prepare_thread = [writer = *file_user](const TargetConfig& target) {
    if (writer && !target.factory->local_directory().empty()) access_files_as(*writer);
  };
  Log log(LogLevel::warning, config.appliance.log_format);
  std::unique_ptr<FleetService> fleet;
  if (config.nats) fleet = std::make_unique<FleetService>(FleetOptions{*config.nats, config.fleet_bucket, false}, log);
  auto relay = std::make_unique<Relay>(config, RelayMode::plain, make_target, prepare_thread);
  Result<void> unloaded = StickUnloader(*stick, config, **authenticator, *relay, fleet.get(), report).run(progress);
  (void)relay->drain(kOptionalTargetWait);
  for (const RelayTargetStatus& target : relay->status()) {
    const bool missed = target.held + target.dropped + target.queued > 0;
    if (missed && !target.error.empty())
      report.add(CarrySeverity::note, "target_error", fmt::format("target {}: {}", target.name, target.error));
    if (missed && !target.required)
      report.add(CarrySeverity::note, "target_left_behind", "optional target " + target.name + " missed some records");
  }
  relay->stop();
  if (!relay->stopped_within(kRelayStopWait)) {
    [[maybe_unused]] static const Relay* const hanging = relay.release();
  }
  return unloaded;
}

}  // namespace

CarryReport unload_stick(const std::string& directory, const GatewayConfig& config, const std::string& user,
                         const CarryProgress& progress) {
  CarryReport report({"bundles", "refused_bundles", "delivered_records", "duplicate_records", "rejected_records",
                      "returned_records", "files_left"});
  if (const Result<void> unloaded = unload_into(directory, config, user, progress, report); !unloaded)
    report.add(unloaded.error());
  return report;
}

}  // namespace holdfast

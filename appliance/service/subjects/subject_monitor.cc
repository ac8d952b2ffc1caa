// Keeps the list of subjects up to date, counts their silences, and saves it (RULES.md).
#include <algorithm>
#include <cstdint>
#include <mutex>
#include <optional>
#include <utility>
#include <vector>

#include "appliance/service/config/feature_registry.h"
#include "appliance/service/control/commands.h"
#include "appliance/service/custody.h"
#include "appliance/service/status/source_silences.h"
#include "appliance/service/subjects/subject_views.h"
#include "appliance/service/subjects/subject_watch.h"
#include "crypto/frame.h"
#include "forwarder/clients/mqtt/typed_pattern.h"
#include "spool/fs/state_file.h"
#include "spool/record/subject.h"
#include "spool/state_cipher.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

// With [[expect]], the pause between saves doubles from the first to the second, so that a short run also counts.
constexpr Nanoseconds kFirstSubjectsSave = 30s, kSaveSubjectsEvery = 15min - 10s;
// A watched subject that appears, falls silent or returns is saved at once, but on average with at most 100 bytes a
// second.
constexpr Nanoseconds kVerdictPausePerByte = 10ms, kVerdictBurst = 5min;
constexpr std::size_t kMostSubjectsFileBytes = std::size_t{4} << 20;
constexpr Nanoseconds kLongestListeningStep = 1min;  // a longer one was a suspend, in which nothing was heard
constexpr Nanoseconds kSmallestClockStep = 2s;

constexpr std::size_t kMostSiteGaps = 4;  // earlier ones are joined, which can only delay an alert
// A little less than the interval of a device's heartbeat, because a report's time is not exact.
constexpr Nanoseconds kSilenceBeforeHeartbeat = std::chrono::hours(23);

// U3. An interruption can swallow one message, so this factor excuses two.
constexpr int kInterruptedSilenceFactor = 3;

// Judges the silence of a subject that another site accepts, by that site's own time (U4 and U5 in RULES.md).
//
// Pure; times are since 1970. Threads: one at a time.
//
// For one site and one [[expect]].
class SiteTimeline {
 public:
  explicit SiteTimeline(Nanoseconds every) : every_(every) {}

  // For each record of the site, whatever its subject, in any order.
  void note_record(std::uint64_t sequence, Nanoseconds accepted);
  // The same report may be given again.
  void note_report(const SiteReport& report);
  // The proven silence of a subject that was last accepted at `last`, if that makes it overdue.
  std::optional<Nanoseconds> overdue_silence(Nanoseconds last, Nanoseconds now) const;
  Nanoseconds arrived_until() const { return report_.arrived_until; }

 private:
  // At least `every` without a sign that the site was running.
  struct Gap {
    Nanoseconds from, until;
  };

  void note_sign(Nanoseconds time);
  Nanoseconds silence_between(Nanoseconds from, Nanoseconds until) const;

  Nanoseconds every_;
  std::vector<Gap> gaps_;  // the latest few, in order
  Nanoseconds newest_sign_{0}, newest_record_{0};
  // The latest records with consecutive sequences.
  std::uint64_t first_sequence_ = 0, next_sequence_ = 0;
  Nanoseconds series_from_{0}, series_until_{0};
  SiteReport report_;
  Nanoseconds restarted_at_{0}, excused_until_{0};  // no later than these
};

// A backlog can follow newer records, and then fills the gap that they have left.
void SiteTimeline::note_sign(Nanoseconds time) {
  if (time >= newest_sign_) {
    if (time - newest_sign_ >= every_) gaps_.push_back({newest_sign_, time});
    newest_sign_ = time;
  } else {
    auto gap = std::ranges::find_if(gaps_, [time](const Gap& one) { return one.from < time && time < one.until; });
    if (gap == gaps_.end()) return;
    gap = gaps_.insert(gap, *gap);
    gap[0].until = gap[1].from = time;
    std::erase_if(gaps_, [this](const Gap& one) { return one.until - one.from < every_; });
  }
  if (gaps_.size() <= kMostSiteGaps) return;
  gaps_[1].from = gaps_[0].from;
  gaps_.erase(gaps_.begin());
}

void SiteTimeline::note_record(std::uint64_t sequence, Nanoseconds accepted) {
  if (sequence >= first_sequence_ && sequence < next_sequence_) return;  // sent again
  note_sign(accepted);
  newest_record_ = std::max(newest_record_, accepted);
  if (next_sequence_ == 0 || sequence != next_sequence_) {
    first_sequence_ = sequence;
    series_from_ = series_until_ = accepted;
  }
  next_sequence_ = sequence + 1;
  series_until_ = std::max(series_until_, accepted);
}

void SiteTimeline::note_report(const SiteReport& report) {
  if (report.made_at == Nanoseconds(0) || report == report_) return;
  // A source that was blocked at the previous report may have been so until this one.
  excused_until_ = std::max(excused_until_, std::min(report_.excused_until, report.made_at));
  const bool is_same_run = report.run == report_.run && report_.made_at > Nanoseconds(0);
  if (!is_same_run) restarted_at_ = report.made_at;
  // It was running without any message at the previous report, and still is.
  if (is_same_run && report_.made_at - newest_record_ >= every_) newest_sign_ = std::max(newest_sign_, report.made_at);
  // It has been running for a day without any message.
  if (is_same_run && report.arrived_until - newest_record_ >= kSilenceBeforeHeartbeat)
    newest_sign_ = std::max(newest_sign_, report.arrived_until);
  note_sign(report.made_at);
  report_ = report;
}

// Counts only since the last gap and the last excuse.
Nanoseconds SiteTimeline::silence_between(Nanoseconds from, Nanoseconds until) const {
  for (const Gap& gap : gaps_) {
    if (gap.from < until) from = std::max(from, gap.until);
  }
  return until - std::max({from, excused_until_, report_.excused_until});
}

std::optional<Nanoseconds> SiteTimeline::overdue_silence(Nanoseconds last, Nanoseconds now) const {
  const Nanoseconds arrived = report_.arrived_until;
  // The middle of a backlog proves nothing about the present.
  const bool is_current =
      now - series_until_ < every_ || arrived >= std::chrono::floor<std::chrono::seconds>(newest_record_);
  const Nanoseconds in_series =
      is_current ? silence_between(std::max(last, series_from_), series_until_) : Nanoseconds(0);
  const Nanoseconds unbroken = std::max(in_series, silence_between(std::max(last, restarted_at_), arrived));
  const Nanoseconds total =
      std::max(silence_between(last, arrived), silence_between(last, std::min(arrived, newest_record_)));
  if (unbroken < every_ && total / kInterruptedSilenceFactor < every_) return std::nullopt;
  return std::max(unbroken, total);
}

// U7. The traits cannot tell this, because `order_by_path` hides it there.
bool has_relay_key(const KeyLines& lines) {
  return lines.keys.contains("relay");
}

// The subjects that a relay source can make, or that can reach a relay target.
std::vector<std::string> relayed_patterns(const Config& config) {
  std::vector<std::string> patterns;
  for (const SourceConfig& source : config.sources) {
    if (has_relay_key(source.lines)) patterns.push_back(source.subjects.empty() ? ">" : source.subjects.front());
  }
  for (const TargetConfig& target : config.targets) {
    if (!has_relay_key(target.lines)) continue;
    if (config.routes.empty()) patterns.emplace_back(">");
    for (const RouteConfig& route : config.routes) {
      if (std::ranges::count(route.targets, target.name) > 0)
        patterns.insert(patterns.end(), route.subjects.begin(), route.subjects.end());
    }
  }
  return patterns;
}

class SubjectMonitor final : public SubjectWatch {
 public:
  SubjectMonitor(const Config& config, FileSystem& state, Result<StateCipher> cipher, const Clock& clock)
      : rules_(expectations_of(config)),
        relayed_patterns_(relayed_patterns(config)),
        is_hub_(config.takes_custody),
        state_(state),
        cipher_(std::move(cipher)),
        clock_(clock) {
    for (const SourceConfig& source : config.sources) {
      sources_[crc32c(as_bytes(source.name))] = {
          .name = source.name, .relays = has_relay_key(source.lines), .reads_files = source.files != nullptr};
    }
    if (const auto file = read_file(state_, kSubjectsFile, kMostSubjectsFileBytes); file && cipher_)
      list_.decode(cipher_->open(*file).value_or(Bytes()), wall_);
    if (list_.all().empty()) save_at_ = began_;
    add_expected();
  }

  void observe(std::span<const Incoming> batch) override {
    if (batch.empty()) return;
    const std::uint32_t source = crc32c(as_bytes(batch.front().envelope.source));
    const std::lock_guard lock(mutex_);
    read_clocks();
    const auto known = sources_.find(source);
    const Listening& from = known == sources_.end() ? all_sources_ : known->second;
    for (const Incoming& message : batch) {
      if (message.copy_route) continue;
      const std::string& subject = message.envelope.subject;
      const std::optional<Provenance>& origin = message.envelope.provenance;
      const Nanoseconds time = origin ? note_relayed(*origin) : wall_;
      const bool is_repeat = message.verdict.kind == VerdictKind::duplicate, is_resent = origin && is_repeat;
      // U2. A power cut may have taken a resent record's first arrival from the list, so it counts if its time is sure.
      if (message.ignored || (is_resent && time != Nanoseconds(origin->accepted.wall_ns))) continue;
      if (from.reads_files && is_repeat && !list_.contains(subject)) continue;
      ListedSubject* entry = list_.find_or_add(origin ? std::string_view(origin->site) : "", subject);
      if (entry == nullptr || (is_resent && time <= entry->last)) continue;
      if (from.reads_files && is_file_read_again(message, *entry)) continue;
      entry->is_secret = (entry->is_secret && entry->count > 0) ||
                         (origin ? any_pattern_matches(relayed_patterns_, subject) : from.relays);
      if (entry->rule != nullptr && entry->count == 0 && !entry->was_retained) has_new_verdict_ = true;
      if (message.is_replay) {
        if (entry->count > 0 || std::exchange(entry->was_retained, true)) continue;
        entry->source = source;
        has_changed_ = true;
        continue;
      }
      if (!origin) {
        entry->last = std::min(entry->last, time);  // the clock may have been set back between two runs
        entry->heard_at = now_;
        entry->source = source;
      }
      if (time >= entry->last) set_silence(*entry, 0s, false);
      entry->note_message(time);
      has_changed_ = true;
    }
  }

  void note(const ApplianceStatus& status) override {
    const std::lock_guard lock(mutex_);
    const Nanoseconds before = std::exchange(noted_at_, read_clocks());
    if (rules_.empty()) return;
    bool all_listen = true;
    for (auto& [digest, source] : sources_) {
      const auto view =
          std::ranges::find(status.sources, source.name, [](const SourceView& one) { return one.status.name; });
      // U3. If the whole source is silent, its own alert has the cause.
      const bool listens = view != status.sources.end() && is_listening(status, *view) &&
                           std::ranges::count(status.silent_sources, source.name, &Alert::about) == 0;
      source.note(listens, before, now_);
      all_listen = all_listen && listens;
    }
    all_sources_.note(all_listen, before, now_);
    for (ListedSubject& entry : list_.watched()) {
      if (is_hub_ || !entry.site().empty()) {
        judge_by_sites(entry);
      } else {
        judge_by_source(entry, before);
      }
    }
  }

  void note_report(const std::string& site, const SiteReport& report) override {
    const std::lock_guard lock(mutex_);
    for (SiteTimeline& timeline : timelines_of(site)) timeline.note_report(report);
  }

  std::map<std::string, std::uint64_t> overdue_by_site() const override {
    std::map<std::string, std::uint64_t> overdue;
    const std::lock_guard lock(mutex_);
    for (const ListedSubject& entry : list_.watched()) overdue[std::string(entry.site())] += entry.is_overdue ? 1 : 0;
    for (const auto& [site, timelines] : sites_) overdue.try_emplace(site);
    return overdue;
  }

  std::vector<Alert> alerts() const override {
    const std::lock_guard lock(mutex_);
    return subject_alerts(list_);
  }

  void add_to_status(ApplianceStatus& status) override { status.input_alerts = alerts(); }

  void complete_status(ApplianceStatus& status) override {
    if (status.sources.empty()) return;
    note(status);
    add_to_status(status);
  }

  void add_page_section(Html& page, std::size_t most_bytes) const override { page += page_section(most_bytes); }

  Html page_section(std::size_t most_bytes) const override {
    const std::lock_guard lock(mutex_);
    return subjects_section(list_, clock_.wall().since_1970, most_bytes);
  }

  Result<Json> list(const Json& arguments) const override {
    const std::lock_guard lock(mutex_);
    return subjects_answer(list_, arguments["after"].text(), clock_.wall().since_1970);
  }

  Result<Json> forget(const Json& arguments) override {
    const std::string& typed = arguments["subject"].text();
    std::vector<std::string> patterns = patterns_of_typed(typed);
    patterns.push_back(typed);  // a subject may contain what looks like MQTT's wildcards
    std::optional<std::string_view> site;
    if (!arguments["site"].is_null()) site = arguments["site"].text();
    std::unique_lock lock(mutex_);
    const std::uint64_t removed = list_.remove(patterns, site);
    const auto is_of_site = [&](const ListedSubject& entry) { return entry.site() == site; };
    if (site && std::ranges::none_of(list_.watched(), is_of_site)) sites_.erase(std::string(*site));
    const std::size_t watched = list_.watched().size();
    add_expected();
    const bool is_expected = list_.watched().size() > watched;
    has_changed_ = has_changed_ || removed > 0;
    lock.unlock();
    if (removed == 0) return Error{ErrorKind::not_found, "no such subject is listed; see `holdfast subjects`"};
    // Not `io`, which would end the service.
    if (const auto saved = write(); !saved)
      return Error{ErrorKind::unavailable,
                   "cannot save the list of subjects, so a restart may undo this: " + saved.error().text};
    return Json(Json::Fields{{"changed", removed}, {"still_expected", is_expected}});
  }

  void tick() override {
    std::unique_lock lock(mutex_);
    const Nanoseconds now = clock_.monotonic();
    const bool is_due = now >= save_at_ || (has_new_verdict_ && now + kVerdictBurst >= verdict_debt_until_);
    lock.unlock();
    if (is_due) (void)write();
  }

  void save() override {
    std::unique_lock lock(mutex_);
    has_changed_ = has_changed_ || has_further_silence_;
    lock.unlock();
    (void)write();
  }

 private:
  struct Listening {
    std::string name;
    bool relays = false, reads_files = false;
    std::optional<Nanoseconds> since{};  // without an interruption

    void note(bool listens, Nanoseconds before, Nanoseconds now) {
      if (!listens || now - before > kLongestListeningStep) since.reset();
      if (listens && !since) since = now;
    }
  };

  void add_expected() {
    list_.add_expected();
    for (ListedSubject& entry : list_.watched()) {
      if (entry.count == 0 && !entry.was_retained) entry.is_secret = any_pattern_matches(relayed_patterns_, entry.name);
    }
  }

  // U2. Each start offers the kept files again.
  bool is_file_read_again(const Incoming& message, const ListedSubject& entry) const {
    const Nanoseconds written(message.envelope.origin.timestamp_ns);
    return message.verdict.kind != VerdictKind::accepted && entry.count > 0 &&
           (written <= entry.last || written > wall_);
  }

  // If the wall clock is stepped, the times that this run has read from it follow.
  Nanoseconds read_clocks() {
    const Nanoseconds offset = wall_ - now_;
    now_ = clock_.monotonic();
    wall_ = std::max(clock_.wall().since_1970, {});
    if (const Nanoseconds step = wall_ - now_ - offset; std::chrono::abs(step) >= kSmallestClockStep) {
      for (std::list<ListedSubject>* entries : list_.parts()) {
        for (ListedSubject& entry : *entries) entry.last += entry.heard_at ? step : 0s;
      }
    }
    return now_;
  }

  // One for each rule. Empty beyond the limit.
  std::span<SiteTimeline> timelines_of(const std::string& site) {
    if (const auto found = sites_.find(site); found != sites_.end()) return found->second;
    if (rules_.empty() || sites_.size() >= kMostListedSubjects) return {};
    std::vector<SiteTimeline>& timelines = sites_[site];
    for (const Expectation& rule : rules_) timelines.emplace_back(rule.every);
    return timelines;
  }

  // Returns when the site accepted the record. If that time cannot be right, the present stands in for it (U4).
  Nanoseconds note_relayed(const Provenance& origin) {
    const std::span<SiteTimeline> timelines = timelines_of(origin.site);
    const Nanoseconds arrived = timelines.empty() || origin.accepted.clock_trusted ? 0s : timelines[0].arrived_until();
    Nanoseconds time(origin.accepted.wall_ns);
    if (time > wall_ || time < std::max(arrived, kEarliestTrueTime)) time = wall_;
    for (SiteTimeline& timeline : timelines) timeline.note_record(origin.accepted.sequence, time);
    return time;
  }

  void set_silence(ListedSubject& entry, Nanoseconds silence, bool is_overdue) {
    // The further silence of an overdue subject is written only at a stop.
    has_further_silence_ = has_further_silence_ || silence != entry.silence;
    has_changed_ = has_changed_ || (!entry.is_overdue && silence != entry.silence) || is_overdue != entry.is_overdue;
    has_new_verdict_ = has_new_verdict_ || is_overdue != entry.is_overdue;
    entry.silence = silence;
    entry.is_overdue = is_overdue;
  }

  // U3.
  void judge_by_source(ListedSubject& entry, Nanoseconds before) {
    const auto own = sources_.find(entry.source);
    const std::optional<Nanoseconds>& since = (own == sources_.end() ? all_sources_ : own->second).since;
    if (!since) return;
    const Nanoseconds every = entry.rule->every;
    const Nanoseconds silence = entry.silence + now_ - std::max({before, *since, entry.heard_at.value_or(before)});
    set_silence(
        entry, silence,
        entry.is_overdue || std::min(silence, now_ - *since) >= every || silence >= kInterruptedSilenceFactor * every);
  }

  // U5. One that no site has sent yet is overdue once every site could have.
  void judge_by_sites(ListedSubject& entry) {
    const auto rule = static_cast<std::size_t>(entry.rule - rules_.data());
    const auto [first, end] =
        entry.site().empty() ? std::pair(sites_.begin(), sites_.end()) : sites_.equal_range(entry.site());
    std::optional<Nanoseconds> silence;
    for (auto site = first; site != end; ++site) {
      silence = site->second[rule].overdue_silence(entry.last, wall_);
      if (!silence) return;
    }
    if (silence) set_silence(entry, std::max(entry.silence, *silence), true);
  }

  // A save costs the flash as much as a dozen commits.
  Nanoseconds pause_after(Nanoseconds now) const {
    return rules_.empty() ? kSaveSubjectsEvery : std::clamp(now - began_, kFirstSubjectsSave, kSaveSubjectsEvery);
  }

  Result<void> write() {
    const std::lock_guard writing(write_mutex_);
    std::unique_lock lock(mutex_);
    if (!std::exchange(has_changed_, false)) return {};
    has_further_silence_ = false;
    Bytes file(kFrameHeaderSize);
    list_.encode(file);
    const Nanoseconds now = clock_.monotonic();
    save_at_ = now + pause_after(now);
    if (std::exchange(has_new_verdict_, false))
      verdict_debt_until_ =
          std::max(verdict_debt_until_, now) + kVerdictPausePerByte * static_cast<std::int64_t>(file.size());
    lock.unlock();
    if (cipher_) cipher_->seal(file);
    const Result<void> saved =
        cipher_ ? replace_file(state_, kSubjectsFile, file, FileSync::content_and_name) : cipher_.error();
    lock.lock();
    has_changed_ = has_changed_ || !saved;
    return saved;
  }

  const std::vector<Expectation> rules_;
  const std::vector<std::string> relayed_patterns_;
  const bool is_hub_;
  FileSystem& state_;
  const Result<StateCipher> cipher_;
  const Clock& clock_;
  const Nanoseconds began_ = clock_.monotonic();
  std::mutex write_mutex_;  // keeps saves in order; taken before mutex_

  mutable std::mutex mutex_;  // guards the rest
  SubjectList list_{rules_};
  std::map<std::uint32_t, Listening> sources_;  // by the digest of the name
  Listening all_sources_;                       // for a subject whose source is not known
  std::map<std::string, std::vector<SiteTimeline>, std::less<>> sites_;
  Nanoseconds now_ = began_, wall_ = clock_.wall().since_1970, noted_at_ = began_;
  Nanoseconds save_at_ = began_ + pause_after(began_), verdict_debt_until_{0};
  bool has_changed_ = false, has_new_verdict_ = false, has_further_silence_ = false;
};

Result<std::shared_ptr<Feature>> open_subjects(const FeatureContext& context) {
  Custody& custody = context.custody;
  if (!custody.state_files) return std::shared_ptr<Feature>();
  const auto watch = open_subject_watch(context.config, context.spool_files, *custody.state_files, context.key,
                                        system_clock(context.config.appliance.trust_clock));
  custody.observers.push_back(watch);
  return std::shared_ptr<Feature>(watch);
}

template <auto method>
Result<Json> on_subjects(const Premises& premises, const Json& arguments) {
  if (auto* watch = find_feature<SubjectWatch>(premises.features)) return (watch->*method)(arguments);
  return Error{ErrorKind::unavailable, "there is no list of subjects; check the state directory's permissions"};
}

constexpr Command kSubjectCommands[] = {
    {"subjects list", CommandEffect::reads, on_subjects<&SubjectWatch::list>},
    {"subjects forget", CommandEffect::changes, on_subjects<&SubjectWatch::forget>},
};

}  // namespace

std::shared_ptr<SubjectWatch> open_subject_watch(const Config& config, FileSystem& spool, FileSystem& state,
                                                 const SecretKey& key, const Clock& clock) {
  return std::make_shared<SubjectMonitor>(config, state, StateCipher::load(spool, key, "holdfast/1 subjects"), clock);
}

FeatureType subjects_feature() {
  return {.read = read_expectations, .validate = check_expectations, .open = open_subjects, .commands = [] {
            return std::span<const Command>(kSubjectCommands);
          }};
}

}  // namespace holdfast

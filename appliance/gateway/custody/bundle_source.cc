#include "appliance/gateway/custody/bundle_source.h"

#include <algorithm>
#include <atomic>
#include <utility>

#include "appliance/base/progress.h"
#include "appliance/service/status/spool_use.h"
#include "crypto/text.h"
#include "forwarder/encoding/record_order.h"
#include "forwarder/uplink/target_link.h"
#include "spool/record/copy_key.h"

namespace holdfast {
namespace {

constexpr const char* kBundleSourceName = "devices";
constexpr std::size_t kBundleSourceBatch = 4096;  // the bundles of many devices share a sync

constexpr std::size_t kMostCommitBytes = std::size_t{2} << 20;  // a commit copies its records twice
// Each quarantined record has its own sync, and an urgent record must wait for the commit before it.
constexpr std::size_t kQuarantinedPerCommit = 32;
constexpr Nanoseconds kMeasureSpaceEvery = std::chrono::milliseconds(500);
constexpr std::uint64_t kSpaceSteps = 32;  // a site can exceed its share by about one of them
// Eviction spares copies, so they may take only this part of the spool. The rest wait on their devices (K2).
constexpr std::uint64_t kSpoolPerCopies = 8;
// The copies of all refills have one share, so that they use up no site's. No site has this name.
constexpr const char* kShareOfCopies = "";

Outcome busy_hold(const char* detail) {
  return with_detail(hold_target(refusal_code(Refusal::gateway_busy).code), detail);
}

Outcome hold_for_declined(const Incoming& record) {
  if (record.verdict.taken()) return busy_hold("the gateway's spool cannot accept these records now");
  return with_detail(hold_lane(refusal_code(Refusal::gateway_busy).code),
                     "the gateway's quarantine is full; requeue or drop its records");
}

// C2, C3.
Incoming incoming_of(const AuthenticBundle& bundle, std::size_t place, std::size_t slot) {
  const DueRecord& record = bundle.content.records[place];
  Incoming incoming;
  incoming.envelope = record.envelope;
  incoming.envelope.provenance = Provenance{bundle.site(), record.first_accepted()};
  if (!record.shared_order.empty()) add_order_header(incoming.envelope);
  incoming.key = record.key;
  incoming.priority = record.priority;
  incoming.receipt = std::to_string(slot);
  if (record.refill == 0) return incoming;
  incoming.key = copy_key(record.refill, record.priority, record.sequence, record.key);
  incoming.priority = kPriorities - 1;
  incoming.copy_route = bundle.copy_routes.at(place);
  return incoming;
}

class BundleSource final : public Source {
 public:
  BundleSource(std::shared_ptr<BundleInbox> inbox, SpoolGate& gate) : inbox_(std::move(inbox)), gate_(gate) {}
  ~BundleSource() override { inbox_->close(); }

  Result<std::vector<Incoming>> pull(std::size_t max, Nanoseconds wait) override {
    if (inbox_->await(wait)) {
      if (const SpoolGate::Lease lease = gate_.try_enter()) inbox_->note_space(lease->spool->status());
    }
    std::vector<Incoming> records = inbox_->take(max);
    pulled_ += records.size();
    return records;
  }
  Result<void> acknowledge(std::span<const Incoming> committed) override {
    acknowledged_ += committed.size();
    inbox_->conclude(committed, true);
    return {};
  }
  bool decline(std::span<const Incoming> messages, std::string_view /*why*/) override {
    inbox_->conclude(messages, false);
    return true;
  }
  void pause(bool paused) override { inbox_->pause(paused); }
  void keep_alive() override {}  // the transports do that
  void interrupt() override { inbox_->interrupt(); }

  // The gateway reports the faults of its transports under their own codes.
  SourceStatus status() const override {
    SourceStatus status;
    status.name = kBundleSourceName;
    status.state = SourceState::flowing;
    status.pulled = pulled_;
    status.acknowledged = acknowledged_;
    return status;
  }

 private:
  const std::shared_ptr<BundleInbox> inbox_;
  SpoolGate& gate_;
  std::atomic<std::uint64_t> pulled_{0}, acknowledged_{0};
};

class BundleSourceFactory final : public SourceFactory {
 public:
  BundleSourceFactory(const GatewayConfig& config, std::shared_ptr<BundleInbox> inbox) : inbox_(std::move(inbox)) {
    if (config.nats) address_ = config.subject;
    if (config.listener) address_.append(address_.empty() ? "" : " and ").append(config.listener->address.text());
  }

  // The keys are those of [gateway], which has its own checks.
  void validate(const SourceConfig& /*source*/, std::span<const AppliedIdentity> /*identities*/,
                std::span<const SourceConfig> /*earlier*/, Findings& /*findings*/) const override {}
  void check_environment(const KeyLines& /*lines*/, Findings& /*findings*/) const override {}
  std::unique_ptr<Source> create(const SourceConfig& /*source*/, SpoolGate& gate) const override {
    return std::make_unique<BundleSource>(inbox_, gate);
  }
  SourceInput input() const override { return {"gateway"}; }
  std::string address() const override { return address_; }

 private:
  const std::shared_ptr<BundleInbox> inbox_;
  std::string address_;
};

}  // namespace

BundleSink::Interim BundleInbox::submit(const std::shared_ptr<const AuthenticBundle>& bundle, Done done) {
  const std::vector<DueRecord>& records = bundle->content.records;
  const std::size_t count = records.size();
  const auto job =
      std::make_shared<Job>(Job{bundle, bundle->device.site, std::move(done), std::vector<Outcome>(count), 0, count});
  if (balance_ != nullptr) {
    balance_->note_bundle(*bundle);
    job->fingerprint = bundle->device.key.fingerprint();
    job->stored_site = bundle->site();
  }
  const bool is_alarm = std::ranges::all_of(records, [](const DueRecord& record) { return is_urgent(record); });
  std::unique_lock lock(mutex_);
  if (count == 0) {
    finished_.push_back(job);
  } else {
    waiting_.insert(is_alarm ? waiting_.begin() + static_cast<std::ptrdiff_t>(urgent_++) : waiting_.end(), job);
    hold_waiting();
    changed_.notify_one();
  }
  answer_finished(lock);
  return [weak = std::weak_ptr(job), count]() -> std::optional<std::vector<Outcome>> {
    if (weak.expired()) return std::nullopt;
    return std::vector<Outcome>(count, busy_hold("the gateway's spool responds slowly; check its disk"));
  };
}

std::optional<Outcome> BundleInbox::general_hold() const {
  if (is_closed_) return busy_hold("the gateway is stopping");
  if (is_paused_) return busy_hold("the gateway's spool is full; restore its delivery, or give it more space");
  return std::nullopt;
}

std::optional<Outcome> BundleInbox::site_hold(const EnrolledDevice& device) const {
  if (auto hold = general_hold()) return hold;
  if (!shares_.is_over(device.site)) return std::nullopt;
  return busy_hold("this site has used its share of the gateway's spool; restore its delivery, or give it more space");
}

std::optional<Outcome> BundleInbox::hold_for(const EnrolledDevice& device, std::string_view subject) const {
  if (!device.may_send(subject)) return device.forbidden_subject();
  const std::lock_guard lock(mutex_);
  return site_hold(device);
}

std::optional<Outcome> BundleInbox::outage_for(const EnrolledDevice& device) const {
  const std::lock_guard lock(mutex_);
  // A device sends no urgent record until its probe has passed.
  return shares_.has_reserve(device.site, step_) ? general_hold() : site_hold(device);
}

std::optional<Outcome> BundleInbox::admit(const EnrolledDevice& device, const DueRecord& record) {
  if (!device.may_send(record.envelope.subject)) return device.forbidden_subject();
  std::optional<Outcome> hold = site_hold(device);
  // On the device, copies have lanes of their own, so its new records go on.
  if (!hold && record.refill != 0 && !has_space_for_copy())
    return with_detail(hold_lane(refusal_code(Refusal::gateway_busy).code),
                       "refills have used their share of the gateway's spool; they go on as its targets catch up");
  if (!hold || !is_urgent(record) || record.refill != 0 || general_hold()) return hold;
  const std::size_t bytes = encoded_size(record.key, record.envelope);
  if (!shares_.has_reserve(device.site, step_, bytes)) return hold;
  shares_.use_reserve(device.site, bytes);
  return std::nullopt;
}

bool BundleInbox::has_space_for_copy() const {
  const std::uint64_t average = admitted_copies_.bytes / std::max<std::uint64_t>(admitted_copies_.records, 1);
  return !StoredAmount{queued_copies_, queued_copies_ * average}.reaches(most_copies_) &&
         !shares_.is_over(kShareOfCopies);
}

bool BundleInbox::is_ready() const {
  const std::lock_guard lock(mutex_);
  return !is_closed_ && !is_paused_;
}

void BundleInbox::set_limits(const SpoolLimits& limits) {
  const std::lock_guard lock(mutex_);
  limits_ = limits;
  measure_at_ = {};
}

std::optional<Alert> BundleInbox::alert() const {
  const std::lock_guard lock(mutex_);
  std::vector<std::string> sites = shares_.sites_over();
  std::erase(sites, kShareOfCopies);
  if (is_paused_ || sites.empty()) return std::nullopt;
  return site_over_share_alert(std::move(sites));
}

bool BundleInbox::await(Nanoseconds wait) {
  std::unique_lock lock(mutex_);
  changed_.wait_for(lock, shares_.is_counting() ? std::min(wait, kMeasureSpaceEvery) : wait,
                    [this] { return !waiting_.empty() || is_interrupted_; });
  is_interrupted_ = false;
  if (waiting_.empty() && !shares_.is_counting()) return false;
  // No copy may be held for a count that is out of date.
  if (!waiting_.empty() && waiting_.front()->bundle->content.origin.refill != 0) return true;
  return unmeasured_.reaches(step_) || Progress::now() >= measure_at_;
}

void BundleInbox::note_space(SpoolStatus spool) {
  const std::lock_guard lock(mutex_);
  ApplianceStatus status;
  status.spool = std::move(spool);
  status.max_bytes = limits_.max_bytes;
  status.max_records = limits_.max_records;
  status.min_free_bytes = limits_.min_free_bytes;
  const double fill = spool_fill(status);
  const std::uint64_t capacity = capacity_bytes(status);
  // One more byte makes up for the rounding.
  shares_.note_fill(fill, static_cast<double>(status.spool.disk_bytes + 1) >= fill * static_cast<double>(capacity));
  step_ = {limits_.max_records / kSpaceSteps + 1, capacity / kSpaceSteps + 1};
  // Rejected copies can stay for weeks. They are not counted apart, so the whole quarantine is left out.
  const std::uint64_t copies = status.spool.totals.copies.held();
  queued_copies_ = copies - std::min(copies, status.spool.quarantined);
  most_copies_ = {limits_.max_records / kSpoolPerCopies + 1, capacity / kSpoolPerCopies + 1};
  unmeasured_ = {};
  measure_at_ = Progress::now() + kMeasureSpaceEvery;
}

std::vector<Incoming> BundleInbox::take(std::size_t most) {
  std::unique_lock lock(mutex_);
  taken_.clear();
  most = std::min(most, next_commit_.value_or(most));
  std::vector<Incoming> batch;
  for (std::size_t bytes = 0; !waiting_.empty() && batch.size() < most;) {
    const Slot slot{waiting_.front(), waiting_.front()->next};
    const std::shared_ptr<const AuthenticBundle> owner = slot.job->bundle;
    const AuthenticBundle& bundle = *owner;
    const DueRecord& record = bundle.content.records[slot.index];
    // A large record is committed alone, so that no other fails if the spool has no space for it.
    if (!batch.empty() && (unmeasured_.reaches(step_) || bytes + record.envelope.payload.size() > kMostCommitBytes))
      break;
    if (++slot.job->next == bundle.content.records.size()) {
      slot.job->bundle.reset();  // frees a record that came in parts before the spool makes its own copy
      waiting_.pop_front();
      if (urgent_ > 0) --urgent_;
    }
    if (!bundle.wants(slot.index)) {
      set_outcome(slot, accepted());
      continue;
    }
    if (std::optional<Outcome> hold = admit(bundle.device, record)) {
      set_outcome(slot, *std::move(hold));
      continue;
    }
    Incoming incoming = incoming_of(bundle, slot.index, taken_.size());
    const std::size_t size = encoded_size(incoming.key, incoming.envelope);
    bytes += size;
    unmeasured_.add(size);
    if (record.refill != 0) {
      ++queued_copies_;
      admitted_copies_.add(size);
    }
    batch.push_back(std::move(incoming));
    taken_.push_back(slot);
  }
  answer_finished(lock);
  return batch;
}

// `slots` are those of `records`, or none. A bundle's records follow each other.
void BundleInbox::add_marks(std::span<const Incoming> records, std::span<const Slot> slots) {
  for (std::size_t first = 0, end = 0; first < slots.size(); first = end) {
    Job& job = *slots[first].job;
    std::uint64_t added = 0;
    for (; end < slots.size() && slots[end].job.get() == &job; ++end) {
      const bool is_new = records[end].verdict.sequence != 0;
      job.outcomes[slots[end].index].is_repeat_at_hub = !is_new;
      added += is_new ? 1U : 0U;
    }
    if (records[first].copy_route) continue;  // the balance leaves copies out
    const std::optional<HubMark> mark = balance_->note_commit(job.fingerprint, job.stored_site, added);
    for (const Slot& slot : slots.subspan(first, end - first)) job.outcomes[slot.index].mark = mark;
  }
}

// C1: a resend and a quarantined record are in custody too.
void BundleInbox::conclude(std::span<const Incoming> records, bool are_durable) {
  const bool has_marks = are_durable && balance_ != nullptr;
  if (has_marks) balance_->note_position();
  std::unique_lock lock(mutex_);
  std::vector<Slot> slots;
  slots.reserve(has_marks ? records.size() : 0);
  std::size_t quarantined = 0;
  for (const Incoming& record : records) {
    if (record.verdict.kind == VerdictKind::refused || record.verdict.kind == VerdictKind::conflict) ++quarantined;
    const Slot slot = std::exchange(taken_.at(parse_decimal<std::size_t>(record.receipt).value_or(taken_.size())), {});
    CHECK(slot.job != nullptr);
    if (are_durable && record.verdict.sequence != 0)
      shares_.note_stored(record.copy_route ? kShareOfCopies : slot.job->site,
                          encoded_size(record.key, record.envelope));
    set_outcome(slot, are_durable ? accepted() : hold_for_declined(record));
    if (has_marks) slots.push_back(slot);
  }
  add_marks(records, slots);
  next_commit_ = quarantined == 0 ? std::nullopt : std::optional(records.size() * kQuarantinedPerCommit / quarantined);
  answer_finished(lock);
}

void BundleInbox::pause(bool paused) {
  std::unique_lock lock(mutex_);
  is_paused_ = paused;
  hold_waiting();
  answer_finished(lock);
}

void BundleInbox::close() {
  std::unique_lock lock(mutex_);
  is_closed_ = true;
  for (const Slot& slot : std::exchange(taken_, {})) {
    if (slot.job) set_outcome(slot, busy_hold("the gateway's spool has failed; check its disk"));
  }
  hold_waiting();
  answer_finished(lock);
}

void BundleInbox::interrupt() {
  const std::lock_guard lock(mutex_);
  is_interrupted_ = true;
  changed_.notify_one();
}

void BundleInbox::set_outcome(const Slot& slot, Outcome outcome) {
  slot.job->outcomes[slot.index] = std::move(outcome);
  if (--slot.job->open == 0) finished_.push_back(slot.job);
}

void BundleInbox::hold_waiting() {
  const std::optional<Outcome> hold = general_hold();
  if (!hold) return;
  urgent_ = 0;
  for (const auto& job : std::exchange(waiting_, {})) {
    while (job->next < job->outcomes.size()) set_outcome({job, job->next++}, *hold);
  }
}

void BundleInbox::answer_finished(std::unique_lock<std::mutex>& lock) {
  const auto jobs = std::exchange(finished_, {});
  lock.unlock();
  for (const auto& job : jobs) job->done(std::move(job->outcomes));
}

SourceConfig bundle_source_config(const GatewayConfig& config, std::shared_ptr<BundleInbox> inbox) {
  static const SourceType kType{"gateway", nullptr, {}};
  SourceConfig source;
  source.name = source.id = kBundleSourceName;
  source.lines = config.lines;
  source.type = &kType;
  // Over NATS it is a listener too, without a port: nothing waits at it (S1).
  source.listen = config.listener ? config.listener->address : ListenAddress();
  source.batch = kBundleSourceBatch;
  source.factory = std::make_shared<BundleSourceFactory>(config, std::move(inbox));
  return source;
}

BundleStore::BundleStore(Spool& spool, const Router& router, const SpoolLimits& limits, HubBalance* balance,
                         IntakeObservers observers)
    : inbox_(std::make_shared<BundleInbox>(limits, balance)), source_(std::make_unique<BundleSource>(inbox_, gate_)) {
  auto rules = std::make_shared<IntakeRules>();
  rules->site = spool.site();
  rules->observers = std::move(observers);
  rules->batch = kBundleSourceBatch;
  rules->max_record_bytes = limits.max_record_bytes;
  gate_.open({&spool, &router, std::move(rules)});
}

std::vector<Outcome> BundleStore::store(const std::shared_ptr<const AuthenticBundle>& bundle) {
  std::optional<std::vector<Outcome>> outcomes;
  inbox_->pause(false);  // the next step asks the spool
  (void)inbox_->submit(bundle, [&outcomes](std::vector<Outcome> all) { outcomes = std::move(all); });
  while (!outcomes) {
    const auto round = intake_.step(Progress::now(), Nanoseconds(0));
    if (round) continue;
    health_ = round.error();
    inbox_->close();
  }
  return *std::move(outcomes);
}

}  // namespace holdfast

#include "appliance/gateway/gateway.h"

#include <pthread.h>

#include <algorithm>
#include <utility>

#include "appliance/base/alert_texts.h"
#include "appliance/gateway/fleet_notes.h"
#include "crypto/text.h"
#include "forwarder/bundle/receipt.h"
#include "forwarder/bundle/refusal.h"
#include "forwarder/bundle/reply.h"

namespace holdfast {
namespace {

constexpr std::size_t kReceivedBookkeeping = 512;  // its entries in the queue and in the request server
constexpr Nanoseconds kOpenBound = std::chrono::minutes(1);
constexpr Nanoseconds kFinishBundlesLimit = std::chrono::seconds(5);

// A smaller attempt costs about as much as a probe, and its receipt names the cause to devices of any version.
constexpr std::size_t kCostlyAttemptBytes = 1024;

// In each period a code is logged once for each device, and for so many devices.
constexpr Nanoseconds kRefusalLogPeriod = std::chrono::minutes(1);
constexpr std::size_t kMostLoggedDevices = 10;
constexpr std::size_t kMostRecentEnrolled = 20, kMostRecentUnknown = 5;

// Its body. Empty unless the bundle asks for the time, and the gateway knows it.
std::optional<Bytes> time_answer_to(const AuthenticBundle& bundle, const Clock& clock, bool is_busy) {
  const std::optional<DeviceHealth>& health = bundle.content.origin.health;
  if (!bundle.content.records.empty() || !health || !health->asks_time) return std::nullopt;
  const WallTime now = clock.wall();
  if (!now.trusted) return std::nullopt;
  return encode_time_answer({bundle.digest, now.since_1970, is_busy});
}

}  // namespace

RefusalLog::RefusalLog(Log& log) : log_(log) {
  for (const Code& code : bundle_codes()) {
    if (!std::string_view(code.code).starts_with("receipt_")) tallies_.try_emplace(code.code);
  }
}

std::optional<std::uint64_t> RefusalLog::admit(Tally& tally, RecentRefusal refusal) {
  const Nanoseconds now = Progress::now();
  const KeyId device = refusal.device.value_or(KeyId{});
  const std::uint64_t count = refusal.count;
  std::vector<Recent>& list = refusal.site.empty() ? unknown_ : enrolled_;
  const auto earlier = std::ranges::find_if(list, [&](const Recent& one) {
    return one.refusal.device == refusal.device && one.refusal.code == refusal.code;
  });
  if (earlier != list.end()) {
    refusal.count += earlier->refusal.count;
    list.erase(earlier);
  } else if (list.size() == (refusal.site.empty() ? kMostRecentUnknown : kMostRecentEnrolled)) {
    list.erase(list.begin());
  }
  list.push_back({std::move(refusal), now});

  tally.count += count;
  if (now >= tally.period_ends) {
    tally.period_ends = now + kRefusalLogPeriod;
    tally.logged.clear();
  }
  if (tally.logged.size() < kMostLoggedDevices && tally.logged.insert(device).second)
    return std::exchange(tally.unlogged, 0);
  tally.unlogged += count;
  return std::nullopt;
}

void RefusalLog::note_rejected(Reason reason, const KeyId& device, const std::string& site, std::uint64_t records) {
  const std::string_view code = reason_text(reason);
  std::unique_lock lock(mutex_);
  const auto unlogged = admit(rejections_[code], {code, true, device, site, "", records});
  lock.unlock();
  if (!unlogged) return;
  log_.warning(
      "a target rejected a device's records",
      {{"reason", OwnWords{code}}, {"site", ConfigName{site}}, {"records", records}, {"not_logged", *unlogged}});
}

std::vector<RecentRefusal> RefusalLog::recent() const {
  const std::lock_guard lock(mutex_);
  const Nanoseconds now = Progress::now();
  std::vector<RecentRefusal> all;
  all.reserve(enrolled_.size() + unknown_.size());
  for (const std::vector<Recent>* list : {&enrolled_, &unknown_}) {
    for (auto one = list->rbegin(); one != list->rend(); ++one) all.emplace_back(one->refusal).age = now - one->at;
  }
  return all;
}

void RefusalLog::note(const char* code, const std::optional<KeyId>& device, const std::string& site,
                      const std::string& claimed_site, std::string_view why) {
  std::unique_lock lock(mutex_);
  const auto unlogged = admit(tallies_[code], {code, false, device, site, std::string(why), 1});
  lock.unlock();
  if (!unlogged) return;
  const std::string key = device ? to_hex(*device) : "";
  log_.warning("refused a device's records", {{"code", OwnWords{code}},
                                              {"site", ConfigName{site}},
                                              {"bundle_site", ConfigName{claimed_site}},
                                              {"key", OwnWords{key}},
                                              {"why", OwnWords{why.empty() ? code_text(code) : why}},
                                              {"not_logged", *unlogged}});
}

RefusalCounts RefusalLog::counts() const {
  RefusalCounts counts;
  const std::lock_guard lock(mutex_);
  for (const auto& [code, tally] : tallies_) counts.emplace(code, tally.count);
  return counts;
}

void ProbeRefusals::note(const AuthenticBundle& bundle, std::span<const Outcome> outcomes) {
  if (std::ranges::count(outcomes, OutcomeKind::hold_target, &Outcome::kind) == 0) return;
  std::size_t bytes = 0;
  for (const DueRecord& record : bundle.content.records) bytes += record.envelope.payload.size();
  const std::lock_guard lock(mutex_);
  if (bytes >= kCostlyAttemptBytes) held_[bundle.channel.device()] = {};
}

bool ProbeRefusals::refuses(const KeyId& device, const std::optional<Outcome>& outage) {
  const std::lock_guard lock(mutex_);
  const auto found = held_.find(device);
  if (found == held_.end()) return false;
  if (outage && found->second.empty()) found->second = outage->state;
  if (outage && found->second == outage->state) return true;
  held_.erase(found);
  return false;
}

Gateway::Gateway(const GatewayConfig& config, const Authenticator& authenticator, std::shared_ptr<BundleSink> sink,
                 FleetService& fleet, Log& log, RefillCustody custody)
    : authenticator_(authenticator),
      fleet_config_(config.fleet),
      clock_(system_clock(config.appliance.trust_clock)),
      certificate_(config.listener ? config.listener->tls_cert : "", config.listener ? config.listener->tls_key : ""),
      refusals_(log),
      claims_(config.state_dir, authenticator, log),
      outbox_(config.state_dir, clock_),
      fleet_(fleet),
      requests_(
          config, sender_check(), readiness_, uploads_,
          [this](std::uint64_t request, ByteView message) { receive(request, message); }, log),
      refills_(
          config, fleet, [this] { return stored_fleet_view(); }, std::move(custody)),
      sink_(std::move(sink)),
      parts_(config, authenticator, part_queue_, *sink_, part_hooks()),
      opener_([this] { open_bundles(); }) {
  (void)::pthread_setname_np(opener_.native_handle(), "open bundles");
  readiness_.test_targets_with([this] { return !stopping_ && sink_->is_ready(); });
}

Gateway::~Gateway() {
  readiness_.test_targets_with(nullptr);
  stopping_ = true;
  queue_.close();
  opener_.join();
}

bool Gateway::stop() {
  stopping_ = true;
  return requests_.finish_requests(kFinishBundlesLimit);
}

void Gateway::refuse(std::uint64_t request, RefusedBundle refused) {
  refusals_.note(refusal_code(refused.refusal).code, refused.device, refused.site, refused.claimed_site, refused.why);
  if (refused.refusal == Refusal::gateway_busy) uploads_->is_short = true;
  if (refused.device) readiness_.note_failure(*refused.device);
  note_refused(fleet_, authenticator_, refused);
  requests_.reply(request, std::move(refused.reply));
}

SenderCheck Gateway::sender_check() {
  return {[this](const KeyId& device) { return authenticator_.devices()->find(device) != nullptr; },
          [this](const KeyId& device) { refusals_.note(refusal_code(Refusal::device_unknown).code, device, ""); }};
}

void Gateway::receive(std::uint64_t request, ByteView message) {
  if (stopping_) return requests_.reply(request, clear_refusal(Refusal::gateway_busy));
  if (is_claim(message)) return requests_.reply(request, clear_refusal(claims_.receive(message)));
  auto screened = authenticator_.screen(message);
  if (auto* refused = std::get_if<RefusedBundle>(&screened)) return refuse(request, std::move(*refused));
  const KeyId device = std::get<KeyId>(screened);
  auto memory = std::make_shared<MemoryBudget::Lease>(memory_, device);
  if (!memory->resize(message.size() + kReceivedBookkeeping))
    return refuse(request, {Refusal::gateway_busy, false, clear_refusal(Refusal::gateway_busy), device, ""});
  BundleQueue& queue = is_offer_or_part(message) ? part_queue_ : queue_;
  queue.add({request, device, Bytes(message.begin(), message.end()), std::move(memory)});
}

void Gateway::open_bundles() {
  while (auto received = queue_.take()) {
    opening_.begin(kOpenBound);
    open(*std::move(received));
    opening_.end();
  }
}

void Gateway::open(ReceivedBundle received) {
  const std::uint64_t request = received.request;
  OpenedBundle opened = authenticator_.open(received.message, received.memory->limit(), Copies::taken);
  if (auto* refused = std::get_if<RefusedBundle>(&opened)) return refuse(request, std::move(*refused));
  const std::shared_ptr<const AuthenticBundle> bundle = std::get<std::shared_ptr<AuthenticBundle>>(opened);
  note_arrived(fleet_, *bundle);
  const std::optional<DeviceHealth>& report = bundle->content.origin.health;
  // The outbox needs a date too.
  const bool needs_date = report && report->takes_messages && clock_.wall().since_1970 < kEarliestTrueTime;
  if (needs_date || (report && report->asks_time)) was_asked_time_ = !clock_.wall().trusted;
  if (reports_empty_backlog(*bundle)) parts_.note_empty_backlog(received.device);
  key_sites_.note(*bundle, *authenticator_.devices(), Progress::now());
  if (!received.memory->resize(bundle->bytes))
    return refuse(request, {Refusal::gateway_busy, true, bundle->refusal(Refusal::gateway_busy), received.device,
                            bundle->device.site});
  if (report && report->takes_messages)
    ask_outbox(*std::get<std::shared_ptr<AuthenticBundle>>(opened), *received.memory);
  if (bundle->content.records.empty() && probes_.refuses(received.device, sink_->outage_for(bundle->device))) {
    const std::optional<Bytes> time = time_answer_to(*bundle, clock_, true);
    return requests_.reply(request,
                           time ? seal_reply(bundle->channel, MessageKind::time_answer, *time, bundle->outbox_answer)
                                : bundle->refusal(Refusal::gateway_busy));
  }
  if (const auto refusal = refills_.admit(*std::get<std::shared_ptr<AuthenticBundle>>(opened)))
    return requests_.reply(request, bundle->refusal(*refusal));
  ++bundles_;
  bundle_bytes_ += received.message.size();
  records_ += bundle->content.records.size();
  // The sink keeps the function, and so the lease, for as long as it needs the bundle.
  auto done = [this, request, bundle, memory = std::move(received.memory)](std::vector<Outcome> outcomes) {
    complete(request, *bundle, std::move(outcomes));
  };
  requests_.set_early_reply(request, [bundle, interim = sink_->submit(bundle, std::move(done))] {
    auto outcomes = interim();
    return outcomes ? bundle->receipt(*std::move(outcomes)) : Bytes();
  });
}

// Only an empty bundle gets messages, so that they never delay the receipt of records.
void Gateway::ask_outbox(AuthenticBundle& bundle, MemoryBudget::Lease& memory) {
  DownlinkRequest request = bundle.content.origin.downlink;
  if (!bundle.content.records.empty() || !memory.resize(bundle.bytes + request.bytes)) request.bytes = 0;
  bundle.outbox_answer = outbox_.answer(bundle.device.site, request);
  (void)memory.resize(bundle.bytes + bundle.outbox_answer.size());
}

void Gateway::complete(std::uint64_t request, const AuthenticBundle& bundle, std::vector<Outcome> outcomes) {
  for (const char* code : {kSubjectForbidden, kGatewayNoRoute}) {
    const auto has_code = [code](const Outcome& outcome) {
      return outcome.kind == OutcomeKind::hold_lane && std::string_view(outcome.state) == code;
    };
    if (std::ranges::any_of(outcomes, has_code)) refusals_.note(code, bundle.channel.device(), bundle.device.site);
  }
  probes_.note(bundle, outcomes);
  if (!std::ranges::all_of(outcomes, is_verdict)) readiness_.note_failure(bundle.channel.device());
  std::map<Reason, std::uint64_t> rejected;
  for (const Outcome& outcome : outcomes) {
    if (outcome.kind == OutcomeKind::rejected) ++rejected[outcome.reason];
  }
  for (const auto& [reason, records] : rejected)
    refusals_.note_rejected(reason, bundle.channel.device(), bundle.device.site, records);
  note_concluded(fleet_, bundle, outcomes);
  refills_.note_outcomes(bundle, outcomes);
  const std::optional<Bytes> time = time_answer_to(bundle, clock_, false);
  const MessageKind kind = time ? MessageKind::time_answer : MessageKind::receipt;
  Bytes body = time ? *time : encode_receipt({bundle.digest, std::nullopt, std::move(outcomes)});
  auto reply = [this, request, kind, channel = bundle.channel, body = std::move(body),
                outbox = bundle.outbox_answer](const std::optional<RefillAnswer>& refill) {
    requests_.reply(request, seal_reply(channel, kind, body, outbox, refill));
  };
  refills_.answer(bundle, std::move(reply));
}

PartService::Hooks Gateway::part_hooks() {
  PartService::Hooks hooks;
  hooks.reply = [this](std::uint64_t request, Bytes reply) { requests_.reply(request, std::move(reply)); };
  hooks.refuse = [this](std::uint64_t request, RefusedBundle refused) { refuse(request, std::move(refused)); };
  hooks.opened = [this](const AuthenticBundle& sender, std::size_t bytes) {
    bundle_bytes_ += bytes;
    note_arrived(fleet_, sender);
    key_sites_.note(sender, *authenticator_.devices(), Progress::now());
  };
  hooks.admit = [this](AuthenticBundle& sender) { return refills_.admit(sender); };
  hooks.joined = [this] { ++records_; };
  hooks.concluded = [this](const AuthenticBundle& sender, Outcome& outcome) {
    if (!is_verdict(outcome)) readiness_.note_failure(sender.channel.device());
    if (is_refused_on_arrival(outcome.state))
      refusals_.note(outcome.state, sender.channel.device(), sender.device.site, {}, outcome.detail);
    if (outcome.kind == OutcomeKind::rejected)
      refusals_.note_rejected(outcome.reason, sender.channel.device(), sender.device.site, 1);
    note_concluded(fleet_, sender, {&outcome, 1});
    refills_.note_outcomes(sender, {&outcome, 1});
  };
  return hooks;
}

bool Gateway::is_hung() const {
  return opening_.overdue(Progress::now());
}

GatewayStatus Gateway::status() const {
  GatewayStatus status;
  status.transports = requests_.states();
  status.requests = combined_state(status.transports);
  status.stopping = stopping_;
  status.uptime = Progress::now() - started_at_;
  const auto table = authenticator_.devices();
  status.devices = table->devices().size();
  status.bad_lines = table->bad_lines();
  status.bundles = bundles_;
  status.bundle_bytes = bundle_bytes_;
  status.records = records_;
  status.memory_bytes = memory_.used();
  status.refusals = refusals_.counts();
  status.site_refills = refills_.open_refills();

  std::vector<Alert>& alerts = status.alerts;
  for (const RequestServer::State& transport : status.transports) {
    if (!transport.error.empty())
      alerts.push_back(transport_alert(transport.alert, transport.error, transport.receiving));
  }
  for (const std::string& text : authenticator_.alerts()) alerts.push_back(unusable_file_alert(text));
  if (status.bad_lines > 0)
    alerts.push_back(bad_lines_alert(status.bad_lines, static_cast<std::uint64_t>(table->problems().front().line)));
  if (auto alert = certificate_.alert()) alerts.push_back(*std::move(alert));
  status.lacks_time = !clock_.wall().trusted;
  if (was_asked_time_ && status.lacks_time) alerts.push_back(untrusted_gateway_clock_alert());
  if (auto alert = claims_.alert()) alerts.push_back(*std::move(alert));
  std::set<std::string_view> sites;  // filled only if a message waits
  const auto is_enrolled = [&](std::string_view site) {
    if (sites.empty()) {
      for (const EnrolledDevice& device : table->devices()) sites.insert(device.site);
    }
    return sites.contains(site);
  };
  for (Alert& alert : outbox_.alerts(is_enrolled)) alerts.push_back(std::move(alert));
  for (Alert& alert : refills_.alerts()) alerts.push_back(std::move(alert));
  if (auto alert = parts_.alert()) alerts.push_back(*std::move(alert));
  for (Alert& alert : key_sites_.alerts(Progress::now())) alerts.push_back(std::move(alert));
  if (status.devices == 0) alerts.push_back(no_devices_alert());
  if (std::optional<Alert> alert = fleet_.alert())
    alerts.push_back(fleet_store_alert(*std::move(alert), status.transports));
  return status;
}

FleetView Gateway::stored_fleet_view() const {
  return fleet_.view(fleet_members(*authenticator_.devices(), fleet_config_));
}

FleetView Gateway::fleet_view() const {
  FleetView view = stored_fleet_view();
  refills_.add_to(view);
  outbox_.add_to(view);
  return view;
}

}  // namespace holdfast

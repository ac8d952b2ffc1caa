#include "appliance/service/deliveries.h"

#include <linux/rtnetlink.h>
#include <poll.h>
#include <pthread.h>
#include <sys/eventfd.h>
#include <sys/socket.h>

#include <array>
#include <cerrno>
#include <map>
#include <set>
#include <utility>

#include "appliance/base/progress.h"
#include "appliance/service/config/route_reach.h"
#include "appliance/service/screen/query_screen.h"
#include "appliance/service/status/device_report.h"
#include "forwarder/clients/pieces/piece_filter.h"
#include "forwarder/credentials/target_credentials.h"
#include "forwarder/delivery/backlog/link_gate.h"
#include "forwarder/encoding/record_order.h"
#include "forwarder/partial_report.h"
#include "forwarder/producer_request.h"
#include "forwarder/reading/present_times.h"
#include "forwarder/reporting_target.h"
#include "forwarder/settings/config_values.h"

namespace holdfast {
namespace {

// A target that is not sending checks its own uplinks.
constexpr Nanoseconds kIdleMonitorPause = std::chrono::seconds(30);

// Returns whether there were any. Their content is not needed, so an overflow is one more event.
bool discard_network_events(int socket) {
  bool any = false;
  for (char first = 0; ::recv(socket, &first, 1, MSG_DONTWAIT) > 0 || errno == ENOBUFS;) any = true;
  return any;
}

// No record expires sooner than the route that its subject takes now allows (R131).
std::function<Nanoseconds(const DueRecord&)> expiry_of_records(const Config& config, const Custody& custody) {
  std::map<RouteNumber, Nanoseconds> expiries;
  for (std::size_t place = 0; place < config.routes.size(); ++place) {
    if (const Nanoseconds expiry = config.routes[place].expire_after; expiry > Nanoseconds(0))
      expiries[custody.routes[place]] = expiry;
  }
  if (expiries.empty()) return [](const DueRecord&) { return Nanoseconds(0); };
  return [&router = custody.router, expiries = std::move(expiries)](const DueRecord& record) {
    const auto routed = router.route(record.envelope);
    const Routed* way = std::get_if<Routed>(&routed);
    const auto found = way == nullptr ? expiries.end() : expiries.find(way->route);
    return found == expiries.end() ? Nanoseconds(0) : found->second;
  };
}

// Which records are a relay's requests on their way to its API (D5). The settings of another device's source are not
// known, and a source that is not in the configuration may have been renamed.
std::function<bool(const Envelope&)> relayed_requests(const Config& config, const TargetConfig& target) {
  const bool to_api = target.traits().relays;
  if (!to_api && !target.traits().gateway) return {};
  std::set<std::string> others;
  for (const SourceConfig& source : config.sources) {
    if (!source.relays) others.insert(source.name);
  }
  const bool has_relay = others.size() < config.sources.size();
  return [to_api, has_relay, others = std::move(others)](const Envelope& envelope) {
    if (!envelope.origin.stream.empty()) return false;
    return envelope.provenance ? to_api : has_relay && !others.contains(envelope.source);
  };
}

// After a report with unread input, the hub accepts no earlier time (B4), such as the start of an unfinished file.
Nanoseconds wait_for_large_files(const Config& config) {
  constexpr Nanoseconds kUntilClaimsAreRead = std::chrono::seconds(3);
  const auto has_some = [](const SourceConfig& source) { return !large_files_of(source).empty(); };
  return std::ranges::any_of(config.sources, has_some) ? kUntilClaimsAreRead : Nanoseconds(0);
}

// A gateway claims the same name in both modes, so it continues its archive after a switch or a move of its state.
std::unique_ptr<Target> make_hub_target(TargetConfig target, const WriterName& writer) {
  if (auto renamed = target.factory->for_site(writer.text())) target.factory = std::move(renamed);
  return hold_pieces_unless_taken(make_target(target), *target.factory);
}

}  // namespace

NetworkWatch::NetworkWatch(std::function<void()> changed)
    : changed_(std::move(changed)),
      events_(::socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, NETLINK_ROUTE)),
      stop_(::eventfd(0, EFD_CLOEXEC)) {
  sockaddr_nl address{};
  address.nl_family = AF_NETLINK;
  address.nl_groups = RTMGRP_LINK | RTMGRP_IPV4_IFADDR | RTMGRP_IPV6_IFADDR | RTMGRP_IPV4_ROUTE | RTMGRP_IPV6_ROUTE;
  if (!events_ || !stop_ || ::bind(events_.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0)
    return;
  thread_ = std::thread([this] { run(); });
  (void)::pthread_setname_np(thread_.native_handle(), "network");
}

NetworkWatch::~NetworkWatch() {
  if (!thread_.joinable()) return;
  (void)::eventfd_write(stop_.get(), 1);
  thread_.join();
}

void NetworkWatch::run() const {
  constexpr auto kRepeatMilliseconds = static_cast<int>(LinkGate::kPollEvery / std::chrono::milliseconds(1));
  for (bool repeats = false;;) {
    std::array<pollfd, 2> watched{{{stop_.get(), POLLIN, 0}, {events_.get(), POLLIN, 0}}};
    // Further events wait for the repeat, so a burst costs one call a second.
    (void)::poll(watched.data(), repeats ? 1 : 2, repeats ? kRepeatMilliseconds : -1);
    if (watched[0].revents != 0) return;
    repeats = discard_network_events(events_.get());
    changed_();
  }
}

bool has_input_to_read(const SourceConfig& source) {
  return !source.listen && !source.is_from_hub();
}

ForwarderOptions forwarder_options(const Config& config, const Custody& custody, std::size_t place) {
  const TargetConfig& target = config.targets[place];
  ForwarderOptions forwarder{custody.targets[place], target.name, {}};
  forwarder.window.records = target.window;
  forwarder.window.bytes = target.window_bytes;
  forwarder.window.drain = target.order;
  forwarder.window.keep_order = target.keep_order;
  forwarder.window.judges_records = target.traits().judges_each_record;
  forwarder.window.gather = target.gather;
  forwarder.window.object_records = target.traits().records_per_object;
  if (target.has_fast_link) forwarder.window.least_in_flight = target.traits().records_at_once;
  forwarder.adapt_to_link = target.traits().uses_network;
  forwarder.fresh_share = target.fresh_share;
  forwarder.link = custody.uplinks->link_of(target.name);
  if (target.traits().gateway && target.traits().uses_network) forwarder.heartbeat = kHeartbeatEvery;
  if (custody.losses)
    forwarder.has_unreported_loss = std::bind_front(&LossStore::has_unreported, custody.losses.get(), target.name);
  if (custody.carry) forwarder.carried = custody.carry->records_of(target.name);
  forwarder.by_stick_only = forwarder.carried && !target.traits().uses_network;
  if (!custody.sent.empty()) forwarder.sent = custody.sent[place];
  if (custody.rejections) {
    forwarder.on_rejected = std::bind_front(&Rejections::note, custody.rejections.get(), forwarder.number);
    forwarder.past_rejections = std::bind_front(&Rejections::past, custody.rejections.get(), forwarder.number);
  }
  forwarder.expire_after = expiry_of_records(config, custody);
  forwarder.is_relayed_request = relayed_requests(config, target);
  const auto sends_pieces = [](const SourceConfig& source) { return source.sends_pieces; };
  if (target.required && std::ranges::any_of(config.sources, sends_pieces)) {
    forwarder.is_taken_over = [sources = config.sources, &spool = *custody.spool](const DueRecord& record,
                                                                                  const Outcome& outcome) {
      return ends_large_file(record) && source_takes_over_join(sources, spool, record.id(), outcome);
    };
  }
  forwarder.screen = [times = PresentTimes(config.sources, config.appliance.site), queries = QueryScreen(config),
                      is_required = target.required, keep_order = target.keep_order,
                      to_gateway = target.traits().gateway.has_value(),
                      gets_credentials = target.traits().gets_query_credentials](DueRecord& record) {
    if (!gets_credentials) remove_query_credentials(record.envelope);
    if (to_gateway && (keep_order || !record.shared_order.empty())) add_order_header(record.envelope);
    queries.remove_unwanted(record);
    const std::optional<Outcome> outcome = times.apply(record);
    return outcome || !is_required ? outcome : queries.hold(record.envelope);
  };
  forwarder.mask_words = [target](std::string& words, const Envelope& about) { mask_response(words, target, about); };
  if (target.traits().paces_backlog) {
    forwarder.count_pending = [&spool = *custody.spool, name = target.name] {
      const std::vector<TargetStatus> queues = spool.status().targets;
      const auto own = std::ranges::find(queues, name, &TargetStatus::name);
      return own == queues.end() ? std::uint64_t{0} : own->waiting_records;
    };
  }
  forwarder.times = custody.times;
  forwarder.clock_wait = config.appliance.clock_wait;
  if (const SourceConfig* hub = find_hub_source(config)) forwarder.downlink = hub->factory->downlink();
  forwarder.fetches_messages = target.takes_messages;
  if (custody.refills) forwarder.refills = custody.refills->of_target(target.name);
  return forwarder;
}

Deliveries::Deliveries(const Config& config, const Custody& custody, const DeliveriesOptions& options,
                       const EndOfLife& end)
    : config_(config),
      custody_(custody),
      unread_(options.unread),
      unread_wait_until_(Progress::now() + std::max(options.unread_wait, wait_for_large_files(config))) {
  Activity* const activity = options.activity;
  ConfigValues values = config_values(options.config_text);
  for (std::size_t place = 0; place < config.targets.size(); ++place) {
    const TargetConfig& target = config.targets[place];
    ForwarderOptions forwarder = forwarder_options(config, custody, place);
    forwarder.contact_at_start = options.contact_at_start;
    if (options.limits != nullptr) forwarder.window.limit = &options.limits->at(target.name);
    settings_.push_back(target.name + ' ' + values["target." + std::to_string(place)]);
    if (const auto before = options.before_reload.find(settings_.back()); before != options.before_reload.end())
      forwarder.before_reload = before->second;
    if (custody.reports) {
      forwarder.is_report_due = [this, &target] {
        return custody_.reports->is_due(target.name, health_for(target), custody_.times.get());
      };
    }
    if (target.traits().may_loop_back) forwarder.on_read = options.on_read_for_loop;
    if (activity != nullptr) forwarder.on_working = std::bind_front(&Activity::set_working, activity);
    auto made = config.takes_custody
                    ? make_hub_target(target, writers_.emplace_back(config.appliance.site, target.name))
                    : make_target(target);
    if (target.order == Drain::fifo) made->ignore_priorities();
    if (forwarder.carried) custody.carry->share_transfers(target.name, *made);
    const auto confirmed = [&custody, &target](const DeviceHealth& report) {
      if (custody.losses) custody.losses->confirm(target.name, report);
      if (custody.reports) custody.reports->note_reported(target.name, report);
    };
    const auto note_receipt = [&custody, &target](std::span<const Outcome> outcomes) {
      if (custody.reports) custody.reports->note_receipt(target.name, outcomes, ReportMemo::Path::link);
    };
    const auto prepare_report = [&custody] {
      if (custody.reports) custody.reports->sync_counts(system_clock().monotonic());
    };
    const TargetStorage storage{custody.spool.get(), forwarder.number, custody.state_files.get()};
    // A local target may need the hub's clock. Another gateway must not be asked for messages.
    const bool is_other_gateway = target.traits().gateway && !target.takes_messages;
    const auto downlink = is_other_gateway ? nullptr : forwarder.downlink;
    made->set_device({[this, &target] { return health_for(target); },
                      [&spool = *custody.spool] { return spool.next_sequence(); }, confirmed, storage, note_receipt,
                      downlink, prepare_report, forwarder.refills});
    auto* const reporting = dynamic_cast<ReportingTarget*>(made.get());
    if (reporting != nullptr && custody.reports && !custody.reports->scope_of(target.name).siblings.empty())
      reporting->set_sent_report([this, &target] { return health_for(target, true); });
    targets_.push_back(std::make_unique<TargetLoop>(std::move(made), *custody.spool, std::move(forwarder),
                                                    options.paused.contains(target.name), end, activity));
    if (!downlink || !target.takes_messages) continue;
    downlink_ = downlink;
    downlink_->on_wake([&loop = *targets_.back()] { loop.network_changed(); });
  }
  custody.spool->on_due([this, activity] {
    if (activity != nullptr) activity->note();
    for (const auto& target : targets_) target->records_are_due();
  });
  if (custody.refills) {
    custody.refills->on_work([this] {
      for (const auto& target : targets_) target->network_changed();
    });
  }
  if (custody.uplinks->empty()) return;
  const auto monitor = [&uplinks = *custody.uplinks] {
    uplinks.monitor();
    return StepPause(LinkGate::kPollEvery, kIdleMonitorPause);
  };
  monitor_ = std::make_unique<Worker>("uplinks", monitor, activity);
  network_watch_.emplace([this] {
    monitor_->wake();
    for (const auto& target : targets_) target->network_changed();
  });
}

void Deliveries::note_status(const ApplianceStatus& status) {
  const std::lock_guard lock(mutex_);
  status_ = status;
}

void Deliveries::note_unread(UnreadInput unread) {
  const std::lock_guard lock(mutex_);
  unread_ = std::move(unread);
  unread_changed_.notify_all();
}

// Runs on the target's thread, possibly before the constructor has returned. The backlog and the budget are read anew,
// because the next contact depends on what has arrived in the last second.
DeviceHealth Deliveries::health_for(const TargetConfig& target, bool with_siblings) const {
  // Before the backlog, which then includes whatever has been read.
  UnreadInput unread = [this] {
    std::unique_lock lock(mutex_);
    unread_changed_.wait_for(lock, unread_wait_until_ - Progress::now(), [this] { return !unread_.may_exist; });
    return unread_;
  }();
  ApplianceStatus status = idle_status(config_, custody_);
  status.sources = std::move(unread.blocked_sources);
  if (const std::lock_guard lock(mutex_); status_) {
    status.uptime = status_->uptime;
    status.sources = status_->sources;
    status.targets = status_->targets;
    status.earlier_alerts = status_->earlier_alerts;
    status.full_in = status_->full_in;
    status.config_changed = status_->config_changed;
  }
  const HubScope scope = custody_.reports ? custody_.reports->scope_of(target.name) : HubScope();
  for (TargetStatus& queue : status.spool.targets) {
    if (!with_siblings && std::ranges::count(scope.siblings, queue.name) > 0) {
      queue.settling_records = queue.waiting_records;
      status.large_files.erase(queue.name);
    }
  }
  DeviceHealth report =
      report_for_hub(*custody_.spool, std::move(status), target, config_.uplinks, ReportPath::network, scope);
  if (report.totals && unread.may_exist) note_undated_input(*report.totals);  // B4
  if (custody_.reports) custody_.reports->complete(target.name, report);
  return report;
}

StatusBySettings Deliveries::status_by_settings() const {
  StatusBySettings all;
  for (std::size_t place = 0; place < targets_.size(); ++place) all[settings_[place]] = targets_[place]->view().status;
  return all;
}

void Deliveries::stop() {
  if (custody_.refills) custody_.refills->on_work({});
  if (downlink_) downlink_->on_wake({});
  for (const auto& target : targets_) target->stop();
}

bool Deliveries::ended_by(Nanoseconds interrupt_at, Nanoseconds deadline) {
  for (const auto& target : targets_) {
    if (!target->ended_by(interrupt_at)) target->interrupt();
  }
  bool ended = true;
  for (const auto& target : targets_) ended = target->ended_by(deadline) && ended;
  if (!monitor_) return ended;
  monitor_->stop();
  return monitor_->ended_by(deadline) && ended;
}

}  // namespace holdfast

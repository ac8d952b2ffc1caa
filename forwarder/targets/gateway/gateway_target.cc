#include "forwarder/targets/gateway/gateway_target.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <utility>
#include <vector>

#include "forwarder/bundle/bundle.h"
#include "forwarder/bundle/receipt.h"
#include "forwarder/clients/http/last_record_gate.h"
#include "forwarder/former_site.h"
#include "forwarder/net/nats_url.h"
#include "forwarder/partial_report.h"
#include "forwarder/refill.h"
#include "forwarder/send_queue.h"
#include "forwarder/targets/gateway/http_gateway_link.h"
#include "forwarder/targets/gateway/nats_gateway_link.h"
#include "forwarder/targets/gateway/part_sender.h"
#include "spool/base/ascii.h"
#include "spool/record/subject.h"

namespace holdfast {
namespace {

constexpr auto kLongestTurnOfParts = std::chrono::seconds(15);  // bounds what it adds to a reading's delay

// A gateway would refuse the whole bundle because of such a record.
std::optional<Outcome> refuse_unbundled(const DueRecord& record) {
  if (bundled_size(record) > kMaxBundledRecordBytes && !SplitRecord::fits(record))
    return rejected(Reason::oversize, "the record is too large, or has too many headers, even to be sent in parts");
  if (!valid_subject(record.envelope.subject) || !is_printable_word(record.key, kMaxBundleBytes, ""))
    return rejected(Reason::unencodable, "a bundle cannot carry the record's subject or key");
  return std::nullopt;
}

// An NKey and a client certificate reveal no secret. A credentials file does if it holds a bearer token.
bool tls_protects_login(const GatewayTargetOptions& options) {
  if (const auto& http = options.http)
    return !http->proxy_login_file.empty() && in_lower_case(http->client.proxy).starts_with("https:");
  const NatsOptions& nats = options.nats;
  const auto endpoints = parse_nats_url(nats.url);
  const auto has_login = [](const NatsEndpoint& endpoint) { return !endpoint.login.empty(); };
  return !endpoints || std::ranges::any_of(*endpoints, has_login) || !nats.password_file.empty() ||
         !nats.token_file.empty() || !nats.creds_file.empty();
}

}  // namespace

class GatewayTarget::Exchange {
 public:
  Exchange(GatewayTarget& target, const Channel& channel)
      : target_(target),
        link_(*target.link_),
        planner_(target.planner_),
        choice_(target.choice_),
        schedule_(target.schedule_),
        channel_(channel),
        parts_(link_, channel, target.pacing_, target.open_transfers(), target.control(),
               target.options_.bundles.compress) {
    schedule_.begin_call();
    link_.set_probe([this] { return seal({}, false).message; });
  }
  ~Exchange() { link_.set_probe({}); }
  Exchange(const Exchange&) = delete;
  Exchange& operator=(const Exchange&) = delete;

  Result<void> deliver(std::span<const Delivery> window, const Report& to_caller) {
    const Report report = [&](std::size_t place, const Outcome& outcome) {
      last_records_.remove(place, outcome);
      to_caller(place, outcome);
    };
    enqueue(window, report);
    Result<void> result = run(report);
    for (const BundlePlanner::Entry& entry : take_unsent()) target_.note_unsent(entry.place);
    if (!result.ok()) note_cut();
    parts_.abandon();
    for (const PartSender::End& end : parts_.take_ended()) {
      if (end.unsent && end.ratio == 0) target_.note_unsent(end.place);
    }
    return result.ok() && schedule_.needs_closing_report() ? send_final_report() : result;
  }

  // The question for the time is a field of the health report.
  Result<void> probe() {
    const TimeListener* listener = target_.device_.health ? target_.time_listener_ : nullptr;
    if (listener == nullptr || !listener->wants_time()) return send_empty_bundle();
    asks_time_ = true;
    while (listener->wants_time()) {
      schedule_.make_due();
      HOLDFAST_TRY(send_empty_bundle());
    }
    return {};
  }

  Result<void> fetch(std::size_t bytes) {
    constexpr std::size_t kReplyOverhead = 1024;
    // The server limits replies too.
    const std::size_t most = link_.max_payload() - std::min(link_.max_payload(), kReplyOverhead);
    requested_bytes_ = link_.max_payload_is_known() ? std::min(bytes, most) : bytes;
    asks_time_ = target_.time_listener_ != nullptr && target_.time_listener_->wants_time();
    schedule_.make_due();
    HOLDFAST_TRY(send_empty_bundle());
    if (target_.receiver_ == nullptr || requested_bytes_ == bytes ||
        target_.receiver_->state().next_bytes <= requested_bytes_)
      return {};
    return Error{ErrorKind::unavailable,
                 "the next message exceeds the NATS server's max_payload; raise that, or cancel the message"};
  }

  // A report that had no space for all new marks proves no time, and the next contact may be a day later (B4).
  Result<void> complete_partial_report() {
    if (!schedule_.may_lack_marks()) return {};
    const SpoolTotals totals = target_.device_.health().totals.value_or(SpoolTotals());
    return omits_undated_input(totals) ? Result<void>() : send_final_report();
  }

  // The hub gives an abandoned refill a new attempt only after a report, and the next one may be a day away.
  Result<void> report_stopped_refill() {
    constexpr int kMostReports = 2;  // one gets the request again, and one says that it has ended
    for (int sent = 0; sent < kMostReports && std::exchange(has_stopped_refill_, false) && target_.device_.health;
         ++sent)
      HOLDFAST_TRY(send_final_report());
    return {};
  }

  Result<void> send_empty_bundle() {
    HOLDFAST_TRY(send({}, seal({}, true)));
    for (;;) {
      const auto responses = link_.receive([] {});
      if (!responses.ok()) return responses.error();
      if (responses->empty()) continue;
      const GatewayLink::Response& response = responses->front();
      const char* failure = conclude(response).failure;
      if (failure == nullptr) target_.gateway_hold_.reset();
      if (failure == nullptr) return {};
      // The gateway refuses probes for as long as that hold lasts.
      target_.hold_lasts_ = failure == refusal_code(Refusal::gateway_busy).code && !read_clear_refusal(response.reply);
      if (const Outcome* hold = target_.lasting_hold())
        return coded_error(ErrorKind::unavailable, hold->state, explanation(*hold));
      return coded_error(ErrorKind::unavailable, failure,
                         response.detail.empty() ? code_text(failure) : std::string_view(response.detail));
    }
  }

 private:
  struct Sealed {
    Bytes message;
    std::optional<Nanoseconds> health_at;  // if it carries a health report
    std::optional<DeviceHealth> health{};
    ReportSchedule::Need need = ReportSchedule::Need::none;
    DownlinkRequest downlink{};
  };
  struct SentBundle {
    BundlePlanner::Plan records;
    ShortDigest digest{};
    BundlePlanner::Load load;
    std::optional<Nanoseconds> health_at;
    std::size_t receipts_before = 0;  // for any bundle
    std::optional<DeviceHealth> health{};
    DownlinkRequest downlink{};
    Nanoseconds asked_at{0};  // by the boot clock
    Moment sent_at = std::chrono::steady_clock::now();
  };
  // What the records of a bundle have in common.
  struct Group {
    std::string site;
    RefillId refill = 0;
    bool operator==(const Group&) const = default;
  };
  struct Conclusion {
    BundlePlanner::Plan records;
    const char* failure = nullptr;  // the code of a hold; there are no outcomes then
    std::vector<Outcome> outcomes;
  };

  std::size_t max_bytes() const { return std::min(link_.max_payload(), kMaxMessageBytes); }

  Result<void> run(const Report& report) {
    for (;; grow(report)) {
      Result<void> sent = send_due(report);
      if (sent.ok() && in_flight_.empty() && parts_.is_idle()) return {};
      // Receipts that arrived before a failure still count.
      const auto responses = link_.receive([&] {
        if (!sent.ok() || !is_time_to_grow()) return;
        grow(report);
        sent = send_due(report, false);
      });
      if (!responses.ok()) {
        note_requests_unsent(report);
        return sent.ok() ? responses.error() : sent.error();
      }
      for (const GatewayLink::Response& response : *responses) take(response, report);
      if (!sent.ok()) return sent.error();
    }
  }

  void note_requests_unsent(const Report& report) {
    for (const GatewayLink::Response& response : link_.take_responses()) {
      if (!response.unsent) continue;
      if (parts_.awaits(response.request)) (void)parts_.take(response);
      report_transfers(report);
      for (const BundlePlanner::Entry& entry : conclude(response).records) target_.note_unsent(entry.place);
    }
  }

  bool is_time_to_grow() const { return std::chrono::steady_clock::now() - grown_at_ >= kGrowInterval; }
  void grow(const Report& report) {
    grown_at_ = std::chrono::steady_clock::now();
    enqueue(target_.grown(window_), report);
  }

  void enqueue(std::span<const Delivery> window, const Report& report) {
    const Nanoseconds now = system_clock().monotonic();
    for (std::size_t place = std::exchange(window_, window).size(); place < window.size(); ++place) {
      if (auto refusal = refuse_unbundled(*window[place].record)) {
        target_.note_unsent(place);
        report(place, *refusal);
      } else {
        route(place, now);
      }
    }
  }

  void route(std::size_t place, Nanoseconds now) {
    const DueRecord& record = *window_[place].record;
    if (bundled_size(record) > kMaxBundledRecordBytes) choice_.note_too_large_for_bundle(record);
    if (target_.goes_in_parts(stored_size(record)) && SplitRecord::fits(record)) return begin_transfer(place);
    last_records_.add(place, record, now);
    planner_.add(place, record, now, group_of(window_[place]));
  }

  // Bundles can overtake each other, so a subject's last record stays out while earlier ones are in others (D14).
  BundlePlanner::Plan next_plan(const Report& report) {
    const Nanoseconds now = system_clock().monotonic();
    const auto move_out = [&](BundlePlanner::Plan& from, BundlePlanner::Plan& to, bool if_it_joins) {
      last_records_.begin_request();
      std::erase_if(from, [&](const BundlePlanner::Entry& entry) {
        const bool moves = last_records_.join(entry.place, now) == if_it_joins;
        if (moves) to.push_back(entry);
        return moves;
      });
    };
    const auto is_returned = [&](const BundlePlanner::Entry& entry) {
      const std::optional<Outcome> outcome = last_records_.returned(entry.place);
      if (outcome) target_.note_unsent(entry.place);
      if (outcome) report(entry.place, *outcome);
      return outcome.has_value();
    };
    BundlePlanner::Plan plan;
    std::erase_if(kept_back_, is_returned);
    move_out(kept_back_, plan, true);
    planner_.shorten(plan, 0);
    while (plan.empty()) {
      plan = planner_.next(load_, max_bytes(), now, keeps_gathering());
      if (plan.empty()) break;
      std::erase_if(plan, is_returned);
      move_out(plan, kept_back_, false);
    }
    return plan;
  }

  BundlePlanner::Plan take_unsent() {
    planner_.shorten(kept_back_, 0);
    return planner_.clear();
  }

  void begin_transfer(std::size_t place) {
    last_records_.remove(place);
    const std::string& site = target_.options_.site;
    const DueRecord& record = *window_[place].record;
    parts_.add(place, record, {site, accepting_site(window_[place], site)});
    schedule_.note_transfer_began(record.sequence, system_clock().monotonic());
  }

  void report_outcome(std::size_t place, const Outcome& outcome, const Report& report) {
    if (is_accepted(outcome)) schedule_.note_delivered(window_[place].record->sequence, system_clock().monotonic());
    report(place, outcome);
  }

  // Only a cut that may have wasted much is a reason for smaller parts.
  void note_cut() {
    const bool wastes = parts_.has_parts_in_flight() || 2 * load_.sealed >= target_.pacing_.part_bytes();
    if (wastes && !std::exchange(was_cut_, true)) target_.pacing_.note_cut();
  }

  std::size_t group_of(const Delivery& delivery) {
    Group own{accepting_site(delivery, target_.options_.site), delivery.record->refill};
    const auto group = static_cast<std::size_t>(std::ranges::find(groups_, own) - groups_.begin());
    if (group == groups_.size()) groups_.push_back(std::move(own));
    return group;
  }
  const Group& group_of(const BundlePlanner::Plan& plan) const {
    return groups_[plan.empty() ? 0 : plan.front().group];
  }

  // A bundle occupies its connection until the gateway's targets have responded. If they are slow, a stream of small
  // bundles would queue up and leave no time for parts.
  bool keeps_gathering() const {
    if (!in_flight_.empty() && link_.is_busy()) return true;
    return !parts_.is_idle() && std::chrono::steady_clock::now() < parts_turn_ends_;
  }

  // Parts that have waited for a bundle's connection get it for as long.
  void give_parts_a_turn(const SentBundle& bundle) {
    if (parts_.is_idle() || !link_.is_busy()) return;
    const Moment now = std::chrono::steady_clock::now();
    const auto turn = std::min<Moment::duration>(now - bundle.sent_at, kLongestTurnOfParts);
    parts_turn_ends_ = std::max(parts_turn_ends_, now + turn);
  }

  // A send blocks while the link is full, so the window grows between bundles.
  Result<void> send_due(const Report& report, bool takes_responses = true) {
    for (;;) {
      if (is_time_to_grow()) {
        if (takes_responses) {
          for (const GatewayLink::Response& response : link_.take_responses()) take(response, report);
        }
        grow(report);
      }
      BundlePlanner::Plan plan = next_plan(report);
      if (!plan.empty()) {
        HOLDFAST_TRY(send_plan(std::move(plan), report));
        continue;
      }
      if (parts_.is_idle()) schedule_.note_no_transfers();
      if (target_.device_.health &&
          schedule_.take_report_between_parts(!in_flight_.empty(), system_clock().monotonic()))
        HOLDFAST_TRY(send({}, seal({}, true)));
      const Result<bool> sent = parts_.send_next();
      const bool any_ended = report_transfers(report);
      if (!sent.ok()) return sent.error();
      if (!*sent && !any_ended) return {};
    }
  }

  Result<void> send_plan(BundlePlanner::Plan plan, const Report& report) {
    const Sealed sealed = seal_within_limit(plan);
    if (plan.empty()) return {};
    const std::size_t place = plan.front().place, bytes = sealed.message.size();
    const DueRecord& record = *window_[place].record;
    const bool fits = bytes <= max_bytes();
    // It may have compressed worse than others of its size.
    const bool prefers_parts = plan.size() == 1 && !without_parts_.contains(place) &&
                               bytes > 2 * std::max(target_.pacing_.part_bytes(), kLargeRecordBytes) &&
                               target_.goes_in_parts(stored_size(record));
    if (fits && !(prefers_parts && SplitRecord::fits(record))) return send(std::move(plan), sealed);
    if (!fits) choice_.note_too_large_for_bundle(record);
    if (!without_parts_.contains(place) && SplitRecord::fits(record)) {
      begin_transfer(place);
      return {};
    }
    const auto known = without_parts_.find(place);
    target_.note_unsent(place);
    report(place, known != without_parts_.end() ? known->second : hold_lane(kRequestTooLarge));
    return {};
  }

  // Shortens the plan until its bundle fits, or only one record is left. Empties a plan that should be made again,
  // because its records compress far better than was guessed.
  Sealed seal_within_limit(BundlePlanner::Plan& plan) {
    for (;; planner_.shorten(plan, plan.size() / 2)) {
      Sealed sealed = seal(plan, true);
      const bool guessed = planner_.learn(plan, sealed.message.size());
      if (guessed && !planner_.empty() && sealed.message.size() < BundlePlanner::kPreferredBytes) {
        planner_.shorten(plan, 0);
        return {};
      }
      if (sealed.message.size() <= max_bytes()) return sealed;
      if (plan.size() == 1) return sealed.health_at ? seal(plan, false) : sealed;
    }
  }

  Sealed seal(const BundlePlanner::Plan& plan, bool may_add_health) {
    const GatewayTargetOptions& options = target_.options_;
    const DeviceContext& device = target_.device_;
    BundleOrigin origin{options.site, group_of(plan).site, {}, true, {}, group_of(plan).refill};
    Sealed sealed;
    const Nanoseconds now = system_clock().monotonic();
    if (may_add_health && device.health) sealed.need = schedule_.need_of(content_of(plan), now);
    if (sealed.need == ReportSchedule::Need::report) {
      if (device.prepare_report) device.prepare_report();
      origin.health = sealed.health = device.health();
    } else if (sealed.need == ReportSchedule::Need::if_backlog_grew) {
      if (DeviceHealth health = device.health(); schedule_.misses_backlog(health, uncounted_records(plan)))
        origin.health = sealed.health = std::move(health);
    }
    if (origin.health && target_.sent_report_) origin.health = target_.sent_report_();
    if (origin.health && sealed.need == ReportSchedule::Need::report) origin.health->asks_time = asks_time_;
    if (sealed.health) sealed.health_at = now;
    if (origin.health && device.refills) origin.health->refill = device.refills->report();
    if (origin.health && target_.receiver_ != nullptr)
      origin.downlink = sealed.downlink = {requested_bytes_, target_.receiver_->receipt()};
    std::vector<Delivery> records;
    records.reserve(plan.size());
    // The gateway derives the wire key again.
    for (const BundlePlanner::Entry& entry : plan) records.push_back({window_[entry.place].record, {}});
    sealed.message = seal_bundle(channel_, origin, records, options.bundles.compress, &sections_);
    return sealed;
  }

  ReportSchedule::Content content_of(const BundlePlanner::Plan& plan) const {
    using Content = ReportSchedule::Content;
    if (plan.empty()) return Content::empty;
    return planner_.empty() && kept_back_.empty() && parts_.is_idle() ? Content::last_records : Content::records;
  }

  // Those of the plan and in flight that the last report did not count. A trickle of them needs no report.
  std::uint64_t uncounted_records(const BundlePlanner::Plan& plan) const {
    const auto is_uncounted = [this](const BundlePlanner::Entry& entry) {
      return !schedule_.counts(window_[entry.place].record->sequence);
    };
    auto records = std::ranges::count_if(plan, is_uncounted);
    for (const auto& entry : in_flight_) records += std::ranges::count_if(entry.second.records, is_uncounted);
    return static_cast<std::uint64_t>(records);
  }

  // Otherwise the fleet view would show a rest of the backlog for as long as the device is idle. Only a broken link is
  // a failure.
  Result<void> send_final_report() {
    schedule_.make_due();
    const Result<void> sent = send_empty_bundle();
    return in_flight_.empty() ? Result<void>() : sent;
  }

  Result<void> send(BundlePlanner::Plan plan, const Sealed& sealed) {
    const Nanoseconds asked_at = system_clock().monotonic();
    const auto request = link_.send(sealed.message, std::ranges::any_of(plan, &BundlePlanner::Entry::urgent));
    if (!request.ok()) return request.error();
    schedule_.note_sent(sealed.need, sealed.health_at, system_clock().monotonic());
    BundlePlanner::Load load{sealed.message.size(), 0};
    for (const BundlePlanner::Entry& entry : plan) load.bundled += entry.bundled;
    in_flight_[*request] = {std::move(plan),
                            short_digest(sealed.message),
                            load,
                            sealed.health_at,
                            receipts_,
                            sealed.health,
                            sealed.downlink,
                            asked_at};
    load_ = {load_.sealed + load.sealed, load_.bundled + load.bundled};
    return {};
  }

  OrRefusal<std::vector<Outcome>> read_reply(ByteView reply, const SentBundle& bundle) {
    const Nanoseconds round_trip = system_clock().monotonic() - bundle.asked_at;
    GatewayReply opened = open_reply(channel_, reply, bundle.digest, bundle.records.size());
    auto outcomes = read_time(opened, reply, round_trip);
    if (bundle.health && target_.receiver_ != nullptr && opened.outbox)
      target_.receiver_->note_reply(bundle.downlink, bundle.asked_at, *std::move(opened.outbox));
    // Replies can overtake each other. After a failure, the next one repeats the request.
    if (opened.refill && target_.device_.refills && bundle.asked_at >= target_.refill_asked_at_) {
      target_.refill_asked_at_ = bundle.asked_at;
      (void)target_.device_.refills->follow(opened.refill->order);
      has_stopped_refill_ = opened.refill->order && has_ended(target_.device_.refills->report().state);
    }
    return outcomes;
  }

  OrRefusal<std::vector<Outcome>> read_time(GatewayReply& opened, ByteView reply, Nanoseconds round_trip) const {
    auto outcomes = std::move(opened.outcomes);
    if (!asks_time_) return outcomes;
    if (const auto& answer = opened.time) {
      target_.time_listener_->note_time(answer->since_1970, round_trip);
      if (answer->is_busy) return Refusal::gateway_busy;
      return std::vector<Outcome>();
    }
    const auto* refusal = std::get_if<Refusal>(&outcomes);
    if (refusal == nullptr || (*refusal == Refusal::gateway_busy && !read_clear_refusal(reply)))
      target_.time_listener_->note_time(std::nullopt, round_trip);
    return outcomes;
  }

  Conclusion conclude(const GatewayLink::Response& response) {
    auto node = in_flight_.extract(response.request);
    if (node.empty()) return {};  // its publish failed
    SentBundle& bundle = node.mapped();
    load_ = {load_.sealed - bundle.load.sealed, load_.bundled - bundle.load.bundled};
    if (bundle.health_at) schedule_.note_ended(*bundle.health_at);
    give_parts_a_turn(bundle);
    // Others got their receipts, so the fault lies with this bundle or with one of several gateways.
    if (response.failure != nullptr && response.failure == std::string_view(kGatewayNoAnswer) && !response.unsent &&
        receipts_ > bundle.receipts_before) {
      std::vector<Outcome> retries(bundle.records.size(), retry(kGatewayNoAnswer));
      return {std::move(bundle.records), nullptr, std::move(retries)};
    }
    if (response.failure != nullptr) return {std::move(bundle.records), response.failure, {}};
    auto outcomes = read_reply(response.reply, bundle);
    if (const auto* refusal = std::get_if<Refusal>(&outcomes))
      return refused(std::move(bundle.records), *refusal, response.reply);
    note_receipt();
    confirm_report(bundle, std::get<std::vector<Outcome>>(outcomes));
    if (target_.device_.note_receipt && group_of(bundle.records).refill == 0)
      target_.device_.note_receipt(std::get<std::vector<Outcome>>(outcomes));
    return {std::move(bundle.records), nullptr, std::get<std::vector<Outcome>>(std::move(outcomes))};
  }

  void confirm_report(const SentBundle& bundle, std::span<const Outcome> outcomes) {
    if (!bundle.health || !bundle.health_at) return;
    const ReportStamp stamp = bundle.health->stamp.value_or(ReportStamp());
    std::uint64_t delivered = 0;
    for (std::size_t at = 0; at < outcomes.size(); ++at) {
      const DueRecord& record = *window_[bundle.records[at].place].record;
      if (is_accepted(outcomes[at]) && record.refill == 0 && record.sequence < stamp.next_sequence) ++delivered;
    }
    if (schedule_.note_confirmed(*bundle.health, *bundle.health_at, delivered) && target_.device_.health_confirmed)
      target_.device_.health_confirmed(*bundle.health);
  }

  void note_receipt() {
    ++receipts_;
    target_.site_accepted_ = true;
    target_.claims_.note_enrolled();
  }

  // Returns whether the copies may be dropped.
  bool abandons_refill(RefillId refill, Refusal refusal, ByteView reply) const {
    if (refill == 0 || refusal != Refusal::refill_unknown || read_clear_refusal(reply)) return false;
    RefillLink* link = target_.device_.refills.get();
    return link == nullptr || link->report().id != refill || link->follow(std::nullopt).ok();
  }

  // The refusal does not say which of the bundle's two sites is meant. While that is unclear, the target is held, and
  // the probe that follows tests the configured site alone.
  Conclusion refused(BundlePlanner::Plan records, Refusal refusal, ByteView reply) {
    if (abandons_refill(group_of(records).refill, refusal, reply)) {
      has_stopped_refill_ = true;
      std::vector<Outcome> dropped(records.size(), harmless_duplicate());
      return {std::move(records), nullptr, std::move(dropped)};
    }
    const std::string &own = target_.options_.site, &site = group_of(records).site;
    if (refusal == Refusal::site_refused && site == own) target_.site_accepted_ = false;
    if (refusal != Refusal::site_refused || !target_.site_accepted_)
      return {std::move(records), refusal_code(refusal).code, {}};
    std::vector<Outcome> held(records.size(), with_detail(hold_lane(kSiteRefused), former_site_refusal(own, site)));
    return {std::move(records), nullptr, std::move(held)};
  }

  void take(const GatewayLink::Response& response, const Report& report) {
    const bool is_cut = response.failure != nullptr && !response.unsent && !response.too_large &&
                        response.failure != std::string_view(kNoGateway);
    if (is_cut) note_cut();
    if (!parts_.awaits(response.request)) return report_bundle(response, report);
    const PartSender::Verdict verdict = parts_.take(response);
    if (verdict.is_answer) {
      note_receipt();
      choice_.note_with_parts();
    }
    if (verdict.failed) {
      const BundlePlanner::Plan plan{{.place = *verdict.failed, .group = group_of(window_[*verdict.failed])}};
      const Conclusion conclusion =
          verdict.refusal ? refused(plan, *verdict.refusal, response.reply) : Conclusion{{}, response.failure, {}};
      if (conclusion.failure != nullptr) return hold_waiting(hold_for(conclusion.failure, response), report);
      parts_.end(*verdict.failed, PartSender::Cause::failed, conclusion.outcomes.front());
    }
    report_transfers(report);
  }

  // Returns whether any had ended.
  bool report_transfers(const Report& report) {
    std::vector<PartSender::End> ended = parts_.take_ended();
    for (PartSender::End& end : ended) {
      const DueRecord& record = *window_[end.place].record;
      if (end.ratio > 0) planner_.learn_ratio(record, end.ratio);
      if (end.cause == PartSender::Cause::without_parts && try_bundle(end)) continue;
      if (end.cause == PartSender::Cause::paused) {
        if (end.unsent) target_.note_unsent(end.place);
        target_.control()->note_paused(end.place);
        report(end.place, retry(""));
        continue;
      }
      const bool held = end.outcome.kind == OutcomeKind::hold_target || end.outcome.kind == OutcomeKind::hold_lane;
      const bool is_own = end.cause != PartSender::Cause::answered;
      if (is_accepted(end.outcome)) {
        choice_.note_large_outcome(true);
        schedule_.note_transfer_delivered();
      }
      // A record whose parts break the link must count as attempted, or it would always be the next test.
      if (held && end.unsent && (!is_own || end.ratio == 0)) target_.note_unsent(end.place);
      if (target_.device_.note_receipt && record.refill == 0) target_.device_.note_receipt({&end.outcome, 1});
      report_outcome(end.place, end.outcome, report);
    }
    return !ended.empty();
  }

  // Returns false if `end` must be reported. The forwarder has paid for none of a transfer's bytes, so the record
  // pauses, and comes back as a whole.
  bool try_bundle(PartSender::End& end) {
    const DueRecord& record = *window_[end.place].record;
    const Nanoseconds now = system_clock().monotonic();
    if (code_named(end.outcome.state).scope == FailureScope::size) choice_.note_without_parts(now);
    if (choice_.is_too_large_for_bundle(record)) return false;
    if (target_.control() != nullptr && !target_.goes_in_parts(stored_size(record))) {
      end.cause = PartSender::Cause::paused;
      return false;
    }
    without_parts_.emplace(end.place, std::move(end.outcome));
    planner_.add(end.place, record, now, group_of(window_[end.place]));
    return true;
  }

  static Outcome hold_for(const char* code, const GatewayLink::Response& response) {
    Outcome hold = with_detail(hold_target(code), response.detail);
    hold.retry_after = response.retry_after;
    return hold;
  }

  void hold_waiting(const Outcome& hold, const Report& report) {
    for (const BundlePlanner::Entry& entry : take_unsent()) {
      target_.note_unsent(entry.place);
      report(entry.place, hold);
    }
    parts_.end_all(hold);
    report_transfers(report);
  }

  void report_bundle(const GatewayLink::Response& response, const Report& report) {
    Conclusion conclusion = conclude(response);
    if (response.too_large) return planner_.shorten(conclusion.records, 0);
    const Outcome hold = hold_for(conclusion.failure != nullptr ? conclusion.failure : "", response);
    for (std::size_t at = 0; at < conclusion.records.size(); ++at) {
      const Outcome& outcome = conclusion.failure != nullptr ? hold : conclusion.outcomes[at];
      if (conclusion.failure == nullptr && outcome.kind == OutcomeKind::hold_target) target_.gateway_hold_ = outcome;
      const std::string_view code = outcome.state;
      // A retry that is noted as unsent would count as no attempt, although the bundle was uploaded.
      const bool held = outcome.kind == OutcomeKind::hold_target || outcome.kind == OutcomeKind::hold_lane;
      // A returned record (D14) is the exception, because the earlier one is charged.
      if (was_returned(outcome) || (held && (response.unsent || code == kNoGateway || is_refused_on_arrival(code))))
        target_.note_unsent(conclusion.records[at].place);
      if (response.failure == nullptr && conclusion.records[at].content >= kLargeRecordBytes)
        choice_.note_large_outcome(is_accepted(outcome));
      report_outcome(conclusion.records[at].place, outcome, report);
    }
    if (conclusion.failure != nullptr) hold_waiting(hold, report);
  }

  GatewayTarget& target_;
  GatewayLink& link_;
  BundlePlanner& planner_;
  LastRecordGate last_records_{target_.caller()};
  BundlePlanner::Plan kept_back_;
  PartChoice& choice_;
  ReportSchedule& schedule_;
  const Channel& channel_;
  PartSender parts_;
  std::map<std::size_t, Outcome> without_parts_;  // by place: the outcome if no bundle can carry it either
  bool was_cut_ = false;
  bool asks_time_ = false;
  bool has_stopped_refill_ = false;  // and the hub may not know
  std::size_t requested_bytes_ = 0;  // of messages from the hub
  Moment parts_turn_ends_{};
  std::span<const Delivery> window_;
  std::vector<Group> groups_{Group{target_.options_.site}};  // by the planner's group
  std::map<std::uint64_t, SentBundle> in_flight_;            // by request
  BundlePlanner::Load load_;                                 // of those
  std::size_t receipts_ = 0;
  SectionWriter sections_{kBundleZstdLevel};
  Moment grown_at_ = std::chrono::steady_clock::now();
};

GatewayTarget::GatewayTarget(GatewayTargetOptions options)
    : options_(std::move(options)),
      keys_(options_.bundles.key_file, options_.bundles.gateway_key),
      claims_(options_.bundles.key_file, options_.bundles.gateway_key, options_.site),
      planner_(options_.bundles.compress) {}

Result<void> GatewayTarget::deliver(std::span<const Delivery> window, const Report& report) {
  if (window.empty()) return {};
  bool connected = false;
  Result<void> result = exchange([&](Exchange& bundles) {
    connected = true;
    return bundles.deliver(window, [&](std::size_t place, const Outcome& outcome) {
      const bool is_pause = outcome.kind == OutcomeKind::retry && *outcome.state == '\0';
      call_failed_ = call_failed_ || !(is_verdict(outcome) || is_pause);
      if (outcome.kind == OutcomeKind::hold_target) return report(place, claims_.explained(outcome));
      report(place, outcome);
    });
  });
  if (!connected) note_unsent(0, window.size());
  return result;
}

bool GatewayTarget::goes_in_parts(std::size_t bytes) const {
  return choice_.goes_in_parts(bytes, planner_.wire_bytes(bytes), pacing_, system_clock().monotonic());
}

// A device with a budget makes no contact at startup, so there is no news before the gateway's first answer.
bool GatewayTarget::has_news(bool waits_for_budget) {
  if (!site_accepted_ || !device_.health) return false;
  return schedule_.take_news(device_.health(), waits_for_budget, system_clock().monotonic());
}

Result<void> GatewayTarget::probe() {
  return exchange([](Exchange& bundles) -> Result<void> {
    HOLDFAST_TRY(bundles.probe());
    return bundles.complete_partial_report();
  });
}

Result<void> GatewayTarget::fetch(std::size_t bytes) {
  return exchange([bytes](Exchange& bundles) { return bundles.fetch(bytes); });
}

// A call ends when all its requests have, or with a dead link. So the next call sees no response of an earlier one.
Result<void> GatewayTarget::exchange(const std::function<Result<void>(Exchange&)>& work) {
  const auto run = [&]() -> Result<void> {
    const auto channel = keys_.read();
    if (!channel.ok()) return channel.error();
    HOLDFAST_TRY(connect());
    // A load balancer may now choose a gateway that has no report, and does not share the other's fleet view.
    if (call_failed_ && options_.http) schedule_.make_due();
    link_->choose_gateway(*channel, std::exchange(call_failed_, false));
    Exchange bundles(*this, *channel);
    Result<void> result = claims_.explained(work(bundles));
    if (result.ok()) result = bundles.report_stopped_refill();
    claims_.send_if_due(*link_);
    return result;
  };
  hold_lasts_ = false;
  Result<void> result = run();
  call_failed_ = call_failed_ || !result.ok();
  const std::lock_guard lock(mutex_);
  in_call_ = false;
  if (result.ok() || !stop_.stop_requested()) return result;
  stop_ = {};
  return Error{ErrorKind::unavailable, "interrupted"};
}

Result<void> GatewayTarget::connect() {
  std::unique_ptr<GatewayLink> link;
  const bool checks_dates = time_listener_ == nullptr || time_listener_->trusts_clock() || tls_protects_login(options_);
  if (!link_ || !link_->alive() || checks_dates != link_checks_dates_) {
    disconnect();
    link_checks_dates_ = checks_dates;
    if (options_.http) {
      HttpGatewayOptions http = *options_.http;
      http.client.checks_certificate_dates = checks_dates;
      link = std::make_unique<HttpGatewayLink>(std::move(http), options_.bundles.key_file, patience_);
    } else {
      NatsOptions nats = options_.nats;
      nats.checks_certificate_dates = checks_dates;
      link = std::make_unique<NatsGatewayLink>(std::move(nats), options_.subject, options_.silence_limit, patience_);
    }
    HOLDFAST_TRY(link->connect(stop_.get_token()));
  }
  const std::lock_guard lock(mutex_);
  if (link) link_ = std::move(link);
  if (stop_.stop_requested()) return Error{ErrorKind::unavailable, "interrupted"};
  in_call_ = true;
  return {};
}

void GatewayTarget::disconnect() {
  std::unique_ptr<GatewayLink> closed;  // destroyed after the lock is released, because closing takes time
  const std::lock_guard lock(mutex_);
  closed = std::move(link_);
}

void GatewayTarget::interrupt() {
  const std::lock_guard lock(mutex_);
  stop_.request_stop();
  if (in_call_) link_->abort();
}

}  // namespace holdfast

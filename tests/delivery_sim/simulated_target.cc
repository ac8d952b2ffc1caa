#include "tests/delivery_sim/simulated_target.h"

#include <algorithm>

#include "forwarder/code.h"

namespace holdfast::sim {
namespace {

constexpr double kHandshakeBytes = 5000, kFailedConnectBytes = 200, kProbeBytes = 200, kAckBytes = 30;
constexpr int kHandshakeRoundTrips = 3;
constexpr double kOfferBytes = 300;
constexpr std::size_t kLeastPart = std::size_t{4} << 10, kLargestPart = std::size_t{1} << 20;
constexpr Nanoseconds kConnectTimeout = 10s, kSlowResponse = 8s;
constexpr Nanoseconds kShortestWait = 20ms;  // on a fast link, many records pass in one step of the simulation
constexpr Nanoseconds kQuietAfter = 30s;     // without a new record or a response; then grown() is called less often

// No rule may depend on a detail, not even on one that reads like a part of a receipt.
std::string random_detail(std::minstd_rand& random) {
  constexpr std::array kParts{"",
                              "at the gateway's target ",
                              "at the gateway, partly delivered; waiting for ",
                              "at the gateway: ",
                              "no_answer",
                              "; ",
                              ": "};
  std::string text = kParts.at(random() % kParts.size());
  while (random() % 4 != 0) text += static_cast<char>(' ' + random() % 95);
  return text + kParts.at(random() % kParts.size());
}

Error connection_lost(std::minstd_rand& random) {
  return {ErrorKind::unavailable, random_detail(random)};
}

std::optional<Outcome> outcome_of(const Fault& fault) {
  switch (fault.effect) {
    case Effect::errors:
      return retry("server_error");
    case Effect::throttles:
      return retry("throttled", fault.retry_after);
    case Effect::refuses_login:
      return hold_target("credentials_refused");
    case Effect::holds_lane:
      return hold_lane("no_stream");
    case Effect::rejects:
      return rejected(Reason::rejected);
    default:
      return std::nullopt;
  }
}

}  // namespace

SimulatedTarget::SimulatedTarget(World& world, std::size_t index, Checks& checks,
                                 std::shared_ptr<ConnectObserver> uplink)
    : world_(world),
      index_(index),
      setup_(world.scenario.targets.at(index)),
      flow_(world.link.flow(index)),
      checks_(checks),
      uplink_(std::move(uplink)) {}

std::size_t SimulatedTarget::wire_bytes(const DueRecord& record) const {
  const bool large = world_.scenario.record(record.sequence).large();
  return static_cast<std::size_t>(static_cast<double>(record.bytes) * learned_ratio_.at(large ? 1 : 0));
}

void SimulatedTarget::interrupt() {
  interrupted_ = true;
  world_.link.break_socket(flow_.socket);
}

bool SimulatedTarget::is_connected() {
  return flow_.socket >= 0 && !world_.link.socket(flow_.socket).broken;
}

void SimulatedTarget::close() {
  if (flow_.socket < 0) return;
  world_.link.socket(std::exchange(flow_.socket, -1)).closed = true;
  world_.journal.note(world_.now(), setup_.name, "disconnect");
}

Result<void> SimulatedTarget::exchange(double bytes, int round_trips) {
  const bool unreachable = world_.link.is_unreachable(index_);
  const Fault* fault = world_.link.total_fault(index_);
  Nanoseconds takes = round_trips * world_.scenario.round_trip + from_seconds(bytes / world_.link.speed_for(index_));
  if (unreachable) takes = fault->scope == Scope::link ? kConnectTimeout : world_.scenario.round_trip;
  world_.link.carry(flow_.socket, unreachable ? kFailedConnectBytes : bytes);
  flow_.connecting = true;
  checks_.observe();
  for (const Nanoseconds end = world_.now() + takes; world_.now() < end && is_connected();)
    world_.timeline.wait_until(end);
  flow_.connecting = false;
  if (unreachable || !is_connected()) return connection_lost(wording_);
  if (fault != nullptr && fault->effect == Effect::refuses_login && !setup_.parallel)
    return coded_error(ErrorKind::unavailable, "credentials_refused", random_detail(wording_));
  return {};
}

Result<void> SimulatedTarget::connect() {
  if (is_connected()) return {};
  close();
  if (interrupted_) return connection_lost(wording_);
  flow_.socket = world_.link.open_socket(index_);
  world_.journal.note(world_.now(), setup_.name, "connect");
  if (uplink_ && !uplink_->admit_connection(flow_.socket, PeerAddress{})) return connection_lost(wording_);
  return exchange(kHandshakeBytes, kHandshakeRoundTrips);
}

Result<void> SimulatedTarget::contact() {
  Result<void> result = connect();
  if (result.ok()) result = exchange(kProbeBytes, 1);
  world_.journal.note(world_.now(), setup_.name, result.ok() ? "probe passed" : "probe failed");
  if (!result.ok()) close();
  if (!result.ok()) checks_.total_failure();
  checks_.observe();
  return result;
}

void SimulatedTarget::take(std::span<const Delivery> window) {
  for (std::size_t place = window_.size(); place < window.size(); ++place) {
    const Record& record = world_.scenario.record(window[place].record->sequence);
    const double wire = goes_in_parts(record.bytes) ? kOfferBytes : wire_size(setup_, record);
    flow_.sending.push_back({&record, place, world_.now(), wire});
    if (setup_.parallel) last_records_.add(place, *window[place].record, world_.now());
    checks_.offered(flow_.sending.back(), window.size());
  }
  window_ = window;
}

void SimulatedTarget::keep_last_records_back(const Report& report) {
  if (!setup_.parallel) return;
  const auto is_returned = [&](const Transfer& transfer) {
    const std::optional<Outcome> outcome = transfer.sent == 0 ? last_records_.returned(transfer.place) : std::nullopt;
    if (!outcome) return false;
    checks_.ended(transfer, std::nullopt);
    note_unsent(transfer.place);
    report(transfer.place, *outcome);
    return true;
  };
  if (last_records_.take_new_failure()) std::erase_if(flow_.sending, is_returned);
  const auto may_go = [this](const Transfer& transfer) {
    last_records_.begin_request();
    return last_records_.join(transfer.place, world_.now());
  };
  kept_back_ = std::ranges::stable_partition(flow_.sending, may_go).size();
}

std::size_t SimulatedTarget::transfers_at_once() const {
  return std::min(flow_.sending.size() - kept_back_, setup_.parallel ? kParallelRequests - responses_.size() : 1);
}

double SimulatedTarget::least_left() const {
  double least = HUGE_VAL;
  for (std::size_t i = 0; i < transfers_at_once(); ++i)
    least = std::min(least, flow_.sending[i].wire - flow_.sending[i].sent);
  return least;
}

// Parallel requests share the link equally.
void SimulatedTarget::transmit(double bytes) {
  while (bytes > 0.01 && transfers_at_once() > 0) {
    const std::size_t count = transfers_at_once();
    const double each = std::min(least_left(), bytes / static_cast<double>(count));
    bytes -= each * static_cast<double>(count);
    world_.link.carry(flow_.socket, each * static_cast<double>(count));
    auto transfer = flow_.sending.begin();
    for (std::size_t i = 0; i < count; ++i) {
      transfer->sent += each;
      if (transfer->wire - transfer->sent > 0.5) {
        ++transfer;
        continue;
      }
      arrive(*transfer);
      transfer = flow_.sending.erase(transfer);
    }
  }
}

std::size_t SimulatedTarget::part_bytes() const {
  return std::clamp(static_cast<std::size_t>(world_.link.full_speed()), kLeastPart, kLargestPart);
}

// One part is on the link at a time, so other records pass between parts.
void SimulatedTarget::send_part(const Report& report) {
  const auto is_part = [](const Transfer& transfer) { return transfer.granted > 0; };
  while (!between_parts_.empty() && std::ranges::none_of(flow_.sending, is_part)) {
    Transfer next = between_parts_.front();
    const std::size_t left = checks_.missing_bytes(*next.record);
    TransferControl::Grant grant{.must_pause = control()->should_pause()};
    if (!grant.must_pause)
      grant = control()->admit_part(next.place, kLeastPart, std::clamp(left, kLeastPart, part_bytes()), left);
    if (grant.bytes == 0 && !grant.must_pause) return;
    between_parts_.pop_front();
    if (grant.must_pause) {
      checks_.paused(next);
      control()->note_paused(next.place);
      report(next.place, retry(""));
      continue;
    }
    Record part = *next.record;
    part.bytes = next.granted = grant.bytes;
    next.wire = wire_size({}, part);
    next.offered_at = world_.now();
    checks_.part_sent(flow_.sending.emplace_back(next));
  }
}

// An offer or a part has arrived. A gateway refuses an offer if it knows of a hold, and meets other faults only when it
// delivers the whole record.
bool SimulatedTarget::needs_more_parts(Transfer& message) {
  const Fault* fault = world_.link.fault_for(index_, *message.record);
  const bool is_held =
      fault != nullptr && (fault->effect == Effect::refuses_login || fault->effect == Effect::holds_lane);
  if (message.granted > 0) {
    if (!is_held) checks_.part_arrived(message);
    control()->end_part(message.place, std::exchange(message.granted, 0), !is_held);
    part_has_arrived_ = part_has_arrived_ || !is_held;
    if (!is_held || (part_has_arrived_ && fault->effect == Effect::refuses_login)) message.sent = 0;  // D9
  }
  if (is_held || checks_.missing_bytes(*message.record) == 0) return false;
  message.sent = 0;
  between_parts_.push_front(message);
  return true;
}

// The upstream has received a record, or a message about one that goes in parts.
void SimulatedTarget::arrive(Transfer transfer) {
  const Record& record = *transfer.record;
  if (!has_payload(*window_[transfer.place].record))
    world_.journal.fail(Rule::d1, world_.now(), setup_.name, "#{} was sent without its payload", record.sequence);
  if (goes_in_parts(record.bytes)) {
    if (needs_more_parts(transfer)) return;
  } else if (setup_.compression < 1) {
    double& ratio = learned_ratio_.at(record.large() ? 1 : 0);
    ratio += (transfer.wire / static_cast<double>(record.bytes) - ratio) / 8;
  }
  if (follows_a_failure(record)) return passengers_.push_back(transfer);
  const Fault* fault = world_.link.fault_for(index_, record);
  const bool queued = world_.link.other_flow(index_).uses_link || transfers_at_once() > 1;
  Nanoseconds takes = world_.scenario.round_trip + (queued ? world_.scenario.queue_delay : 0s);
  std::optional<Outcome> outcome;
  if (fault == nullptr || fault->effect == Effect::slow) {
    outcome = accepted(checks_.store(record) ? OutcomeKind::delivered : OutcomeKind::duplicate);
    if (fault != nullptr) takes += kSlowResponse;
  } else {
    checks_.refuse(record);
    outcome = outcome_of(*fault);
    transfer.fault = fault;
    transfer.response = outcome ? fault->response_bytes : 0;
    if (fault->effect == Effect::hangs) takes = kResponseTimeout;
  }
  // Such a target confirms a subject's records in order.
  for (const auto& [at, earlier] : responses_) {
    if (!setup_.joins_subjects) break;
    if (earlier.transfer.record->subject == record.subject) takes = std::max(takes, at - world_.now());
  }
  if (outcome) ++flow_.awaiting;
  responses_.emplace(world_.now() + takes, Response{transfer, std::move(outcome)});
}

bool SimulatedTarget::follows_a_failure(const Record& record) const {
  return setup_.joins_subjects && std::ranges::any_of(responses_, [&](const auto& entry) {
           return entry.second.transfer.record->subject == record.subject && !is_accepted(entry.second.outcome);
         });
}

void SimulatedTarget::report_successors(const Record& failed, const Outcome& cause, const Report& report) {
  const auto report_if_behind = [&](const Transfer& transfer) {
    if (transfer.record->subject != failed.subject) return false;
    checks_.ended(transfer, std::nullopt);
    if (transfer.sent == 0) note_unsent(transfer.place);
    report(transfer.place, cause.kind == OutcomeKind::hold_target ? cause : retry(cause.state));
    return true;
  };
  std::erase_if(passengers_, report_if_behind);
  std::erase_if(flow_.sending, report_if_behind);
}

void SimulatedTarget::wait(Nanoseconds tick) {
  const Nanoseconds from = world_.now();
  const std::size_t count = transfers_at_once();
  world_.link.set_uses_link(index_, count > 0);
  checks_.observe();
  checks_.judge_waits();
  const double speed = world_.link.speed_for(index_);
  Nanoseconds until = responses_.empty() ? tick : std::min(tick, responses_.begin()->first);
  if (count > 0) until = std::min(until, from + from_seconds(least_left() * static_cast<double>(count) / speed));
  world_.timeline.wait_until(std::max(until, from + kShortestWait));
  transmit(to_seconds(world_.now() - from) * speed);
}

// Returns whether a record was reported.
bool SimulatedTarget::receive(const Report& report) {
  bool any = false;
  while (is_connected() && !responses_.empty() && responses_.begin()->first <= world_.now()) {
    if (!responses_.begin()->second.outcome && !setup_.parallel) {
      closed_by_upstream_ = true;
      break;
    }
    const Response response = std::move(responses_.extract(responses_.begin()).mapped());
    if (response.outcome) --flow_.awaiting;
    world_.link.carry(flow_.socket, kAckBytes + response.transfer.response);
    checks_.ended(response.transfer, response.outcome);
    report(response.transfer.place, response.outcome.value_or(retry("no_answer")));
    if (setup_.joins_subjects && response.outcome && !is_accepted(response.outcome))
      report_successors(*response.transfer.record, *response.outcome, report);
    any = true;
  }
  return any;
}

// The connection is lost, or was never made.
Result<void> SimulatedTarget::abandon(const Report& report) {
  const bool cut = !is_connected();
  close();
  bool unreported = false;
  const auto give_up = [&](Transfer transfer) {
    transfer.cut = cut;
    if (transfer.granted > 0) control()->end_part(transfer.place, transfer.granted, false);
    if (part_has_arrived_ && goes_in_parts(transfer.record->bytes)) transfer.sent = 0;  // it is not charged (D9)
    const bool requested = setup_.sends_requests() && transfer.sent > 0;
    checks_.ended(transfer, std::nullopt);
    if (requested) return report(transfer.place, retry("no_answer"));
    if (setup_.parallel || !transfer.connected) note_unsent(transfer.place);
    unreported = true;
  };
  for (const auto& [at, response] : responses_) give_up(response.transfer);
  for (const Transfer& transfer : std::exchange(passengers_, {})) give_up(transfer);
  for (const Transfer& transfer : flow_.sending) give_up(transfer);
  for (const Transfer& transfer : std::exchange(between_parts_, {})) give_up(transfer);
  responses_.clear();
  flow_.sending.clear();
  kept_back_ = 0;
  flow_.awaiting = 0;
  if (unreported) return connection_lost(wording_);
  return {};
}

Result<void> SimulatedTarget::deliver(std::span<const Delivery> window, const Report& report) {
  last_records_ = LastRecordGate(caller());
  kept_back_ = 0;
  return exchange(window, [&](std::size_t place, const Outcome& outcome) {
    last_records_.remove(place, outcome);
    report(place, is_accepted(outcome) ? outcome : with_detail(outcome, random_detail(wording_)));
  });
}

Result<void> SimulatedTarget::exchange(std::span<const Delivery> window, const Report& report) {
  window_ = {};
  part_has_arrived_ = false;
  take(window);
  Result<void> result = connect();
  if (!result.ok()) checks_.total_failure();
  Nanoseconds tick = world_.now() + 1s, changed_at = world_.now();
  Sequence next_sequence = world_.spool.next_sequence();
  std::size_t connected = 0;
  const auto is_busy = [&] { return flow_.sending.size() + responses_.size() + between_parts_.size() > 0; };
  while (result.ok() && is_connected() && !closed_by_upstream_ && is_busy()) {
    for (; connected < window_.size(); ++connected) {
      Transfer& transfer = flow_.sending.at(flow_.sending.size() - (window_.size() - connected));
      transfer.connected = true;
      checks_.sent(transfer);
    }
    keep_last_records_back(report);
    send_part(report);
    if (!is_busy()) break;
    wait(tick);
    const Nanoseconds now = world_.now();
    const bool reported = receive(report) || !between_parts_.empty();
    if (reported || next_sequence != world_.spool.next_sequence()) changed_at = now;
    if (!reported && now < tick) continue;
    next_sequence = world_.spool.next_sequence();
    // A new record must be noticed within a second.
    tick = now - changed_at < kQuietAfter ? now + 1s : std::clamp(world_.next_arrival(), now, now + 3s) + 1s;
    world_.monitor();
    if (is_connected() && !closed_by_upstream_) take(grown(window_));
  }
  if (std::exchange(closed_by_upstream_, false) || !result.ok() || !is_connected()) {
    const Result<void> rest = abandon(report);
    if (result.ok()) result = rest;
  }
  world_.link.set_uses_link(index_, false);
  checks_.call_ended();
  return result;
}

}  // namespace holdfast::sim

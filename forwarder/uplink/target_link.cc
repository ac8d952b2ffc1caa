#include "forwarder/uplink/target_link.h"

#include <cstring>
#include <utility>

namespace holdfast {
namespace {

constexpr std::size_t kPeersRemembered = 8;
constexpr Nanoseconds kRoutesLast = std::chrono::seconds(1);
// Without a route, the target's name is resolved again so often, because its address may have changed.
constexpr Nanoseconds kUnroutedPeersLast = std::chrono::hours(1);
// Estimates are corrected after so much time or so many bytes, whichever comes first.
constexpr Nanoseconds kMeasureEvery = std::chrono::milliseconds(50);
constexpr std::int64_t kMeasureAfterBytes = std::int64_t{32} << 10;
// In a long flight, the estimate learns when what is in flight is small beside what was confirmed.
constexpr std::uint64_t kFlightsPerSample = 4;

bool is_same_peer(const PeerAddress& first, const PeerAddress& second) {
  return first.size == second.size && std::memcmp(&first.address, &second.address, first.size) == 0;
}

}  // namespace

TargetLink::TargetLink(std::string target, std::vector<Uplink*> uplinks, std::vector<std::string> named_interfaces,
                       const UplinkEnvironment& environment, bool compressed)
    : target_(std::move(target)),
      uplinks_(std::move(uplinks)),
      named_interfaces_(std::move(named_interfaces)),
      environment_(environment),
      estimate_(compressed) {}

std::vector<std::string> TargetLink::uplink_names() const {
  std::vector<std::string> names;
  names.reserve(uplinks_.size());
  for (const Uplink* uplink : uplinks_) names.push_back(uplink->config().name);
  return names;
}

bool TargetLink::carries(const Uplink& uplink, const NetworkRoute& route) const {
  const std::string& interface = uplink.config().interface;
  return interface.empty() ? std::ranges::count(named_interfaces_, route.interface) == 0 : interface == route.interface;
}

bool TargetLink::may_reach(const Uplink& uplink) const {
  const auto reaches = [&](const Peer& peer) { return peer.route && carries(uplink, *peer.route); };
  return peers_.empty() || std::ranges::any_of(peers_, reaches);
}

bool TargetLink::may_connect() const {
  const UplinkAccess access = current_->access();
  return requests_time_ ? access.available : access.may_finish;
}

LinkChoice TargetLink::choose() {
  const std::lock_guard lock(mutex_);
  return choose_locked();
}

// Until the target has tried an address, any open uplink may be right; admit_connection() then finds out.
LinkChoice TargetLink::choose_locked() {
  const Nanoseconds now = environment_.clock.monotonic();
  LinkChoice choice;
  std::vector<const Uplink*> open;
  std::vector<std::pair<Uplink*, UplinkAccess>> candidates;
  for (Uplink* uplink : uplinks_) {
    const UplinkAccess access = uplink->access();
    if (access.open) {
      open.push_back(uplink);
      candidates.emplace_back(uplink, access);
    } else if (access.changes_in) {
      choice.waits_for = std::min(choice.waits_for.value_or(Nanoseconds::max()), *access.changes_in);
    }
  }
  const bool changed = open_before_ != open;
  // A preferred uplink may carry only IPv4, and the target's IPv4 address is unknown until it tries again.
  const bool preferred_opened = !open.empty() && std::ranges::count(open_before_, open.front()) == 0;
  const auto is_ipv6 = [](const Peer& peer) { return peer.address.address.ss_family == AF_INET6; };
  if (preferred_opened && std::ranges::all_of(peers_, is_ipv6)) peers_.clear();
  open_before_ = open;
  if (unrouted_since_ && (changed || now - *unrouted_since_ >= kUnroutedPeersLast)) peers_.clear();
  if (!open.empty() && (changed || now - routes_read_at_ >= kRoutesLast)) {
    routes_read_at_ = now;
    for (Peer& peer : peers_) peer.route = environment_.network.route_to(peer.address);
  }
  for (const auto& candidate : candidates) {
    if (!may_reach(*candidate.first)) continue;
    unrouted_since_.reset();
    return {candidate.first, candidate.second, LinkWait::none, std::nullopt, {}};
  }
  choice.wait = open.empty() ? LinkWait::closed : LinkWait::no_route;
  unrouted_since_ = open.empty() ? std::nullopt : std::optional(unrouted_since_.value_or(now));
  for (const Peer& peer : peers_) {
    if (peer.route && !open.empty()) choice.route_interface = peer.route->interface;
  }
  return choice;
}

void TargetLink::use(Uplink* uplink) {
  const std::lock_guard lock(mutex_);
  superseded_ = false;
  attempts_ = {};
  if (uplink == current_) return;
  close_sockets();
  current_ = uplink;
}

Uplink* TargetLink::choose_for_time() {
  const std::lock_guard lock(mutex_);
  for (Uplink* uplink : uplinks_) {
    if (!uplink->may_request_time()) continue;
    for (Peer& peer : peers_) peer.route = environment_.network.route_to(peer.address);
    if (may_reach(*uplink)) return uplink;
  }
  return nullptr;
}

bool TargetLink::begin_time_request(Uplink& uplink) {
  if (!uplink.begin_time_request()) return false;
  use(&uplink);
  const std::lock_guard lock(mutex_);
  requests_time_ = true;
  return true;
}

void TargetLink::end_time_request(bool was_reached) {
  const std::lock_guard lock(mutex_);
  if (std::exchange(requests_time_, false) && current_ != nullptr) current_->end_time_request(was_reached);
}

bool TargetLink::is_connected() const {
  const std::lock_guard lock(mutex_);
  return connected_;
}

void TargetLink::disconnected() {
  const std::lock_guard lock(mutex_);
  close_sockets();
}

bool TargetLink::denied_connection() const {
  const std::lock_guard lock(mutex_);
  return attempts_.all_ended || (attempts_.refused && !attempts_.admitted);
}

void TargetLink::shut_down() {
  use(nullptr);
}

void TargetLink::close_sockets() {
  if (!std::exchange(connected_, false) || current_ == nullptr) return;
  measure();
  std::uint64_t bytes = 0;
  for (const MeteredSocket& socket : sockets_) {
    socket.abort();
    bytes += socket.closing_bytes();
  }
  sockets_.clear();
  current_->settle(static_cast<std::int64_t>(bytes), 0);
  current_->detach();
  current_->disconnected();
}

bool TargetLink::admit_connection(int fd, const PeerAddress& peer) {
  const std::lock_guard lock(mutex_);
  if (current_ == nullptr) return false;
  const auto route = environment_.network.route_to(peer);
  std::erase_if(peers_, [&](const Peer& known) { return is_same_peer(known.address, peer); });
  if (peers_.size() == kPeersRemembered) peers_.erase(peers_.begin());
  peers_.push_back({peer, route});
  if (!route || !carries(*current_, *route) || !may_connect()) {
    attempts_.refused = true;
    return false;
  }
  attempts_ = {.admitted = true};
  measure();
  const MeteredSocket& socket = sockets_.emplace_back(fd, peer, *route);
  if (!socket) {
    sockets_.pop_back();
    return false;
  }
  if (!current_->config().interface.empty()) socket.bind_to_interface();
  if (const auto rate = current_->config().rate) socket.pace(*rate);
  if (!std::exchange(connected_, true)) current_->attach();
  current_->reserve_connection();
  has_new_connection_ = true;
  return true;
}

bool TargetLink::is_metered() const {
  const std::lock_guard lock(mutex_);
  return current_ != nullptr && current_->access().metered;
}

void TargetLink::measure() {
  if (current_ == nullptr) return;
  const bool counted = environment_.network.counts_socket_traffic();
  const std::int64_t estimated = std::exchange(estimated_, 0);
  std::uint64_t bytes = counted ? 0 : static_cast<std::uint64_t>(estimated);
  for (auto socket = sockets_.begin(); socket != sockets_.end();) {
    const bool closed = socket->closed_by_owner();
    bytes += socket->take_bytes() + (closed ? socket->closing_bytes() : 0);
    socket = closed ? sockets_.erase(socket) : std::next(socket);
  }
  const auto measured = static_cast<std::int64_t>(bytes);
  // Only records in flight can still cost what was paid for them.
  const std::int64_t still_prepaid =
      std::clamp<std::int64_t>(prepaid_ - measured, 0, estimate_.of(flight_bytes_, flight_records_));
  const std::int64_t used = std::exchange(prepaid_, still_prepaid) - still_prepaid;
  if (measured != 0 || used != 0) current_->settle(measured, used);
  measured_at_ = environment_.clock.monotonic();
  admitted_since_measure_ = 0;
  download_carried_ += measured;
  if (!flight_began_) return;
  flight_carried_ += measured;
  sample_.measured += bytes;
  if (sample_.records < kFlightsPerSample * flight_records_) return;
  // A failed record may have been cut short, or have caused a long response.
  if (counted && !sample_.has_failures) estimate_.learn(sample_.bytes, sample_.records, sample_.measured);
  sample_ = {};
}

std::optional<std::int64_t> TargetLink::smallest_budget() const {
  std::optional<std::int64_t> smallest;
  for (const Uplink* uplink : uplinks_) {
    const std::optional<Budget>& budget = uplink->config().budget;
    if (!budget) continue;
    const auto bytes = static_cast<std::int64_t>(budget->bytes);
    smallest = std::min(smallest.value_or(bytes), bytes);
  }
  return smallest;
}

// An urgent record is always worth an attempt, and the budget's next period too.
std::int64_t TargetLink::cost_locked(std::size_t bytes, bool urgent) const {
  const bool expects_response = response_bytes_ > 0 && !urgent && current_ != nullptr &&
                                current_->retry_share().value_or(RetryShare{}).period == response_period_;
  return estimate_.of(bytes) + (expects_response ? response_bytes_ : 0);
}

std::int64_t TargetLink::cost(std::size_t bytes) const {
  const std::lock_guard lock(mutex_);
  return cost_locked(bytes, false);
}

void TargetLink::forget_responses() {
  const std::lock_guard lock(mutex_);
  response_bytes_ = 0;
}

BudgetFit TargetLink::fit(std::size_t bytes, bool urgent, std::int64_t spare) {
  const std::lock_guard lock(mutex_);
  if (current_ == nullptr) return BudgetFit::not_now;
  const BudgetFit fit = current_->fit({estimate_.of(bytes) + spare, urgent});
  if (fit != BudgetFit::fits || response_bytes_ == 0) return fit;
  return current_->fit({cost_locked(bytes, urgent) + spare, urgent}) == BudgetFit::fits ? fit : BudgetFit::not_now;
}

std::optional<Nanoseconds> TargetLink::admit(const DueRecord& record, bool at_once) {
  const std::lock_guard lock(mutex_);
  if (current_ == nullptr || superseded_) return Nanoseconds::max();
  const Nanoseconds now = environment_.clock.monotonic();
  if (now - measured_at_ >= kMeasureEvery || admitted_since_measure_ >= kMeasureAfterBytes) measure();
  const std::int64_t cost = cost_locked(record.bytes, is_urgent(record));
  // One record may exceed the limit, and must not be a barrier for the others.
  const auto limit = current_->flight_limit();
  const std::uint64_t records = flight_records_ - (beyond_limit_ ? 1 : 0);
  const std::int64_t in_flight = estimate_.of(flight_bytes_ - beyond_limit_.value_or(0), records) +
                                 static_cast<std::int64_t>(records) * response_bytes_;
  const bool is_beyond = limit && in_flight + cost > *limit && !at_once;
  if (is_beyond && (beyond_limit_ || (cost <= *limit && flight_records_ > 0))) return Nanoseconds::max();
  const auto wait = current_->admit(target_, {cost, is_urgent(record)}, at_once);
  if (wait != Nanoseconds(0)) return wait;
  if (!flight_began_) {
    flight_began_ = now;
    current_->begin_flight();
  }
  if (is_beyond) beyond_limit_ = record.bytes;
  prepaid_ += cost;
  admitted_since_measure_ += cost;
  flight_bytes_ += record.bytes;
  ++flight_records_;
  return wait;
}

void TargetLink::reported(std::size_t bytes, bool accepted, bool unsent) {
  const std::lock_guard lock(mutex_);
  flight_bytes_ -= bytes;
  --flight_records_;
  if (beyond_limit_ == bytes) beyond_limit_.reset();
  if (unsent) return;
  estimated_ += estimate_.of(bytes) + (std::exchange(has_new_connection_, false) ? kConnectionBytes : 0);
  for (Sample* sample : {&sample_, accepted ? &accepted_ : &failed_}) {
    sample->bytes += bytes;
    ++sample->records;
  }
  sample_.has_failures = sample_.has_failures || !accepted;
  // What it was overcharged may decide whether the next record fits the budget.
  if (std::cmp_greater_equal(bytes, kMeasureAfterBytes)) measure();
}

std::int64_t TargetLink::landed() {
  const std::lock_guard lock(mutex_);
  if (!flight_began_) return 0;
  const Nanoseconds took = environment_.clock.monotonic() - *flight_began_;
  measure();
  flight_began_.reset();
  const std::int64_t carried = std::exchange(flight_carried_, 0);
  const Sample accepted = std::exchange(accepted_, {}), failed = std::exchange(failed_, {});
  // Beside accepted records, only an excess beyond their estimate's error is known to belong to the failed ones.
  const std::int64_t expected = estimate_.of(failed.bytes, failed.records);
  const std::int64_t excess = std::max<std::int64_t>(
      carried - expected - estimate_.of(accepted.bytes, accepted.records) * 5 / 4 - kConnectionBytes, 0);
  if (accepted.records > 0) {
    response_bytes_ = 0;
  } else if (failed.records > 0) {
    response_bytes_ = excess / static_cast<std::int64_t>(failed.records);
    response_period_ = current_->retry_share().value_or(RetryShare{}).period;
  }
  current_->end_flight(failed.records == 0 && accepted.records > 0 ? carried : 0, took);
  if (accepted.records == 0) return carried;
  return failed.records == 0 ? 0 : std::min(expected + excess, carried);
}

std::optional<Nanoseconds> TargetLink::begin_download(std::int64_t cost) {
  const std::lock_guard lock(mutex_);
  if (current_ == nullptr || superseded_) return Nanoseconds::max();
  measure();
  const auto wait = current_->admit(target_, {cost, false}, false);
  if (wait != Nanoseconds(0)) return wait;
  current_->begin_flight();
  download_prepaid_ = cost;
  download_carried_ = 0;
  return wait;
}

std::int64_t TargetLink::end_download(std::int64_t estimate) {
  const std::lock_guard lock(mutex_);
  if (current_ == nullptr) return 0;
  if (connected_) estimated_ += estimate + (std::exchange(has_new_connection_, false) ? kConnectionBytes : 0);
  measure();
  current_->settle(0, std::exchange(download_prepaid_, 0));
  current_->end_flight(0, Nanoseconds(0));
  return download_carried_;
}

void TargetLink::monitor() {
  const std::lock_guard lock(mutex_);
  if (current_ == nullptr || !connected_) return;
  measure();
  superseded_ = choose_locked().uplink != current_;
  const bool may_finish = may_connect();
  std::size_t ended = 0;
  for (const MeteredSocket& socket : sockets_) {
    const auto known =
        std::ranges::find_if(peers_, [&](const Peer& peer) { return is_same_peer(peer.address, socket.peer()); });
    const auto route = known != peers_.end() ? known->route : environment_.network.route_to(socket.peer());
    if (may_finish && route == socket.route()) continue;
    socket.abort();
    ++ended;
  }
  if (ended > 0 && ended == sockets_.size()) attempts_.all_ended = true;
}

std::int64_t TargetLink::estimate(std::uint64_t bytes, std::uint64_t records) const {
  const std::lock_guard lock(mutex_);
  return estimate_.of(bytes, records);
}

}  // namespace holdfast

#include "tests/delivery_sim/link.h"

#include <algorithm>
#include <utility>

namespace holdfast {
namespace {

sim::Link* current_link = nullptr;

}  // namespace

MeteredSocket::MeteredSocket(int fd, const PeerAddress& peer, NetworkRoute route)
    : original_(fd), copy_(fd), peer_(peer), route_(std::move(route)) {}
MeteredSocket::~MeteredSocket() = default;

std::uint64_t MeteredSocket::take_bytes() {
  const auto bytes = static_cast<std::uint64_t>(current_link->socket(copy_).bytes);
  return bytes - std::exchange(payload_, bytes);
}
std::uint64_t MeteredSocket::closing_bytes() const {
  return 0;
}
bool MeteredSocket::closed_by_owner() const {
  return current_link->socket(original_).closed;
}
void MeteredSocket::bind_to_interface() const {}
void MeteredSocket::pace(double) const {}  // Link::speed_for() applies the rate
void MeteredSocket::abort() const {
  current_link->break_socket(copy_);
}

namespace sim {

Link::Link(const Scenario& scenario, Timeline& timeline)
    : scenario_(scenario), timeline_(timeline), speed_(scenario.speed) {
  current_link = this;
}

Link::~Link() {
  current_link = nullptr;
}

bool Link::is_up(const std::string&) const {
  return std::ranges::none_of(faults_, &Fault::interface_down);
}

std::optional<InterfaceCounter> Link::counter(const std::string&) const {
  return InterfaceCounter{1, static_cast<std::uint64_t>(bytes_)};
}

std::optional<NetworkRoute> Link::route_to(const PeerAddress&) const {
  return NetworkRoute{"wwan0", "192.0.2.1", 0};
}

void Link::wake_senders() {
  for (std::size_t target = 0; target < scenario_.targets.size(); ++target) {
    if (flow(target).uses_link) timeline_.wake(target, timeline_.now());
  }
}

void Link::set_speed(double speed) {
  speed_ = speed;
  wake_senders();
}

void Link::set_uses_link(std::size_t target, bool uses) {
  if (std::exchange(flow(target).uses_link, uses) != uses) wake_senders();
}

double Link::speed_for(std::size_t target) const {
  return std::min(full_speed(), other_flow(target).uses_link ? speed_ / 2 : speed_);
}

void Link::begin_fault(const Fault& fault) {
  faults_.push_back(&fault);
  if (fault.scope == Scope::link) return cut();
  if (fault.effect == Effect::unreachable) break_socket(flow(fault.target).socket);
}

void Link::cut() {
  for (const Flow& one : flows_) break_socket(one.socket);
}

const Fault* Link::total_fault(std::size_t target) const {
  for (const Fault* fault : faults_) {
    if (fault->scope == Scope::link || (fault->scope == Scope::target && fault->target == target)) return fault;
  }
  return nullptr;
}

const Fault* Link::fault_for(std::size_t target, const Record& record) const {
  if (const Fault* total = total_fault(target)) return total;
  for (const Fault* fault : faults_) {
    if (fault->target == target && fault->hits(record)) return fault;
  }
  return nullptr;
}

bool Link::is_unreachable(std::size_t target) const {
  return std::ranges::any_of(faults_, [&](const Fault* fault) {
    return fault->effect == Effect::unreachable && (fault->scope == Scope::link || fault->target == target);
  });
}

int Link::open_socket(std::size_t target) {
  sockets_.push_back({.target = target});
  return static_cast<int>(sockets_.size()) - 1;
}

void Link::break_socket(int number) {
  if (number < 0 || socket(number).closed) return;
  socket(number).broken = true;
  const std::size_t target = socket(number).target;
  if (flow(target).is_moving()) timeline_.wake(target, timeline_.now());
}

void Link::carry(int number, double bytes) {
  socket(number).bytes += bytes;
  bytes_ += bytes;
  if (const auto rate = scenario_.rate())
    rate_used_until_ = std::max(rate_used_until_, timeline_.now()) + from_seconds(bytes / *rate);
}

double wire_size(const TargetSetup& target, const Record& record) {
  constexpr double kPacketHeaders = 1.04, kRequestHeaders = 250, kFrameHeader = 20;
  const double bytes = static_cast<double>(record.bytes) * (record.large() ? 1 : target.compression);
  return (bytes + (target.parallel ? kRequestHeaders : kFrameHeader)) * kPacketHeaders;
}

}  // namespace sim
}  // namespace holdfast

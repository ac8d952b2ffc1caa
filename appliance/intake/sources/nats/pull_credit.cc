#include "appliance/intake/sources/nats/pull_credit.h"

#include <algorithm>
#include <utility>

namespace holdfast {
namespace {

constexpr auto kExpires = std::chrono::seconds(5);  // of one request
constexpr auto kHeartbeat = std::chrono::milliseconds(1500);
constexpr std::uint64_t kPullBytes = 8u << 20;         // of one request, or one message of the server's largest
constexpr std::uint64_t kMessageOverhead = 64u << 10;  // subjects and headers beside the payload
constexpr auto kLate = std::chrono::seconds(2);  // for the end of a request to arrive

}  // namespace

bool ends_served_request(int status, std::string_view why) {
  constexpr int kNoMessages = 404, kTimeout = 408, kConflict = 409;
  if (status == kNoMessages || status == kTimeout) return true;
  // Either ends a request with max_bytes: the first before the batch was full, the second (since 2.10, nats-server
  // #3822) also when it was.
  return status == kConflict && (why.find("Exceeds MaxBytes") != why.npos || why.find("Batch Completed") != why.npos);
}

PullRequest pull_within_limits(const ConsumerConfig& consumer, std::uint64_t batch, std::uint64_t max_payload) {
  const std::uint64_t largest = max_payload + kMessageOverhead;
  PullRequest request{batch, std::max(kPullBytes, largest), kExpires, kHeartbeat};
  if (consumer.max_batch > 0) request.batch = std::min(batch, static_cast<std::uint64_t>(consumer.max_batch));
  if (consumer.max_expires > Nanoseconds(0)) request.expires = std::min(request.expires, consumer.max_expires);
  request.heartbeat = std::min(request.heartbeat, request.expires / 3);  // the server allows at most half
  if (std::cmp_greater_equal(consumer.max_bytes, largest)) {
    request.max_bytes = std::min(request.max_bytes, static_cast<std::uint64_t>(consumer.max_bytes));
  } else if (consumer.max_bytes > 0) {
    // A message above a request's max_bytes is never delivered, so bound the memory by count instead.
    request.batch = std::min(request.batch, request.max_bytes / largest);
    request.max_bytes = 0;
  }
  if (!consumer.priority_groups.empty()) request.group = consumer.priority_groups.front();
  return request;
}

PullRequest idle_pull(PullRequest request, const ConsumerConfig& consumer) {
  request.expires = consumer.max_expires > Nanoseconds(0) ? std::min(kIdlePull, consumer.max_expires) : kIdlePull;
  request.heartbeat = Nanoseconds(0);
  return request;
}

std::uint64_t PullCredit::ask(std::uint64_t batch, Nanoseconds expires, Moment now) {
  if (requests_.empty()) heard_at_ = now;
  open_ += batch;
  requests_[++last_] = now + expires + kLate;
  return last_;
}

void PullCredit::came() {
  if (open_ > 0) --open_;
  if (open_ == 0) requests_.clear();
}

bool PullCredit::ended(std::uint64_t number, std::uint64_t left) {
  if (requests_.erase(number) == 0) return false;
  open_ -= std::min(open_, left);
  if (requests_.empty()) open_ = 0;
  return true;
}

void PullCredit::expire(Moment now) {
  std::erase_if(requests_, [&](const auto& request) { return request.second < now; });
  if (requests_.empty()) open_ = 0;
}

void PullCredit::forget() {
  requests_.clear();
  open_ = 0;
}

}  // namespace holdfast

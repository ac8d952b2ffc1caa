#include "appliance/gateway/devices/claim_receiver.h"

#include <pthread.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "appliance/base/alert_texts.h"

namespace holdfast {
namespace {

constexpr Nanoseconds kShortestClaimPause = std::chrono::milliseconds(250);

}  // namespace

ClaimReceiver::ClaimReceiver(const std::string& state_dir, const Authenticator& authenticator, Log& log)
    : state_dir_(state_dir), authenticator_(authenticator), log_(log) {}

ClaimReceiver::~ClaimReceiver() {
  {
    const std::lock_guard lock(mutex_);
    stopping_ = true;
  }
  changed_.notify_one();
  if (writer_.joinable()) writer_.join();
}

Refusal ClaimReceiver::receive(ByteView message) {
  const OrRefusal<Claim> opened = authenticator_.open_claim(message);
  if (const auto* refusal = std::get_if<Refusal>(&opened)) return *refusal;
  const auto& claim = std::get<Claim>(opened);
  const std::lock_guard lock(mutex_);
  Collected& collected = has_token(claim) ? with_token_ : plain_;
  if (stopping_ || collected.claims.size() >= collected.most) return Refusal::gateway_busy;
  if (collected.claims.empty()) {
    // A whole further pause without a claim ends a flood.
    if (std::chrono::steady_clock::now() > collected.next_write + collected.pause) collected.pause = Nanoseconds(0);
    changed_.notify_one();
  }
  collected.claims.insert_or_assign(claim.key, claim);
  if (!writer_.joinable()) writer_ = std::thread([this] { run(); });
  return Refusal::device_unknown;
}

// An unusable file of tokens is reported when the claim is written.
bool ClaimReceiver::has_token(const Claim& claim) {
  if (!claim.proof) return false;
  if (const FileStamp stamp = file_stamp(EnrolmentTokens::path(state_dir_)); stamp != tokens_stamp_) {
    auto tokens = EnrolmentTokens::read(state_dir_);
    tokens_ = tokens ? *std::move(tokens) : EnrolmentTokens();
    tokens_stamp_ = stamp;
  }
  return !tokens_.id_for(claim).empty();
}

void ClaimReceiver::run() {
  (void)::pthread_setname_np(::pthread_self(), "store claims");
  std::unique_lock lock(mutex_);
  for (;;) {
    Collected* next = nullptr;
    for (Collected* collected : {&with_token_, &plain_}) {
      if (!collected->claims.empty() && (next == nullptr || collected->next_write < next->next_write)) next = collected;
    }
    if (next == nullptr) {
      if (stopping_) return;
      changed_.wait(lock);
    } else if (stopping_ || next->next_write <= std::chrono::steady_clock::now()) {
      write(*next, lock);
    } else {
      changed_.wait_until(lock, next->next_write);
    }
  }
}

void ClaimReceiver::write(Collected& collected, std::unique_lock<std::mutex>& lock) {
  std::vector<Claim> claims;
  claims.reserve(collected.claims.size());
  for (auto& entry : collected.claims) claims.push_back(std::move(entry.second));
  collected.claims.clear();
  collected.pause = std::clamp(2 * collected.pause, kShortestClaimPause, collected.longest_pause);
  collected.next_write = std::chrono::steady_clock::now() + collected.pause;
  lock.unlock();
  const Result<void> added = PendingClaims(state_dir_).add(claims, *authenticator_.devices());
  lock.lock();
  if (added) {
    log_.info("unknown devices ask to be enrolled; see `holdfast gateway pending`",
              {{"claims", std::uint64_t{claims.size()}}});
  }
  collected.error = added ? "" : added.error().text;
}

std::optional<Alert> ClaimReceiver::alert() const {
  constexpr auto kShownFor = std::chrono::hours(1);  // no further claim may come to show that the cause has ended
  const std::lock_guard lock(mutex_);
  for (const Collected* collected : {&with_token_, &plain_}) {
    if (!collected->error.empty() && std::chrono::steady_clock::now() < collected->next_write + kShownFor)
      return unstored_claims_alert(collected->error);
  }
  return std::nullopt;
}

}  // namespace holdfast

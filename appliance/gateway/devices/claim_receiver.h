// Takes the claims that reach a running gateway, and adds them to the pending list on a thread of its own.
//
// Claims with a token and claims without one are collected and paced apart, so a flood of the second kind neither
// displaces nor delays the first. The first claim is written at once. While more keep coming, the pause between two
// writes doubles, up to 5 seconds with a token and a minute without. What is collected is written at destruction too.
//
// Threads: any.
#pragma once

#include <condition_variable>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <thread>

#include "appliance/base/alert.h"
#include "appliance/base/log.h"
#include "appliance/gateway/devices/authenticator.h"
#include "appliance/gateway/devices/enrolment_tokens.h"
#include "appliance/gateway/devices/pending_claims.h"

namespace holdfast {

class ClaimReceiver {
 public:
  // `authenticator` and `log` outlive it.
  ClaimReceiver(const std::string& state_dir, const Authenticator& authenticator, Log& log);
  ~ClaimReceiver();
  ClaimReceiver(const ClaimReceiver&) = delete;
  ClaimReceiver& operator=(const ClaimReceiver&) = delete;

  // Returns the refusal to reply with. That is `device_unknown` for any valid claim, with or without a valid token.
  Refusal receive(ByteView message);
  // While the last attempt to store claims has failed.
  std::optional<Alert> alert() const;

 private:
  using Moment = std::chrono::steady_clock::time_point;
  struct Collected {
    std::size_t most = 0;
    Nanoseconds longest_pause{0};
    std::map<PublicKey, Claim> claims{};
    Nanoseconds pause{0};
    Moment next_write{};
    std::string error{};
  };

  bool has_token(const Claim& claim);
  void run();
  void write(Collected& collected, std::unique_lock<std::mutex>& lock);

  const std::string state_dir_;
  const Authenticator& authenticator_;
  Log& log_;

  mutable std::mutex mutex_;  // guards the members below
  std::condition_variable changed_;
  EnrolmentTokens tokens_;
  FileStamp tokens_stamp_;
  Collected with_token_{kMostTokenClaims, std::chrono::seconds(5)};
  Collected plain_{kMostPlainClaims, std::chrono::minutes(1)};
  bool stopping_ = false;
  std::thread writer_;  // started by the first claim
};

}  // namespace holdfast

// Requests that a source refused without storing anything, as `status`, the page, the log and the metrics show them.
// Nothing here is taken from a request's text, so it can hold no token, subject or payload. Values only.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "spool/base/clock.h"

namespace holdfast {

struct RefusedProducer {
  std::string name;     // of its token; empty without a valid one
  std::string address;  // of its latest refused request
  std::uint64_t count = 0;
  Nanoseconds last{0};  // monotonic

  const std::string& name_or_address() const { return name.empty() ? address : name; }
};

// The requests that were refused for one cause.
struct RefusedRequests {
  std::string code;                        // as in the response, like "unauthorized"
  int status = 0;                          // 0: no response could be sent
  std::uint64_t count = 0;                 // since the source started
  Nanoseconds last{0};                     // monotonic
  std::string_view problem, action;        // string literals
  std::vector<RefusedProducer> producers;  // a few: those that raise an alert, then the most recent

  // "the token is missing or unknown (401)".
  std::string cause_text() const;
};

// Refused requests of a known producer whose data has not arrived since (B9 in appliance/gateway/balance/RULES.md).
struct MissedInput {
  std::uint64_t series = 0, requests = 0;  // as in LossTally
  std::string_view problem{};              // of the latest; a string literal
  bool awaits_retry = false;               // further requests may still be sent again
};

// "pump-7 (192.0.2.7), 192.0.2.8".
std::string producers_text(std::span<const RefusedProducer> producers);

}  // namespace holdfast

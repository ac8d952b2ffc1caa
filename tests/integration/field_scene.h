// What the tests of the delivery rules (forwarder/delivery/RULES.md) share.
#pragma once

#include <gtest/gtest.h>

#include <deque>
#include <functional>
#include <thread>

#include "tests/support/patience.h"
#include "tests/support/uplink/relayed_hub.h"

namespace holdfast {

// The rules' waits cannot be shortened, so the cases of one test sleep in parallel, each with its own device.
inline void in_parallel(std::initializer_list<std::function<void()>> cases) {
  std::deque<std::jthread> threads;
  for (const std::function<void()>& one : cases) threads.emplace_back(one);
}

// A failure shows the device's status.
inline testing::AssertionResult comes_true(FieldDevice& device, const std::function<bool()>& condition,
                                           Nanoseconds limit = std::chrono::seconds(90)) {
  if (eventually(condition, limit, std::chrono::milliseconds(100))) return testing::AssertionSuccess();
  return testing::AssertionFailure() << json_text(device.box().status());
}

inline testing::AssertionResult arrive(FieldDevice& device, const RelayedHub& hub, const std::string& subject,
                                       std::size_t count) {
  return comes_true(device, [&] { return hub.count(subject) >= count; })
         << '\n'
         << hub.count(subject) << " of " << count << " arrived on " << subject;
}

inline double in_seconds(Nanoseconds time) {
  return std::chrono::duration<double>(time).count();
}

}  // namespace holdfast

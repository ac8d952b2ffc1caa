// Assertions on a value that another thread or process is still changing. Waiting for one value and then asserting
// another is a race, so poll the asserted value itself.
#pragma once

#include <gtest/gtest.h>

#include "tests/support/patience.h"

namespace holdfast {

// Succeeds once `read()` equals `expected`. A failure shows the last value. Read a set if the order is not guaranteed.
template <typename Read>
testing::AssertionResult eventually_equals(const Read& read, const decltype(read())& expected,
                                           Nanoseconds limit = kPatience) {
  decltype(read()) last{};
  const auto matches = [&] {
    last = read();
    return last == expected;
  };
  if (eventually(matches, limit)) return testing::AssertionSuccess();
  return testing::AssertionFailure() << "expected " << testing::PrintToString(expected) << ", but the last value was "
                                     << testing::PrintToString(last);
}

}  // namespace holdfast

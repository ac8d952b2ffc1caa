// For tests that run over both transports of a gateway.
#pragma once

#include <gtest/gtest.h>

#include <cstdint>
#include <ostream>

namespace holdfast {

enum class Transport : std::uint8_t { nats, http };

inline std::ostream& operator<<(std::ostream& out, Transport transport) {
  return out << (transport == Transport::nats ? "Nats" : "Http");
}

}  // namespace holdfast

// `suite` derives from testing::TestWithParam<Transport>.
#define HOLDFAST_OVER_BOTH_TRANSPORTS(suite)                                               \
  INSTANTIATE_TEST_SUITE_P(Over, suite, testing::Values(Transport::nats, Transport::http), \
                           testing::PrintToStringParamName())

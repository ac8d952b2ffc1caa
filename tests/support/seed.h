// The one source of seeds for random tests.
#pragma once

#include <charconv>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <random>

namespace holdfast {

// Returns $HOLDFAST_SEED if it is set, else `fallback`. Prints the seed at once, so that a crash cannot hide it.
inline std::uint32_t test_seed(std::uint32_t fallback = std::random_device()()) {
  std::uint32_t seed = fallback;
  if (const char* given = std::getenv("HOLDFAST_SEED"); given != nullptr && *given != '\0') {
    const char* end = given + std::strlen(given);
    const auto parsed = std::from_chars(given, end, seed);
    if (parsed.ec != std::errc() || parsed.ptr != end) {
      std::fprintf(stderr, "HOLDFAST_SEED is \"%s\"; set it to a number from 0 to 4294967295\n", given);
      std::abort();
    }
  }
  std::fprintf(stderr, "HOLDFAST_SEED=%u\n", seed);
  return seed;
}

}  // namespace holdfast

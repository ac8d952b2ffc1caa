// Bounds the memory of the bundles that a gateway has in progress. A device may use no more than it leaves free, except
// for a single bundle, so a device whose records are slow to be confirmed cannot take the memory from the others.
// Beyond that it has a reserve for small bundles, so that its own large ones cannot keep an alarm out (D2).
//
// Bundles and the listener's unfinished uploads also have a common limit, because their own two would exceed the
// gateway's 128 MiB together. Slow uploads are ended when bundles lack memory.
//
// Threads: any.
#pragma once

#include <cstddef>
#include <map>
#include <memory>
#include <mutex>

#include "appliance/base/http/http_server.h"
#include "crypto/key_pair.h"

namespace holdfast {

// For bundles in progress. It fits the largest bundle, and two such budgets fit 128 MiB with the rest of the process:
// decoding a bundle briefly takes its size twice.
inline constexpr std::size_t kGatewayMemoryBytes = std::size_t{40} << 20;
// For those and the uploads together, and the part of that which uploads always leave to bundles.
inline constexpr std::size_t kBundleAndUploadBytes = std::size_t{60} << 20, kLeastBundleBytes = std::size_t{8} << 20;

class MemoryBudget {
 public:
  // The memory of one bundle, until it is destroyed. The budget outlives it.
  class Lease {
   public:
    Lease(MemoryBudget& budget, const KeyId& device) : budget_(budget), device_(device) {}
    ~Lease() { resize(0); }
    Lease(const Lease&) = delete;
    Lease& operator=(const Lease&) = delete;

    // Returns false, and keeps its size, if `bytes` is more than both that size and limit().
    bool resize(std::size_t bytes);
    std::size_t limit() const;

   private:
    std::size_t limit_while_locked() const;

    MemoryBudget& budget_;
    const KeyId device_;
    std::size_t bytes_ = 0;
  };

  explicit MemoryBudget(std::size_t total, std::shared_ptr<BodyMemory> uploads = std::make_shared<BodyMemory>());

  std::size_t used() const;

 private:
  struct Usage {
    std::size_t bytes = 0, of_small_bundles = 0;
  };
  static constexpr std::size_t kReserveDivisor = 160;  // 256 KiB of a gateway's 40 MiB

  std::size_t reserve() const { return total_ / kReserveDivisor; }
  std::size_t if_small(std::size_t bytes) const { return bytes <= reserve() ? bytes : 0; }

  const std::size_t total_;
  const std::shared_ptr<BodyMemory> uploads_;
  mutable std::mutex mutex_;
  std::size_t used_ = 0;
  std::map<KeyId, Usage> used_by_;
};

}  // namespace holdfast

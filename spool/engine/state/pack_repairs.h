// The damage that readers have found in packs: counted, reported, and queued for a rewrite (R204). Threads: any.
#pragma once

#include <atomic>
#include <mutex>
#include <optional>
#include <set>
#include <string>

#include "spool/engine/state/life.h"
#include "spool/index/indexed_pack.h"

namespace holdfast {

class PackRepairs {
 public:
  explicit PackRepairs(Life& life) : life_(life) {}

  // Parity or the journal has made up for damage. Counts and queues each pack once.
  void note_repaired(const PackKey& pack);
  void note_beyond_repair(const PackKey& pack);  // it is not counted from now on
  void note_relinked(Sequence directory);
  void report(const std::string& text);  // a notice, unless there have been many about packs

  void request_rewrite(const PackKey& pack);
  std::optional<PackKey> take_rewrite();

  std::uint64_t repaired_packs() const { return repaired_packs_; }
  std::uint64_t relinked_names() const { return relinked_names_; }

 private:
  bool is_new(const PackKey& pack);

  Life& life_;
  std::mutex mutex_;
  std::set<PackKey> counted_, to_rewrite_;
  std::set<std::string> reported_;
  std::atomic<std::uint64_t> repaired_packs_{0}, relinked_names_{0};
};

}  // namespace holdfast

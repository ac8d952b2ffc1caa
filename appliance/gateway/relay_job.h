// The outcomes of one bundle's records, while its required targets report them. Threads: any.
#pragma once

#include <cstddef>
#include <mutex>
#include <vector>

#include "appliance/gateway/relay.h"

namespace holdfast {

class RelayJob {
 public:
  // A record that targets will report starts as a harmless duplicate, which any other outcome replaces. `reports`
  // has the number of calls of report() for each record. The last call of all calls `done`.
  RelayJob(std::vector<Outcome> outcomes, std::vector<std::size_t> reports, Relay::Done done);

  void report(std::size_t index, Outcome outcome);
  // See Relay::Interim.
  std::optional<std::vector<Outcome>> interim();

 private:
  std::mutex mutex_;
  std::vector<Outcome> outcomes_;
  std::vector<std::size_t> awaited_by_record_;
  std::size_t awaited_;
  const Relay::Done done_;
};

// One target's part of a bundle.
struct RelayWork {
  struct Item {
    std::size_t place = 0;  // in the bundle
    std::size_t index = 0;  // in the job
  };
  std::shared_ptr<const AuthenticBundle> bundle;
  std::shared_ptr<RelayJob> job;  // null for an optional target
  std::vector<Item> items;        // at least one
  bool urgent = false;            // all of them are
};

}  // namespace holdfast

// Which required targets have which records of one bundle. It keeps targets that share a record independent: one that
// has it is not sent it again while another fails, and the device is told to go on with later records.
//
// Threads: one at a time. `index` is a record's place in the job, `target` one in `targets`.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <vector>

#include "appliance/gateway/devices/authenticator.h"
#include "appliance/gateway/relay/target_memory.h"

namespace holdfast {

class SharedRecords {
 public:
  using Targets = std::vector<std::shared_ptr<TargetMemory>>;

  // `places` are those of the job's records in the bundle.
  SharedRecords(std::shared_ptr<const AuthenticBundle> bundle, std::span<const std::size_t> places, Targets targets);

  // Whether the target is still working on an earlier copy. Ask before await(), or a copy may end between the two.
  bool is_unfinished(std::size_t index, std::size_t target);
  // Returns false if the target has the record from an earlier bundle. Otherwise note() must follow.
  bool await(std::size_t index, std::size_t target, bool serves_some_routes);
  void note(std::size_t index, std::size_t target, const Outcome& outcome);

  // Whether each awaited target is silent about records that another target has, or is unresponsive and serves only
  // some routes.
  bool awaits_only_silent(Nanoseconds now) const;
  // Once, with the combined outcomes. Records that are still awaited become retries, or route holds if no target has
  // them. Holds are marked if they are partly delivered.
  void conclude(std::vector<Outcome>& outcomes);

 private:
  enum class State : std::uint8_t { unrouted, awaited, failed, accepted, remembered };

  static bool has_record(State state) { return state == State::accepted || state == State::remembered; }
  std::span<State> states_of(std::size_t index) { return {&states_.at(index * targets_.size()), targets_.size()}; }
  const ShortDigest& digest_of(std::size_t index);
  void conclude(std::size_t index, Outcome& outcome);

  const std::shared_ptr<const AuthenticBundle> bundle_;
  const std::vector<std::size_t> places_;
  const Targets targets_;
  std::vector<bool> serves_some_routes_;  // by target
  std::vector<State> states_;             // by record, then by target
  std::vector<std::optional<ShortDigest>> digests_;
  bool is_concluded_ = false;
};

}  // namespace holdfast

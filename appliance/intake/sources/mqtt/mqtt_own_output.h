// Recognises records that an MQTT target published and that came back to an MQTT source: through another name of the
// same broker, a bridge, or a gateway. `check` refuses the loops that the configuration shows.
//
// A message is skipped only if it repeats the Idempotency-Key and payload of a recent record, and would go round again.
// Each site that forwards it puts "Holdfast-Header-" before the names of the earlier keys, so those count too.
// MQTT 3.1.1 carries no key, and without one an echo cannot be told from a sensor that repeats a value.
//
// Threads: any.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <mutex>
#include <optional>
#include <string>
#include <unordered_map>
#include <vector>

#include "appliance/intake/own_output.h"

namespace holdfast {

class MqttOwnOutput final : public OwnOutput {
 public:
  MqttOwnOutput();

  void note(const DueRecord& record) override;
  std::optional<Claim> claim(const Envelope& message) const override;
  bool would_loop(const Claim& claim, const Envelope& message, const Router& router) const override;
  bool remembers(const Claim& claim, const Envelope& message) const override;
  std::string_view remedy() const override {
    return "check that the MQTT target's `url` does not lead to this device's listener. Give the target a `topic` "
           "that does not come back to this source";
  }

 private:
  struct Entry {
    std::uint64_t key_hash = 0;
    std::uint32_t payload_hash = 0;
    std::uint16_t subject = 0;  // an index into subjects_; 0: not kept
    std::uint8_t passes = 0;    // how often it has left; 0: the entry is unused
  };
  using Bucket = std::array<Entry, 4>;  // newest first

  // These need mutex_.
  Entry find(const Claim& claim) const;
  std::optional<Claim> latest_known(const Envelope& message) const;
  std::uint16_t subject_index(const std::string& subject);

  mutable std::mutex mutex_;
  std::vector<Bucket> buckets_;
  std::vector<std::string> subjects_;
  std::unordered_map<std::string, std::uint16_t> subject_indexes_;
  std::size_t subject_bytes_ = 0;
};

}  // namespace holdfast

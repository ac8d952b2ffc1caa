// What a source's messages become that no identity can be given to: published again, under the dead-letter subject.
//
// A dead letter has the message's headers and payload, and says why (Holdfast-Error), where it was meant to go
// (Holdfast-Original-Subject), by which key, if it has one (Holdfast-Key), and where it came from (the Holdfast-
// headers of the NATS target). Its Nats-Msg-Id is the key of the refused message, so that a repeat is not a second
// copy, and of two that share a key each is published.
//
// Threads: one calls publish; any the rest.
#pragma once

#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <vector>

#include "forwarder/target.h"

namespace holdfast {

struct DeadLetter {
  const Arrival* refused = nullptr;
  std::string key;  // that it would have travelled under; empty: none
};

struct DeadLetterCounts {
  std::uint64_t published = 0;
  std::uint64_t failed = 0;      // went to quarantine instead
  std::string_view last_reason;  // of these: a code of targets, or a reason of the quarantine
};

class DeadLetters {
 public:
  // `target`: a JetStream server. Nothing: there are none, all goes to quarantine.
  DeadLetters(std::unique_ptr<Target> target, std::string subject)
      : target_(std::move(target)), subject_(std::move(subject)) {}

  // Whether such an arrival may be one: it was refused for what it is, and is not itself a dead letter come round.
  bool takes(const Arrival& arrival) const;
  // Publishes those. True at its place: the server has confirmed that it is stored. Whatever was not goes to quarantine
  // instead; it may be there as well.
  std::vector<bool> publish(std::span<const DeadLetter> letters);
  // So many that were not stored are in quarantine now.
  void note_quarantined(std::size_t messages);

  // From any thread: a publish in progress returns soon.
  void interrupt() {
    if (target_) target_->interrupt();
  }

  DeadLetterCounts counts() const {
    const std::lock_guard lock(mutex_);
    return counts_;
  }

 private:
  const std::unique_ptr<Target> target_;
  const std::string subject_;
  mutable std::mutex mutex_;
  DeadLetterCounts counts_;
  std::optional<Nanoseconds> failed_at_;  // monotonic
};

}  // namespace holdfast

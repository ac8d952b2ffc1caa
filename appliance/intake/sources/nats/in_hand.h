// Messages that were handed to us and are not acknowledged: what must be kept alive. Pure; the caller holds the lock.
#pragma once

#include <cstdint>
#include <string>
#include <unordered_map>
#include <vector>

#include "forwarder/net/bounded_call.h"
#include "spool/base/clock.h"

namespace holdfast {

class InHand {
 public:
  // A redelivery takes the place of the earlier delivery.
  void add(std::uint64_t sequence, std::string reply, Moment now);
  void remove(std::uint64_t sequence) { messages_.erase(sequence); }
  bool has(std::uint64_t sequence) const { return messages_.count(sequence) > 0; }
  std::size_t size() const { return messages_.size(); }
  std::vector<std::uint64_t> sequences() const;
  void forget() { messages_.clear(); }
  // Of those that were here at `moment` already: a server that is asked later knows them all as not acknowledged.
  std::size_t count_since(Moment moment) const;
  std::size_t count_through(std::uint64_t sequence) const;

  // The reply subjects of those of which the server has heard nothing for `age`; it is about to.
  std::vector<std::string> due(Nanoseconds age, Moment now);

 private:
  struct Message {
    std::string reply;
    Moment came_at;
    Moment told_at;
  };
  std::unordered_map<std::uint64_t, Message> messages_;  // by sequence in the stream
};

}  // namespace holdfast

// The client side of a source: how `holdfast send` submits messages to it, as a producer would.
//
// Threads: one.
#pragma once

#include <span>
#include <string>
#include <vector>

#include "spool/base/result.h"
#include "spool/record/envelope.h"

namespace holdfast {

struct OutgoingMessage {
  std::string subject;  // valid, without wildcards
  std::string id;       // the producer's idempotency key; may be empty
  std::vector<Header> headers;
  Bytes payload;
};

struct SendReceipt {
  bool duplicate = false;  // the id was known already
  std::string reference;   // for the operator: the record's key, or the stream and sequence
  bool ignored = false;    // by a route, so it is not stored
  std::string state{};     // of a duplicate's earlier record, such as "queued"; empty if the source does not say
};

// `invalid`: the message was refused, and would be again. `unavailable`: it may or may not be stored; try again later.
using SendResults = std::vector<Result<SendReceipt>>;

class Sender {
 public:
  virtual ~Sender() = default;
  // Sends the first message, and as many of the next ones as can go with it, in order. Returns once the source has
  // stored them, with one result for each. The messages differ only in payload, and in a rising N of their ids "ID#N".
  virtual SendResults send_some(std::span<const OutgoingMessage> messages) = 0;
  Result<SendReceipt> send(const OutgoingMessage& message) { return send_some({&message, 1}).front(); }
  // Whether a message may have an id, by which a repeat is recognised.
  virtual bool takes_id() const { return true; }
};

}  // namespace holdfast

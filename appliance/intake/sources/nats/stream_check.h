// Whether a stream went back: lost its newest messages (a power cut, a restored copy, made again) and gives their
// sequence numbers to others, which the consumer, standing where it stood, believes acknowledged and never hands out.
//
// Comparing the consumer with the stream's last sequence is not enough: once enough new messages have come they look
// right again. So what was committed is compared with what the stream has at that place: another timestamp is another
// message, be it earlier or later (a clock may have gone back too). A stream's history is a prefix: where one message
// agrees, all before it do. Pure: it asks through functions.
//
// And whether a consumer stands behind messages that were never taken: somebody else made it to begin there, or it gave
// them up, or the spool is an older copy of itself.
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "forwarder/clients/nats/nats_messages.h"
#include "spool/base/result.h"
#include "spool/record/identity.h"

namespace holdfast {

// What this life has seen of the stream; empty at first.
struct StreamSeen {
  std::string created;
  std::uint64_t last_sequence = 0;
};

struct StreamQuestions {
  // What was committed at the greatest sequence at or below one: several where the stream gave it again.
  std::function<Result<std::vector<StreamPosition>>(std::uint64_t at_or_below)> committed;
  // The least sequence that is remembered.
  std::function<Result<std::optional<std::uint64_t>>()> first_committed;
  // The message at a sequence. Nothing: it is not there (any more).
  std::function<Result<std::optional<StoredMessage>>(std::uint64_t sequence)> stored;
  // The first message at or above a sequence that matches a filter (">": all).
  std::function<Result<std::optional<StoredMessage>>(std::uint64_t at_or_above, const std::string& filter)> next;
  // Handed out to us and not acknowledged: what was committed at that sequence is of an earlier history, and known.
  std::function<bool(std::uint64_t sequence)> in_hand;
};

struct StreamVerdict {
  bool went_back = false;
  std::uint64_t resume_at = 0;  // where a new consumer begins so that nothing is skipped; 0: at the beginning
};

// What the consumer will not hand out any more and was never committed; none: first is 0.
struct Skipped {
  std::uint64_t first = 0, last = 0;
};

Result<StreamVerdict> check_stream(const StreamInfo& stream, const ConsumerInfo& consumer, const StreamSeen& seen,
                                   const StreamQuestions& questions);

// Of a stream that did not go back behind its consumer: it went back together with it (a restored copy of the whole
// store). So nothing is skipped; but where the consumer has yet to go stands another message than was committed. Not
// said again once messages of the new history are committed, whoever has forgotten it.
Result<bool> went_back_together(const StreamInfo& stream, const ConsumerInfo& consumer,
                                const StreamQuestions& questions);

// Of a stream that did not go back. Concludes only from a message of the consumer's that is there and known: those that
// came after it, up to where the consumer stands, and are not known were skipped. Where a consumer begins of which
// nothing is known is its configuration's to say. (Forgotten is what is oldest, so nothing behind a known one is.)
Result<Skipped> find_skipped(const StreamInfo& stream, const ConsumerInfo& consumer, const StreamQuestions& questions);

}  // namespace holdfast

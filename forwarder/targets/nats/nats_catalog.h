// A cache of the upstream's streams: which one takes a subject, and whether it keeps what it confirms.
//
// Subjects are matched locally, so the number of requests depends on the streams in use and not on the subjects.
// Findings go to the target's RetentionCheck. Entries expire by time only between batches, when no request has to wait
// behind records. Errors are those of NatsApi. Threads: one.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "forwarder/clients/nats/nats_api.h"
#include "forwarder/clients/nats/nats_settings.h"
#include "forwarder/retention.h"

namespace holdfast {

// Which settings of a JetStream stream put a confirmed record at risk (docs/reference/targets/nats.md). Pure.
struct StreamRetention {
  StreamSettings settings;
  std::optional<std::vector<DatedConsumer>> consumers;  // of an interest stream, if they could be listed
  StreamHistory history = {};
  std::uint64_t counted_at = 0;  // the last sequence when the target first saw this number of consumers

  bool by_interest() const { return settings.retention == "interest"; }
  // The risks that apply to every record. None of them is Risk::discards.
  std::vector<RetentionFinding> findings() const;
  // Why the stream would confirm this message and drop it at once. `bytes` is its stored_size().
  std::optional<RetentionFinding> discards(std::string_view subject, std::size_t bytes) const;
  // Sets seen_at and counted_at, given the previous reading of the stream.
  void follow(const std::optional<StreamRetention>& earlier);
  // Whether there is evidence that the stream kept the message that a duplicate refers to. `sent_unchecked`: the
  // target's first records after a start are sent before it can read the consumers' filters.
  bool kept(std::string_view subject, std::uint64_t sequence, bool sent_unchecked) const;
};

class NatsCatalog {
 public:
  struct Stream {
    StreamId address;                      // the domain is that of its API; empty for the connected server's
    std::optional<StreamRetention> known;  // nothing: it is missing or could not be asked
    std::string failure;                   // why not
    bool missing = false;
    bool transient = false;  // the last request failed for a reason that will pass
    bool silent = false;     // transient, but the server did not say so, and it may be permanent
    bool denied = false;
    bool rechecked = false;  // the last request followed a confirmation
    // Consecutive requests that followed a confirmation and met silence.
    int silences = 0;
    Nanoseconds silent_since{0};
    bool unreachable = false;  // the silence has outlasted any election
    bool stale = true;
    bool reported = false;
    Nanoseconds valid_until{0};
    std::optional<std::pair<std::string, std::size_t>> discarded;  // subject and size of a message it would not keep
    std::uint64_t last_sequence = 0;
    // By subject: last_sequence when the stream was last found to discard it. The empty subject stands for all.
    std::map<std::string, std::uint64_t> discarded_through;
  };

  NatsCatalog(RetentionCheck& retention, std::string domain) : retention_(retention), domain_(std::move(domain)) {}

  void connected(NatsApi& api);
  // Invalidates all Stream pointers. With `expire_lookups`, earlier results of name_for() are dropped as well.
  void begin_batch(bool expire_lookups);

  Result<Stream*> stream(const StreamId& address);
  Result<void> refresh(Stream& stream);  // if it is stale
  // Of the stream that takes the subject; empty if there is none, or if lookup_failed().
  Result<std::string> name_for(const std::string& subject);
  bool lookup_failed() const { return lookup_failed_; }
  // Whether a mirror or source of the stream is known that refuses Nats-Expected-Stream. Asks once per connection.
  Result<bool> has_strict_copy(const Stream& stream);

  // Call when the stream has confirmed a record. Repeats a failed request, and returns a hold if the failure may still
  // pass. An API that has been silent for `patience` counts as unreachable.
  Result<std::optional<Outcome>> recheck(Stream& stream, Nanoseconds patience);
  // A stream also remembers the ids of messages that it discarded, so a duplicate of such a message proves nothing.
  bool may_have_discarded(const Stream& stream, const std::string& subject, std::uint64_t sequence) const;

  // Reports the stream's findings, and returns the hold if it would not keep this message.
  std::optional<Outcome> check(Stream& stream, std::string_view subject, std::size_t bytes);
  std::optional<Outcome> report(const std::string& topic, const std::vector<RetentionFinding>& findings);

 private:
  Result<void> load(Stream& stream);
  Result<void> load_consumers(Stream& stream, StreamRetention& loaded);

  RetentionCheck& retention_;
  const std::string domain_;
  NatsApi* api_ = nullptr;
  std::map<StreamId, Stream> streams_;
  std::map<std::string, std::string> names_;        // by subject
  std::optional<std::vector<StreamSettings>> all_;  // takes the place of further lookups by subject
  bool lookup_failed_ = false;
  std::map<StreamId, bool> strict_copies_;
};

}  // namespace holdfast

// Finds what a NATS source pulls from: the stream, the consumer, and whether they can be trusted. Creates, renames or
// recreates the consumer where that is needed to skip no message.
//
// Threads: the source's own, unless stated otherwise. It has no lock.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "appliance/intake/sources/nats/consumer_naming.h"
#include "appliance/intake/sources/nats/nats_source_options.h"
#include "appliance/intake/sources/nats/stream_check.h"
#include "appliance/intake/sources/nats/stream_memory.h"

namespace holdfast {

class ConsumerBinding {
 public:
  // The state that the source shares with its other threads. Each call takes the source's lock.
  class Owner {
   public:
    virtual ConsumerInfo known() const = 0;  // the bound consumer as last reported; no time of creation: none
    virtual void forget_known() = 0;
    virtual bool in_hand(std::uint64_t sequence) const = 0;
    virtual bool handed_out_foreign() = 0;  // since the last call
    virtual bool name_is_shared() const = 0;
    virtual std::string take_denied_request() = 0;
    virtual void note_name(const std::string& consumer) = 0;
    virtual void note_pending(std::uint64_t messages) = 0;
    virtual void note_find(std::string text, bool went_back) = 0;

   protected:
    ~Owner() = default;
  };

  // A stream and a consumer as they were found together.
  struct Found {
    StreamInfo stream;
    ConsumerInfo consumer;
    std::string drift{};  // how the consumer differs from the configuration
  };
  // What is different from the previous binding.
  struct Change {
    bool replaced = false;  // the stream or the consumer
    bool went_back = false;
    std::string find{};  // empty: nothing to report
  };

  // All must outlive it.
  ConsumerBinding(const NatsSourceOptions& options, const StreamMemory& memory, Owner& owner);

  // `not_found`: there is no stream. `invalid`: an operator must act. `unavailable`: reconnect. `rest` sleeps.
  Result<Found> bind(NatsConnection& connection, const std::function<void(Nanoseconds)>& rest);
  // Stores where the consumer began. Call before the first pull.
  void note_beginning(const Found& found);
  // Makes `found` the current binding. Does no I/O and does not call the owner, which holds its lock.
  Change enter(const Found& found, const ConsumerInfo& known);
  // The bound stream's current state; nothing if it rolled back or could not be checked.
  std::optional<StreamInfo> recheck_stream(NatsConnection& connection, const ConsumerInfo& consumer);
  std::uint64_t last_sequence() const { return seen_.last_sequence; }  // as of enter or recheck_stream
  bool has_next_message(NatsConnection& connection, const ConsumerInfo& consumer);

  // From any thread.
  Result<ApiReply<ConsumerInfo>> consumer_info(NatsConnection& connection, const std::string& name) const;
  // The sequence of a filtered consumer's next message; nothing if there is none, or no answer.
  std::optional<std::uint64_t> waiting_sequence(NatsConnection& connection, const ConsumerInfo& consumer) const;
  std::optional<Envelope> stored(NatsConnection& connection, std::uint64_t sequence) const;
  const ConsumerNaming& naming() const { return naming_; }

 private:
  Result<Found> find(NatsConnection& connection);
  Result<void> recall(const StreamInfo& stream);
  const Beginning* beginning_in(const StreamInfo& stream) const;
  Result<void> recognise_edited_stream(NatsConnection& connection, const StreamInfo& stream,
                                       const ConsumerInfo* consumer);
  std::uint64_t first_unacknowledged(const Found& found) const;
  std::optional<std::uint64_t> start_of_missing(NatsConnection& connection, const StreamInfo& stream);

  void use_consumer(const std::string& name);
  // `start`: the first sequence (0: the stream's first); nothing: as configured.
  Result<void> make_consumer(NatsConnection& connection, Found& found, std::optional<std::uint64_t> start);
  Result<ConsumerInfo> create(NatsConnection& connection, const ConsumerConfig& config, bool in_memory = false);
  Result<void> remove(NatsConnection& connection, const std::string& consumer);
  Result<void> make_again(NatsConnection& connection, Found& found, std::uint64_t start);
  Result<void> move_to_memory(NatsConnection& connection, Found& found);
  Result<void> remove_spare(NatsConnection& connection);
  Result<void> mark_consumer(NatsConnection& connection, Found& found);
  Result<void> rename_consumer(NatsConnection& connection, Found& found);

  StreamQuestions questions(NatsConnection& connection);
  Result<StreamVerdict> check(NatsConnection& connection, const Found& found);
  Result<void> return_to_stream(NatsConnection& connection, Found& found, const StreamVerdict& verdict);
  Result<void> note_common_return(NatsConnection& connection, const Found& found);
  Result<void> return_to_skipped(NatsConnection& connection, Found& found, std::string& drift);

  const NatsSourceOptions& options_;
  const StreamMemory& memory_;
  Owner& owner_;
  const ConsumerConfig asked_ = asked_consumer(options_.consumer);
  ConsumerNaming naming_;
  std::string consumer_ = options_.consumer.name;
  std::string bound_name_;  // empty until the first bind
  StreamSeen seen_;
  std::optional<std::vector<Beginning>> beginnings_;  // nothing: not asked yet
  ReadThrough used_ = ReadThrough::none;              // known once `beginnings_` is
  std::string made_;                                  // when the last consumer of our making was made
};

}  // namespace holdfast

// Decides which stream may confirm a record (RULES.md, "Which confirmation counts").
//
// A publish reaches every stream that takes its subject, including streams behind leaf connections, and each of them
// responds. Where possible the intended stream is found and checked before the record is sent. Otherwise the stream
// that confirms is checked before its confirmation counts. Errors are `unavailable`. Threads: one.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "forwarder/targets/nats/nats_catalog.h"
#include "forwarder/targets/nats/nats_target.h"

namespace holdfast {

class NatsUpstream {
 public:
  // Valid until the next batch.
  struct Route {
    NatsCatalog::Stream* stream = nullptr;  // null: not known yet
    std::optional<Outcome> hold = {};
    bool expect_stream = false;  // other streams may receive the message, so Nats-Expected-Stream is needed
    bool has_no_stream = false;  // the API has shown that, so a missing response says nothing about the server
  };

  NatsUpstream(const NatsTargetOptions& options, RetentionCheck& retention);

  void connected(NatsApi& api);
  // Why no record could be stored, whatever its subject. Empty if one may be, or if the server does not show it.
  Result<std::string> why_no_stream();
  // `relayed`: a gateway delivers the batch, so its sources are unknown and may be behind any leaf connection.
  Result<void> begin_batch(bool relayed);
  // `origin` is the name of the stream that the record came from.
  Result<Route> route(const std::string& subject, const std::string& origin);
  // Has a stream if the confirmation counts. Otherwise it has the hold that applies if no other confirmation arrives.
  Result<Route> confirmed_by(const StreamId& responder, NatsCatalog::Stream* routed, const std::string& subject,
                             const std::string& origin);
  // The hold that applies if this error response may be another stream's and no other response arrives.
  std::optional<Outcome> doubt_error(const StreamId& responder, const Outcome& error, const NatsCatalog::Stream* routed,
                                     const std::string& subject) const;
  // A second stream confirmed a publish that `first` had responded to.
  void confirmed_twice(const StreamId& first, const StreamId& second);
  // `other` responded to a publish as well as the intended stream.
  void also_responded(const StreamId& other);
  // Whether to wait briefly for such a response from a source's stream. True at most once per connection.
  bool suspects_overlap(const std::string& subject);
  bool overlaps() const { return overlaps_; }
  // A record was not accepted, so what is cached about its stream may be out of date.
  void not_accepted(NatsCatalog::Stream* routed);

  NatsCatalog& catalog() { return catalog_; }

 private:
  Result<NatsCatalog::Stream*> find_stream(const std::string& subject, const std::string& origin);
  Result<std::optional<Outcome>> hold_unrouted(const std::string& subject);
  Result<Route> admit(const StreamId& responder, const std::string& subject);
  Result<std::optional<Outcome>> hold_at_hub(const StreamId& responder);
  Result<std::optional<Outcome>> hold_other_domain(const StreamId& responder, const std::string& subject);
  Result<void> warn_about_copies(const NatsCatalog::Stream* stream);
  Result<void> read_greeting();
  Result<bool> loops_back(const std::string& subject);
  void refresh_sources();
  bool has_source_name(const std::string& name) const;
  bool is_source(const StreamSettings& stream);
  bool on_this_server(const SourceStream& source) const;
  bool has_source_here() const;
  bool returns_to_source(const std::string& subject) const;

  const NatsTargetOptions& options_;
  const std::string named_;  // the stream that the configuration names, if any
  RetentionCheck& retention_;
  NatsCatalog catalog_;
  std::vector<SourceStream> sources_;
  std::set<StreamId> in_use_;  // catalog addresses of streams that were found to be intended
  bool others_respond_ = false;

  // Per connection.
  NatsApi* api_ = nullptr;
  std::string server_id_;
  std::optional<ServerGreeting> greeting_;
  std::optional<Outcome> ambiguous_;
  Nanoseconds role_valid_until_{0};  // unless role_ is `leaf`: a server whose hub is away looks like a hub
  LeafRole role_ = LeafRole::unknown;
  bool overlap_checked_ = false;

  // Until valid_until_.
  bool sources_current_ = false;
  bool warned_ = false;
  bool overlaps_ = false;
  Nanoseconds valid_until_{0};
  std::set<StreamId> responders_;               // that have a source's name
  std::map<const SourceStream*, bool> linked_;  // whether the target's messages reach it

  // Per batch.
  bool relayed_ = false;
  bool lookup_failed_ = false;  // in the last find_stream()
  std::vector<NatsCatalog::Stream*> current_;
  std::map<StreamId, Route> admitted_;
};

}  // namespace holdfast

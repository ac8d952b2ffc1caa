// Unloads a stick's files of parts into the gateway's cache, delivers each record that is then complete, and writes an
// answer for each file. A file is removed once its parts are on the hub's disk, unless its record is held.
//
// Threads: one.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <span>
#include <vector>

#include "appliance/gateway/devices/authenticator.h"
#include "appliance/gateway/parts/part_receiver.h"
#include "appliance/gateway/unload/unload_sink.h"
#include "appliance/service/carry/stick.h"
#include "forwarder/bundle/receipt.h"

namespace holdfast {

// What earlier unloads have achieved for the bundles of one file, read from the hub's own receipts beside it. Only an
// authentic receipt for exactly that bundle counts. Without one, its records are delivered again. Threads: one.
class EarlierOutcomes {
 public:
  // `channel` is the gateway's side.
  EarlierOutcomes(const Stick& stick, std::span<const StickFile> receipts, const Channel& channel);

  // For each record, its outcome if it was delivered or rejected.
  std::vector<std::optional<Outcome>> of(const AuthenticBundle& bundle) const;

 private:
  void add(Receipt receipt);
  std::vector<Outcome> outcomes_of(const ShortDigest& bundle) const;

  std::map<ShortDigest, Bytes> receipts_;  // encoded, which takes a few bytes for thousands of records
  std::size_t bytes_ = 0;
};

class PartUnloader {
 public:
  // Reports a message that the gateway does not accept.
  using Refuse = std::function<MessageCheck(const StickFile& file, const RefusedBundle& refused)>;
  // A record has an outcome. `bundle` may have only its key and subject.
  using Conclude = std::function<void(const AuthenticBundle& bundle, Outcome& outcome)>;

  // The references outlive it.
  PartUnloader(Stick& stick, const PartsConfig& config, const Authenticator& authenticator, UnloadSink& delivery,
               CarryReport& report, Refuse refuse, Conclude conclude);

  Result<void> unload(const StickFile& file, const std::function<void(std::uint64_t)>& reached);
  // Reports the records that are still incomplete, and removes old ones from the cache.
  void finish();

 private:
  struct Received {
    AuthenticPart request;  // without its data
    PartAnswer answer;
    Bytes message;
  };
  struct Incomplete {
    std::string site;
    std::uint64_t size = 0, missing = 0;
  };

  MessageCheck receive(const StickFile& file, ByteView message, std::optional<Received>& last, Bytes& refusal);
  PartAnswer conclude(const Received& received);
  void report_hold(const AuthenticPart& request, const Outcome& outcome);
  bool sync_cache() const;

  Stick& stick_;
  const std::string directory_;
  const PartReceiver receiver_;
  const Authenticator& authenticator_;
  UnloadSink& delivery_;
  CarryReport& report_;
  const Refuse refuse_;
  const Conclude conclude_;
  std::map<TransferId, PartAnswer> concluded_;  // so that several files of one record cause one delivery
  std::map<TransferId, Incomplete> incomplete_;
};

}  // namespace holdfast

// Authenticates and authorizes bundles with the gateway's keys and its devices file, and seals their receipts.
//
// Threads: any.
#pragma once

#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "appliance/gateway/devices/device_table.h"
#include "forwarder/bundle/bundle.h"
#include "forwarder/bundle/claim.h"
#include "forwarder/bundle/part.h"
#include "forwarder/bundle/reply.h"
#include "forwarder/net/file_stamp.h"

namespace holdfast {

// A bundle from an enrolled device, with that device's site. The relay checks each record's subject.
struct AuthenticBundle {
  Channel channel;
  ShortDigest digest{};
  EnrolledDevice device;
  Bundle content;
  std::size_t bytes = 0;   // about what it takes in memory
  bool is_joined = false;  // it is one record that arrived in parts
  // Of an AuthenticPart's sender: the size of the payload that its record lacks.
  std::size_t payload_in_parts = 0;
  Bytes outbox_answer{};  // encoded; if there is one, each reply carries it
  // If the records are copies: the route of each in the hub's spool, or empty if no requested target takes it.
  std::vector<std::optional<RouteNumber>> copy_routes{};

  // If not, a sink confirms the record without storing it.
  bool wants(std::size_t place) const { return content.origin.refill == 0 || copy_routes.at(place).has_value(); }
  // The site under which targets store the records: a former one only if the devices file grants it.
  const std::string& site() const;
  // The message for the device. `outcomes` has one entry for each record.
  Bytes receipt(std::vector<Outcome> outcomes) const;
  Bytes refusal(Refusal refusal) const;
};

struct RefusedBundle {
  Refusal refusal = Refusal::not_a_bundle;
  bool authentic = false;  // `reply` is a sealed receipt; otherwise it is a clear_refusal()
  Bytes reply;
  std::optional<KeyId> device;  // as the header claims
  std::string site;             // of that key's line in the devices file, if it has one
  std::string claimed_site{};   // site_refused: the other site that the bundle or one of its keys names
  std::string why{};            // site_refused: the cause and the remedy
  // gateway_key_unknown: the id that the header names.
  std::optional<KeyId> unknown_key{};
};

using OpenedBundle = std::variant<std::shared_ptr<AuthenticBundle>, RefusedBundle>;

// An offer or a part from an enrolled device. The one record of `sender` has only its key and its subject.
struct AuthenticPart {
  AuthenticBundle sender;
  Part part;
};

using OpenedPart = std::variant<AuthenticPart, RefusedBundle>;

// A caller that takes copies must pass each message to SiteRefillService::admit().
enum class Copies : std::uint8_t { refused, taken };

class Authenticator {
 public:
  // What refresh() has read.
  struct Changes {
    bool keys = false, devices = false;
  };

  // Fails unless every file can be read. Bad lines in the devices file are no failure: see DeviceTable::problems().
  static Result<std::unique_ptr<Authenticator>> create(std::vector<std::string> key_files, std::string devices_file);

  // `message` is exactly one bundle. If it declares more than `most_bytes` uncompressed, the refusal is gateway_busy.
  OpenedBundle open(ByteView message, std::size_t most_bytes = kMaxBundleBytes, Copies copies = Copies::refused) const;
  // The same for a message that is_offer_or_part().
  OpenedPart open_part(ByteView message, Copies copies = Copies::refused) const;
  // The checks that need no cryptography, which open() also makes. Returns the device that the header claims.
  std::variant<KeyId, RefusedBundle> screen(ByteView message) const;
  // With whichever of the gateway's keys it names. The device need not be enrolled.
  OrRefusal<Claim> open_claim(ByteView message) const;

  std::shared_ptr<const DeviceTable> devices() const;
  // Whether one of the gateway's own keys has this id.
  bool has_key(const KeyId& id) const;

  // Reads the files that have changed and have then stayed the same since the previous call, so that a file that is
  // being written is not read; with `now`, all files. An unusable file keeps its previous content in use.
  // One thread at a time.
  Changes refresh(bool now);
  // Changes to other files, if they can all be read. Called by the thread that calls refresh().
  Result<void> use_files(std::vector<std::string> key_files, std::string devices_file);
  // An error text for each file that could not be used.
  std::vector<std::string> alerts() const;

 private:
  struct WatchedFile {
    std::string path;
    FileStamp read{}, seen{};
    std::string error{};

    bool is_due(bool now);
  };
  using Keys = std::vector<std::shared_ptr<const KeyPair>>;
  struct Parties;

  Authenticator() = default;
  std::variant<Parties, RefusedBundle> identify(ByteView message) const;

  std::vector<WatchedFile> key_files_;
  WatchedFile devices_file_;

  mutable std::mutex mutex_;  // guards the members below
  Keys keys_;                 // by file
  std::shared_ptr<const DeviceTable> devices_;
  std::vector<std::string> alerts_;
};

}  // namespace holdfast

// The messages that a hub keeps for its devices, in a directory that commands and gateways share (RULES.md).
//
// A change is durable when its call has succeeded. It holds the directory's lock, and fails with `unavailable` if
// another process keeps that for too long. Reading needs no lock. `invalid` errors are refusals, which change nothing.
//
// Threads: any. The file system and the clock outlive it.
#pragma once

#include <functional>
#include <span>

#include "appliance/gateway/outbox/site_messages.h"
#include "forwarder/bundle/reply.h"
#include "spool/fs/file_system.h"

namespace holdfast {

inline constexpr std::size_t kLargestHubPayload = std::size_t{256} << 10, kLargestHubHeaders = std::size_t{8} << 10;
inline constexpr Nanoseconds kShortestMessageLife = std::chrono::seconds(1),
                             kLongestMessageLife = std::chrono::days(365);
inline constexpr const char* kOutboxLock = "LOCK";

std::string site_file_name(std::string_view site);

struct NewMessage {
  std::string id;  // empty: a random one
  std::string subject;
  std::vector<Header> headers{};
  Bytes payload{};
  Nanoseconds expire_after = std::chrono::days(7);
  bool replaces = false;  // the site's waiting messages of that subject
};

struct QueuedMessage {
  std::string site;
  OutboxEntry entry;
  bool is_new = false;
  std::uint64_t replaced = 0;
  bool is_superseded = false;  // it was to replace, but is listed already, before a newer one of its subject
};

class Outbox {
 public:
  Outbox(FileSystem& files, const Clock& clock, Nanoseconds lock_limit)
      : files_(files), clock_(clock), lock_limit_(lock_limit) {}

  // Those that have a file, in alphabetical order.
  Result<std::vector<std::string>> sites() const;
  // As they are at this time. Damage is no error.
  Result<SiteMessages> read(const std::string& site) const;

  Result<std::vector<QueuedMessage>> send(std::span<const std::string> sites, NewMessage message);
  // Withdraws it wherever it waits. Returns it for each site that lists it; `is_new` where this call has withdrawn it.
  Result<std::vector<QueuedMessage>> cancel(std::span<const std::string> sites, const std::string& id);
  // Withdraws all that wait, and returns them.
  Result<std::vector<QueuedMessage>> cancel_all(std::span<const std::string> sites);
  // Applies the receipt, and hands out what fits. Without `hub_time`, which the caller adds.
  Result<OutboxAnswer> exchange(const std::string& site, const DownlinkRequest& request);
  // Ends the alerts about undelivered messages, about damage, or both.
  Result<void> clear(std::span<const std::string> sites, bool undelivered, bool damaged);
  // Stores the outcomes that deadlines have caused, and removes the payloads that no message needs.
  Result<void> tidy();

 private:
  using Change = std::function<Result<void>(const std::string& site, SiteMessages& messages)>;

  Nanoseconds now() const { return clock_.wall().since_1970; }
  Result<std::unique_ptr<File>> lock() const;
  Result<SiteMessages> read_stored(const std::string& site) const;
  // These need the lock. If `apply` fails for any site, no site changes.
  Result<void> change(std::span<const std::string> sites, const Change& apply);
  Result<void> write_temporary(const std::string& name, ByteView bytes, bool syncs) const;
  Result<void> hand_out(const std::string& site, SiteMessages& messages, const DownlinkRequest& request,
                        OutboxAnswer& answer) const;

  FileSystem& files_;
  const Clock& clock_;
  const Nanoseconds lock_limit_;
};

}  // namespace holdfast

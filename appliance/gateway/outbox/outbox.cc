#include "appliance/gateway/outbox/outbox.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>
#include <thread>
#include <utility>

#include "crypto/nonce.h"
#include "crypto/text.h"
#include "forwarder/encoding/utc_time.h"
#include "forwarder/settings/quantity.h"
#include "forwarder/settings/rules.h"
#include "spool/base/ascii.h"
#include "spool/fs/state_file.h"
#include "spool/record/identity.h"
#include "spool/record/subject.h"

namespace holdfast {
namespace {

constexpr std::string_view kSitePrefix = "site-", kContentPrefix = "message-", kTemporaryPrefix = "new-";
constexpr std::size_t kLargestSiteFile = std::size_t{16} << 20, kRandomKeyBytes = 8;
constexpr std::size_t kMessageOverheadBytes = 96;  // its key's random part, its deadline, and its share of a bundle
constexpr std::size_t kMostSingleSyncs = 16;       // more files are synced together
constexpr auto kOutboxLockPoll = std::chrono::milliseconds(2);

std::string content_file_name(const ShortDigest& content) {
  return std::string(kContentPrefix) + to_hex(content);
}

std::string random_key_part() {
  const Nonce random = fresh_nonce();
  return to_hex(ByteView(random).first(kRandomKeyBytes));
}

Error refused_message(std::string why) {
  return {ErrorKind::invalid, std::move(why)};
}

Result<void> check_new_message(const NewMessage& message) {
  if (!valid_subject(message.subject) || message.subject.size() > kMaxSubject)
    return refused_message("the subject must be words separated by dots, without spaces or wildcards, like cmd.valve");
  if (!is_message_id(message.id))
    return refused_message("--id must be 1 to 64 printable ASCII characters, without a space, ':' or '%'");
  if (message.expire_after < kShortestMessageLife || message.expire_after > kLongestMessageLife)
    return refused_message("--expire-after must be from 1s to 365d");
  if (message.payload.size() > kLargestHubPayload)
    return refused_message("the message is larger than " + bytes_text(kLargestHubPayload) + "; send a link to it");
  std::size_t header_bytes = 0;
  for (const Header& header : message.headers) {
    const std::string name = in_lower_case(header.name);
    if ((name.starts_with("holdfast-") || name == "nats-sinks-priority") && !equal_ignoring_case(name, kPathHeader))
      return refused_message(
          fmt::format("the header {} is reserved; of Holdfast-*, only {} can be set", header.name, kPathHeader));
    header_bytes += header.name.size() + header.value.size() + 4;
  }
  if (header_bytes > kLargestHubHeaders)
    return refused_message("the headers are larger than " + bytes_text(kLargestHubHeaders) + "; use the payload");
  return {};
}

Result<QueuedMessage> add_message(const std::string& site, SiteMessages& messages, OutboxEntry entry, bool replaces) {
  if (const OutboxEntry* known = messages.find(entry.id)) {
    const auto supersedes = [&](const OutboxEntry& other) {
      const bool may_arrive = !other.is_undelivered() || other.state == MessageState::unconfirmed;
      return replaces && &other > known && other.subject == entry.subject && may_arrive;
    };
    if (known->content == entry.content)
      return QueuedMessage{site, *known, false, 0, std::ranges::any_of(messages.entries, supersedes)};
    return refused_message(
        fmt::format("site {} already has a message with the id {} and other content; use another id", site, entry.id));
  }
  QueuedMessage queued{site, {}, true};
  for (OutboxEntry& other : messages.entries) {
    if (!replaces || !other.is_waiting() || other.subject != entry.subject) continue;
    other.withdraw(entry.queued_at);
    ++queued.replaced;
  }
  if (std::cmp_greater_equal(std::ranges::count_if(messages.entries, &OutboxEntry::is_waiting), kMostWaitingMessages))
    return refused_message(fmt::format("site {} already has {} waiting messages; cancel some, or use --replace", site,
                                       count_text(kMostWaitingMessages)));
  entry.random = random_key_part();
  // A list of several sites is sorted by this time, and the clock may have been set back.
  if (!messages.entries.empty())
    entry.queued_at = std::max(entry.queued_at, messages.entries.back().queued_at + Nanoseconds(1));
  queued.entry = messages.entries.emplace_back(std::move(entry));
  return queued;
}

// Whatever the state, because a restored outbox may not know that the message has left. Requests can arrive out of
// order, so a final result stays.
void apply_message_receipt(SiteMessages& messages, const MessageReceipt& receipt, Nanoseconds now) {
  std::span<const ReportedResult> results;
  if (receipt.progress) results = receipt.progress->results;
  for (OutboxEntry& entry : messages.entries) {
    const bool was_received = entry.state == MessageState::received;
    if (receipt.empty() || entry.result.is_final() || (was_received && results.empty())) continue;
    const MessageDigest digest = message_digest(entry.key());
    const auto reported = std::ranges::find(results, digest, &ReportedResult::message);
    if (reported != results.end()) entry.result = reported->result;
    if (was_received) continue;
    if (reported != results.end() || std::ranges::count(receipt.received, digest) > 0) {
      entry.end(MessageState::received, now);
      if (receipt.progress && reported == results.end()) entry.result = {MessageOutcome::waiting};
    } else if (entry.state != MessageState::refused && std::ranges::count(receipt.refused, digest) > 0) {
      entry.end(MessageState::refused, now);
    }
  }
}

std::size_t bytes_held_of(const OutboxEntry& entry, const DownlinkRequest& request) {
  const auto& progress = request.receipt.progress;
  const bool may_hold = progress && progress->held_bytes > 0 && entry.bytes > kMessagePartBytes;
  return may_hold && progress->held_message == message_digest(entry.key()) ? progress->held_bytes : 0;
}

// Never zero, which would mean that nothing waits.
std::size_t bytes_after(const OutboxEntry& entry, std::size_t held) {
  return entry.bytes - std::min(held, entry.bytes - 1);
}

MessagePart cut_message_part(const DueRecord& message, const std::string& site, std::size_t held) {
  const Bytes whole = encode_messages({&message, 1}, site);
  const std::size_t offset = held < whole.size() ? held : 0;
  const ByteView bytes = ByteView(whole).subspan(offset, std::min(kMessagePartBytes, whole.size() - offset));
  return {message_digest(message.key), crc32c(whole), offset, whole.size(), Bytes(bytes.begin(), bytes.end())};
}

}  // namespace

std::string site_file_name(std::string_view site) {
  return std::string(kSitePrefix).append(site);
}

Result<std::unique_ptr<File>> Outbox::lock() const {
  const auto deadline = std::chrono::steady_clock::now() + lock_limit_;
  for (;; std::this_thread::sleep_for(kOutboxLockPoll)) {
    auto held = files_.lock(kOutboxLock);
    if (held || held.error().kind != ErrorKind::unavailable) return held;
    if (std::chrono::steady_clock::now() >= deadline)
      return Error{ErrorKind::unavailable, "another process has locked the outbox; try again"};
  }
}

Result<std::vector<std::string>> Outbox::sites() const {
  std::vector<std::string> sites;
  HOLDFAST_TRY(files_.list("", [&](std::string_view name, NameType type) {
    if (type == NameType::file && name.starts_with(kSitePrefix)) sites.emplace_back(name.substr(kSitePrefix.size()));
    return true;
  }));
  std::ranges::sort(sites);
  return sites;
}

Result<SiteMessages> Outbox::read_stored(const std::string& site) const {
  const std::string name = site_file_name(site);
  const Result<Bytes> bytes = read_file(files_, name, kLargestSiteFile);
  if (!bytes && bytes.error().kind == ErrorKind::not_found) return SiteMessages();
  if (!bytes && bytes.error().kind == ErrorKind::corrupt) return SiteMessages{{}, 1};
  if (!bytes) return bytes.error();
  auto messages = decode_site_messages(as_text(*bytes));
  if (!messages)
    return Error{ErrorKind::io, "a later release has written " + name + " in the outbox; upgrade holdfast"};
  return *std::move(messages);
}

Result<SiteMessages> Outbox::read(const std::string& site) const {
  auto messages = read_stored(site);
  if (messages) messages->advance(now());
  return messages;
}

Result<void> Outbox::write_temporary(const std::string& name, ByteView bytes, bool syncs) const {
  return overwrite_file(files_, std::string(kTemporaryPrefix) + name, bytes,
                        syncs ? FileSync::content : FileSync::none);
}

Result<void> Outbox::change(std::span<const std::string> sites, const Change& apply) {
  const auto space = sites.size() > kMostSingleSyncs ? files_.space() : SpaceInfo();
  const bool may_sync_together = space && space->syncs_whole;
  std::vector<std::string> names;
  const auto write = [&]() -> Result<void> {
    for (const std::string& site : sites) {
      const auto stored = read_stored(site);
      if (!stored) return stored.error();
      SiteMessages messages = *stored;
      messages.advance(now());
      HOLDFAST_TRY(apply(site, messages));
      if (messages == *stored) continue;
      const bool syncs = !may_sync_together || names.size() < kMostSingleSyncs;
      HOLDFAST_TRY(
          write_temporary(names.emplace_back(site_file_name(site)), as_bytes(encode_site_messages(messages)), syncs));
    }
    return may_sync_together && names.size() > kMostSingleSyncs ? files_.sync_all() : Result<void>();
  };
  if (Result<void> written = write(); !written) {
    for (const std::string& name : names) (void)files_.remove(std::string(kTemporaryPrefix) + name);
    return written;
  }
  for (const std::string& name : names)
    HOLDFAST_TRY(files_.rename(std::string(kTemporaryPrefix) + name, name, Rename::replace));
  // Also without a change: a process that was killed may have left one unsynced (M1).
  return files_.sync_directory("");
}

Result<std::vector<QueuedMessage>> Outbox::send(std::span<const std::string> sites, NewMessage message) {
  if (message.id.empty()) message.id = random_key_part();
  HOLDFAST_TRY(check_new_message(message));
  if (now() < kEarliestTrueTime)
    return refused_message("the hub's clock shows a date before 2020, so a deadline would be wrong; set the clock");
  Bytes content;
  encode_body("", {"", message.subject, std::move(message.headers), std::move(message.payload), {}}, content);
  OutboxEntry entry{message.id, "", message.subject, short_digest(content)};
  entry.bytes = content.size() + entry.id.size() + kMessageOverheadBytes;

  const auto held = lock();
  if (!held) return held.error();
  entry.queued_at = now();
  entry.expires_at = entry.queued_at + message.expire_after;
  const std::string name = content_file_name(entry.content);
  const bool was_there = files_.inspect(name).ok();
  HOLDFAST_TRY(replace_file(files_, name, content, FileSync::content_and_name));
  std::vector<QueuedMessage> all;
  bool is_refused = false;
  const Result<void> changed = change(sites, [&](const std::string& site, SiteMessages& messages) -> Result<void> {
    auto queued = add_message(site, messages, entry, message.replaces);
    is_refused = !queued;
    if (!queued) return queued.error();
    all.push_back(*std::move(queued));
    return {};
  });
  if (is_refused && !was_there) (void)files_.remove(name);
  if (!changed) return changed.error();
  return all;
}

Result<std::vector<QueuedMessage>> Outbox::cancel(std::span<const std::string> sites, const std::string& id) {
  const auto held = lock();
  if (!held) return held.error();
  std::vector<QueuedMessage> all;
  HOLDFAST_TRY(change(sites, [&](const std::string& site, SiteMessages& messages) -> Result<void> {
    OutboxEntry* entry = messages.find(id);
    if (entry == nullptr) return {};
    const bool was_waiting = entry->is_waiting();
    if (was_waiting) entry->withdraw(now());
    all.push_back({site, *entry, was_waiting});
    return {};
  }));
  return all;
}

Result<std::vector<QueuedMessage>> Outbox::cancel_all(std::span<const std::string> sites) {
  const auto held = lock();
  if (!held) return held.error();
  std::vector<QueuedMessage> all;
  HOLDFAST_TRY(change(sites, [&](const std::string& site, SiteMessages& messages) -> Result<void> {
    for (OutboxEntry& entry : messages.entries) {
      if (entry.waits_on_device()) {  // its outcome will never be reported
        entry.state = MessageState::sent;
        entry.result = {};
      }
      if (!entry.is_waiting()) continue;
      entry.withdraw(now());
      all.push_back({site, entry, true});
    }
    return {};
  }));
  return all;
}

// Always from the first waiting message on, and without a gap (M3).
Result<void> Outbox::hand_out(const std::string& site, SiteMessages& messages, const DownlinkRequest& request,
                              OutboxAnswer& answer) const {
  std::size_t bytes = request.bytes;
  for (OutboxEntry& entry : messages.entries) {
    if (!entry.is_waiting()) continue;
    const std::size_t held = bytes_held_of(entry, request), needed = bytes_after(entry, held);
    const bool in_parts = request.receipt.progress && entry.bytes > kMessagePartBytes;
    if (needed > bytes || answer.messages.size() >= (in_parts ? 1 : kMostMessagesInReply)) {
      answer.next_bytes = needed;
      break;
    }
    const Result<Bytes> content = read_file(files_, content_file_name(entry.content), kLargestSiteFile);
    if (!content && content.error().kind != ErrorKind::not_found && content.error().kind != ErrorKind::corrupt)
      return content.error();
    auto body = content && short_digest(*content) == entry.content ? decode_body(*content) : std::nullopt;
    if (!body) {
      entry.give_up(now());
      ++messages.damaged;
      continue;
    }
    DueRecord& record = answer.messages.emplace_back();
    record.key = entry.key();
    record.envelope = std::move(body->envelope);
    record.envelope.headers.push_back({std::string(kExpiresHeader), format_time(entry.expires_at.count())});
    entry.state = MessageState::sent;
    bytes = in_parts ? 0 : bytes - needed;
    if (!in_parts) continue;
    const MessagePart& part = answer.part.emplace(cut_message_part(record, site, held));
    answer.messages.clear();
    if (part.offset + part.bytes.size() == part.total) continue;
    answer.next_bytes = bytes_after(entry, part.offset + part.bytes.size());
    break;
  }
  return {};
}

Result<OutboxAnswer> Outbox::exchange(const std::string& site, const DownlinkRequest& request) {
  if (request.receipt.empty()) {
    const auto messages = read(site);
    if (!messages) return messages.error();
    const auto first = std::ranges::find_if(messages->entries, &OutboxEntry::is_waiting);
    if (first == messages->entries.end()) return OutboxAnswer{.next_bytes = 0};
    const std::size_t needed = bytes_after(*first, bytes_held_of(*first, request));
    if (needed > request.bytes) return OutboxAnswer{.next_bytes = needed};
  }
  const auto held = lock();
  if (!held) return held.error();
  OutboxAnswer answer{.next_bytes = 0};
  HOLDFAST_TRY(change({&site, 1}, [&](const std::string& /*site*/, SiteMessages& messages) {
    apply_message_receipt(messages, request.receipt, now());
    return hand_out(site, messages, request, answer);
  }));
  return answer;
}

Result<void> Outbox::clear(std::span<const std::string> sites, bool undelivered, bool damaged) {
  const auto held = lock();
  if (!held) return held.error();
  HOLDFAST_TRY(change(sites, [&](const std::string& /*site*/, SiteMessages& messages) -> Result<void> {
    if (damaged) messages.damaged = 0;
    for (OutboxEntry& entry : messages.entries)
      entry.is_cleared = entry.is_cleared || (undelivered && entry.raises_alert());
    return {};
  }));
  return {};
}

Result<void> Outbox::tidy() {
  const auto held = lock();
  if (!held) return held.error();
  const auto all = sites();
  if (!all) return all.error();
  std::set<ShortDigest> needed;
  HOLDFAST_TRY(change(*all, [&](const std::string& /*site*/, SiteMessages& messages) -> Result<void> {
    for (const OutboxEntry& entry : messages.entries) {
      if (entry.is_waiting()) needed.insert(entry.content);
    }
    return {};
  }));
  std::vector<std::string> unneeded;
  HOLDFAST_TRY(files_.list("", [&](std::string_view name, NameType /*type*/) {
    ShortDigest content{};
    const bool is_needed = name.starts_with(kContentPrefix) && read_hex(name.substr(kContentPrefix.size()), content) &&
                           needed.contains(content);
    if (!is_needed && (name.starts_with(kContentPrefix) || name.starts_with(kTemporaryPrefix)))
      unneeded.emplace_back(name);
    return true;
  }));
  for (const std::string& name : unneeded) HOLDFAST_TRY(unless_missing(files_.remove(name)));
  return {};
}

}  // namespace holdfast

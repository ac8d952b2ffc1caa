#include "appliance/intake/sources/mqtt/common/recent_messages.h"

#include <algorithm>
#include <bit>
#include <span>
#include <utility>
#include <vector>

#include "appliance/base/locked_file.h"
#include "appliance/intake/sources/mqtt/common/mqtt_incoming.h"
#include "crypto/digest.h"
#include "crypto/text.h"
#include "forwarder/clients/mqtt/mqtt_headers.h"
#include "forwarder/clients/mqtt/mqtt_topic.h"
#include "spool/base/ascii.h"
#include "spool/spool.h"

namespace holdfast {
namespace {

// An origin's sequence with this bit has a packet id in its low 16 bits, or 0 for an id that is not trusted (Q4).
constexpr std::uint64_t kHasPacketId = std::uint64_t{1} << 62U;
constexpr unsigned kPacketIdBits = 16;
// A lower id continues a run only if it is this close to the wrap. Otherwise the client has begun to count anew.
constexpr std::int64_t kLongestStepAtWrap = 1024;

std::uint64_t mixed_in(std::uint64_t digest, std::string_view text) {
  constexpr std::uint64_t kOddMultiplier = 0x9e37'79b9'7f4a'7c15;
  return (digest * kOddMultiplier) + std::hash<std::string_view>()(text);
}

// Equal for a PUBLISH and its record, so it leaves out the headers that only one of them has.
std::uint64_t mqtt_digest(std::string_view topic, ByteView payload, std::span<const Header> headers) {
  constexpr std::string_view kOwnPrefix = "Holdfast-";
  std::uint64_t digest = mixed_in(mixed_in(0, topic), as_text(payload));
  for (const Header& header : headers) {
    if (!header.value.empty() && !equal_ignoring_case(header.name, "Content-Type") &&
        !equal_ignoring_case(std::string_view(header.name).substr(0, kOwnPrefix.size()), kOwnPrefix))
      digest = mixed_in(digest, header.value);
  }
  return digest;
}

}  // namespace

RecentMessages::Serial RecentMessages::serial_of(const Origin& origin) {
  return static_cast<Serial>(origin.sequence >> ((origin.sequence & kHasPacketId) != 0 ? kPacketIdBits : 0));
}

std::uint64_t RecentMessages::client_of(std::string_view token_name, std::string_view client_id) {
  return mixed_in(mixed_in(0, token_name), client_id);
}

RecentMessages::Message RecentMessages::describe(const MqttPublish& publish, std::uint64_t client,
                                                 std::uint64_t connection, bool is_retained) {
  if (publish.oversize) is_retained = false;  // its content is not known
  if (publish.qos == 0 && !is_retained) return {};
  return {.client = client,
          .connection = connection,
          .digest = mqtt_digest(publish.topic, publish.payload, publish.properties.user) +
                    (publish.oversize ? publish.payload_size : 0),
          .packet_id = publish.packet_id,
          .dup = publish.dup,
          .topic = is_retained ? mixed_in(client, publish.topic) : 0};
}

std::int64_t RecentMessages::Run::position_of(std::uint16_t packet_id) const {
  return newest + static_cast<std::int16_t>(packet_id - newest);
}

// Q2. An id within the run that has no message was declined or skipped before.
void RecentMessages::Run::advance(std::uint16_t packet_id) {
  const std::int64_t position = position_of(packet_id);
  const bool wraps = packet_id < static_cast<std::uint16_t>(newest);
  const bool rises = position > newest && (!wraps || position - newest <= kLongestStepAtWrap);
  const bool fills_gap = is_trusted() && position <= newest && !messages.empty() &&
                         position > messages.begin()->first && !messages.contains(position);
  was_continued = true;
  if (fills_gap) return;
  if (!rises) restart();
  if (!is_trusted()) ++length;
  newest = position;
}

void RecentMessages::Run::restart() {
  messages.clear();
  length = 0;
}

RecentMessages::Run& RecentMessages::run_of(std::uint64_t client) {
  if (const auto known = runs_.find(client); known != runs_.end()) return known->second;
  if (runs_.size() >= kMostClients)
    runs_.erase(std::ranges::min_element(runs_, {}, [](const auto& entry) { return entry.second.connection; }));
  Run& run = runs_[client];
  if (runs_.size() > kMostIds / kMostIdsOfClient && std::has_single_bit(runs_.size() - 1)) {
    for (auto& [other_client, other] : runs_) trim(other);
  }
  return run;
}

void RecentMessages::trim(Run& run) const {
  const std::size_t most = std::min(kMostIdsOfClient, kMostIds / std::bit_ceil(runs_.size()));
  auto& messages = run.messages;
  while (messages.size() > most || (!messages.empty() && run.newest - messages.begin()->first > INT16_MAX))
    messages.erase(messages.begin());
}

// Q3
void RecentMessages::begin_connection(std::uint64_t client, std::uint64_t connection, bool may_resend) {
  Run& run = run_of(client);
  if (!std::exchange(run.was_continued, false) || !may_resend) run.restart();
  run.connection = connection;
}

// Many clients take a new id for each message, and must not displace the others.
void RecentMessages::end_connection(std::uint64_t client, std::uint64_t connection) {
  const auto run = runs_.find(client);
  if (run != runs_.end() && run->second.connection == connection && run->second.messages.empty()) runs_.erase(run);
}

std::optional<RecentMessages::Match> RecentMessages::find(const Message& message) {
  if (message.packet_id != 0) {
    Run& run = run_of(message.client);
    // A connection that was replaced is read to its end, so an original can arrive after its resend.
    const bool is_late = message.connection < run.connection;
    const auto first =
        message.dup || is_late ? run.messages.find(run.position_of(message.packet_id)) : run.messages.end();
    if (first != run.messages.end() && (message.dup || first->second.had_dup) &&
        is_same(first->second, message.digest)) {
      run.was_continued = true;
      return Match{false, first->second.unsettled};
    }
  }
  // Q5
  const auto topic = message.most_replays > 0 && !message.dup ? topics_.find(message.topic) : topics_.end();
  if (topic == topics_.end() || !is_same(topic->second.content, message.digest)) return std::nullopt;
  if (topic->second.connection == message.connection && topic->second.replays >= message.most_replays)
    return std::nullopt;
  return Match{true, topic->second.content.unsettled};
}

void RecentMessages::remember(const Message& message, Origin& origin) {
  const Content content{.digest = message.digest, .unsettled = serial_of(origin), .had_dup = message.dup};
  Unsettled place{message.client, message.topic, 0};
  bool is_remembered = message.topic != 0;
  if (is_remembered) note_topic(message.topic, content, message.connection);
  if (message.packet_id != 0) {
    Run& run = run_of(message.client);
    run.advance(message.packet_id);
    place.position = run.position_of(message.packet_id);
    origin.sequence = kHasPacketId | ((origin.sequence << kPacketIdBits) % kHasPacketId) |
                      (run.is_trusted() ? message.packet_id : 0U);
    if (run.is_trusted() || message.awaits_release) {
      run.messages.emplace_hint(run.messages.end(), place.position, content);
      trim(run);
      is_remembered = true;
    }
  }
  if (is_remembered) unsettled_[serial_of(origin)] = place;
}

void RecentMessages::remember_replay(const Message& message) {
  Topic& topic = topics_.at(message.topic);
  if (std::exchange(topic.connection, message.connection) != message.connection) topic.replays = 0;
  ++topic.replays;
  if (message.packet_id == 0) return;
  Run& run = run_of(message.client);
  run.advance(message.packet_id);
  if (run.is_trusted()) run.messages.emplace(run.position_of(message.packet_id), Content{message.digest});
  trim(run);
}

void RecentMessages::note_topic(std::uint64_t key, const Content& content, std::uint64_t connection) {
  if (topics_.size() >= kMostTopics && !topics_.contains(key)) topics_.erase(topics_.begin());
  topics_.try_emplace(key, Topic{content, connection}).first->second.content = content;
}

void RecentMessages::settle(Serial serial, bool is_stored) {
  const auto node = unsettled_.extract(serial);
  if (node.empty()) return;
  // A later message may have taken its place.
  const auto must_go = [&](Content& content) {
    if (content.unsettled != serial) return false;
    content.unsettled.reset();
    return !is_stored;
  };
  const auto topic = topics_.find(node.mapped().topic);
  if (topic != topics_.end() && must_go(topic->second.content)) topics_.erase(topic);
  const auto run = runs_.find(node.mapped().client);
  if (run == runs_.end()) return;
  const auto message = run->second.messages.find(node.mapped().position);
  if (message != run->second.messages.end() && must_go(message->second)) run->second.messages.erase(message);
}

void RecentMessages::release(std::uint64_t client, std::uint16_t packet_id) {
  if (const auto run = runs_.find(client); run != runs_.end())
    run->second.messages.erase(run->second.position_of(packet_id));
}

// The state file is not encrypted, and a plain digest would reveal a short payload.
std::uint64_t RecentMessages::keyed(std::uint64_t digest) const {
  return load_le<std::uint64_t>(sha256(as_bytes(secret_ + std::to_string(digest))).data());
}

bool RecentMessages::is_same(const Content& content, std::uint64_t digest) const {
  return content.digest == (content.is_keyed ? keyed(digest) : digest);
}

RecentMessages::RecentMessages(Settings settings, SpoolGate& gate)
    : settings_(std::move(settings)), file_(settings_.state_dir, settings_.id + "+recent", "mqtt recent 1") {
  const SpoolGate::Lease lease = gate.try_enter();
  if (!lease || !load(*lease->spool)) {
    runs_.clear();
    topics_.clear();
  }
  save(lease ? lease->spool->next_sequence() : 0);
  file_has_messages_ = !runs_.empty() || !topics_.empty();
}

bool RecentMessages::load(Spool& spool) {
  secret_ = to_hex(spool.content_digest({}).bytes);
  auto entries = file_.load();
  file_has_messages_ = !entries || !entries->empty();
  if (!entries || entries->size() != 3) entries = std::vector<std::string>{"1", "", ""};
  const Sequence next = parse_decimal<Sequence>((*entries)[0]).value_or(1);
  if (next == 0 || spool.has_recent(next, kRecordsRead)) {
    for (ByteReader in(as_bytes((*entries)[1])); in.remaining() > 0;) {
      const std::uint64_t client = in.u64(), digest = in.u64();
      const std::uint16_t packet_id = in.u16();
      restore(client, packet_id, {.digest = digest, .is_keyed = true}, in.u8() != 0);
    }
    for (ByteReader in(as_bytes((*entries)[2])); in.remaining() > 0;) {
      const std::uint64_t topic = in.u64();
      note_topic(topic, {.digest = in.u64(), .is_keyed = true}, 0);
    }
  }
  return next == 0 || spool.read_recent(next, kRecordsRead, [this](const Envelope& record) { restore(record); }).ok();
}

void RecentMessages::restore(std::uint64_t client, std::uint16_t packet_id, const Content& content, bool is_trusted) {
  Run& run = run_of(client);
  run.advance(packet_id);
  run.length = is_trusted ? kRisingIds + 1 : 0;
  run.messages.emplace(run.position_of(packet_id), content);
  trim(run);
}

void RecentMessages::restore(const Envelope& record) {
  if (record.source != settings_.source || record.provenance || !record.origin.stream.empty()) return;
  const std::uint64_t client =
      client_of(find_header(record, kClientHeader).value_or(""), find_header(record, kMqttClientIdHeader).value_or(""));
  const std::string topic = topic_of_subject(record.subject);
  const Content content{mqtt_digest(topic, record.payload, record.headers)};
  if (settings_.retains_all || was_retained(record)) note_topic(mixed_in(client, topic), content, 0);
  if ((record.origin.sequence & kHasPacketId) == 0) return;
  // The journal does not show whether the client has begun to count anew since, so the first ids never match.
  if (const auto packet_id = static_cast<std::uint16_t>(record.origin.sequence); packet_id > kRisingIds) {
    restore(client, packet_id, content, true);
  } else {
    runs_.erase(client);
  }
}

void RecentMessages::save(Sequence next) const {
  Bytes ids, topics;
  const auto write = [this](Bytes& bytes, std::uint64_t key, const Content& content) {
    ByteWriter out(bytes);
    out.u64(key);
    out.u64(content.is_keyed ? content.digest : keyed(content.digest));
    return out;
  };
  for (const auto& [client, run] : runs_) {
    // The journal does not show a release either.
    if (!run.was_continued || (next != 0 && !run.is_trusted())) continue;
    for (const auto& [position, content] : run.messages) {
      if (content.unsettled) continue;
      ByteWriter out = write(ids, client, content);
      out.u16(static_cast<std::uint16_t>(position));
      out.u8(run.is_trusted() ? 1 : 0);
    }
  }
  for (const auto& [key, topic] : topics_) {
    if (!topic.content.unsettled) write(topics, key, topic.content);
  }
  const bool has_messages = !secret_.empty() && (!ids.empty() || !topics.empty());
  if (has_messages && file_.save({std::to_string(next), std::string(as_text(ids)), std::string(as_text(topics))}))
    return;
  if (!has_messages && !file_has_messages_) return;
  // An outdated file could make a new message pass for a resend. Removing it also works on a full disk.
  const auto files = open_state_directory(settings_.state_dir);
  if (files && (*files)->remove(source_state_name(settings_.id + "+recent"))) (void)(*files)->sync_directory("");
}

}  // namespace holdfast

#include "appliance/gateway/devices/authenticator.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "forwarder/bundle/key_files.h"
#include "forwarder/bundle/receipt.h"
#include "forwarder/encoding/record_order.h"
#include "forwarder/former_site.h"
#include "forwarder/net/secret_file.h"
#include "spool/columns/varint.h"
#include "spool/record/copy_key.h"
#include "spool/record/identity.h"
#include "spool/record/site_component.h"

namespace holdfast {
namespace {

constexpr std::size_t kBundleBookkeeping = 1024, kRecordBookkeeping = sizeof(Outcome) + sizeof(Provenance) + 16;

RefusedBundle refused_in_clear(Refusal refusal, std::optional<KeyId> device = {}, std::string site = {}) {
  return {refusal, false, clear_refusal(refusal), device, std::move(site)};
}

// What the two sections of a body declare to expand to. Zero if decode_bundle() will refuse it for its size anyway.
std::size_t declared_bytes(ByteView body) {
  VarintReader in(body);
  std::size_t total = in.size(kMaxBundleBytes);
  in.text();
  total += in.size(kMaxBundleBytes - total);
  return in.good() ? total : 0;
}

struct ForeignSite {
  std::string claimed, why;
};

// A key with another device's site would make the target drop that device's record as a duplicate.
std::optional<ForeignSite> foreign_site(const Bundle& bundle, const EnrolledDevice& device, const DeviceTable& table) {
  const BundleOrigin& origin = bundle.origin;
  if (!device.answers_to(origin.site))
    return ForeignSite{origin.site, fmt::format("the device's key is enrolled as {}, but its `site` is {}; correct "
                                                "`site` on the device, or its line in the gateway's devices file",
                                                device.site, origin.site)};
  const std::string own = escape_component(device.site), key_site = escape_component(origin.key_site);
  if (table.is_key_site_of_another(key_site, device) && !device.was_named(origin.key_site))
    return ForeignSite{origin.key_site, former_site_refusal(device.site, origin.key_site)};
  for (const DueRecord& record : bundle.records) {
    const std::string_view escaped = site_component(record.key).value_or("");
    if (escaped == own || escaped == key_site || !table.is_key_site_of_another(escaped, device)) continue;
    if (const std::string site = site_named_by_key(record.key); !device.was_named(site))
      return ForeignSite{std::string(escaped), former_site_refusal(device.site, site)};
  }
  return std::nullopt;
}

// Only wire_key() makes a hashed key, which would hide the site. That of a copy would keep the copy out of a ledger.
bool has_reserved_key(const DueRecord& record) {
  constexpr std::size_t kHashedKeyBytes = 66;
  return (record.key.size() == kHashedKeyBytes && record.key.starts_with("h:")) || is_copy_key(record.key);
}

}  // namespace

const std::string& AuthenticBundle::site() const {
  return device.was_named(content.origin.key_site) ? content.origin.key_site : device.site;
}

Bytes AuthenticBundle::receipt(std::vector<Outcome> outcomes) const {
  CHECK(outcomes.size() == content.records.size());
  return seal_reply(channel, MessageKind::receipt, encode_receipt({digest, std::nullopt, std::move(outcomes)}),
                    outbox_answer);
}

Bytes AuthenticBundle::refusal(Refusal refusal) const {
  return seal_reply(channel, MessageKind::receipt, encode_receipt({digest, refusal, {}}), outbox_answer);
}

struct Authenticator::Parties {
  std::shared_ptr<const KeyPair> key;
  std::shared_ptr<const DeviceTable> table;
  const EnrolledDevice* device = nullptr;  // in `table`
  KeyId device_id{};
  MessageVersion version{};  // of the request, because a device reads no later one

  Channel channel() const { return {ChannelSide::gateway, *key, device->key, version}; }
};

Result<std::unique_ptr<Authenticator>> Authenticator::create(std::vector<std::string> key_files,
                                                             std::string devices_file) {
  std::unique_ptr<Authenticator> made(new Authenticator());
  for (std::string& path : key_files) made->key_files_.push_back({std::move(path)});
  made->keys_.resize(made->key_files_.size());
  made->devices_file_.path = std::move(devices_file);
  made->refresh(true);
  if (!made->alerts_.empty()) return Error{ErrorKind::invalid, made->alerts_.front()};
  return made;
}

Result<void> Authenticator::use_files(std::vector<std::string> key_files, std::string devices_file) {
  const auto created = create(std::move(key_files), std::move(devices_file));
  if (!created) return created.error();
  Authenticator& other = **created;
  key_files_.swap(other.key_files_);
  std::swap(devices_file_, other.devices_file_);
  const std::lock_guard lock(mutex_);
  keys_.swap(other.keys_);
  devices_.swap(other.devices_);
  alerts_.clear();
  return {};
}

bool Authenticator::WatchedFile::is_due(bool now) {
  const FileStamp stamp = file_stamp(path);
  const bool is_settled = std::exchange(seen, stamp) == stamp;
  if (!now && !(is_settled && (stamp != read || !error.empty()))) return false;
  read = stamp;
  return true;
}

Authenticator::Changes Authenticator::refresh(bool now) {
  Changes changes;
  std::vector<std::string> alerts;
  for (std::size_t index = 0; index < key_files_.size(); ++index) {
    WatchedFile& file = key_files_[index];
    if (file.is_due(now)) {
      auto pair = read_key_pair_file(file.path);
      file.error = pair ? "" : "the key file " + secret_problem(pair.error());
      if (pair) {
        changes.keys = true;
        const std::lock_guard lock(mutex_);
        keys_[index] = std::make_shared<const KeyPair>(*std::move(pair));
      }
    }
    if (!file.error.empty()) alerts.push_back(file.error);
  }
  std::shared_ptr<const DeviceTable> devices;
  if (devices_file_.is_due(now)) {
    auto table = DeviceTable::read(devices_file_.path);
    devices_file_.error = table ? "" : table.error().text;
    if (table) devices = std::make_shared<const DeviceTable>(*std::move(table));
  }
  if (!devices_file_.error.empty()) alerts.push_back(devices_file_.error);
  changes.devices = devices != nullptr;
  const std::lock_guard lock(mutex_);
  if (devices) devices_.swap(devices);
  alerts_ = std::move(alerts);
  return changes;
}

std::vector<std::string> Authenticator::alerts() const {
  const std::lock_guard lock(mutex_);
  return alerts_;
}

std::shared_ptr<const DeviceTable> Authenticator::devices() const {
  const std::lock_guard lock(mutex_);
  return devices_;
}

bool Authenticator::has_key(const KeyId& id) const {
  const std::lock_guard lock(mutex_);
  return std::ranges::any_of(keys_, [&](const auto& key) { return key->public_key().id() == id; });
}

std::variant<Authenticator::Parties, RefusedBundle> Authenticator::identify(ByteView message) const {
  const auto parsed = read_message_header(message);
  if (const auto* refusal = std::get_if<Refusal>(&parsed)) return refused_in_clear(*refusal);
  const auto& header = std::get<MessageHeader>(parsed);
  if (header.kind != MessageKind::bundle && !is_offer_or_part(message)) return refused_in_clear(Refusal::not_a_bundle);
  Parties parties;
  {
    const std::lock_guard lock(mutex_);
    parties.table = devices_;
    for (const auto& key : keys_) {
      if (key->public_key().id() == header.gateway) parties.key = key;
    }
  }
  parties.device_id = header.device;
  parties.version = header.version;
  parties.device = parties.table->find(header.device);
  if (!parties.key) {
    RefusedBundle refused = refused_in_clear(Refusal::gateway_key_unknown, header.device,
                                             parties.device == nullptr ? "" : parties.device->site);
    refused.unknown_key = header.gateway;
    return refused;
  }
  if (parties.device == nullptr) return refused_in_clear(Refusal::device_unknown, header.device);
  return parties;
}

std::variant<KeyId, RefusedBundle> Authenticator::screen(ByteView message) const {
  auto identified = identify(message);
  if (auto* refused = std::get_if<RefusedBundle>(&identified)) return std::move(*refused);
  return std::get<Parties>(identified).device_id;
}

OrRefusal<Claim> Authenticator::open_claim(ByteView message) const {
  const Keys keys = [this] {
    const std::lock_guard lock(mutex_);
    return keys_;
  }();
  for (const auto& key : keys) {
    OrRefusal<Claim> opened = holdfast::open_claim(*key, message);
    const auto* refusal = std::get_if<Refusal>(&opened);
    if (refusal == nullptr || *refusal != Refusal::gateway_key_unknown) return opened;
  }
  return Refusal::gateway_key_unknown;
}

OpenedBundle Authenticator::open(ByteView message, std::size_t most_bytes, Copies copies) const {
  auto identified = identify(message);
  if (auto* refused = std::get_if<RefusedBundle>(&identified)) return std::move(*refused);
  const auto& parties = std::get<Parties>(identified);
  const EnrolledDevice& device = *parties.device;
  const Channel channel = parties.channel();
  const auto body = open_message(MessageKind::bundle, channel, message);
  if (const auto* refusal = std::get_if<Refusal>(&body))
    return refused_in_clear(*refusal, parties.device_id, device.site);

  auto bundle = std::make_shared<AuthenticBundle>(AuthenticBundle{channel, short_digest(message), device, {}});
  const auto refuse = [&](Refusal refusal, const ForeignSite& foreign = {}) {
    return RefusedBundle{refusal,         true,       bundle->refusal(refusal), parties.device_id, device.site,
                         foreign.claimed, foreign.why};
  };
  if (declared_bytes(std::get<Bytes>(body)) > most_bytes) return refuse(Refusal::gateway_busy);
  auto decoded = decode_bundle(std::get<Bytes>(body));
  if (const auto* refusal = std::get_if<Refusal>(&decoded)) return refuse(*refusal);
  bundle->content = std::get<Bundle>(std::move(decoded));
  if (const auto foreign = foreign_site(bundle->content, device, *parties.table))
    return refuse(Refusal::site_refused, *foreign);
  if (std::ranges::any_of(bundle->content.records, has_reserved_key)) return refuse(Refusal::bundle_malformed);
  if (bundle->content.origin.refill != 0 && copies == Copies::refused) return refuse(Refusal::refill_unknown);
  bundle->bytes = kBundleBookkeeping;
  for (DueRecord& record : bundle->content.records) {
    bundle->bytes += record.bytes + kRecordBookkeeping;
    // Only the device knows. A target that can tell a harmless duplicate by its content must therefore always do so.
    record.surely_unsent = true;
    record.envelope.provenance = Provenance{bundle->site(), record.first_accepted()};
    take_order_header(record);
  }
  return bundle;
}

OpenedPart Authenticator::open_part(ByteView message, Copies copies) const {
  auto identified = identify(message);
  if (auto* refused = std::get_if<RefusedBundle>(&identified)) return std::move(*refused);
  const auto& parties = std::get<Parties>(identified);
  const EnrolledDevice& device = *parties.device;
  AuthenticPart opened{{parties.channel(), short_digest(message), device, {}}, {}};
  AuthenticBundle& sender = opened.sender;
  const auto refuse = [&](Refusal refusal, const ForeignSite& foreign = {}) {
    return RefusedBundle{refusal,         true,       sender.refusal(refusal), parties.device_id, device.site,
                         foreign.claimed, foreign.why};
  };
  auto part = open_offer_or_part(sender.channel, message);
  if (const auto* refusal = std::get_if<Refusal>(&part)) {
    const bool authentic = *refusal == Refusal::bundle_malformed;
    return authentic ? refuse(*refusal) : refused_in_clear(*refusal, parties.device_id, device.site);
  }
  opened.part = std::get<Part>(std::move(part));
  const Offer& offer = opened.part.offer;
  sender.payload_in_parts = offer.payload_size;
  sender.content.origin = {.site = offer.site, .key_site = offer.key_site, .refill = offer.refill};
  DueRecord& record = sender.content.records.emplace_back();
  record.key = offer.key;
  record.envelope.subject = offer.subject;
  if (const auto foreign = foreign_site(sender.content, device, *parties.table))
    return refuse(Refusal::site_refused, *foreign);
  if (has_reserved_key(record)) return refuse(Refusal::bundle_malformed);
  if (offer.refill != 0 && copies == Copies::refused) return refuse(Refusal::refill_unknown);
  return opened;
}

}  // namespace holdfast

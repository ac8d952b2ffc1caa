// Devices, their keys and their bundles, for tests of a gateway.
#pragma once

#include <fmt/format.h>

#include <filesystem>
#include <fstream>
#include <string>
#include <vector>

#include "forwarder/bundle/bundle.h"
#include "forwarder/bundle/receipt.h"
#include "forwarder/encoding/compression.h"
#include "spool/columns/varint.h"

namespace holdfast {

inline void replace_file(const std::string& path, const std::string& text) {
  std::ofstream(path + ".new", std::ios::binary) << text;
  std::filesystem::permissions(path + ".new", std::filesystem::perms::owner_read | std::filesystem::perms::owner_write);
  std::filesystem::rename(path + ".new", path);
}

inline KeyPair new_key_pair() {
  CHECK(init_crypto());
  return KeyPair::random();
}

// Like `holdfast keygen --pair`.
inline void write_key_pair(const std::string& path, const KeyPair& pair) {
  Bytes text;
  pair.render(text);
  replace_file(path, std::string(as_text(text)));
  replace_file(path + ".pub", pair.public_key().text() + '\n');
}

struct TestDevice {
  std::string site;
  KeyPair key = new_key_pair();
  std::uint64_t sequence = 0;

  std::string line(const std::string& subjects = ">") const {
    return fmt::format("{} {} {}\n", key.public_key().text(), site, subjects);
  }
  Channel channel(const KeyPair& gateway) const { return {ChannelSide::device, key, gateway.public_key()}; }

  // One new record for each subject.
  std::vector<DueRecord> records(const std::vector<std::string>& subjects, const std::string& payload = "reading") {
    std::vector<DueRecord> made;
    for (const std::string& subject : subjects) {
      DueRecord& record = made.emplace_back();
      record.sequence = ++sequence;
      record.key = fmt::format("seq:{}:EDGE:{}:7", site, sequence);
      record.envelope.subject = subject;
      record.envelope.origin = {"EDGE", sequence, 7};
      record.envelope.payload.assign(payload.begin(), payload.end());
    }
    return made;
  }

  Bytes seal(const KeyPair& gateway, const std::vector<DueRecord>& records, BundleOrigin origin = {}) const {
    if (origin.site.empty()) origin.site = site;
    if (origin.key_site.empty()) origin.key_site = origin.site;
    std::vector<Delivery> deliveries;
    deliveries.reserve(records.size());
    for (const DueRecord& record : records) deliveries.push_back({&record, ""});
    return seal_bundle(channel(gateway), origin, deliveries, true);
  }

  // An authentic bundle whose payloads expand to 20 MiB, while it declares `declared` bytes.
  Bytes bomb(const KeyPair& gateway, std::uint64_t declared) const;

  // What this device makes of `reply`: the refusal's code, or words_of() the outcomes.
  std::string verdict(const KeyPair& gateway, ByteView bundle, ByteView reply, std::size_t count) const;
};

// Such as "delivered hold_lane:no_stream".
inline std::string words_of(const std::vector<Outcome>& outcomes) {
  constexpr const char* kKinds[] = {"delivered", "duplicate", "retry", "hold_lane", "hold_target", "rejected"};
  std::string words;
  for (const Outcome& outcome : outcomes) {
    words += fmt::format("{}{}{}{}", words.empty() ? "" : " ", kKinds[static_cast<int>(outcome.kind)],
                         *outcome.state == '\0' ? "" : ":", outcome.state);
  }
  return words;
}

inline Bytes TestDevice::bomb(const KeyPair& gateway, std::uint64_t declared) const {
  static const Bytes compressed = zstd_compress(Bytes(std::size_t{20} << 20), 1);
  VarintWriter body;
  body.number(0);
  body.text("");
  body.number(declared);
  body.text(as_text(compressed));
  return seal_message(MessageKind::bundle, channel(gateway), body.bytes());
}

inline std::string TestDevice::verdict(const KeyPair& gateway, ByteView bundle, ByteView reply,
                                       std::size_t count) const {
  const auto outcomes = outcomes_of_reply(channel(gateway), reply, short_digest(bundle), count);
  if (const auto* refusal = std::get_if<Refusal>(&outcomes)) return refusal_code(*refusal).code;
  return words_of(std::get<std::vector<Outcome>>(outcomes));
}

}  // namespace holdfast

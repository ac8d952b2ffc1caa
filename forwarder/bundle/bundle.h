// A bundle: records in columns, compressed together and encrypted for a gateway (FORMAT.md). Pure, except for nonces.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <vector>

#include "forwarder/bundle/downlink_request.h"
#include "forwarder/bundle/refusal.h"
#include "forwarder/bundle/sealed_message.h"
#include "forwarder/device_health.h"
#include "forwarder/target.h"
#include "spool/columns/section.h"

namespace holdfast {

inline constexpr std::size_t kMaxBundleRecords = 16384;

inline constexpr int kBundleZstdLevel = 6;

// A section has the compression level and the refusals of bundles (FORMAT.md, "Bundle body").
void write_section(ByteView bytes, bool compress, VarintWriter& out);
// The result has at most `most` bytes, and points into the input or into `buffer`.
OrRefusal<ByteView> read_section(VarintReader& in, std::size_t most, Bytes& buffer);

// What a record counts towards kMaxBundleBytes, including the memory that it needs besides its content.
std::size_t bundled_size(const DueRecord& record);
// The sum of bundled_size() over a bundle's records may be at most this. A larger record cannot be sent.
inline constexpr std::size_t kMaxBundledRecordBytes = kMaxBundleBytes - 4096;

bool is_bundle_site(std::string_view site);

struct BundleOrigin {
  std::string site;      // as configured
  std::string key_site;  // under which the records were accepted; it differs after the device was renamed
  std::optional<DeviceHealth> health{};
  bool reads_marks = false;    // its receipt may have a HubMark; implied by a report with totals
  DownlinkRequest downlink{};  // if the report says that the device takes messages
  RefillId refill = 0;         // if the records are copies: the request for them
};

struct Bundle {
  BundleOrigin origin;
  // Without `id` and `surely_unsent`, which only the device needs. `bytes` is bundled_size().
  std::vector<DueRecord> records;
};

// The `key_site` of the bundle in which a device that is configured as `own` sends this record.
std::string accepting_site(const Delivery& delivery, const std::string& own);

// The caller keeps within kMaxBundleRecords and kMaxBundledRecordBytes. No records make an empty bundle.
// With `reused`, which has kBundleZstdLevel, a series of bundles sets up the compressor only once.
Bytes encode_bundle(const BundleOrigin& origin, std::span<const Delivery> records, bool compress,
                    SectionWriter* reused = nullptr);
// Subjects are valid, and each site is 1 to 64 printable characters. Never allocates much more than the limits.
OrRefusal<Bundle> decode_bundle(ByteView body);

// The same, encrypted. A receipt names a bundle by the short_digest() of its whole message.
Bytes seal_bundle(const Channel& channel, const BundleOrigin& origin, std::span<const Delivery> records, bool compress,
                  SectionWriter* reused = nullptr);
OrRefusal<Bundle> open_bundle(const Channel& channel, ByteView message);

}  // namespace holdfast

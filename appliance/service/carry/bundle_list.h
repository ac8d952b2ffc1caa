// The list of one carried bundle's records, and its file format. It holds no subject, key or payload. Pure.
//
//     "HFCL", u8 version (2), u32 length and the target's name, i64 loaded_wall_ns, u8 clock_trusted, u32 run,
//     device key id (8), gateway key id (8), u32 count, then per record: u8 priority, u64 sequence, record id (32),
//     content digest (16); u32 CRC32C of all that
//
// The list of a file of parts has version 3, one record, and before the checksum: transfer id (16), u64 size,
// u32 number, u8 answered, u32 length and the hold's code, then the written and the received ranges, each as a
// u32 count and a u64 first and end per range.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "crypto/key_pair.h"
#include "forwarder/bundle/part.h"
#include "spool/record/types.h"

namespace holdfast {

// Of a bundle on a stick. With kCarriedBundleBytes, it limits what one damaged spot takes with it.
inline constexpr std::size_t kCarriedBundleRecords = 4096;
inline constexpr std::size_t kMaxBundleListBytes = 1024 + kCarriedBundleRecords * 57;

struct ListedRecord {
  Priority priority = 0;
  Sequence sequence = 0;
  RecordId id;
  ContentDigest digest;
  bool operator==(const ListedRecord&) const = default;
};

struct BundleLoad {
  std::string target;
  std::int64_t wall_ns = 0;  // when `carry load` began
  bool clock_trusted = false;
  std::uint32_t run = 0;      // SpoolStatus::boot
  KeyId device{}, gateway{};  // the keys that the bundle was sealed with
  bool operator==(const BundleLoad&) const = default;
};

// Of one file with parts of a record.
struct ListedParts {
  static constexpr std::size_t kMostRanges = 128;

  TransferId transfer{};
  std::uint64_t size = 0;            // of the record's content
  std::uint32_t number = 0;          // the record's files are numbered in the order of loading
  std::vector<ByteRange> written{};  // in the file's order
  // From the hub's answer to the file.
  bool answered = false;
  ByteRanges received{};  // all that the hub had, from any file or link; cleared once a later file is answered
  std::string hold{};     // the code with which it did not take the record
  bool operator==(const ListedParts&) const = default;
};

struct BundleList {
  BundleLoad load;
  std::vector<ListedRecord> records;  // as in the bundle: by priority, then by sequence; at least one
  std::optional<ListedParts> parts{};
  bool operator==(const BundleList&) const = default;
};

Bytes encode_bundle_list(const BundleList& list);
// Empty if the bytes are damaged, incomplete or of another version.
std::optional<BundleList> decode_bundle_list(ByteView bytes);

}  // namespace holdfast

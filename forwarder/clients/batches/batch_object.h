// The name and the content of an object with format = "batches": a contract with its readers (docs/guides/batches.md).
// Pure.
#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <string_view>

#include "forwarder/encoding/compression.h"
#include "forwarder/target.h"

namespace holdfast {

// Every timestamp is within so many days of 1970.
inline constexpr std::int32_t kMostBatchDays = 106'752;

struct BatchName {
  std::array<std::uint8_t, 16> id{};
  std::int32_t day = 0;  // since 1970, in UTC
  Compression compression = Compression::gzip;

  std::string text() const;  // date=2026-03-01/ID.ndjson.gz
  bool operator==(const BatchName&) const = default;
};

std::int32_t batch_day(const DueRecord& record);

// `site` is the configured one.
void append_batch_line(std::string& lines, const Delivery& delivery, const std::string& site);
Bytes compress_batch(std::string_view lines, Compression compression);

// By an object's size. Without lines it has at most 20 bytes, and no line compresses to less than 70.
constexpr bool batch_has_lines(std::uint64_t bytes) {
  return bytes > 40;
}

}  // namespace holdfast

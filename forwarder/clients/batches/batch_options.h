// The keys of a target with format = "batches", whatever its type.
#pragma once

#include <optional>
#include <string>

#include "forwarder/encoding/compression.h"
#include "forwarder/target_type.h"

namespace holdfast {

struct BatchOptions {
  std::string site;  // see DueRecord::site
  std::string target;
  Compression compression = Compression::gzip;
  std::size_t records = 10'000;  // in one object, at most

  void apply_to(TargetTraits& traits) const;
  TargetPreview preview(const Delivery& delivery, const std::string& prefix = {}) const;
};

// Reads `batch`, and refuses keys that contradict the format. `compression` is the value of that key, if it is set.
std::optional<BatchOptions> read_batch_options(ConfigTable& in, const TargetContext& context, bool is_batches,
                                               Compression compression);

}  // namespace holdfast

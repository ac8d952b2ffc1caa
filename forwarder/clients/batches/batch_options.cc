#include "forwarder/clients/batches/batch_options.h"

#include <algorithm>

#include "forwarder/clients/batches/batch_object.h"

namespace holdfast {

void BatchOptions::apply_to(TargetTraits& traits) const {
  traits.defaults = {std::max(records, BatchOptions().records), std::chrono::minutes(10)};
  traits.records_per_object = records;
  traits.ignores_repeats = false;
}

TargetPreview BatchOptions::preview(const Delivery& delivery, const std::string& prefix) const {
  const BatchName name{.day = batch_day(*delivery.record), .compression = compression};
  return {.object = prefix + name.text(), .note = "the record is one line of this object, whose ID will be random"};
}

std::optional<BatchOptions> read_batch_options(ConfigTable& in, const TargetContext& context, bool is_batches,
                                               Compression compression) {
  constexpr std::size_t kLargestWindow = 65536;
  BatchOptions options{context.site, context.name};
  in.count("batch", options.records, 1, kLargestWindow);
  if (!is_batches) {
    if (in.has("batch")) in.complain("batch", "requires format = \"batches\"", "format");
    return std::nullopt;
  }
  if (in.has("compression")) options.compression = compression;
  for (const char* key : {"layout", "on_existing"}) {
    if (in.has(key))
      in.complain(key, "does not apply to format = \"batches\", which chooses new names by date; remove it", "format");
  }
  return options;
}

}  // namespace holdfast

// What a day of readings costs in S3 with format = "batches".
#include "tests/bench/figures.h"
#include "tests/support/batched_readings.h"

namespace holdfast {

void measure_s3_batches(const Scale& scale) {
  constexpr std::uint64_t kReadingsInADay = 43'200;
  constexpr double kMostObjects = 150, kMostBytes = 35;
  const unsigned part = scale.quick ? 3 : 1;
  for (const Strategy keys : {Strategy::request, Strategy::stream_sequence}) {
    const std::string source = keys == Strategy::request ? "http" : "nats";
    const BatchedReadings sent = send_batched_readings(kReadingsInADay / part, keys);
    report("s3_batches_objects_" + source, static_cast<double>(sent.objects), kMostObjects / part, "objects");
    report("s3_batches_bytes_" + source, sent.bytes_per_reading, kMostBytes, "bytes/record");
  }
}

}  // namespace holdfast

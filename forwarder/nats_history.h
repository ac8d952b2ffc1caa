// What a server reports about the past of a stream and its consumers. Times are by the server's clock. Pure.
#pragma once

#include "forwarder/nats_settings.h"

namespace holdfast {

struct StreamHistory {
  std::uint64_t messages = 0, first_sequence = 0, last_sequence = 0;
  Nanoseconds first_stored{0};
  Nanoseconds now{0};  // before nats-server 2.10, the time of the last message
  Nanoseconds duplicate_window{0};
};

struct DatedConsumer : ConsumerInterest {
  std::optional<Nanoseconds> created;
  std::uint64_t seen_at = 0;  // the stream's last sequence when the target first saw the consumer with these filters
};

StreamHistory parse_stream_history(std::string_view json);
std::optional<ApiPage<DatedConsumer>> parse_dated_consumers(std::string_view json);

}  // namespace holdfast

// JetStream requests and responses that concern what the server writes to its disk. Pure.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace holdfast {

// Adds mem_storage to the result of create_consumer_request() or update_consumer_request().
std::string with_memory_storage(std::string_view request);
bool is_memory_consumer(std::string_view consumer_info);

// Whether nats-server 2.10 or later sent this response.
bool is_from_2_10(std::string_view stream_info);

std::string purge_subject(std::string_view stream);
// Removes the matching messages before a sequence, which must exceed 1: servers read 0 and 1 as "all".
std::string purge_request(std::uint64_t before, std::string_view filter);

}  // namespace holdfast

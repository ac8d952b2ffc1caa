// The limits of what goes through a NATS server: libnats in a tight loop, and nothing kept, compared or settled.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "crypto/bytes.h"
#include "spool/record/envelope.h"

namespace holdfast {

// Messages a second that a consumer hands out and that are acknowledged: two requests of `batch` are always open.
double plain_pull_rate(const std::string& url, const std::string& stream, const std::string& consumer,
                       std::uint64_t count, std::size_t batch);

// Messages a second that a stream acknowledges, at most `window` on their way. Each has an id of its own beside the
// headers.
double plain_publish_rate(const std::string& url, const std::string& subject, const std::vector<Header>& headers,
                          ByteView payload, std::uint64_t count, std::size_t window);

}  // namespace holdfast

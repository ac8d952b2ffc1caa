// Finds the consumer whose name holdfast has chosen.
#pragma once

#include <string>

#include "tests/support/servers/jetstream_client.h"

namespace holdfast {

// The stream's first consumer with a site's unique name, or else "holdfast".
inline std::string source_consumer(const std::string& url, const std::string& stream) {
  const auto reply = JetStreamClient(url).connection().request(consumer_names_subject(stream), "", kPatience);
  const auto parsed = parse_consumer_names(reply.ok() ? reply->payload : "");
  if (const auto* names = std::get_if<std::vector<std::string>>(&parsed)) {
    for (const std::string& name : *names) {
      if (name.starts_with("holdfast-")) return name;
    }
  }
  return "holdfast";
}

inline void delete_source_consumer(const std::string& url, const std::string& stream) {
  JetStreamClient(url).delete_consumer(stream, source_consumer(url, stream));
}

}  // namespace holdfast

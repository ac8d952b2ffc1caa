// The method of the HTTP request that produced a record, which a source with `relay` stores in a header. Pure.
#pragma once

#include <string_view>

#include "spool/record/envelope.h"

namespace holdfast {

inline constexpr std::string_view kMethodHeader = "Holdfast-Method";

inline bool is_kept_method(std::string_view method) {
  return method == "PUT" || method == "PATCH" || method == "DELETE";
}

// Empty if the record has none. A NATS producer can put anything in the header.
inline std::string_view kept_method(const Envelope& envelope) {
  const std::string_view method = find_header(envelope, kMethodHeader).value_or("");
  return is_kept_method(method) ? method : std::string_view();
}

// It needs no method kept, but still has a path and credentials for its server.
inline bool is_relayed_post(const Envelope& envelope) {
  return find_header(envelope, kMethodHeader) == "POST";
}

}  // namespace holdfast

// The bodies of requests to the Oracle NoSQL HTTP proxy and of its responses, in protocol version 4. Pure.
//
// A request is the version in two bytes and a map with a header and a payload. A response is one map.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "forwarder/clients/on_existing.h"
#include "forwarder/targets/oracle_nosql/nosql_table.h"

namespace holdfast {

// The proxy refuses a larger request, possibly by closing the connection.
inline constexpr std::size_t kMaxNosqlRequest = std::size_t{64} << 20;

struct NosqlRequests {
  NosqlTable table;
  OnExisting on_existing = OnExisting::fail;
  bool sync_replicas = false;       // the master always syncs, and a majority always acknowledges
  std::int32_t timeout_ms = 30000;  // for the proxy's own call to the store

  std::string put(const Delivery& delivery) const;
  std::string get(const Delivery& delivery) const;  // from the master
  std::string remove(const Delivery& delivery) const;
  std::string describe_table() const;
};

// Error codes that callers distinguish.
inline constexpr std::int32_t kNosqlIllegalArgument = 4, kNosqlInvalidAuthorization = 11, kNosqlNoPermission = 12,
                              kNosqlUnsupportedProtocol = 24, kNosqlRetryAuthentication = 105;

// Refers to the body that it was read from.
struct NosqlResponse {
  std::int32_t error = 0;
  std::string_view message;      // of an error; may quote the record
  bool stored = false;           // a put has written the row
  std::optional<NsonValue> row;  // that a get has found, or that existed before a put
  std::string_view schema;       // of a table, in JSON
};

// Returns nothing if `body` is not a response. The refusal of a proxy before version 4 is kNosqlUnsupportedProtocol.
std::optional<NosqlResponse> read_nosql_response(std::string_view body);

}  // namespace holdfast

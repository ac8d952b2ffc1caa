// The settings of an HTTP source.
#pragma once

#include <string>
#include <string_view>

#include "appliance/base/http/http_server.h"
#include "appliance/intake/rows/charset.h"
#include "appliance/intake/sources/http/request_subject.h"
#include "spool/arrival.h"

namespace holdfast {

// A request with this header gets the default response, whatever `success_status` says. `holdfast send` sets it.
inline constexpr std::string_view kFullResponseHeader = "Holdfast-Full-Response";

struct HttpSourceOptions {
  std::string name;
  ServerOptions server{.listen = {"127.0.0.1", 8080}, .max_connections = 512, .max_body_bytes = std::size_t{1} << 20};
  RequestSubject subject{};
  std::string token_file{};       // empty: requests need no token
  std::string token_parameter{};  // a query parameter that may hold the token; empty: none
  bool accept_get = false;
  bool relay = false;
  int success_status = 0;  // 0: 201, and 200 for a repeat
  bool split_lines = false;
  bool speaks_influx = false;    // with split_lines
  Charset encoding{};            // with split_lines
  bool producers_retry = false;  // a refusal that asks for a retry is no missed input
  // These two only explain verdicts to the client.
  OnConflict on_conflict = OnConflict::quarantine;
  FieldPath identity_field{};
};

}  // namespace holdfast

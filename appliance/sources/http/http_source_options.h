// The settings of an HTTP source.
#pragma once

#include <string>

#include "appliance/http/http_server.h"
#include "appliance/sources/http/request_subject.h"
#include "spool/arrival.h"

namespace holdfast {

struct HttpSourceOptions {
  std::string name;
  ServerOptions server{.listen = {"127.0.0.1", 8080}, .max_connections = 512, .max_body_bytes = std::size_t{1} << 20};
  RequestSubject subject{};
  std::string token_file{};  // empty: requests need no token
  bool split_lines = false;
  // These two only explain verdicts to the client.
  OnConflict on_conflict = OnConflict::quarantine;
  FieldPath identity_field{};
};

}  // namespace holdfast

// What a target of type "http" is told: values, for the configuration and the target (http_target.h).
#pragma once

#include <string>
#include <vector>

#include "forwarder/clients/http/added_time.h"
#include "forwarder/clients/http/http_client.h"
#include "forwarder/clients/point_encoder.h"
#include "forwarder/encoding/compression.h"
#include "forwarder/targets/http/http_request.h"
#include "forwarder/targets/http/http_verdict.h"

namespace holdfast {

struct OAuth2Options {
  std::string token_url;  // empty: OAuth2 is not used
  std::string client_id;
  std::string client_secret_file;
  std::string scope;     // optional
  std::string audience;  // optional

  bool is_set() const { return !token_url.empty(); }
};

struct HttpTargetOptions {
  std::string site;
  std::string url;  // a UrlTemplate
  std::string default_path;  // for records without a producer's query; empty: `url` applies to them too
  std::string method = "POST";
  bool relay = false;  // use the producer's method, credentials and Idempotency-Key
  std::string key_header = "Idempotency-Key";
  HttpBody body = HttpBody::raw;
  bool implies_influx = false;  // `body` is "influx" because of the URL; for release 0.7.0, it was "raw"
  std::string content_type = "application/octet-stream";  // of raw bodies and lines
  std::vector<Header> headers;                            // with every request
  std::vector<Header> header_files;                       // likewise; each value is the path of a secret file
  std::vector<std::string> keep_headers;                  // patterns (kept_headers.h)
  Compression compression = Compression::none;
  HttpExpect expect;
  bool has_expect = false;  // the configuration sets it
  HttpRules rules;
  std::size_t batch = 1;         // records in a request; above 1 only for envelopes and lines
  std::uint32_t records_per_second = 0;  // 0: no limit
  std::size_t bulk_response_bytes = 32U << 20;  // such a response lists every item
  std::string bearer_file;       // a token
  std::string basic_file;        // "user:password"
  std::string proxy_login_file;  // likewise
  HttpClientOptions client;
  OAuth2Options oauth2;
  std::optional<AddedTime> add_time;  // for raw bodies and lines
  std::shared_ptr<const PointEncoder> points;  // with body = "influx"; may be null
};

}  // namespace holdfast

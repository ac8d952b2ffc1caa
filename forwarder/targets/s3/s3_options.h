// What a target of type "s3" is told: values, for the configuration and the target (s3_target.h).
#pragma once

#include <string>
#include <vector>

#include "forwarder/clients/http/http_client.h"
#include "forwarder/targets/s3/s3_bucket.h"
#include "forwarder/targets/s3/s3_object.h"
#include "spool/base/clock.h"

namespace holdfast {

enum class S3OnExisting : std::uint8_t {
  skip,     // the same content: a duplicate; any other: rejected
  replace,  // put without a condition, and delivered
  fail,     // a duplicate only where this very record put it there; else rejected, whatever its content
};

enum class S3Conditional : std::uint8_t {
  required,      // a store that does not keep the condition holds the target
  if_supported,  // there, each name is looked at before the object is put: one more request, and no guarantee
};

struct S3TargetOptions {
  S3Place place;
  S3Naming naming;
  std::string credentials_file;
  std::string profile = "default";
  S3OnExisting on_existing = S3OnExisting::skip;
  S3Conditional conditional = S3Conditional::required;
  bool compare = true;          // false: what has the name is taken for the record unseen (skip only)
  std::vector<Header> headers;  // with every object: storage class, encryption
  std::string proxy_login_file;
  HttpClientOptions client;
  const Clock* clock = &system_clock();
};

}  // namespace holdfast

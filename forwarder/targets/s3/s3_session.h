// Signed requests without a large body, sent a few at a time and waited for: what a join needs (s3_join.h).
//
// Threads: one at a time, except for interrupt().
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "forwarder/targets/s3/s3_target.h"

namespace holdfast {

struct S3Call {
  const char* method = "GET";
  std::string key;
  std::string query{};  // encoded, with its parameters in the order of their names
  std::vector<Header> headers{};
  std::string body{};
};

class S3Session {
 public:
  using MakeCall = std::function<S3Call(std::uint32_t index)>;
  using Judge = std::function<Result<void>(std::uint32_t index, const HttpResponse& response)>;

  // `options` outlive it.
  S3Session(const S3TargetOptions& options, Nanoseconds deadline);

  // Sends `count` calls, and starts no more after the first error. A call is repeated a few times if its connection
  // breaks, the store fails or the clock was wrong. `judge` gets an error inside a 200 with the status 500.
  Result<void> send_all(std::uint32_t count, const MakeCall& make, const Judge& judge);
  Result<HttpResponse> send(const S3Call& call);

  void interrupt() { client_.interrupt(); }
  void disconnect() { client_.disconnect(); }

 private:
  S3CredentialsFile credentials_;
  SecretFile proxy_login_;
  S3Bucket bucket_;
  HttpClient client_;
};

}  // namespace holdfast

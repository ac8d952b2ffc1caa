// An HTTP endpoint as a target: each record is a request, under its key (request_builder.h has the contract,
// http_verdict.h what an answer means).
//
// `delivered` means that the endpoint has answered for that very record with a status that counts as success, and with
// all of what was expected; in batches, that its verdict names the record. Requests go side by side, in no order. A
// batch that is refused as a whole for its content is cut in halves, so that one bad record is found and the others go.
//
// What says something about the target and not about a record ends the delivery: what was not sent yet waits with it.
// Credentials, certificates and keys are read again when their files were renewed.
//
// Errors are `unavailable`. Threads: as Target.
#pragma once

#include "forwarder/clients/http/request_loop.h"
#include "forwarder/date_source.h"
#include "forwarder/targets/http/bulk_retries.h"
#include "forwarder/targets/http/http_credentials.h"
#include "forwarder/targets/http/http_options.h"
#include "forwarder/targets/http/oauth2_token.h"
#include "forwarder/targets/http/request_builder.h"

namespace holdfast {

class HttpTarget : public RequestTarget, public DateTellingTarget {
 public:
  // `clock` times OAuth2 tokens.
  explicit HttpTarget(HttpTargetOptions options, const Clock& clock = system_clock());

  Result<void> deliver(std::span<const Delivery> window, const Report& report) override;
  Result<void> contact() override;
  DateSource date_source() override;
  std::size_t wire_bytes(const DueRecord& record) const override;
  bool keep_subjects_in_order() override;
  // Ends the delivery in progress, or the next one if there is none.
  void interrupt() override;
  void note_kick() override;
  void disconnect() override { client_.disconnect(); }

 private:
  class Round;  // one deliver

  const HttpTargetOptions options_;
  const RequestBuilder builder_;
  HttpCredentials credentials_;
  std::atomic<bool> interrupted_ = false;  // for token_, until client_ has reported the interruption
  OAuth2Token token_;
  HttpClient client_;
  bool keeps_order_ = false;
  BatchSizeLimit size_limit_;
  std::optional<SendPace> pace_;  // with records_per_second, from the first delivery on
  BulkRetries bulk_;
};

}  // namespace holdfast

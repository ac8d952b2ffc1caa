// Turns records into the URL, headers and body of a request, and decides which records can share one.
// docs/reference/targets/http.md, "Wire format", is the specification. Pure.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <vector>

#include "forwarder/clients/http/url_template.h"
#include "forwarder/encoding/file_content.h"
#include "forwarder/targets/http/http_options.h"

namespace holdfast {

// Without the credentials.
struct BuiltRequest {
  std::string method;
  std::string url;
  std::vector<Header> headers;
  std::optional<Bytes> body;  // nothing: the payload of the one record, unchanged
};

// Whether the configuration has that header, so that the payloads are compressed already.
bool sets_content_encoding(const HttpTargetOptions& options);

class RequestBuilder {
 public:
  // `options` must outlive the builder, and its URL must be a valid template.
  explicit RequestBuilder(const HttpTargetOptions& options);

  // Records can share a request if they have the same batch key. Nothing: the record goes alone. If it becomes a
  // point, that is appended to `point`, so that it need not be encoded again.
  std::optional<std::string> batch_key(const Delivery& delivery, Bytes& point) const;
  // For one record, or several with the same batch key. Nothing if no request can carry the one record.
  // `points` is empty, or has what batch_key() gave for each of the records.
  std::optional<BuiltRequest> build(std::span<const Delivery> records, JsonForm json = JsonForm::current,
                                    Bytes points = {}) const;
  // Why build() returns nothing for this record.
  Outcome rejection(const Delivery& delivery) const;

  // Whether the URL or the body has the record's reading_query().
  bool carries_query(const Envelope& envelope) const;
  // Whether the request means what the producer's method meant.
  bool carries_method(const Envelope& envelope) const;
  // A response that would hold the whole target holds less if it may be about what one producer put in the request.
  Outcome narrow_hold(Outcome outcome, int status, const Envelope& envelope) const;

 private:
  enum class Form : std::uint8_t { no_body, payload, line, point, envelope };

  Form form_of(const Envelope& envelope) const;
  bool is_point(const Envelope& envelope, ByteView decoded) const;
  // Whether the payloads that go to this URL are line protocol, whose points need times.
  bool writes_lines(std::string_view url) const;
  // Whether the record's lines must go without the URL's `precision`.
  bool needs_nanoseconds(const Envelope& envelope, ByteView decoded, std::string_view url) const;
  // Appends the record's payload or its decoded form with the times that it lacks. Returns whether it lacked some.
  // Otherwise it may append nothing.
  bool append_with_times(const DueRecord& record, ByteView decoded, std::string_view url, Bytes& out) const;
  Bytes payload_lines(std::span<const Delivery> records, std::string_view url) const;
  bool keeps(const Header& header) const;
  std::vector<Header> kept_headers(const Envelope& envelope) const;
  std::vector<Header> record_headers(std::span<const Delivery> records, Form form) const;

  const HttpTargetOptions& options_;
  const UrlTemplate url_;
  const bool may_write_lines_;
};

}  // namespace holdfast

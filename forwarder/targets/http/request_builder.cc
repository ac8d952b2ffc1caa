#include "forwarder/targets/http/request_builder.h"

#include <algorithm>
#include <utility>

#include "forwarder/clients/http/http_outcome.h"
#include "forwarder/clients/http/producer_method.h"
#include "forwarder/encoding/file_piece.h"
#include "forwarder/encoding/influx_lines.h"
#include "forwarder/encoding/stored_credentials.h"
#include "forwarder/producer_request.h"
#include "forwarder/reading/decoded_payload.h"
#include "forwarder/reading/point_time.h"
#include "forwarder/targets/http/kept_headers.h"
#include "spool/base/ascii.h"
#include "spool/base/byte_scan.h"
#include "spool/base/check.h"
#include "spool/record/identity.h"

namespace holdfast {
namespace {

constexpr const char* kContentType = "Content-Type";
constexpr const char* kContentEncoding = "Content-Encoding";

UrlTemplate validated_template(const HttpTargetOptions& options) {
  auto parsed = UrlTemplate::parse(options.url);
  CHECK(parsed.ok());
  // InfluxDB's other paths would run a producer's statements with the target's login.
  parsed->set_default_path(options.default_path, options.body == HttpBody::influx ? is_influx_write_path : nullptr);
  return *std::move(parsed);
}

bool contains_header(const std::vector<Header>& headers, std::string_view name) {
  return std::ranges::any_of(headers, [name](const Header& header) { return equal_ignoring_case(header.name, name); });
}

bool names_header(const std::vector<std::string>& patterns, std::string_view name) {
  return std::ranges::any_of(patterns, [name](const std::string& one) { return equal_ignoring_case(one, name); });
}

std::string request_method(const HttpTargetOptions& options, const Envelope& envelope) {
  const std::string_view own = options.relay ? kept_method(envelope) : "";
  // Such a target sends every reading to a write path, where InfluxDB takes only POST.
  const bool becomes_write = own == "PUT" && options.body == HttpBody::influx && !options.default_path.empty();
  return own.empty() || becomes_write ? options.method : std::string(own);
}

bool has_authorization(const HttpTargetOptions& options) {
  return !options.bearer_file.empty() || !options.basic_file.empty() || options.oauth2.is_set() ||
         contains_header(options.headers, "Authorization");
}

bool has_own_login(const HttpTargetOptions& options) {
  return has_authorization(options) || !options.header_files.empty();
}

// Under their own names. The configuration's take precedence.
std::vector<Header> producer_credentials(const HttpTargetOptions& options, const Envelope& envelope) {
  std::vector<Header> credentials;
  for (const Header& stored : envelope.headers) {
    if (!options.relay || !is_stored_credential(stored)) continue;
    Header header{stored.name.substr(kCredentialPrefix.size()), stored.value};
    const std::string& name = header.name;
    if (equal_ignoring_case(name, "Authorization") ? has_authorization(options) : is_reserved_header(name)) continue;
    if (contains_header(options.headers, name) || contains_header(options.header_files, name)) continue;
    if (http_header_fits(header) && !equal_ignoring_case(name, options.key_header))
      credentials.push_back(std::move(header));
  }
  return credentials;
}

// A retry with a renewed token is a second record, which the server recognises only by the producer's key. But the
// record's key is needed if the server cannot tell producers apart: they share the target's login, or only holdfast
// knows their names.
std::string idempotency_key_for(const HttpTargetOptions& options, const Delivery& delivery) {
  if (!options.relay || has_own_login(options)) return delivery.wire_key;
  const Envelope& envelope = delivery.record->envelope;
  const Header own{options.key_header, std::string(find_header(envelope, kIdempotencyKeyHeader).value_or(""))};
  const bool is_as_if_direct = find_header(envelope, kClientHeader).value_or("").starts_with(kSenderMark) ||
                               std::ranges::any_of(envelope.headers, is_stored_credential);
  return is_as_if_direct && !own.value.empty() && http_header_fits(own) ? own.value : delivery.wire_key;
}

// Receivers skip an empty line, and a control character is a line break or a sign of binary data.
bool fits_on_a_line(ByteView payload) {
  return !payload.empty() && !any_byte(as_text(payload), [](std::uint8_t c) { return c < ' ' && c != '\t'; });
}

bool may_write_line_protocol(const HttpTargetOptions& options) {
  if (options.body == HttpBody::influx) return true;
  if (options.body == HttpBody::envelope || options.add_time || sets_content_encoding(options)) return false;
  return options.url.find("{path}") != std::string::npos || is_influx_write_url(options.url);
}

// The producer knows it best, even if the URL does not pass its query on.
std::int64_t unit_of_lines(const Envelope& envelope, std::int64_t of_url) {
  return influx_precision(producer_query(envelope)).value_or(of_url);
}

// Release 0.7.0 may have stored such a record already, with its time in the URL's unit.
bool has_times_of_earlier_release(const HttpTargetOptions& options, const Envelope& envelope) {
  return !envelope.reading.is_marked && options.body == HttpBody::influx && !options.implies_influx;
}

// A high level of zstd saves a tenth of a batch of small records. On a large body it would take too much time and
// memory.
Bytes compressed_body(ByteView body, Compression compression, std::size_t records) {
  constexpr std::size_t kMostForHighLevel = 512U << 10;
  constexpr int kHighZstdLevel = 15;
  if (compression != Compression::zstd || records == 1 || body.size() > kMostForHighLevel)
    return compress(body, compression);
  return zstd_compress(body, kHighZstdLevel);
}

}  // namespace

bool sets_content_encoding(const HttpTargetOptions& options) {
  return contains_header(options.headers, kContentEncoding) || contains_header(options.header_files, kContentEncoding);
}

RequestBuilder::RequestBuilder(const HttpTargetOptions& options)
    : options_(options), url_(validated_template(options)), may_write_lines_(may_write_line_protocol(options)) {}

bool RequestBuilder::writes_lines(std::string_view url) const {
  return may_write_lines_ && (options_.body == HttpBody::influx || is_influx_write_url(url));
}

bool RequestBuilder::needs_nanoseconds(const Envelope& envelope, ByteView decoded, std::string_view url) const {
  if (!writes_lines(url) || has_times_of_earlier_release(options_, envelope)) return false;
  const std::int64_t unit = influx_unit_of_url(url);
  return unit_of_lines(envelope, unit) != unit || (unit != 1 && lacks_influx_time(as_text(decoded)));
}

bool RequestBuilder::append_with_times(const DueRecord& record, ByteView decoded, std::string_view url,
                                       Bytes& out) const {
  const Envelope& envelope = record.envelope;
  if (options_.add_time) return options_.add_time->append(envelope, record.site(options_.site), decoded, out);
  if (!writes_lines(url)) return false;
  const std::int64_t unit = influx_unit_of_url(url);
  if (has_times_of_earlier_release(options_, envelope))
    return append_with_influx_times(as_text(decoded),
                                    {.added = envelope.origin.timestamp_ns / std::max<std::int64_t>(unit, 1)}, out);
  const InfluxTimes times{line_time(record, record.site(options_.site)), true,
                          needs_nanoseconds(envelope, decoded, url) ? unit_of_lines(envelope, unit) : 1};
  return append_with_influx_times(as_text(decoded), times, out);
}

Bytes RequestBuilder::payload_lines(std::span<const Delivery> records, std::string_view url) const {
  std::size_t bytes = records.size() * (1 + (options_.add_time ? options_.add_time->most_added_bytes() : 0));
  for (const Delivery& delivery : records) bytes += delivery.record->envelope.payload.size();
  Bytes lines;
  lines.reserve(bytes);
  for (const Delivery& delivery : records) {
    const Bytes& payload = delivery.record->envelope.payload;
    const std::size_t start = lines.size();
    append_with_times(*delivery.record, payload, url, lines);
    if (lines.size() == start) lines.insert(lines.end(), payload.begin(), payload.end());
    lines.push_back('\n');
  }
  return lines;
}

RequestBuilder::Form RequestBuilder::form_of(const Envelope& envelope) const {
  if (options_.body == HttpBody::envelope) return Form::envelope;
  if (url_.has_query_variable() && payload_is_query(envelope) && !url_.takes_default_path(envelope))
    return Form::no_body;
  if (is_point(envelope, envelope.payload) && payload_encoding(envelope).empty()) return Form::point;
  const bool is_line =
      has_lines(options_.body) && fits_on_a_line(envelope.payload) && payload_encoding(envelope).empty();
  return is_line ? Form::line : Form::payload;
}

bool RequestBuilder::is_point(const Envelope& envelope, ByteView decoded) const {
  if (!options_.points || !options_.points->takes(envelope, decoded) || is_piece(envelope)) return false;
  // The server's other paths may expect JSON.
  return !url_.ends_in_producer_path() || url_.takes_default_path(envelope) ||
         is_influx_write_path(producer_path(envelope));
}

Outcome RequestBuilder::rejection(const Delivery& delivery) const {
  const Envelope& envelope = delivery.record->envelope;
  const Bytes decoded = options_.points ? decoded_payload(envelope).value_or(Bytes()) : Bytes();
  if (Bytes point; is_point(envelope, decoded)) {
    if (auto outcome = options_.points->append(delivery, decoded, point)) return *std::move(outcome);
  }
  return rejected(Reason::unencodable,
                  "a variable of the URL has no value, the path has a dot segment, Content-Encoding is invalid, or the "
                  "request is a DELETE and the target lacks `relay = true`");
}

// The configuration's own headers take precedence. Content-Encoding follows the body, whatever `keep_headers` says.
bool RequestBuilder::keeps(const Header& header) const {
  const std::string& name = header.name;
  if (!matches_header_pattern(options_.keep_headers, name) || !may_keep_header(name) || !http_header_fits(header))
    return false;
  if (holds_credential(header) && !options_.relay && !names_header(options_.keep_headers, name)) return false;
  if (equal_ignoring_case(name, kContentType)) return options_.body != HttpBody::envelope && !header.value.empty();
  return !equal_ignoring_case(name, kContentEncoding) && !equal_ignoring_case(name, options_.key_header) &&
         !contains_header(options_.headers, name) && !contains_header(options_.header_files, name);
}

std::vector<Header> RequestBuilder::kept_headers(const Envelope& envelope) const {
  std::vector<Header> kept = producer_credentials(options_, envelope);
  if (options_.keep_headers.empty()) return kept;
  for (const Header& header : envelope.headers) {
    const bool second_type = equal_ignoring_case(header.name, kContentType) && contains_header(kept, kContentType);
    if (keeps(header) && !second_type) kept.push_back(header);
  }
  return kept;
}

std::optional<std::string> RequestBuilder::batch_key(const Delivery& delivery, Bytes& point) const {
  const Envelope& envelope = delivery.record->envelope;
  const Form form = form_of(envelope);
  if (form == Form::no_body || form == Form::payload) return std::nullopt;
  // A record that gives no point must be rejected alone.
  if (form == Form::point && options_.points->append(delivery, envelope.payload, point)) return std::nullopt;
  // It leaves out what the configuration fixes, so that it usually needs no allocation.
  std::optional<std::string> key = url_.has_variables() ? url_.expand(delivery, options_.site) : std::string();
  if (!key) return std::nullopt;
  // Points, and lines in nanoseconds, go without the URL's `precision`.
  const char* mark = form == Form::point ? " " : "";
  if (form == Form::line && needs_nanoseconds(envelope, envelope.payload, key->empty() ? options_.url : *key))
    mark = "\t";
  const std::string& site = delivery.record->site(options_.site);  // a request has one Holdfast-Site
  const bool varies = url_.has_variables() || options_.relay || !options_.keep_headers.empty();
  if (!varies && site == options_.site) return mark;
  key->append(mark).push_back('\n');
  if (site != options_.site) key->append(site);
  key->push_back('\n');
  if (options_.relay) key->append(request_method(options_, envelope));
  std::vector<Header> kept = kept_headers(envelope);
  for (Header& header : kept) header.name = in_lower_case(header.name);
  std::ranges::stable_sort(kept, {}, &Header::name);
  for (const Header& header : kept) key->append("\n").append(header.name).append(":").append(header.value);
  return key;
}

std::vector<Header> RequestBuilder::record_headers(std::span<const Delivery> records, Form form) const {
  const Delivery& first = records.front();
  std::vector<Header> headers = kept_headers(first.record->envelope);
  if (records.size() > 1) {
    headers.push_back({"Holdfast-Site", first.record->site(options_.site)});
    return headers;
  }
  const HttpBody body = form == Form::no_body || form == Form::payload ? HttpBody::raw : options_.body;
  std::vector<Header> own = http_record_headers(first, options_.site, body, headers);
  own.push_back({options_.key_header, idempotency_key_for(options_, first)});
  own.insert(own.end(), headers.begin(), headers.end());
  return own;
}

std::optional<BuiltRequest> RequestBuilder::build(std::span<const Delivery> records, JsonForm json,
                                                  Bytes points) const {
  const Envelope& envelope = records.front().record->envelope;
  const Form form = form_of(envelope);
  auto url = url_.expand(records.front(), options_.site);
  std::string encoding = form == Form::payload ? payload_encoding(envelope) : "";
  if (!url || !http_header_fits({kContentEncoding, encoding})) return std::nullopt;
  // With the target's own method, it could create what the producer wanted to delete.
  if (!options_.relay && form != Form::envelope && find_header(envelope, kMethodHeader) == "DELETE")
    return std::nullopt;

  BuiltRequest request{request_method(options_, envelope), *std::move(url), record_headers(records, form),
                       std::nullopt};
  if (form == Form::no_body) request.body.emplace();
  if (form == Form::line) request.body = payload_lines(records, request.url);
  const bool may_change = form == Form::payload && (options_.add_time || writes_lines(request.url));
  const bool decodes = may_change && !encoding.empty();
  const Bytes decoded = decodes ? decoded_payload(envelope).value_or(Bytes()) : Bytes();
  if (form == Form::point || is_point(envelope, decoded)) {
    request.url = influx_url_for_nanoseconds(request.url);
    std::erase_if(request.headers, [](const Header& header) { return equal_ignoring_case(header.name, kContentType); });
    for (const Delivery& one : points.empty() ? records : records.first(0)) {
      if (options_.points->append(one, decodes ? decoded : one.record->envelope.payload, points)) return std::nullopt;
    }
    request.body = std::move(points);
  } else if (may_change || form == Form::line) {
    const ByteView text = decodes ? decoded : envelope.payload;
    if (Bytes body; may_change && append_with_times(*records.front().record, text, request.url, body))
      request.body = std::move(body);
    if (!text.empty() && needs_nanoseconds(envelope, text, request.url))
      request.url = influx_url_for_nanoseconds(request.url);
  }
  if (request.body) encoding.clear();
  if (form == Form::envelope) request.body = http_envelopes(records, options_.site, json);
  const ByteView body = request.body ? *request.body : envelope.payload;
  if (request.method == "GET" && !body.empty()) request.method = "POST";
  if (encoding.empty() && !body.empty() && options_.compression != Compression::none) {
    request.body = compressed_body(body, options_.compression, records.size());
    encoding = options_.compression == Compression::gzip ? "gzip" : "zstd";
  }

  std::vector<Header>& headers = request.headers;
  if (form == Form::envelope) {
    headers.push_back({kContentType, options_.batch > 1 ? "application/x-ndjson" : "application/json"});
  } else if (form != Form::no_body && !options_.content_type.empty() && !contains_header(headers, kContentType)) {
    headers.push_back({kContentType, options_.content_type});
  }
  if (!encoding.empty()) headers.push_back({kContentEncoding, encoding});
  for (const Header& header : options_.headers) {
    if (encoding.empty() || !equal_ignoring_case(header.name, kContentEncoding)) headers.push_back(header);
  }
  return request;
}

bool RequestBuilder::carries_query(const Envelope& envelope) const {
  const std::string query = reading_query(envelope);
  if (query.empty() || options_.body == HttpBody::envelope) return true;
  if (!url_.takes_default_path(envelope) && url_.covers_query(query)) return true;
  if (!options_.points && !options_.add_time) return false;
  const Bytes decoded = decoded_payload(envelope).value_or(Bytes());
  return options_.add_time ? options_.add_time->carries_origin(envelope, decoded) : is_point(envelope, decoded);
}

bool RequestBuilder::carries_method(const Envelope& envelope) const {
  const std::string_view own = kept_method(envelope);
  const bool is_reading = own == "PUT" && has_lines(options_.body);
  return own.empty() || is_reading || options_.body == HttpBody::envelope || own == request_method(options_, envelope);
}

Outcome RequestBuilder::narrow_hold(Outcome outcome, int status, const Envelope& envelope) const {
  if (outcome.kind != OutcomeKind::hold_target || outcome.retry_after) return outcome;
  // Waiting does not bring a deleted resource back. It is no proof of delivery either, because the URL may be wrong.
  if ((status == 404 || status == 410) && request_method(options_, envelope) == "DELETE")
    return with_http_status(rejected(Reason::rejected, outcome.words), status);
  const bool about_url = status / 100 == 3 || status == 404 || status == 405 || status == 410 || status == 415;
  const std::vector<Header> kept = kept_headers(envelope);
  const bool has_own_headers =
      !kept.empty() || (form_of(envelope) == Form::payload && !payload_encoding(envelope).empty());
  // Without a login of the target's own, the one that was refused may be in the producer's query or headers.
  const bool may_carry_login = (url_.has_query_variable() && !producer_query(envelope).empty()) ||
                               kept.size() > (contains_header(kept, kContentType) ? 1U : 0U);
  const bool lacks_login = status == 401 && !has_own_login(options_);
  if (lacks_login && (may_carry_login || !options_.keep_headers.empty()))
    outcome = with_detail(std::move(outcome),
                          "HTTP 401, authentication failed, and the target has no login of its own; see the server's "
                          "reason with `holdfast spool list`, and set bearer_file or header_files if it needs one");
  // Behind a relay, another producer may have credentials that this one lacks, or use another method.
  const bool refuses_producer = (status == 401 && !producer_credentials(options_, envelope).empty()) ||
                                (options_.relay && (lacks_login || (status == 405 && !url_.has_variables())));
  if ((status == 415 && has_own_headers) || refuses_producer || (lacks_login && may_carry_login) ||
      (about_url && url_.varies_within_subject(envelope))) {
    outcome.kind = OutcomeKind::retry;
  } else if (about_url && url_.varies_without_query()) {
    outcome.kind = OutcomeKind::hold_lane;
    outcome.scope = FailureScope::subject;
  }
  return outcome;
}

}  // namespace holdfast

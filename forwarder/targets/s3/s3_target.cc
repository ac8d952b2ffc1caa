#include "forwarder/targets/s3/s3_target.h"

#include <algorithm>
#include <array>
#include <map>

#include "crypto/text.h"
#include "forwarder/clients/batches/batch_target.h"
#include "forwarder/clients/http/http_outcome.h"
#include "forwarder/clients/http/server_date.h"
#include "forwarder/code.h"
#include "forwarder/encoding/exclusive_key.h"
#include "forwarder/refill.h"
#include "forwarder/targets/s3/s3_error.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

// An object without our metadata is compared byte for byte up to here.
constexpr std::uint64_t kMostRead = 1u << 20;

// 200 without an ETag, or with a body, says a captive portal or some other server.
bool is_stored(const HttpResponse& response) {
  const auto tag = response.header("ETag");
  return response.status == 200 && response.fault == HttpFault::none && tag && !tag->empty() && response.body.empty();
}

// Where the store says what it has computed.
bool is_intact(const S3Object& object, const HttpResponse& response) {
  const auto computed = response.header("x-amz-checksum-crc32c");
  return !computed || *computed == object.crc32c;
}

// What a store says of credentials, of their date, and of nothing else that a record could change.
bool is_of_signature(const HttpResponse& response) {
  return response.status == 400 || response.status == 401 || response.status == 403;
}

// How stores refuse a header that they do not support.
bool may_refuse_header(const HttpResponse& response) {
  return response.status == 501 ||
         (response.status == 400 && outcome_of_s3_refusal(response).kind == OutcomeKind::hold_lane);
}

// From the response to a GET. AccessDenied is not among the causes, because the user may be allowed only to write.
std::optional<Outcome> hold_for_any_put(const HttpResponse& response) {
  constexpr std::array<std::string_view, 6> kCauses{"no_bucket",  "credentials_refused", "token_expired",
                                                    "clock_skew", "redirected",          "wrong_region"};
  const std::string_view error = s3_error_code(response.body);
  if (response.status / 100 == 2 || error.empty()) return std::nullopt;
  Outcome outcome = outcome_of_s3_refusal(response);
  if (std::ranges::count(kCauses, std::string_view(outcome.state)) == 0) return std::nullopt;
  return with_http_status(std::move(outcome), response.status, error);
}

std::string content_type(const S3TargetOptions& options, const Envelope& envelope) {
  constexpr std::size_t kLongestType = 255;
  const S3Naming& naming = options.naming;
  const std::string_view own = options.keeps_content_type ? find_header(envelope, "Content-Type").value_or("") : "";
  const auto is_visible = [](char c) { return c >= ' ' && c <= '~'; };
  // A signature has only single spaces.
  if (!own.empty() && own.size() <= kLongestType && std::ranges::all_of(own, is_visible) && !own.starts_with(' ') &&
      !own.ends_with(' ') && own.find("  ") == std::string_view::npos)
    return std::string(own);
  if (naming.compression == Compression::gzip) return "application/gzip";
  if (naming.compression == Compression::zstd) return "application/zstd";
  if (naming.in_batches) return "application/x-ndjson";
  return naming.format == FileFormat::json ? "application/json" : "application/octet-stream";
}

}  // namespace

// The records of one delivery: each goes through one to four requests, one at a time.
class S3Target::Round : public RequestLoop {
 public:
  Round(S3Target& target, const std::string& proxy_login, std::span<const Delivery> window, const Report& report)
      : RequestLoop(target, window, report, {.in_flight = target.options_.client.window, .finishes_started = true}),
        of_(target),
        options_(target.options_),
        proxy_login_(proxy_login) {}

 private:
  enum class Step : std::uint8_t {
    look_first,  // is the name free?
    put,         // under the condition
    prove,       // again, under the condition: the store must refuse
    put_bare,    // without it
    look_after,  // the name was taken: by what?
    read,        // by what, byte for byte
  };
  struct Going {
    S3Object object;
    Step step = Step::put;
    bool checksum = true;       // its PUT has the checksum header
    bool was_there = false;     // this record, when its name was looked at
    std::uint64_t lessons = 0;  // of the bucket, when the request was signed
    bool contested = false;     // another record in flight may put an object under its first key

    bool is_put() const { return step == Step::put || step == Step::prove || step == Step::put_bare; }
  };

  void limit_capacity(HttpCapacity& capacity) const override;
  RequestOrOutcome request(const Places& places) override;
  bool can_store(std::size_t place) override { return going_of(place).is_put(); }
  void judge(const Places& places, const HttpResponse& response) override;

  bool replaces(std::size_t place) const;
  Step first_step(std::size_t place) const;
  Step batch_step(const S3Object& object) const;
  void prove_with_batch(std::size_t place);
  void batch_look_ended(std::size_t place, const Going& going, const HttpResponse& response);
  Going& going_of(std::size_t place);  // valid until the record is settled
  bool is_contested(std::size_t place, const std::string& key);
  void use_second_key(std::size_t place);
  HttpRequest put_request(const Going& going, const Envelope& envelope);
  void go_on(std::size_t place, Step step);
  void put_ended(std::size_t place, const Going& going, const HttpResponse& response);
  void proof_ended(std::size_t place, const Going& going, const HttpResponse& response);
  void look_ended(std::size_t place, const Going& going, const HttpResponse& response);
  void read_ended(std::size_t place, const Going& going, const HttpResponse& response);
  void taken(std::size_t place);
  void put_refused(std::size_t place, const HttpResponse& response);
  void condition_unknown(std::size_t place, const HttpResponse& response);
  void hold(std::size_t place, Outcome outcome, const HttpResponse& response);
  void confirm(std::size_t place, const Outcome& outcome);
  void settle_by_likeness(std::size_t place, const S3Object& object, S3Likeness likeness);
  void refused(std::size_t place, const Going& going, const HttpResponse& response);

  S3Target& of_;
  const S3TargetOptions& options_;
  const std::string& proxy_login_;
  std::map<std::string, std::size_t> first_keys_;  // the place of the record that may put an object there
  bool has_sent_piece_ = false;
};

bool S3Target::Round::replaces(std::size_t place) const {
  return is_replacing(delivery(place).record->refill) && options_.compare && !options_.naming.in_batches;
}

S3Target::Round::Step S3Target::Round::first_step(std::size_t place) const {
  if (options_.on_existing == OnExisting::replace) return Step::put_bare;
  if (of_.condition_ == Condition::kept && !replaces(place)) return Step::put;
  if (options_.compare) return Step::look_first;
  return of_.condition_ == Condition::unproven ? Step::put : Step::put_bare;
}

// Lines may overwrite anything under their name. An empty object must not be sent to a store that may ignore the
// condition, because it could arrive late and replace confirmed lines. Under `required`, such a store confirms nothing.
S3Target::Round::Step S3Target::Round::batch_step(const S3Object& object) const {
  if (options_.conditional == S3Conditional::required || of_.condition_ == Condition::kept) return Step::put;
  if (!batch_has_lines(object.content.size())) return Step::look_first;
  return of_.condition_ == Condition::unproven ? Step::put : Step::put_bare;
}

void S3Target::Round::prove_with_batch(std::size_t place) {
  if (options_.conditional == S3Conditional::if_supported) return confirm(place, accepted());
  S3Object& object = going_of(place).object;
  object = s3_batch_object(object.key, compress_batch("", options_.naming.compression));
  go_on(place, Step::prove);
}

void S3Target::Round::batch_look_ended(std::size_t place, const Going& going, const HttpResponse& response) {
  const bool first = going.step == Step::look_first;
  if (response.status == 404) return settle(place, first ? accepted() : retry("in_progress"));
  if (response.status != 200) return refused(place, going, response);
  const auto size = parse_decimal<std::uint64_t>(response.header("Content-Length").value_or(""));
  // Without a 412 before it, the response may be a captive portal's.
  if (!size || (first && !response.header(std::string(kS3Metadata) + "digest")))
    return hold(place, hold_target("not_an_object_store"), response);
  confirm(place, outcome_of_taken_name(*size, going.object.content.size()));
}

// Until it is known what the store makes of the condition, one record goes at a time, unless that one is slow.
void S3Target::Round::limit_capacity(HttpCapacity& capacity) const {
  if (of_.condition_ == Condition::unproven && options_.on_existing != OnExisting::replace) capacity.advised = 1;
  // Pieces go one after the other, or a cut would waste several. The next starts while the last awaits its response.
  if (has_sent_piece_ && !of_.caller().has_fast_link) {
    capacity.advised = std::max<std::size_t>(capacity.advised, of_.condition_ == Condition::unproven ? 2 : 0);
    capacity.link_is_full = capacity.link_is_full || of_.client_.unsent_bytes() >= kLargeRecordBytes;
  }
}

S3Target::Round::Going& S3Target::Round::going_of(std::size_t place) {
  if (Going* going = kept<Going>(place)) return *going;
  const bool checksum = of_.checksum_ != Checksum::refused;
  Going going{s3_object(delivery(place), options_.naming), first_step(place), checksum};
  if (options_.naming.in_batches) going.step = batch_step(going.object);
  if (going.object.is_piece) going.step = Step::put_bare;  // only this piece has its name, and a repeat repairs it
  going.contested = !going.object.second_key.empty() && is_contested(place, going.object.key);
  return keep(place, std::move(going));
}

// Without the condition, two records with one path would both find it free, and one would overwrite the other.
bool S3Target::Round::is_contested(std::size_t place, const std::string& key) {
  if (of_.condition_ == Condition::kept) return false;
  std::erase_if(first_keys_, [&](const auto& entry) { return kept<Going>(entry.second) == nullptr; });
  return !first_keys_.emplace(key, place).second;
}

void S3Target::Round::use_second_key(std::size_t place) {
  Going& going = going_of(place);
  going.object.key = std::exchange(going.object.second_key, "");
  going.contested = false;
  go_on(place, first_step(place));
}

S3Target::Round::RequestOrOutcome S3Target::Round::request(const Places& places) {
  Going& going = going_of(places.front());
  if (going.object.key.empty()) return rejected(Reason::unencodable);
  going.lessons = of_.bucket_.lessons();
  has_sent_piece_ = has_sent_piece_ || going.object.is_piece;
  const auto bare = [&](const char* method) {
    return of_.bucket_.request(method, going.object.key, of_.credentials_.credentials());
  };
  HttpRequest request;
  if (going.step == Step::look_first || going.step == Step::look_after) {
    request = bare("HEAD");
  } else {
    request = going.step == Step::read ? bare("GET") : put_request(going, delivery(places.front()).record->envelope);
  }
  request.proxy_login = proxy_login_;
  return request;
}

HttpRequest S3Target::Round::put_request(const Going& going, const Envelope& envelope) {
  const S3Object& object = going.object;
  std::vector<Header> headers = object.metadata;
  headers.push_back({"Content-Type", content_type(options_, envelope)});
  if (going.checksum) headers.push_back({"x-amz-checksum-crc32c", object.crc32c});
  if (going.step != Step::put_bare) headers.push_back({"If-None-Match", "*"});
  const std::vector<Header> configured = object.is_piece ? s3_headers_of_piece(options_.headers) : options_.headers;
  headers.insert(headers.end(), configured.begin(), configured.end());
  return of_.bucket_.request("PUT", object.key, of_.credentials_.credentials(), std::move(headers), object.content,
                             object.sha256);
}

void S3Target::Round::go_on(std::size_t place, Step step) {
  going_of(place).step = step;
  send_again({place});
}

void S3Target::Round::judge(const Places& places, const HttpResponse& response) {
  const std::size_t place = places.front();
  const Going& going = going_of(place);
  if (response.status / 100 == 2) {
    const S3Expiry expiry = s3_expiry(response);
    if (std::exchange(of_.expiry_, expiry) != expiry) of_.retention().expire();
  }
  switch (going.step) {
    case Step::put:
    case Step::put_bare:
      return put_ended(place, going, response);
    case Step::prove:
      return proof_ended(place, going, response);
    case Step::look_first:
    case Step::look_after:
      return options_.naming.in_batches ? batch_look_ended(place, going, response) : look_ended(place, going, response);
    case Step::read:
      return read_ended(place, going, response);
  }
}

void S3Target::Round::put_ended(std::size_t place, const Going& going, const HttpResponse& response) {
  const bool conditional = going.step == Step::put;
  if (is_stored(response)) {
    if (!is_intact(going.object, response)) return settle(place, retry("upload_damaged"));
    of_.checksum_ = going.checksum ? Checksum::accepted : Checksum::refused;
    if (conditional && of_.condition_ == Condition::unproven)
      return options_.naming.in_batches ? prove_with_batch(place) : go_on(place, Step::prove);
    return confirm(place, accepted());
  }
  if (response.status / 100 == 2) return hold(place, hold_target("not_an_object_store"), response);
  if (conditional && response.status == 412) return taken(place);
  put_refused(place, response);
}

// Finds the header that the store does not support. Only the checksum is left out to test that: the signed SHA-256
// protects the body too, but nothing replaces the encryption or the condition.
void S3Target::Round::put_refused(std::size_t place, const HttpResponse& response) {
  Going& going = going_of(place);
  if (!may_refuse_header(response)) return refused(place, going, response);
  const S3Feature named = s3_refused_feature(response.body);
  const bool unnamed = named == S3Feature::unknown;
  if (going.checksum && (named == S3Feature::checksum || (unnamed && of_.checksum_ != Checksum::accepted))) {
    going.checksum = false;
    return go_on(place, going.step);
  }
  // Leaving it out did not help, and a bucket with Object Lock requires it.
  if (!going.checksum || response.status == 501) of_.checksum_ = Checksum::untried;
  going.checksum = true;

  const auto setting_refused = [&](const char* detail) {
    hold(place, with_detail(hold_target("setting_refused"), detail), response);
  };
  if (named == S3Feature::encryption) return setting_refused("the store refuses the encryption or kms_key setting");
  if (named == S3Feature::storage_class) return setting_refused("the store refuses the storage_class setting");
  const bool conditional = going.step != Step::put_bare;
  if (conditional && named == S3Feature::condition) return condition_unknown(place, response);
  if (response.status != 501) return refused(place, going, response);
  if (!conditional) {
    of_.condition_ = Condition::unproven;  // it was not the cause
    if (options_.headers.empty()) return refused(place, going, response);
    return setting_refused("the store refuses the encryption or storage_class setting");
  }
  if (options_.headers.empty() || options_.conditional == S3Conditional::if_supported)
    return condition_unknown(place, response);
  setting_refused("the store lacks either the configured encryption or storage_class, or conditional writes");
}

// The object is there, and is this record's: whatever the store does now, it has the same bytes.
void S3Target::Round::proof_ended(std::size_t place, const Going& going, const HttpResponse& response) {
  const bool is_repeat = going.was_there && !replaces(place);
  const Outcome outcome = is_repeat ? outcome_of_existing(options_.on_existing, true) : accepted();
  if (response.status == 412) {
    of_.condition_ = Condition::kept;
    return going.was_there && !is_repeat ? go_on(place, Step::put_bare) : confirm(place, outcome);
  }
  if (!is_stored(response)) return put_refused(place, response);
  of_.condition_ = Condition::ignored;
  if (options_.naming.in_batches) return conclude({place}, hold_target("condition_ignored"));  // its lines are gone
  confirm(place, outcome);
  if (options_.conditional == S3Conditional::required) stop(hold_target("condition_ignored"));
}

void S3Target::Round::look_ended(std::size_t place, const Going& going, const HttpResponse& response) {
  const bool first = going.step == Step::look_first;
  const bool proving = of_.condition_ == Condition::unproven;
  const bool has_condition = proving || of_.condition_ == Condition::kept;
  if (response.status == 200) {
    const S3Likeness likeness = s3_likeness(going.object, response);
    // After a start there may be many that were sent before: the first of them shows what the store does.
    const bool can_prove = first && proving && likeness == S3Likeness::same_try;
    if (!can_prove) return settle_by_likeness(place, going.object, likeness);
    going_of(place).was_there = true;
    return go_on(place, Step::prove);
  }
  if (response.status == 404) {
    if (!first) return settle(place, retry("in_progress"));  // it was there a moment ago
    if (going.contested) return use_second_key(place);
    return go_on(place, has_condition ? Step::put : Step::put_bare);
  }
  if (!is_of_signature(response)) return refused(place, going, response);
  // A HEAD's refusal has no words, and S3 says 403 of what is not there to who may not list. A put under the condition,
  // which protects what is there, says more; else a GET does.
  go_on(place, first && has_condition ? Step::put : Step::read);
}

void S3Target::Round::read_ended(std::size_t place, const Going& going, const HttpResponse& response) {
  if (response.status == 404) return settle(place, retry("in_progress"));
  if (response.status != 200) return refused(place, going, response);
  const bool same = s3_has_content(going.object, response.body);
  settle_by_likeness(place, going.object, same ? S3Likeness::same_content : S3Likeness::other);
}

// Refused under the condition: the store keeps it.
void S3Target::Round::taken(std::size_t place) {
  of_.condition_ = Condition::kept;
  if (options_.compare) return go_on(place, Step::look_after);
  Outcome unread = outcome_of_existing(OnExisting::skip, false);
  unread.is_unchecked = true;
  confirm(place, unread);
}

void S3Target::Round::condition_unknown(std::size_t place, const HttpResponse& response) {
  if (options_.conditional == S3Conditional::required)
    return hold(place, hold_target("condition_unsupported"), response);
  of_.condition_ = Condition::unknown_to_it;
  if (options_.naming.in_batches) return go_on(place, batch_step(going_of(place).object));
  go_on(place, options_.compare ? Step::look_first : Step::put_bare);
}

void S3Target::Round::settle_by_likeness(std::size_t place, const S3Object& object, S3Likeness likeness) {
  // K12. The metadata shows that this record made the object, or no other record can have its name.
  if (replaces(place) &&
      (likeness == S3Likeness::same_try || (!options_.naming.by_path && has_exclusive_key(*delivery(place).record))))
    return go_on(place, Step::put_bare);
  if (likeness == S3Likeness::unsaid && options_.on_existing == OnExisting::skip &&
      object.content.size() <= kMostRead) {
    return go_on(place, Step::read);
  }
  const bool same = likeness == S3Likeness::same_try ||
                    (likeness == S3Likeness::same_content && options_.on_existing == OnExisting::skip);
  if (!same && !object.second_key.empty()) return use_second_key(place);
  const Outcome outcome = outcome_of_existing(OnExisting::fail, same);  // whenever objects are compared
  if (is_accepted(outcome)) return confirm(place, outcome);
  settle(place, outcome);
}

// A store that refuses for the date says so in several ways: its own Date tells. One that only fails is not sent the
// whole window again and again over a link that is paid for.
void S3Target::Round::refused(std::size_t place, const Going& going, const HttpResponse& response) {
  Outcome outcome = outcome_of_s3_refusal(response);
  const bool other_clock = going.lessons != of_.bucket_.lessons();
  if (is_of_signature(response) && (other_clock || of_.bucket_.learn_time(response))) {
    return settle(place, retry("clock_skew"));
  }
  const bool put = going.is_put();
  const bool forbidden = response.status == 403 && outcome.kind == OutcomeKind::hold_lane;
  if (!put && outcome.kind == OutcomeKind::rejected) outcome = hold_lane("unknown_error");
  if (!put && (forbidden || s3_error_code(response.body) == "AccessDenied")) outcome = hold_target("read_refused");
  outcome = apply_retry_after(outcome, response);
  conclude({place}, with_http_status(outcome, response, s3_error_code(response.body)));
}

void S3Target::Round::hold(std::size_t place, Outcome outcome, const HttpResponse& response) {
  conclude({place}, with_http_status(std::move(outcome), response, s3_error_code(response.body)));
}

// The store has the object. That settles the record unless the store is about to delete it.
void S3Target::Round::confirm(std::size_t place, const Outcome& outcome) {
  const auto held = of_.retention().verify("", *options_.clock, [&] { return s3_retention_findings(of_.expiry_); });
  settle(place, held->value_or(outcome));
  if (held->has_value()) stop(**held);
}

S3Target::S3Target(S3TargetOptions options)
    : options_(std::move(options)),
      credentials_(options_.credentials_file, options_.profile),
      proxy_login_(options_.proxy_login_file, SecretKind::password),
      bucket_(options_.place, *options_.clock),
      client_(options_.client) {}

std::size_t S3Target::wire_bytes(const DueRecord& record) const {
  const bool base64 = options_.naming.format == FileFormat::json && options_.naming.compression == Compression::none;
  return base64 ? record.bytes + record.bytes / 3 : record.bytes;
}

Result<HttpResponse> S3Target::ask(const char* method, const std::string& key,
                                   bool (*may_blame_clock)(const HttpResponse&)) {
  HOLDFAST_TRY(credentials_.refresh());
  const auto login = proxy_login_.read_if_named();
  if (!login.ok()) return login.error();
  for (bool repeated = false;; repeated = true) {
    HttpRequest request = bucket_.request(method, key, credentials_.credentials());
    request.proxy_login = *login;
    auto response = client_.exchange(std::move(request));
    if (repeated || !response.ok() || !may_blame_clock(*response) || !bucket_.learn_time(*response)) return response;
  }
}

DateSource S3Target::date_source() {
  return {equal_ignoring_case(options_.place.endpoint.substr(0, 6), "https:"),
          std::bind_front(&S3Target::contact_for_date, this)};
}

Result<void> S3Target::contact() {
  std::optional<Nanoseconds> ignored;
  return contact_for_date(ignored);
}

Result<void> S3Target::contact_for_date(std::optional<Nanoseconds>& date) {
  const Nanoseconds began = options_.clock->monotonic();
  // A HEAD's refusal would not say why.
  const auto response = ask("GET", s3_object_key(options_.naming.prefix, "holdfast-contact", ""), is_of_signature);
  if (!response.ok()) return response.error();
  date = server_date(*response, options_.clock->monotonic() - began);
  const std::optional<Outcome> hold = response->status == 0 ? outcome_of_fault(*response) : hold_for_any_put(*response);
  if (hold) return coded_error(ErrorKind::unavailable, hold->state, explanation(*hold));
  if (response->status == 0) return Error{ErrorKind::unavailable, http_fault_text(response->fault)};
  return {};
}

Result<void> S3Target::deliver(std::span<const Delivery> window, const Report& report) {
  const auto proxy_login = proxy_login_.read_if_named();
  if (!credentials_.refresh().ok() || !proxy_login.ok()) return hold_all(window, report, hold_target("file_unusable"));
  const bool held = condition_ == Condition::ignored && options_.conditional == S3Conditional::required;
  if (held) return hold_all(window, report, hold_target("condition_ignored"));
  return Round(*this, *proxy_login, window, report).run(client_);
}

}  // namespace holdfast

#include "forwarder/targets/http/http_target.h"

#include <algorithm>
#include <map>

#include "forwarder/credentials/target_credentials.h"
#include "forwarder/reading/decoded_payload.h"
#include "forwarder/clients/http/http_outcome.h"
#include "forwarder/clients/http/server_date.h"
#include "forwarder/encoding/remote_write.h"
#include "forwarder/targets/http/item_refusals.h"
#include "forwarder/targets/http/protocol_proof.h"
#include "forwarder/targets/http/success_verdict.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

std::vector<int> statuses_judged_by_body(const HttpTargetOptions& options) {
  std::vector<int> statuses = options.expect.statuses;
  for (const auto* rules : {&options.rules.duplicate, &options.rules.reject}) {
    for (const HttpExpect& rule : *rules) {
      if (!rule.body.empty()) statuses.insert(statuses.end(), rule.statuses.begin(), rule.statuses.end());
    }
  }
  return statuses;
}

bool has_written_counts(const HttpResponse& response) {
  return std::ranges::any_of(kWrittenCountHeaders, [&](auto name) { return response.header(name).has_value(); });
}

// The specification treats such a success like 415.
Outcome remote_write_2_unsupported() {
  return with_detail(hold_target("no_endpoint"),
                     "the server does not count the samples of remote write 2.0, so it may know only 1.0 and ignore "
                     "them; upgrade the server, or set the sender to version 1.0 and discard these records. If it "
                     "does store them, set expect = { body = \"*\" }");
}

// The points that were encoded to find the records' batch keys, until their first request.
class EncodedPoints {
 public:
  // Call it for each record of the window, in order.
  std::optional<std::string> batch_key(const RequestBuilder& builder, const Delivery& delivery) {
    constexpr std::size_t kUsualGrowth = 256;
    Bytes point;
    auto key = builder.batch_key(delivery, point);
    // Nested names can make a point far larger than what its record costs in the window.
    if (!point.empty() && point.size() <= (2 * delivery.record->envelope.payload.size()) + kUsualGrowth) {
      by_place_.resize(records_);
      by_place_.push_back(std::move(point));
    }
    ++records_;
    return key;
  }

  // Empty unless each of these records has one.
  Bytes take(std::span<const std::size_t> places) {
    Bytes points;
    for (const std::size_t place : places) {
      if (place >= by_place_.size() || by_place_[place].empty()) return {};
      const Bytes point = std::exchange(by_place_[place], {});
      points.insert(points.end(), point.begin(), point.end());
    }
    return points;
  }

 private:
  std::vector<Bytes> by_place_;
  std::size_t records_ = 0;
};

}  // namespace

class HttpTarget::Round : public RequestLoop {
 public:
  Round(HttpTarget& target, const HttpSecrets& secrets, EncodedPoints& points, std::span<const Delivery> window,
        const Report& report)
      : RequestLoop(target, window, report,
                    {.in_flight = target.options_.client.window,
                     .batch = target.options_.batch,
                     .batch_key = [&](const Delivery& one) { return points.batch_key(target.builder_, one); },
                     .keep_order = target.keeps_order_,
                     .size_limit = &target.size_limit_,
                     .pace = target.pace_ ? &*target.pace_ : nullptr}),
        options_(target.options_),
        builder_(target.builder_),
        token_(target.token_),
        client_(target.client_),
        bulk_(target.bulk_),
        secrets_(secrets),
        points_(points) {}

 private:
  struct OpenRequest {
    std::uint64_t token_serial = 0;
    ItemApi api = ItemApi::none;
    bool needs_written_counts = false;
    RequiredProof proof = RequiredProof::none;
  };

  RequestOrOutcome request(const Places& places) override;
  // An incomplete success has codes of its own.
  bool is_answer(const HttpResponse& response) const override { return response.status != 0; }
  void judge(const Places& places, const HttpResponse& response) override;
  void wait_for_pace(Nanoseconds wait) override { client_.ask_again_within(wait); }
  void judge_usable(const Places& places, const HttpResponse& response, bool is_cut);
  Outcome outcome_of_items(const Places& places, ItemApi api, const HttpResponse& response, bool is_cut);
  void hear_verdicts(const Places& places, HttpVerdicts said);
  bool may_conflict_with_earlier_body(const Places& places, const HttpResponse& response) const;
  JsonForm form_at(std::size_t place) const {
    return earlier_forms_.contains(place) ? earlier_forms_.at(place) : JsonForm::current;
  }

  const HttpTargetOptions& options_;
  const RequestBuilder& builder_;
  OAuth2Token& token_;
  HttpClient& client_;
  BulkRetries& bulk_;
  const HttpSecrets& secrets_;
  EncodedPoints& points_;
  const std::vector<int> whole_body_statuses_ = statuses_judged_by_body(options_);
  std::map<std::size_t, JsonForm> earlier_forms_;     // by place
  std::set<std::size_t> reauthorized_;                // places that were sent again after a 401
  std::map<std::size_t, OpenRequest> open_requests_;  // by first place
};

HttpTarget::Round::RequestOrOutcome HttpTarget::Round::request(const Places& places) {
  // Records that are adjacent in the window need no copy.
  const auto has_gap = [](std::size_t place, std::size_t next) { return next != place + 1; };
  std::vector<Delivery> gathered;
  if (std::ranges::adjacent_find(places, has_gap) != places.end()) {
    for (const std::size_t place : places) gathered.push_back(delivery(place));
  }
  const std::span records(gathered.empty() ? &delivery(places.front()) : gathered.data(), places.size());
  std::optional<BuiltRequest> built;
  if (std::optional<DueRecord> rest = bulk_.begin_attempt(records.front(), system_clock().monotonic())) {
    const Delivery reduced{&*rest, records.front().wire_key};
    built = builder_.build({&reduced, 1});
    if (built && !built->body) built->body = std::move(rest->envelope.payload);
  } else {
    built = builder_.build(records, form_at(places.front()), points_.take(places));
  }
  if (!built) return builder_.rejection(records.front());

  // One call can outlast many tokens.
  const auto refreshed = token_.refresh(secrets_.proxy_login);
  if (const auto hold = refreshed.ok() ? *refreshed : with_detail(hold_target("unreachable"), refreshed.error().text)) {
    stop(*hold);
    return *hold;
  }

  HttpRequest request;
  request.method = std::move(built->method);
  request.url = std::move(built->url);
  request.proxy_login = secrets_.proxy_login;
  request.whole_body_statuses = whole_body_statuses_;
  request.headers = std::move(built->headers);
  request.headers.insert(request.headers.end(), secrets_.headers.begin(), secrets_.headers.end());
  const ItemApi api = item_api_of(request.url);
  if (api == ItemApi::bulk) request.response_bytes = options_.bulk_response_bytes;
  open_requests_[places.front()] = {token_.authorize(request), api, is_remote_write_2(request.headers),
                                    required_proof(options_, request)};
  request.body = built->body ? keep(places.front(), *std::move(built->body)) : records.front().record->envelope.payload;
  return request;
}

void HttpTarget::Round::judge(const Places& places, const HttpResponse& response) {
  std::optional<HttpResponse> beginning = usable_beginning(response, options_.expect, options_.rules);
  // Verdicts in the rest may refuse any record.
  if (beginning && options_.batch > 1 && options_.body == HttpBody::envelope && parse_http_verdicts(response).present)
    beginning.reset();
  judge_usable(places, beginning ? *beginning : response, beginning.has_value());
}

void HttpTarget::Round::judge_usable(const Places& places, const HttpResponse& response, bool is_cut) {
  const auto [serial, api, needs_written_counts, proof] = open_requests_.extract(places.front()).mapped();
  if (token_.note_response(serial, response.status) && reauthorized_.insert(places.front()).second)
    return send_again(places);
  const std::optional<Outcome> declared = outcome_of_rules(response, options_.rules);
  if (shrinks_after(places, response.status == 403 && !declared && !response.header("Retry-After"))) return;
  HttpExpect expect = options_.expect;
  HttpVerdicts verdicts;
  if (options_.batch > 1 && options_.body == HttpBody::envelope) {
    verdicts = parse_http_verdicts(response);
    if (verdicts.present) expect.statuses.push_back(207);  // says that each item has a status of its own
  }
  if (verdicts.present && response.fault == HttpFault::none && is_expected(response, expect)) {
    return hear_verdicts(places, std::move(verdicts));
  }
  Outcome outcome = declared ? *declared : outcome_of_response(response, expect);
  if (auto hold = is_accepted(outcome) && !declared ? hold_without_proof(proof, response) : std::nullopt) {
    outcome = *std::move(hold);
    outcome.words = words_of_response(response);
  }
  if (!declared && is_accepted(outcome) && expect.body.empty()) {
    if (needs_written_counts && !has_written_counts(response)) return conclude(places, remote_write_2_unsupported());
    Outcome of_items = outcome_of_items(places, api, response, is_cut);
    if (of_items.kind != OutcomeKind::delivered) outcome = std::move(of_items);
  }
  if (api == ItemApi::bulk) bulk_.end_attempt(delivery(places.front()), outcome);
  // The server may have stored the first copy, whose response was lost.
  if (outcome.kind == OutcomeKind::duplicate && response.was_repeated) outcome.harmless = true;
  if (!is_accepted(outcome)) outcome = with_http_status(apply_retry_after(std::move(outcome), response), response);
  advise_on_refused_tag(outcome);
  if (outcome.reason == Reason::partly_stored) return conclude(places, outcome);  // halving would repeat stored items
  // A declared duplicate, like a rejection, may be about only one record of the batch.
  if ((declared || outcome.kind == OutcomeKind::rejected) && places.size() > 1) return split(places);
  if (outcome.kind == OutcomeKind::rejected && may_conflict_with_earlier_body(places, response)) {
    const bool is_first = form_at(places.front()) == JsonForm::current;
    earlier_forms_[places.front()] = is_first ? JsonForm::without_clock : JsonForm::without_site;
    return send_again(places);
  }
  conclude(places, builder_.narrow_hold(outcome, response.status, delivery(places.front()).record->envelope));
}

Outcome HttpTarget::Round::outcome_of_items(const Places& places, ItemApi api, const HttpResponse& response,
                                            bool is_cut) {
  if (api == ItemApi::none) return accepted();
  const auto count_items = [&]() -> std::uint64_t {
    const auto request = places.size() == 1 ? decoded_payload(delivery(places.front()).record->envelope) : std::nullopt;
    return request ? count_otlp_items(as_text(*request), api) : 0;
  };
  if (api != ItemApi::bulk) return outcome_of_otlp(response.body, is_cut, count_items).value_or(accepted());
  const Nanoseconds now = system_clock().monotonic();
  const bool is_alone = places.size() == 1 && options_.body != HttpBody::envelope;
  Outcome outcome = bulk_.judge(is_alone ? &delivery(places.front()) : nullptr, response, is_cut, now);
  if (const auto hold = bulk_.hold(now)) stop(*hold);
  return outcome;
}

// An endpoint may refuse a known key with another body, and earlier releases sent fewer fields. A gateway
// marks every record as unsent, because only the device knows.
bool HttpTarget::Round::may_conflict_with_earlier_body(const Places& places, const HttpResponse& response) const {
  const Delivery& first = delivery(places.front());
  return options_.body == HttpBody::envelope && (response.status == 409 || response.status == 422) &&
         (!first.record->surely_unsent || first.record->from_other_device()) && !first.record->has_one_json_form &&
         form_at(places.front()) != JsonForm::without_site;
}

// By their keys, in any order. A key that is not in the request says nothing, nor does the second verdict for one.
void HttpTarget::Round::hear_verdicts(const Places& places, HttpVerdicts said) {
  std::map<std::string, Outcome> outcomes;
  for (HttpVerdict& one : said.verdicts) outcomes.emplace(std::move(one.key), std::move(one.outcome));
  std::optional<Outcome> refusal;
  bool any_accepted = false;
  for (const std::size_t place : places) {
    const auto found = outcomes.find(delivery(place).wire_key);
    const Outcome outcome = found == outcomes.end() ? hold_lane("no_verdict") : found->second;
    any_accepted |= is_accepted(outcome);
    if (outcome.kind == OutcomeKind::retry) refusal = outcome;
    settle(place, outcome);
  }
  if (refusal && !any_accepted) react_to(*refusal);
}

HttpTarget::HttpTarget(HttpTargetOptions options, const Clock& clock)
    : options_(std::move(options)),
      builder_(options_),
      credentials_(options_),
      token_(options_, clock, interrupted_),
      client_(options_.client) {
  // HTTP has no way to ask, so this finding never changes.
  (void)retention().verify("", system_clock(), [] {
    return std::vector<RetentionFinding>{
        {Risk::unverified, "retention", "HTTP endpoints do not report retention or durability"}};
  });
}

std::size_t HttpTarget::wire_bytes(const DueRecord& record) const {
  const bool raw = options_.body != HttpBody::envelope;
  if (options_.add_time) return record.bytes + options_.add_time->most_added_bytes();
  return raw ? record.bytes : record.bytes + record.bytes / 3;  // base64
}

// An endpoint may give a verdict for each envelope, and so store one after refusing the one before it.
bool HttpTarget::keep_subjects_in_order() {
  keeps_order_ = has_lines(options_.body) && options_.batch > 1;
  return keeps_order_;
}

Result<void> HttpTarget::contact() {
  const Result<HttpSecrets> secrets = credentials_.read();
  if (!secrets.ok()) return secrets.error();
  auto result = contact_http_server(client_, std::string(url_before_variables(options_.url)), secrets->proxy_login);
  if (!result.ok()) interrupted_ = false;
  return result;
}

DateSource HttpTarget::date_source() {
  const std::string url(url_before_variables(options_.url));
  const auto ask = [this, url](std::optional<Nanoseconds>& date) -> Result<void> {
    const Result<HttpSecrets> secrets = credentials_.read();
    if (!secrets.ok()) return secrets.error();
    auto result = ask_server_date(client_, url, secrets->proxy_login, date);
    if (!result.ok()) interrupted_ = false;
    return result;
  };
  return {equal_ignoring_case(url.substr(0, 6), "https:"), ask};
}

Result<void> HttpTarget::deliver(std::span<const Delivery> window, const Report& report) {
  const Nanoseconds now = system_clock().monotonic();
  if (const auto hold = bulk_.hold(now)) return hold_all(window, report, *hold);
  // Before a reload or a restart, another instance may have sent its last records just now.
  if (const std::uint32_t rate = options_.records_per_second; rate > 0 && !pace_)
    pace_.emplace(rate).sent(now, options_.batch > 1 ? rate : 1);
  const Result<HttpSecrets> secrets = credentials_.read();
  if (!secrets.ok()) return hold_all(window, report, hold_target("file_unusable"));
  if (!window.empty() && !interrupted_) {
    const auto hold = token_.refresh(secrets->proxy_login);
    if (hold.ok() && *hold) return hold_all(window, report, **hold);
    if (!hold.ok() && !interrupted_) {
      note_unsent(0, window.size());
      return hold.error();
    }
  }
  EncodedPoints points;
  // The caller masks the other secrets.
  const Report masking = [&](std::size_t place, const Outcome& outcome) {
    if (outcome.words.empty()) return report(place, outcome);
    Outcome masked = outcome;
    HttpRequest authorized;
    token_.authorize(authorized);
    for (const Header& header : authorized.headers) mask_secret(masked.words, header.value);
    mask_secret(masked.words, secrets->proxy_login);
    report(place, masked);
  };
  Result<void> result = Round(*this, *secrets, points, window, masking).run(client_);
  if (!result.ok()) interrupted_ = false;
  return result;
}

void HttpTarget::note_kick() {
  token_.discard_if_refused();
  bulk_.end_pause();
}

void HttpTarget::interrupt() {
  interrupted_ = true;
  client_.interrupt();
}

}  // namespace holdfast

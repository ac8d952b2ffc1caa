#include "forwarder/targets/http/http_target.h"

#include <map>

#include "forwarder/clients/http/http_outcome.h"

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

// Records with equal keys may share a request, which has one Holdfast-Site header.
std::optional<std::string> http_batch_key(const Delivery& delivery, const HttpTargetOptions& options) {
  return delivery.site_or(options.site);
}

}  // namespace

class HttpTarget::Round : public RequestLoop {
 public:
  Round(const HttpTarget& target, const HttpSecrets& secrets, std::span<const Delivery> window, const Report& report)
      : RequestLoop(target, window, report,
                    {target.options_.client.window, target.options_.batch,
                     [&target](const Delivery& one) { return http_batch_key(one, target.options_); }}),
        options_(target.options_),
        secrets_(secrets) {}

 private:
  RequestOrOutcome request(const Places& places) override;
  // An incomplete success has codes of its own.
  bool is_answer(const HttpResponse& response) const override { return response.status != 0; }
  void judge(const Places& places, const HttpResponse& response) override;
  void hear_verdicts(const Places& places, HttpVerdicts said);

  const HttpTargetOptions& options_;
  const HttpSecrets& secrets_;
  const std::vector<int> whole_body_statuses_ = statuses_judged_by_body(options_);
};

HttpTarget::Round::RequestOrOutcome HttpTarget::Round::request(const Places& places) {
  const Delivery& first = delivery(places.front());
  const bool raw = options_.body == HttpBody::raw && options_.batch == 1;

  HttpRequest request;
  request.method = options_.method;
  request.url = options_.url;
  request.proxy_login = secrets_.proxy_login;
  request.whole_body_statuses = whole_body_statuses_;
  if (places.size() == 1) {
    request.headers = http_record_headers(first, options_.site, raw ? HttpBody::raw : HttpBody::envelope);
    request.headers.push_back({options_.key_header, first.wire_key});
  } else {
    request.headers.push_back({"Holdfast-Site", first.site_or(options_.site)});
  }
  const char* json = options_.batch > 1 ? "application/x-ndjson" : "application/json";
  request.headers.push_back({"Content-Type", raw ? options_.content_type : json});
  request.headers.insert(request.headers.end(), options_.headers.begin(), options_.headers.end());
  request.headers.insert(request.headers.end(), secrets_.headers.begin(), secrets_.headers.end());
  std::vector<Delivery> records;
  for (std::size_t at = 0; !raw && at < places.size(); ++at) records.push_back(delivery(places[at]));
  const Bytes& body = keep(places.front(), http_envelopes(records));
  request.body = raw ? ByteView(first.record->envelope.payload) : ByteView(body);
  return request;
}

void HttpTarget::Round::judge(const Places& places, const HttpResponse& response) {
  HttpExpect expect = options_.expect;
  HttpVerdicts verdicts;
  if (options_.batch > 1) {
    verdicts = parse_http_verdicts(response);
    if (verdicts.present) expect.statuses.push_back(207);  // says that each item has a status of its own
  }
  if (verdicts.present && response.fault == HttpFault::none && is_expected(response, expect)) {
    return hear_verdicts(places, std::move(verdicts));
  }
  const std::optional<Outcome> declared = outcome_of_rules(response, options_.rules);
  const Outcome outcome =
      declared ? *declared
               : with_http_status(apply_retry_after(outcome_of_response(response, expect), response), response.status);
  // A declared duplicate, like a rejection, may be about only one record of the batch.
  if ((declared || outcome.kind == OutcomeKind::rejected) && places.size() > 1) return split(places);
  conclude(places, outcome);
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

HttpTarget::HttpTarget(HttpTargetOptions options)
    : options_(std::move(options)), credentials_(options_), client_(options_.client) {
  // HTTP has no way to ask, so this finding never changes.
  (void)retention().verify("", system_clock(), [] {
    return std::vector<RetentionFinding>{
        {Risk::unverified, "retention", "HTTP endpoints do not report retention or durability"}};
  });
}

std::size_t HttpTarget::wire_bytes(const DueRecord& record) const {
  const bool raw = options_.body == HttpBody::raw && options_.batch == 1;
  return raw ? record.bytes : record.bytes + record.bytes / 3;  // base64
}

Result<void> HttpTarget::contact() {
  const Result<HttpSecrets> secrets = credentials_.read();
  if (!secrets.ok()) return secrets.error();
  return contact_http_server(client_, options_.url, secrets->proxy_login);
}

Result<void> HttpTarget::deliver(std::span<const Delivery> window, const Report& report) {
  const Result<HttpSecrets> secrets = credentials_.read();
  if (!secrets.ok()) return hold_all(window, report, hold_target("file_unusable"));
  return Round(*this, *secrets, window, report).run(client_);
}

}  // namespace holdfast

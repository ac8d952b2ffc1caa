#include "forwarder/targets/http/http_target.h"

#include <map>
#include <memory>

#include "forwarder/clients/http/http_outcome.h"
#include "forwarder/clients/http/request_queue.h"

namespace holdfast {
namespace {

// Halving stops once the rejected requests add up to so many times the batch. That isolates one or two records.
constexpr std::size_t kHalvingCost = 3;

std::vector<int> statuses_judged_by_body(const HttpTargetOptions& options) {
  std::vector<int> statuses = options.expect.statuses;
  for (const auto* rules : {&options.rules.duplicate, &options.rules.reject}) {
    for (const HttpExpect& rule : *rules) {
      if (!rule.body.empty()) statuses.insert(statuses.end(), rule.statuses.begin(), rule.statuses.end());
    }
  }
  return statuses;
}

RequestQueue::Options http_queue_options(const HttpTargetOptions& options, bool urgent_first) {
  // A request has one Holdfast-Site header.
  const auto same_site = [&options](const Delivery& first, const Delivery& other) {
    return first.site_or(options.site) == other.site_or(options.site);
  };
  return {urgent_first, options.client.window, options.batch, same_site};
}

}  // namespace

class HttpTarget::Round {
 public:
  Round(const HttpTarget& target, const HttpSecrets& secrets, std::span<const Delivery> window, const Report& report)
      : options_(target.options_),
        secrets_(secrets),
        queue_(
            http_queue_options(options_, target.urgent_first()), window, report,
            [&target](std::span<const Delivery> known) { return target.grown(known); },
            [&target](std::size_t place) { target.note_unsent(place); }) {}

  std::optional<HttpRequest> next(const HttpCapacity& capacity);
  void ended(std::size_t tag, const HttpResponse& response);
  Result<void> end(const Result<void>& carried) { return queue_.finish(carried); }

 private:
  using Places = RequestQueue::Places;
  // The bytes that the parts of one rejected batch may still waste.
  using Allowance = std::shared_ptr<std::size_t>;

  void split(const Places& places, std::size_t bytes, const Allowance& allowance);
  void hear_verdicts(const Places& places, HttpVerdicts said);

  const HttpTargetOptions& options_;
  const HttpSecrets& secrets_;
  const std::vector<int> whole_body_statuses_ = statuses_judged_by_body(options_);
  RequestQueue queue_;
  std::map<std::size_t, Bytes> bodies_;          // by tag
  std::map<std::size_t, Allowance> allowances_;  // by tag, of the parts of batches
};

std::optional<HttpRequest> HttpTarget::Round::next(const HttpCapacity& capacity) {
  const Places places = queue_.take(capacity);
  if (places.empty()) return std::nullopt;
  const std::size_t tag = places.front();
  const Delivery& first = queue_[tag];
  const bool raw = options_.body == HttpBody::raw && options_.batch == 1;

  HttpRequest request;
  request.tag = tag;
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
  for (std::size_t at = 0; !raw && at < places.size(); ++at) records.push_back(queue_[places[at]]);
  const Bytes& body = bodies_[tag] = http_envelopes(records);
  request.body = raw ? ByteView(first.record->envelope.payload) : ByteView(body);
  return request;
}

void HttpTarget::Round::ended(std::size_t tag, const HttpResponse& response) {
  const std::size_t bytes = bodies_.extract(tag).mapped().size();
  if (response.status == 0) return queue_.unanswered(tag, response);
  const Places places = queue_.answered(tag);
  const auto allowance = allowances_.extract(tag);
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
  if ((declared || outcome.kind == OutcomeKind::rejected) && places.size() > 1)
    return split(places, bytes, allowance ? allowance.mapped() : std::make_shared<std::size_t>(kHalvingCost * bytes));
  for (const std::size_t place : places) queue_.settle(place, outcome);
  if (outcome.kind == OutcomeKind::hold_target) return queue_.stop(outcome);
  if (asks_for_less(response) && outcome.kind == OutcomeKind::retry)
    return queue_.pause(with_http_status(hold_target("throttled"), response.status));
  if (outcome.kind == OutcomeKind::retry) queue_.refused(outcome);
}

// In halves, or into single records if many of them seem to be affected.
void HttpTarget::Round::split(const Places& places, std::size_t bytes, const Allowance& allowance) {
  *allowance -= std::min(*allowance, bytes);
  const std::size_t parts = *allowance > 0 ? 2 : places.size();
  for (std::size_t part = 0; part < parts; ++part) {
    const auto boundary = [&](std::size_t at) {
      return places.begin() + static_cast<std::ptrdiff_t>(at * places.size() / parts);
    };
    allowances_[*boundary(part)] = allowance;
    queue_.resume({boundary(part), boundary(part + 1)});
  }
}

// By their keys, in any order. A key that is not in the request says nothing, nor does the second verdict for one.
void HttpTarget::Round::hear_verdicts(const Places& places, HttpVerdicts said) {
  std::map<std::string, Outcome> outcomes;
  for (HttpVerdict& one : said.verdicts) outcomes.emplace(std::move(one.key), std::move(one.outcome));
  std::optional<Outcome> refusal;
  bool any_accepted = false;
  for (const std::size_t place : places) {
    const auto found = outcomes.find(queue_[place].wire_key);
    const Outcome outcome = found == outcomes.end() ? hold_lane("no_verdict") : found->second;
    any_accepted |= is_accepted(outcome);
    if (outcome.kind == OutcomeKind::retry) refusal = outcome;
    queue_.settle(place, outcome);
  }
  if (refusal && !any_accepted) queue_.refused(*refusal);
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
  if (!secrets.ok()) {
    note_unsent(0, window.size());
    for (std::size_t place = 0; place < window.size(); ++place) report(place, hold_target("file_unusable"));
    return {};
  }
  Round round(*this, *secrets, window, report);
  return round.end(client_.carry([&](const HttpCapacity& capacity) { return round.next(capacity); },
                                 [&](std::size_t tag, const HttpResponse& response) { round.ended(tag, response); }));
}

}  // namespace holdfast

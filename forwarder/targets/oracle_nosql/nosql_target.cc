#include "forwarder/targets/oracle_nosql/nosql_target.h"

#include <map>

#include "crypto/text.h"
#include "forwarder/clients/http/http_outcome.h"
#include "forwarder/clients/http/request_queue.h"
#include "forwarder/targets/oracle_nosql/nosql_json.h"
#include "forwarder/targets/oracle_nosql/nosql_outcome.h"

namespace holdfast {
namespace {

Outcome outcome_of_put(const NosqlResponse& response, const NosqlRequests& requests, const Envelope& envelope,
                       bool table_has_ttl) {
  if (response.error == kNosqlNoPermission && table_has_ttl)
    return with_detail(outcome_of_nosql_error(response),
                       "NoSQL error 12, permission denied: the table has a TTL, so a put counts as a delete too; grant "
                       "the user DELETE_TABLE as well as INSERT_TABLE and READ_TABLE");
  if (response.error != 0) return outcome_of_nosql_error(response);
  const bool same = response.row && nosql_row_holds(*response.row, requests.table, envelope);
  if (response.stored) return response.row ? outcome_of_existing(OnExisting::replace, same) : accepted();
  if (response.row && requests.on_existing != OnExisting::replace)
    return outcome_of_existing(requests.on_existing, same);
  return with_detail(hold_lane("unknown_error"), "the proxy did not store the row and gave no reason; see its log");
}

}  // namespace

// Sends the window in passes. A pass ends early when the store refuses the token; the next one follows a new login.
class NosqlTarget::Batch {
 public:
  Batch(NosqlTarget& target, std::span<const Delivery> window, const Report& report)
      : target_(target),
        options_(target.options_),
        queue_(
            {target.urgent_first(), options_.client.window}, window, report,
            [&target](std::span<const Delivery> known) { return target.grown(known); },
            [&target](std::size_t place) { target.note_unsent(place); }) {}

  Result<void> run();

 private:
  Result<void> run_passes();
  std::optional<HttpRequest> next_request(HttpCapacity capacity);
  void finish(std::size_t index, const HttpResponse& http);

  NosqlTarget& target_;
  const NosqlOptions& options_;
  RequestQueue queue_;
  std::map<std::size_t, std::string> bodies_;  // in flight
  NosqlHold token_refusal_;                    // in this pass
};

Result<void> NosqlTarget::Batch::run() {
  const Result<void> sent = run_passes();
  if (queue_.is_failing()) target_.retention().expire();
  return queue_.finish(sent);
}

Result<void> NosqlTarget::Batch::run_passes() {
  for (bool first_pass = true; !queue_.is_failing(); first_pass = false) {
    const auto prepared = target_.prepare();
    if (!prepared.ok()) return prepared.error();
    if (const NosqlHold& hold = *prepared) {
      queue_.stop(*hold);
      break;
    }
    token_refusal_.reset();
    const std::size_t reported_before = queue_.reported();
    HOLDFAST_TRY(
        target_.session_.client().carry([&](const HttpCapacity& capacity) { return next_request(capacity); },
                                        [&](std::size_t index, const HttpResponse& http) { finish(index, http); }));
    if (!token_refusal_) break;
    target_.session_.forget_token();
    const bool new_token_failed = !first_pass && queue_.reported() == reported_before;
    if (new_token_failed || queue_.is_failing()) queue_.stop(*token_refusal_);
  }
  return {};
}

std::optional<HttpRequest> NosqlTarget::Batch::next_request(HttpCapacity capacity) {
  if (token_refusal_) capacity.most = 0;
  for (;;) {
    const RequestQueue::Places places = queue_.take(capacity);
    if (places.empty()) return std::nullopt;
    const std::size_t index = places.front();
    const Delivery& delivery = queue_[index];
    // The proxy would replace invalid bytes, so that different keys could name one row.
    if (!is_utf8(delivery.wire_key)) {
      queue_.not_sent(index, rejected(Reason::unencodable, "the key is not UTF-8"));
      continue;
    }
    const bool may_fit = delivery.record->envelope.payload.size() <= kMaxNosqlRequest / 4 * 3;  // as base64
    std::string body = may_fit ? options_.requests.put(delivery) : "";
    if (!may_fit || body.size() > kMaxNosqlRequest) {
      queue_.not_sent(index, rejected(Reason::oversize, "the row exceeds the proxy's limit of 64 MiB"));
      continue;
    }
    HttpRequest request = target_.session_.request(bodies_[index] = std::move(body));
    request.tag = index;
    return request;
  }
}

void NosqlTarget::Batch::finish(std::size_t index, const HttpResponse& http) {
  bodies_.erase(index);
  if (http.status == 0 || (http.status / 100 == 2 && http.fault != HttpFault::none))
    return queue_.unanswered(index, http);
  (void)queue_.answered(index);
  const auto response = http.status == 200 ? read_nosql_response(http.body) : std::nullopt;
  if (response && needs_nosql_login(*response)) {
    token_refusal_ = outcome_of_nosql_error(*response);
    return queue_.resume({index});
  }
  const Outcome outcome =
      response ? outcome_of_put(*response, options_.requests, queue_[index].record->envelope, target_.table_has_ttl_)
               : outcome_of_nosql_status(http);
  queue_.settle(index, outcome);
  if (response && response->error == kNosqlIllegalArgument) target_.retention().expire();  // the table may have changed
  if (outcome.kind == OutcomeKind::hold_target) return queue_.stop(outcome);
  if (outcome.kind != OutcomeKind::retry) return;
  if (std::string_view(outcome.state) == "throttled") return queue_.pause(as_nosql_hold(outcome));
  queue_.refused(outcome);
}

// Sets `hold` and returns an error if no record may be sent, so that the result is not cached.
Result<std::vector<RetentionFinding>> NosqlTarget::check_table(NosqlHold& hold) {
  using Found = std::vector<RetentionFinding>;
  const auto held = [&](Outcome outcome) {
    hold = as_nosql_hold(std::move(outcome));
    return Error{ErrorKind::unavailable, "held"};
  };
  const auto reply = session_.call(options_.requests.describe_table());
  if (!reply.ok()) return reply.error();
  if (const NosqlHold& refusal = reply->hold) return held(*refusal);
  const NosqlResponse& response = reply->response;
  if (response.error != 0 && response.error != kNosqlNoPermission) return held(outcome_of_nosql_error(response));
  const auto schema = read_nosql_schema(response.schema, options_.requests.table);
  table_has_ttl_ = schema && !schema->lifetime.empty();
  if (!schema) return Found{{Risk::unverified, "table", "cannot read the table's definition to check its key and TTL"}};
  if (!schema->mismatch.empty())
    return held(with_detail(hold_target("table_mismatch"), schema->mismatch + "; see `holdfast target schema`"));
  if (schema->lifetime.empty()) return Found{};
  return Found{{Risk::note, "ttl", "the table's TTL deletes rows after " + schema->lifetime}};
}

Result<NosqlHold> NosqlTarget::prepare() {
  auto authorized = session_.authorize();
  if (!authorized.ok() || authorized->has_value()) return authorized;
  NosqlHold hold;
  auto verified = retention().verify("", *options_.clock, [&] { return check_table(hold); });
  if (hold) return hold;
  return verified;
}

Result<void> NosqlTarget::deliver(std::span<const Delivery> window, const Report& report) {
  if (window.empty()) return {};
  return Batch(*this, window, report).run();
}

Result<void> NosqlTarget::contact() {
  retention().expire();
  const auto prepared = prepare();
  if (!prepared.ok()) return prepared.error();
  if (const NosqlHold& hold = *prepared) return error_of_nosql_outcome(*hold);
  return {};
}

void NosqlTarget::disconnect() {
  session_.client().disconnect();
  retention().expire();
}

}  // namespace holdfast

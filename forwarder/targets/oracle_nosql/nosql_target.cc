#include "forwarder/targets/oracle_nosql/nosql_target.h"

#include <deque>
#include <map>

#include "crypto/text.h"
#include "forwarder/clients/http/http_outcome.h"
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
      : target_(target), options_(target.options_), window_(window), report_(report) {}

  Result<void> run();

 private:
  struct Put {
    std::string body;
    std::size_t responses_before = 0;
  };

  std::optional<std::size_t> next_index();
  std::optional<HttpRequest> next_request();
  void finish(std::size_t index, const HttpResponse& http);
  void finish_unanswered(std::size_t index, const Put& put, const HttpResponse& http);
  void settle(std::size_t index, const Outcome& outcome);
  void stop(const Outcome& outcome);
  Result<void> end();

  NosqlTarget& target_;
  const NosqlOptions& options_;
  std::span<const Delivery> window_;
  const Report& report_;
  std::size_t next_ = 0;
  std::deque<std::size_t> unauthorized_;  // to be sent again after a login
  std::map<std::size_t, Put> in_flight_;
  std::size_t reported_ = 0;
  std::size_t responses_ = 0;
  std::size_t retries_in_row_ = 0;
  NosqlHold hold_;                       // for the records that were not sent
  NosqlHold token_refusal_;              // in this pass
  std::optional<HttpFault> no_contact_;  // the remaining records stay unreported
};

Result<void> NosqlTarget::Batch::run() {
  for (bool first_pass = true; !hold_ && !no_contact_; first_pass = false) {
    const auto hold = target_.prepare();
    if (!hold.ok()) return hold.error();
    hold_ = *hold;
    if (hold_) break;
    token_refusal_.reset();
    const std::size_t reported_before = reported_;
    HOLDFAST_TRY(target_.session_.client().carry(
        [&] { return next_request(); }, [&](std::size_t index, const HttpResponse& http) { finish(index, http); }));
    if (!token_refusal_) break;
    target_.session_.forget_token();
    if (!first_pass && reported_ == reported_before) hold_ = token_refusal_;  // a new token did not help
  }
  return end();
}

std::optional<std::size_t> NosqlTarget::Batch::next_index() {
  if (hold_ || no_contact_ || token_refusal_) return std::nullopt;
  if (!unauthorized_.empty()) {
    const std::size_t index = unauthorized_.front();
    unauthorized_.pop_front();
    return index;
  }
  if (next_ == window_.size()) window_ = target_.grown(window_);
  if (next_ == window_.size()) return std::nullopt;
  return next_++;
}

std::optional<HttpRequest> NosqlTarget::Batch::next_request() {
  while (const auto index = next_index()) {
    const Delivery& delivery = window_[*index];
    // The proxy would replace invalid bytes, so that different keys could name one row.
    if (!is_utf8(delivery.wire_key)) {
      settle(*index, rejected(Reason::unencodable, "the key is not UTF-8"));
      continue;
    }
    const bool may_fit = delivery.record->envelope.payload.size() <= kMaxNosqlRequest / 4 * 3;  // as base64
    std::string body = may_fit ? options_.requests.put(delivery) : "";
    if (!may_fit || body.size() > kMaxNosqlRequest) {
      settle(*index, rejected(Reason::oversize, "the row exceeds the proxy's limit of 64 MiB"));
      continue;
    }
    const Put& put = in_flight_[*index] = {std::move(body), responses_};
    HttpRequest request = target_.session_.request(put.body);
    request.tag = *index;
    return request;
  }
  return std::nullopt;
}

void NosqlTarget::Batch::finish(std::size_t index, const HttpResponse& http) {
  const Put put = std::move(in_flight_.extract(index).mapped());
  if (http.status == 0 || (http.status / 100 == 2 && http.fault != HttpFault::none))
    return finish_unanswered(index, put, http);
  ++responses_;
  const auto response = http.status == 200 ? read_nosql_response(http.body) : std::nullopt;
  if (response && needs_nosql_login(*response)) {
    token_refusal_ = outcome_of_nosql_error(*response);
    return unauthorized_.push_back(index);
  }
  const Outcome outcome =
      response ? outcome_of_put(*response, options_.requests, window_[index].record->envelope, target_.table_has_ttl_)
               : outcome_of_nosql_status(http);
  settle(index, outcome);
  if (response && response->error == kNosqlIllegalArgument) target_.retention().expire();  // the table may have changed
  // A store that only fails is not sent the whole window.
  retries_in_row_ = outcome.kind == OutcomeKind::retry ? retries_in_row_ + 1 : 0;
  if (outcome.kind == OutcomeKind::hold_target || std::string_view(outcome.state) == "throttled" ||
      retries_in_row_ >= options_.client.window)
    stop(outcome);
}

// If other requests got a response meanwhile, only this record has failed.
void NosqlTarget::Batch::finish_unanswered(std::size_t index, const Put& put, const HttpResponse& http) {
  if (const auto outcome = outcome_of_fault(http)) {
    settle(index, *outcome);
    return stop(*outcome);
  }
  if (!http.may_have_arrived || responses_ == put.responses_before) no_contact_ = http.fault;
  if (http.may_have_arrived) settle(index, with_detail(retry("no_answer"), http_fault_text(http.fault)));
}

void NosqlTarget::Batch::settle(std::size_t index, const Outcome& outcome) {
  ++reported_;
  report_(index, outcome);
}

void NosqlTarget::Batch::stop(const Outcome& outcome) {
  if (!hold_ || outcome.retry_after > hold_->retry_after) hold_ = as_nosql_hold(outcome);
}

Result<void> NosqlTarget::Batch::end() {
  if (hold_ || no_contact_) target_.retention().expire();
  if (const NosqlHold hold = hold_) {
    for (const std::size_t index : unauthorized_) settle(index, *hold);
    while (next_ < window_.size()) settle(next_++, *hold);
  }
  if (reported_ == window_.size()) return {};
  return Error{ErrorKind::unavailable, http_fault_text(no_contact_.value_or(HttpFault::other))};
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

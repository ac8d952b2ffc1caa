#include "forwarder/targets/oracle_nosql/nosql_target.h"

#include "crypto/text.h"

namespace holdfast {
namespace {

class NosqlReadback : public Readback {
 public:
  explicit NosqlReadback(NosqlOptions options) : options_(std::move(options)), session_(options_) {}

  Result<std::vector<Held>> look(std::span<const Delivery> records) override {
    std::vector<Held> held;
    for (const Delivery& delivery : records) {
      const auto response = call(options_.requests.get(delivery));
      if (!response.ok()) return response.error();
      const std::optional<NsonValue>& row = response->row;
      held.push_back(row ? Held{1, nosql_row_holds(*row, options_.requests.table, delivery.record->envelope)} : Held{});
    }
    return held;
  }

  Result<void> remove(std::span<const Delivery> records) override {
    for (const Delivery& delivery : records) HOLDFAST_TRY(call(options_.requests.remove(delivery)));
    return {};
  }

 private:
  Result<NosqlResponse> call(std::string_view body) {
    const auto reply = session_.call(body);
    if (!reply.ok()) return reply.error();
    if (const NosqlHold& hold = reply->hold) return error_of_nosql_outcome(*hold);
    if (reply->response.error == 0) return reply->response;
    return error_of_nosql_outcome(as_nosql_hold(outcome_of_nosql_error(reply->response)));
  }

  const NosqlOptions options_;
  NosqlSession session_;
};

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

// Reads and deletes the rows of given records, for certification.
std::unique_ptr<Readback> make_nosql_readback(NosqlOptions options) {
  return std::make_unique<NosqlReadback>(std::move(options));
}

// Sends the window in passes. A pass ends early when the store refuses the token; the next one follows a new login.
class NosqlTarget::Batch : public RequestLoop {
 public:
  Batch(NosqlTarget& target, std::span<const Delivery> window, const Report& report)
      : RequestLoop(target, window, report, {target.options_.client.window}),
        target_(target),
        options_(target.options_) {}

  Result<void> deliver() {
    const Result<void> sent = run_passes();
    if (is_failing()) target_.retention().expire();
    return finish(sent);
  }

 private:
  Result<void> run_passes();
  void limit_capacity(HttpCapacity& capacity) const override {
    if (token_refusal_) capacity.most = 0;
  }
  RequestOrOutcome request(const Places& places) override;
  void judge(const Places& places, const HttpResponse& http) override;

  NosqlTarget& target_;
  const NosqlOptions& options_;
  NosqlHold token_refusal_;  // in this pass
};

Result<void> NosqlTarget::Batch::run_passes() {
  for (bool first_pass = true; !is_failing(); first_pass = false) {
    const auto prepared = target_.prepare();
    if (!prepared.ok()) return prepared.error();
    if (const NosqlHold& hold = *prepared) {
      stop(*hold);
      break;
    }
    token_refusal_.reset();
    const std::size_t reported_before = reported();
    HOLDFAST_TRY(send(target_.session_.client()));
    if (!token_refusal_) break;
    target_.session_.forget_token();
    const bool new_token_failed = !first_pass && reported() == reported_before;
    if (new_token_failed || is_failing()) stop(*token_refusal_);
  }
  return {};
}

NosqlTarget::Batch::RequestOrOutcome NosqlTarget::Batch::request(const Places& places) {
  const Delivery& row = delivery(places.front());
  // The proxy would replace invalid bytes, so that different keys could name one row.
  if (!is_utf8(row.wire_key)) return rejected(Reason::unencodable, "the key is not UTF-8");
  const bool may_fit = row.record->envelope.payload.size() <= kMaxNosqlRequest / 4 * 3;  // as base64
  std::string body = may_fit ? options_.requests.put(row) : "";
  if (!may_fit || body.size() > kMaxNosqlRequest)
    return rejected(Reason::oversize, "the row exceeds the proxy's limit of 64 MiB");
  return target_.session_.request(keep(places.front(), std::move(body)));
}

void NosqlTarget::Batch::judge(const Places& places, const HttpResponse& http) {
  const auto response = http.status == 200 ? read_nosql_response(http.body) : std::nullopt;
  if (response && needs_nosql_login(*response)) {
    token_refusal_ = outcome_of_nosql_error(*response);
    return send_again(places);
  }
  const Envelope& envelope = delivery(places.front()).record->envelope;
  conclude(places, response ? outcome_of_put(*response, options_.requests, envelope, target_.table_has_ttl_)
                            : outcome_of_nosql_status(http));
  if (response && response->error == kNosqlIllegalArgument) target_.retention().expire();  // the table may have changed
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
  return Batch(*this, window, report).deliver();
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

#include "forwarder/targets/coherence/coherence_target.h"

#include <map>

#include "forwarder/clients/http/request_queue.h"
#include "forwarder/code.h"
#include "forwarder/targets/coherence/coherence_entry.h"

namespace holdfast {
namespace {

std::vector<RetentionFinding> stated_retention(const CoherenceOptions& options) {
  std::vector<RetentionFinding> findings;
  if (options.persistence == CoherencePersistence::active) {
    findings.push_back({Risk::note, "persistence",
                        "active persistence is stated in the configuration and not verified; it survives a power loss "
                        "only if the cluster sets coherence.distributed.persistence.bdb.je.log.useODSYNC=true"});
  } else {
    findings.push_back({Risk::weak, "persistence",
                        "Coherence can lose confirmed records when its members stop; enable active persistence on the "
                        "cluster, then set persistence = \"active\""});
  }
  if (options.ttl.count() > 0)
    findings.push_back({Risk::note, "ttl", "entries expire after ttl, and a later repeat is stored again"});
  return findings;
}

}  // namespace

class CoherenceTarget::Round {
 public:
  Round(CoherenceTarget& target, std::string proxy_login, std::span<const Delivery> window, const Report& report)
      : target_(target),
        proxy_login_(std::move(proxy_login)),
        queue_(
            {.urgent_first = target.urgent_first(), .in_flight = options().client.window, .fault_text = fault_text},
            window, report, [&target](std::span<const Delivery> known) { return target.grown(known); },
            [&target](std::size_t place) { target.note_unsent(place); }) {}

  std::optional<HttpRequest> next(const HttpCapacity& capacity) {
    for (;;) {
      const RequestQueue::Places places = queue_.take(capacity);
      if (places.empty()) return std::nullopt;
      const std::size_t index = places.front();
      std::optional<std::string> body = encode(queue_[index]);
      if (!body) {
        queue_.not_sent(index, rejected(Reason::oversize, "the request would exceed max_message_bytes"));
        continue;
      }
      HttpRequest request = coherence_request(options(), method(), bodies_[index] = *std::move(body));
      request.tag = index;
      request.proxy_login = proxy_login_;
      return request;
    }
  }

  void ended(std::size_t index, const HttpResponse& response) {
    bodies_.erase(index);
    const auto reply = parse_coherence_reply(method(), response);
    if (!reply || !response.may_have_arrived) return queue_.unanswered(index, response);
    (void)queue_.answered(index);
    const Outcome outcome = reply->failure ? *reply->failure : outcome_of(queue_[index], reply->value);
    queue_.settle(index, outcome);
    if (outcome.kind == OutcomeKind::hold_target) queue_.stop(outcome);
    if (outcome.kind == OutcomeKind::retry) queue_.refused(outcome);
  }

  Result<void> end(const Result<void>& carried) { return queue_.finish(carried); }

  static const char* fault_text(HttpFault fault) {
    // A port that expects TLS closes a plain connection, and one that expects a client certificate may do so too.
    if (fault == HttpFault::none || fault == HttpFault::cut_off || fault == HttpFault::malformed)
      return "the connection closed without a gRPC response; check address, tls, tls_cert and the server's log";
    return http_fault_text(fault);
  }

 private:
  const CoherenceOptions& options() const { return target_.options_; }
  CoherenceMethod method() const {
    return options().on_existing == OnExisting::replace ? CoherenceMethod::put : CoherenceMethod::put_if_absent;
  }

  // Nothing if the request would be too large.
  std::optional<std::string> encode(const Delivery& delivery) const {
    const std::size_t limit = options().max_message_bytes;
    if (delivery.record->envelope.payload.size() > limit) return std::nullopt;
    std::string body = coherence_request_body(options(), coherence_key(options().key_prefix, delivery.wire_key),
                                              coherence_value(delivery));
    if (body.size() - kGrpcPrefixBytes > limit) return std::nullopt;
    return body;
  }

  Outcome outcome_of(const Delivery& delivery, const std::optional<std::string>& previous) const {
    if (!previous) return accepted();
    const CoherenceMatch match = compare_coherence_values(coherence_value(delivery), *previous);
    return outcome_of_existing(options().on_existing, match != CoherenceMatch::different);
  }

  CoherenceTarget& target_;
  const std::string proxy_login_;
  RequestQueue queue_;
  std::map<std::size_t, std::string> bodies_;  // in flight, by index in the window
};

CoherenceTarget::CoherenceTarget(CoherenceOptions options)
    : options_(std::move(options)),
      proxy_login_(options_.proxy_login_file, SecretKind::password),
      client_(coherence_client_options(options_)) {
  // The findings follow from the configuration alone, so they never change and never hold a record.
  (void)retention().verify("", system_clock(), [&] { return stated_retention(options_); });
}

Result<void> CoherenceTarget::deliver(std::span<const Delivery> window, const Report& report) {
  const auto proxy_login = proxy_login_.read_if_named();
  if (!proxy_login.ok()) {
    note_unsent(0, window.size());
    for (std::size_t index = 0; index < window.size(); ++index) report(index, hold_target("file_unusable"));
    return {};
  }
  Round round(*this, *proxy_login, window, report);
  return round.end(client_.carry([&](const HttpCapacity& capacity) { return round.next(capacity); },
                                 [&](std::size_t tag, const HttpResponse& response) { round.ended(tag, response); }));
}

Result<void> CoherenceTarget::contact() {
  const auto found = call(CoherenceMethod::contains_key, "holdfast-contact");
  if (!found.ok()) return found.error();
  return {};
}

Result<std::optional<std::string>> CoherenceTarget::call(CoherenceMethod method, std::string_view wire_key) {
  const auto proxy_login = proxy_login_.read_if_named();
  if (!proxy_login.ok()) return proxy_login.error();
  const std::string body = coherence_request_body(options_, coherence_key(options_.key_prefix, wire_key));
  HttpRequest request = coherence_request(options_, method, body);
  request.proxy_login = *proxy_login;
  const auto response = client_.exchange(std::move(request));
  if (!response.ok()) return response.error();
  auto reply = parse_coherence_reply(method, *response);
  if (!reply) return Error{ErrorKind::unavailable, Round::fault_text(response->fault)};
  if (!reply->failure) return std::move(reply->value);
  const Outcome& failure = *reply->failure;
  const char* code = known_code(failure.state);
  return coded_error(ErrorKind::unavailable, code, failure.detail.empty() ? code_text(code) : failure.detail);
}

}  // namespace holdfast

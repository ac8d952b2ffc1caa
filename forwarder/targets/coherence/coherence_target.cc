#include "forwarder/targets/coherence/coherence_target.h"

#include "forwarder/code.h"
#include "forwarder/targets/coherence/coherence_entry.h"
#include "spool/base/check.h"

namespace holdfast {
namespace {

class CoherenceReadback final : public Readback {
 public:
  explicit CoherenceReadback(CoherenceOptions options) : cache_(std::move(options)) {}

  Result<std::vector<Held>> look(std::span<const Delivery> records) override {
    std::vector<Held> held(records.size());
    for (std::size_t index = 0; index < records.size(); ++index) {
      const auto found = cache_.call(CoherenceMethod::get, records[index].wire_key);
      if (!found.ok()) return found.error();
      if (const std::optional<std::string>& stored = *found)
        held[index] = {1,
                       compare_coherence_values(coherence_value(records[index]), *stored) == CoherenceMatch::identical};
    }
    return held;
  }

  Result<void> remove(std::span<const Delivery> records) override {
    for (const Delivery& record : records) {
      const auto removed = cache_.call(CoherenceMethod::remove, record.wire_key);
      if (!removed.ok()) return removed.error();
    }
    return {};
  }

 private:
  CoherenceTarget cache_;
};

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

// Finds and removes the entries of given records, for certification.
std::unique_ptr<Readback> make_coherence_readback(CoherenceOptions options) {
  return std::make_unique<CoherenceReadback>(std::move(options));
}

class CoherenceTarget::Round : public RequestLoop {
 public:
  Round(CoherenceTarget& target, std::string proxy_login, std::span<const Delivery> window, const Report& report)
      : RequestLoop(target, window, report, {.in_flight = target.options_.client.window, .fault_text = fault_text}),
        options_(target.options_),
        proxy_login_(std::move(proxy_login)) {}

  static const char* fault_text(HttpFault fault) {
    // A port that expects TLS closes a plain connection, and one that expects a client certificate may do so too.
    if (fault == HttpFault::none || fault == HttpFault::cut_off || fault == HttpFault::malformed)
      return "the connection closed without a gRPC response; check address, tls, tls_cert and the server's log";
    return http_fault_text(fault);
  }

 private:
  RequestOrOutcome request(const Places& places) override {
    std::optional<std::string> body = encode(delivery(places.front()));
    if (!body) return rejected(Reason::oversize, "the request would exceed max_message_bytes");
    HttpRequest request = coherence_request(options_, method(), keep(places.front(), *std::move(body)));
    request.proxy_login = proxy_login_;
    return request;
  }

  bool is_answer(const HttpResponse& response) const override {
    return response.may_have_arrived && parse_coherence_reply(method(), response);
  }

  void judge(const Places& places, const HttpResponse& response) override {
    const auto reply = parse_coherence_reply(method(), response);
    CHECK(reply.has_value());
    conclude(places, reply->failure ? *reply->failure : outcome_of(delivery(places.front()), reply->value));
  }

  CoherenceMethod method() const {
    return options_.on_existing == OnExisting::replace ? CoherenceMethod::put : CoherenceMethod::put_if_absent;
  }

  // Nothing if the request would be too large.
  std::optional<std::string> encode(const Delivery& delivery) const {
    const std::size_t limit = options_.max_message_bytes;
    if (delivery.record->envelope.payload.size() > limit) return std::nullopt;
    std::string body = coherence_request_body(options_, coherence_key(options_.key_prefix, delivery.wire_key),
                                              coherence_value(delivery));
    if (body.size() - kGrpcPrefixBytes > limit) return std::nullopt;
    return body;
  }

  Outcome outcome_of(const Delivery& delivery, const std::optional<std::string>& previous) const {
    if (!previous) return accepted();
    const CoherenceMatch match = compare_coherence_values(coherence_value(delivery), *previous);
    return outcome_of_existing(options_.on_existing, match != CoherenceMatch::different);
  }

  const CoherenceOptions& options_;
  const std::string proxy_login_;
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
  if (!proxy_login.ok()) return hold_all(window, report, hold_target("file_unusable"));
  return Round(*this, *proxy_login, window, report).run(client_);
}

Result<void> CoherenceTarget::contact() {
  HOLDFAST_TRY(call(CoherenceMethod::contains_key, "holdfast-contact"));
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

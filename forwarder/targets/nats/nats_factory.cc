#include "forwarder/targets/nats/nats_factory.h"

#include <any>
#include <utility>

#include "forwarder/clients/nats/nats_config.h"
#include "forwarder/clients/nats/nats_limits.h"
#include "forwarder/clients/nats/nats_listener_origin.h"
#include "forwarder/net/nats_url.h"
#include "forwarder/targets/nats/nats_conditions.h"
#include "forwarder/targets/nats/nats_readback.h"
#include "spool/record/subject.h"

namespace holdfast {
namespace {

constexpr Code kNatsCodes[] = {
    {"no_stream", "no stream matches the subject", "add the subject to a stream, or enable JetStream and create one",
     CodeKind::plain, FailureScope::subject},
    {"wrong_stream", "an unexpected stream matches the subject", "check the target's stream and domain"},
    {"not_permitted", "permission denied", "allow the user to publish to the subject"},
    {"not_a_stream", "the responder is not a stream", "create the stream or change the target's subject"},
    {"stream_full", "the stream is full", "raise the stream's limits or remove consumed messages"},
    {"stream_busy", "the stream is overloaded", "if this persists, lower the target's window", CodeKind::outage},
    {"own_stream", "records would loop back into the source's stream", "set the target's subject, stream or domain",
     CodeKind::unfit},
    {"no_interest", "the stream has retention: interest and no consumer for the subject", "add a durable consumer",
     CodeKind::unfit},
    {"stream_too_small", "the record is larger than the stream's max_bytes", "raise max_bytes", CodeKind::unfit},
    {"stream_sealed", "the stream is sealed", "use another stream"},
    {"key_taken", "another client wrote the key at the same time", "", CodeKind::outage},
    {"look_not_permitted", "permission to read the bucket denied", "allow $JS.API.STREAM.MSG.GET.KV_<bucket>"},
};

const char* subject_template_rule(std::string_view value) {
  const auto parsed = SubjectTemplate::parse(value);
  const bool right = parsed && value.size() <= kMaxSubject && valid_subject(parsed->shape());
  return right ? nullptr
               : "must be like \"site.{site}.{subject}\"; variables: {subject}, {site}, {stream}, {key}, {1} to {99}";
}

const char* bucket_rule(std::string_view value) {
  return valid_bucket_name(value) ? nullptr : "must be the name of a bucket: letters, digits, '-' and '_'";
}

const char* key_template_rule(std::string_view value) {
  const bool right = value.size() <= kMaxSubject && valid_key_template(value);
  return right ? nullptr
               : "must be like \"{site}/{2}\", with letters, digits, '-', '_', '/' and single inner dots; variables: "
                 "{subject}, {site}, {stream}, {key}, {1} to {99}";
}

OnExisting read_existing(ConfigTable& in) {
  OnExisting existing = OnExisting::fail;
  for (const char* key : {"existing", "on_existing"}) {
    read_on_existing(in, existing, key);
    if (in.has(key) && !in.has("bucket") && existing == OnExisting::replace)
      in.complain(key, "cannot be \"replace\" without bucket, because a stream only adds messages");
  }
  if (in.has("existing") && in.has("on_existing"))
    in.complain("existing", "is another name for on_existing; remove one of them", "on_existing");
  return existing;
}

std::optional<NatsBucket> read_bucket(ConfigTable& in, std::string& key_template, OnExisting existing) {
  NatsBucket bucket;
  in.text("bucket", bucket.name, bucket_rule);
  in.text("key", key_template, key_template_rule);
  bucket.key = SubjectTemplate::parse(key_template);
  bucket.existing = existing;
  for (const char* key : {"stream", "subject", "domain", "provenance"}) {
    if (in.has("bucket") && in.has(key)) in.complain(key, "cannot be combined with bucket", "bucket");
  }
  if (!in.has("bucket") && in.has("key")) in.complain("key", "requires bucket");
  if (bucket.name.empty()) return std::nullopt;
  return bucket;
}

// What a target delivers to the very place that its records come from comes in again, under another identity each time.
void warn_of_circles(const NatsTargetOptions& target, const KeyLines& lines, SourceList inputs, Findings& findings) {
  for (const SourceTraits* source : inputs) {
    const auto* origin = std::any_cast<SourceStream>(&source->origin);
    if (origin == nullptr) continue;
    const bool same_user = same_server_and_user(origin->nats, target.nats);
    const bool same_stream = target.to.stream.empty() || target.to.stream == source->stream;
    if (!same_user || !same_stream) continue;
    findings.warning(lines, "url",
                     "is also the server of source \"" + source->name +
                         "\", so records would loop back into its stream; set subject, like \"out.{subject}\"" +
                         source->lines.elsewhere("url"));
  }
}

// A record that no server takes: it is refused here, and nothing is sent.
void make_oversize(DueRecord& record) {
  constexpr std::size_t kAboveAnyServer = (64u << 20) + 1;  // nats-server allows max_payload up to 64 MiB
  record.envelope.payload.assign(kAboveAnyServer, '.');
}

// A header that would be two on the wire.
void make_unencodable(DueRecord& record) {
  record.envelope.headers.push_back({"Holdfast-Certification\r\nA", "line too many"});
}

}  // namespace

NatsTargetFactory::NatsTargetFactory(ConfigTable& in, const TargetContext& context) {
  options_.site = context.site;
  options_.nats = read_address(in, context.name);
  in.text("stream", options_.to.stream, nats_name_rule);
  in.text("domain", options_.to.domain, nats_name_rule);
  in.flag("provenance", options_.to.provenance);
  std::string subject;
  in.text("subject", subject, subject_template_rule);
  options_.to.subject = SubjectTemplate::parse(subject);  // nothing of an empty one
  const OnExisting existing = read_existing(in);
  options_.to.skips_existing = existing == OnExisting::skip;
  options_.to.bucket = read_bucket(in, key_template_, existing);
  keeps_subjects_ = !options_.to.bucket && (subject.empty() || subject == "{subject}");
  for (const SourceTraits* source : context.sources) {
    if (const auto* origin = std::any_cast<SourceStream>(&source->origin))
      options_.sources.emplace_back(*origin).nats.client_name = options_.nats.client_name;
  }
  refuse_own_nats_listener(in, options_.nats, context.sources);
  traits_ = {.destination = options_.to,
             .may_loop_back = true,
             .ignores_repeats = options_.to.bucket && options_.to.bucket->existing != OnExisting::replace,
             .unchecked_advice = "if the stream was purged, refill again when its duplicate_window has passed"};
}

void NatsTargetFactory::validate(const TargetConfig& target, SourceList inputs, Findings& findings) const {
  check_address(options_.nats, target.lines, findings);
  if (options_.to.bucket) warn_of_empty_payloads(target, "bucket", inputs, findings);
  if (keeps_subjects_) warn_of_circles(options_, target.lines, inputs, findings);
}

void NatsTargetFactory::check_environment(const KeyLines& lines, Findings& findings) const {
  check_address_files(options_.nats, lines, findings);
}

std::string NatsTargetFactory::address() const {
  return nats_servers_text(options_.nats.url);
}

TargetPreview NatsTargetFactory::preview(const Delivery& delivery) const {
  const auto wire = wire_for(delivery, options_.to, options_.site);
  if (!wire || !subject_fits_wire(wire->subject))
    return {.failure = rejected(Reason::unencodable, "the record gives no valid NATS subject or key")};
  return {.destination = wire->subject, .note = "the destination is a subject at " + address()};
}

CertifiedTarget NatsTargetFactory::for_certification(const std::string& subject) const {
  // Without {key}, the template would give every test record the same key, and possibly that of a real value.
  const bool shared_key = !key_template_.empty() && key_template_.find("{key}") == std::string::npos;
  NatsTargetOptions tested = options_;
  if (shared_key && tested.to.bucket) tested.to.bucket->key = SubjectTemplate::parse(key_template_ + "-{key}");
  CertifiedTarget target;
  target.make = [options = tested](const std::string& connect_to) {
    NatsTargetOptions led = options;
    led.nats.connect_to = connect_to;
    return std::make_unique<NatsTarget>(std::move(led));
  };
  const auto endpoints = parse_nats_url(options_.nats.url);
  if (endpoints) target.upstream_address = host_and_port(endpoints->front());
  target.readback = make_nats_readback(tested);
  target.keeps_order = true;
  target.deadline = options_.nats.connect_limit + options_.progress_limit + kConnectSlack;
  target.conditions = [options = tested, subject, shared_key](const DueRecord&) {
    auto conditions = ask_nats_conditions(options, subject);
    if (conditions.ok() && shared_key)
      conditions->push_back({"shared_key",
                             "each test record had its own key, but the key template can give real records the same "
                             "one, and on_existing then decides which is kept; add {key} to keep them all"});
    return conditions;
  };
  target.provocations.push_back(
      {"oversize", make_oversize, OutcomeKind::rejected, "an oversized record is rejected before sending"});
  target.provocations.push_back({"unencodable", make_unencodable, OutcomeKind::rejected,
                                 "a record with an invalid header is rejected before sending"});
  return target;
}

TargetType nats_target_type() {
  return {"nats", parse_target<NatsTargetFactory>, kNatsCodes};
}

}  // namespace holdfast

#include "appliance/cli/setup/preview.h"

#include <algorithm>
#include <map>
#include <memory>
#include <utility>

#include "appliance/intake/intake.h"
#include "appliance/service/config/route_reach.h"
#include "appliance/service/screen/query_screen.h"
#include "crypto/plain_digest.h"
#include "crypto/text.h"
#include "forwarder/encoding/dropped_file.h"
#include "forwarder/encoding/utc_time.h"
#include "forwarder/reading/present_times.h"
#include "spool/record/payload_field.h"

namespace holdfast {
namespace {

// An input is held in memory. A followed file may be larger than a record.
constexpr std::uint64_t kPreviewInputBytes = std::uint64_t{256} << 20;
constexpr std::size_t kPreviewRememberedKeys = 250'000;  // to find conflicts, in about 16 MB
constexpr const char* kPreviewDevice = "device";         // the site and source of a gateway's messages

void set_text_or_base64(Json& into, const char* text_name, const char* base64_name, ByteView bytes) {
  const bool is_text = is_utf8(as_text(bytes));
  into.set(is_text ? text_name : base64_name, is_text ? std::string(as_text(bytes)) : to_base64(bytes));
}

void set_unless_empty(Json& into, const char* name, std::string_view text) {
  if (!text.empty()) into.set(name, text);
}

Json preview_request_json(const PreviewRequest& request) {
  Json headers = Json::Fields{};
  for (const Header& header : request.headers) {
    const Json& earlier = headers[header.name];
    headers.set(header.name, earlier.is_null() ? header.value : earlier.text() + ", " + header.value);
  }
  Json json = Json::Fields{{"method", request.method}, {"url", request.url}, {"headers", headers}};
  set_text_or_base64(json, "body", "body_base64", request.body);
  return json;
}

Json preview_values_json(const PreviewRow& row) {
  Json values = Json::Fields{};
  for (const PreviewCell& cell : row) values.set(cell.column, cell.value ? Json(*cell.value) : Json());
  return values;
}

Json preview_nulls_json(const PreviewRow& row) {
  Json causes = Json::Fields{};
  for (const PreviewCell& cell : row) set_unless_empty(causes, cell.column.c_str(), cell.why_null);
  return causes;
}

Json preview_target_json(const std::string& name, const TargetPreview& preview) {
  Json json;
  json.set("name", name);
  set_unless_empty(json, "table", preview.table);
  if (preview.failure && preview.failure->kind == OutcomeKind::rejected) {
    json.set("reason", reason_text(preview.failure->reason));
    json.set("detail", preview.failure->words);
  } else if (preview.failure) {
    json.set("blocked", preview.failure->state);
    json.set("detail", explanation(*preview.failure));
  }
  if (preview.rows) {
    json.set("rows", json_list(*preview.rows, preview_values_json));
    json.set("why_null", json_list(*preview.rows, preview_nulls_json));
  }
  if (preview.request) json.set("request", preview_request_json(*preview.request));
  set_unless_empty(json, "object", preview.object);
  set_unless_empty(json, "destination", preview.destination);
  set_unless_empty(json, "note", preview.note);
  return json;
}

IntakeRules preview_intake_rules(const Config& config, const SourceConfig* source) {
  if (source == nullptr) return {kPreviewDevice, IdentityRule{Strategy::request}};
  IntakeRules rules{config.appliance.site, source->identity,     source->batch,
                    source->on_conflict,   source->on_duplicate, config.spool.limits.max_record_bytes};
  rules.source_id = source->id;
  rules.source_name = source->name;
  rules.readings = {source->time, source->names_files};
  return rules;
}

Incoming message_from_device(OutgoingMessage message, OriginCounter& origins) {
  if (!message.id.empty()) message.headers.push_back({std::string(kIdempotencyKeyHeader), message.id});
  Incoming incoming;
  incoming.envelope = {kPreviewDevice, message.subject, std::move(message.headers), std::move(message.payload),
                       origins.next(system_clock().wall().since_1970.count())};
  return incoming;
}

// Without --source, a subject that belongs to exactly one directory source selects that source.
Result<const SourceConfig*> choose_preview_source(const Config& config, const SendOptions& options) {
  const auto reads_such_files = [&](const SourceConfig& source) {
    return source.files != nullptr && std::ranges::count(source.subjects, options.subject) > 0;
  };
  if (options.source.empty() && std::ranges::count_if(config.sources, reads_such_files) == 1)
    return &*std::ranges::find_if(config.sources, reads_such_files);
  return choose_source(config, options.source);
}

class PreviewRun {
 public:
  PreviewRun(const Config& config, const SourceConfig* source, std::uint64_t limit)
      : config_(config),
        router_(router_by_position(config)),
        rules_(preview_intake_rules(config, source)),
        times_(config.sources, config.appliance.site),
        queries_(config),
        limit_(limit) {}

  void take(Incoming incoming, std::string_view detail) {
    ++total_;
    marker_.mark(rules_.readings, rules_.site, incoming);
    Json message = describe(make_arrival(rules_, router_, std::move(incoming.envelope), incoming.unreadable), detail);
    const auto is_blocked = [](const Json& target) { return !target["blocked"].is_null(); };
    const bool fails = !message["reason"].is_null() || std::ranges::any_of(message["targets"].list(), is_blocked);
    if (fails && problems_++ == 0 && total_ > limit_) first_problem_ = message;
    if (total_ <= limit_) messages_.push_back(std::move(message));
  }

  Json report() const {
    Json json = Json::Fields{{"total", total_}, {"problems", problems_}, {"messages", messages_}};
    if (!first_problem_.is_null()) json.set("first_problem", first_problem_);
    return json;
  }

  Json describe_queued(DueRecord record, const std::string& target) const {
    Json json = Json::Fields{{"targets", Json::List()}};
    const auto routed = router_.route(record.envelope);
    const Routed* way = std::get_if<Routed>(&routed);
    if (way == nullptr) return json;
    record.priority = way->priority;
    record.bytes = encoded_size(record.key, record.envelope);
    const auto number = static_cast<std::uint32_t>(way->route);
    add_targets(std::move(record), config_.routes.empty() ? nullptr : &config_.routes[number - 1], json, target);
    return json;
  }

 private:
  Json describe(Arrival arrival, std::string_view detail) {
    const auto number = static_cast<std::uint32_t>(arrival.route);
    const RouteConfig* route = number == 0 || config_.routes.empty() ? nullptr : &config_.routes[number - 1];
    const Envelope& envelope = arrival.envelope;
    Json json =
        Json::Fields{{"number", total_}, {"subject", envelope.subject}, {"key", wire_key(arrival.identity.key)}};
    if (const auto line = parse_decimal<std::uint64_t>(find_header(envelope, kLineHeader).value_or("")))
      json.set("line", *line);
    set_text_or_base64(json, "payload_text", "payload_base64", envelope.payload);
    json.set("route", number == 0 ? Json() : Json(std::uint64_t{number}));
    json.set("targets", Json::List());
    if (route != nullptr && route->ignore) {
      json.set("ignored", true);
      return json;
    }
    if (arrival.refused == Reason::none) arrival.refused = compare_with_earlier(arrival);
    if (arrival.refused == Reason::duplicate && arrival.on_duplicate == OnDuplicate::skip) {
      json.set("duplicate", true);
    } else if (arrival.refused != Reason::none) {
      json.set("reason", reason_text(arrival.refused));
      set_unless_empty(json, "detail", detail.empty() ? explain_refusal(arrival, route) : std::string(detail));
    } else {
      add_targets(record_of(std::move(arrival)), route, json);
    }
    return json;
  }

  // What the spool's ledger would find, for a key that is made of the content.
  Reason compare_with_earlier(const Arrival& arrival) {
    if (!is_of_payload({arrival.identity.strategy})) return Reason::none;
    const auto digest = [](ByteView bytes) { return load_le<std::uint64_t>(blake2b_256({bytes}).data()); };
    const std::uint64_t key = digest(as_bytes(arrival.identity.key)), content = digest(arrival.envelope.payload);
    if (const auto known = contents_.find(key); known != contents_.end()) {
      if (known->second == content) return Reason::duplicate;
      return arrival.on_conflict == OnConflict::quarantine ? Reason::conflict : Reason::none;
    }
    if (contents_.size() < kPreviewRememberedKeys) contents_.emplace(key, content);
    return Reason::none;
  }

  std::string explain_refusal(const Arrival& arrival, const RouteConfig* route) const {
    if (arrival.refused == Reason::no_route) return "no route matches the subject; add a [[route]]";
    if (arrival.refused == Reason::no_identity) return "the message has no id; give one with --id";
    if (arrival.refused == Reason::too_large) return "the message exceeds spool.max_record_bytes";
    if (arrival.refused == Reason::conflict) return "an earlier message has the same key and different content";
    const FieldPath& field = (route != nullptr && route->identity ? *route->identity : rules_.identity).field;
    return field.keys.empty() ? "" : explain_missing_field(field, arrival.envelope.payload);
  }

  DueRecord record_of(Arrival arrival) const {
    DueRecord record;
    record.sequence = total_;
    record.priority = arrival.priority;
    record.key = std::move(arrival.identity.key);
    record.envelope = std::move(arrival.envelope);
    record.accepted_wall_ns = system_clock().wall().since_1970.count();
    record.clock_trusted = true;
    record.bytes = encoded_size(record.key, record.envelope);
    if (config_.sources.empty()) record.envelope.provenance = Provenance{kPreviewDevice, record.first_accepted()};
    return record;
  }

  // With `only`, the other targets are left out.
  void add_targets(DueRecord record, const RouteConfig* route, Json& message, std::string_view only = {}) const {
    queries_.remove_unwanted(record);
    std::optional<Outcome> refusal = times_.apply(record);
    if (!refusal) refusal = queries_.hold(record.envelope);
    if (refusal) {
      const bool waits = refusal->kind != OutcomeKind::rejected;
      message.set("reason", waits ? std::string_view(refusal->state) : reason_text(refusal->reason));
      message.set("detail", waits ? refusal->detail : refusal->words);
      return;
    }
    if (record.envelope.reading.has_own_time) message.set("time", format_time(timestamp_of(record.envelope)));
    const Delivery delivery{&record, wire_key(record.key)};
    Json::List targets;
    for (const TargetConfig& target : config_.targets) {
      if (!only.empty() && target.name != only) continue;
      if (route != nullptr && std::ranges::count(route->targets, target.name) == 0) continue;
      const Json& added = targets.emplace_back(preview_target_json(target.name, target.factory->preview(delivery)));
      if (message["reason"].is_null()) set_unless_empty(message, "reason", added["reason"].text());
    }
    message.set("targets", std::move(targets));
  }

  const Config& config_;
  const Router router_;
  const IntakeRules rules_;
  const PresentTimes times_;
  const QueryScreen queries_;
  ReadingMarker marker_;
  const std::uint64_t limit_;
  std::uint64_t total_ = 0, problems_ = 0;
  Json::List messages_;
  Json first_problem_;
  std::map<std::uint64_t, std::uint64_t> contents_;  // digests, by the digest of the key
};

}  // namespace

Result<Json> preview_messages(const Config& config, const SendOptions& options, std::uint64_t limit,
                              const std::function<void(const std::string&)>& warn) {
  const SourceConfig* source = nullptr;
  if (!config.sources.empty() || !options.source.empty()) {
    const auto chosen = choose_preview_source(config, options);
    if (!chosen) return chosen.error();
    source = *chosen;
  }
  PreviewRun run(config, source, limit);
  SourcePreview preview{{}, warn};
  preview.take = [&](Incoming message, std::string_view detail) { run.take(std::move(message), detail); };
  if (options.file != "-") preview.file_name = options.file.substr(options.file.rfind('/') + 1);
  const auto take = [&](OutgoingMessage message) -> Result<void> {
    if (source != nullptr) return source->factory->preview(std::move(message), preview);
    run.take(message_from_device(std::move(message), preview.origins), "");
    return {};
  };
  const auto most = std::max<std::uint64_t>(kPreviewInputBytes, config.spool.limits.max_record_bytes);
  const auto read = read_messages(options, source, most, warn, take);
  if (!read) return read.error();
  if (source != nullptr && !source->may_produce(options.subject))
    warn("source " + source->name + " never has the subject " + options.subject + "; it has " +
         source->subjects.front());
  Json report = run.report();
  if (!preview.csv.is_null()) report.set("csv", preview.csv);
  if (!preview.csv_lines.is_null()) report.set("csv_lines", preview.csv_lines);
  if (const std::optional<Error>& failure = *read) report.set("blocked", failure->text);
  return report;
}

RecordPreview record_preview(const Config& config, const std::string& target) {
  return [run = std::make_shared<const PreviewRun>(config, nullptr, 0), target](DueRecord record) {
    return run->describe_queued(std::move(record), target);
  };
}

}  // namespace holdfast

#include "appliance/config/config_payload.h"

#include <algorithm>

#include "appliance/config/route_reach.h"

namespace holdfast {
namespace {

constexpr const char* kLeavesOut = "leaves out the payload, ";

bool is_of_payload(const IdentityRule& identity) {
  return identity.strategy == Strategy::payload_field || identity.strategy == Strategy::payload_hash;
}

bool is_of_payload(const SqlColumn& column) {
  return column.source == ColumnSource::payload || column.source == ColumnSource::payload_text ||
         column.source == ColumnSource::field;
}

void check_route(const Config& config, const RouteConfig& route, Findings& findings) {
  if (!route.identity || !is_of_payload(*route.identity)) return;
  std::vector<const SourceConfig*> reaching;
  for (const SourceConfig& source : config.sources) {
    if (reaches(config, source, route)) reaching.push_back(&source);
  }
  const bool some_give_it = std::ranges::any_of(reaching, [](auto* source) { return !source->consumer.headers_only; });
  for (const SourceConfig* source : reaching) {
    if (!source->consumer.headers_only) continue;
    const std::string where = source->lines.elsewhere("headers_only");
    if (some_give_it) {
      findings.warning(route.lines, "identity",
                       "is made of the payload, which source \"" + source->name +
                           "\" leaves out: what it brings here goes to quarantine as payload_omitted" + where);
    } else {
      findings.error(route.lines, "identity",
                     "is made of the payload, which source \"" + source->name + "\" leaves out" + where);
    }
  }
}

// What a table is given of the payload: nothing, columns that are NULL then, or what no record is taken without.
enum class Use : std::uint8_t { none, some, required };

Use use_of(const SqlTable& table) {
  const bool effect = table.effect_key && *table.effect_key && is_of_payload(**table.effect_key);
  const bool required =
      std::ranges::any_of(table.columns, [](const SqlColumn& one) { return one.required && is_of_payload(one); });
  if (effect || required) return Use::required;
  const bool some = std::ranges::any_of(table.columns, [](const SqlColumn& one) { return is_of_payload(one); });
  return some ? Use::some : Use::none;
}

void check_tables(const SourceConfig& source, const TargetConfig& target, const SqlTargetConfig& sql,
                  Findings& findings) {
  const std::vector<std::string> subjects = subjects_of(source);
  for (const SqlTable& table : sql.tables) {
    const Use use = use_of(table);
    const bool met = std::ranges::any_of(table.subjects, [&](const auto& one) { return take_some(subjects, one); });
    if (use == Use::none || !met) continue;
    const std::string what = "table \"" + table.name + "\" of target \"" + target.name + '"';
    const std::string where = " (target.table: line " + std::to_string(table.line) + ')';
    findings.warning(
        source.lines, "headers_only",
        kLeavesOut +
            (use == Use::required ? "which " + what + " needs: its records go to quarantine as payload_omitted"
                                  : "of which " + what + " has columns: they will be NULL") +
            where);
  }
}

// The key that says that the target is given the payload and nothing beside it; empty: it is told what is left out.
const char* key_of_bare_payload(const TargetConfig& target) {
  if (const auto* nats = std::get_if<NatsTargetConfig>(&target.settings)) return nats->bucket.empty() ? "" : "bucket";
  if (const auto* file = std::get_if<FileTargetConfig>(&target.settings))
    return file->format == FileFormat::raw ? "format" : "";
  if (const auto* http = std::get_if<HttpTargetConfig>(&target.settings))
    return http->options.body == HttpBody::raw ? "body" : "";
  if (const auto* s3 = std::get_if<S3TargetConfig>(&target.settings))
    return s3->options.naming.format == FileFormat::raw ? "format" : "";
  return "";
}

void check_target(const SourceConfig& source, const TargetConfig& target, Findings& findings) {
  const std::string key = key_of_bare_payload(target);
  if (!key.empty())
    findings.warning(source.lines, "headers_only",
                     kLeavesOut + ("and target \"" + target.name + "\" writes nothing else: what it gets is empty") +
                         target.lines.elsewhere(key));
  if (const auto* sql = std::get_if<SqlTargetConfig>(&target.settings)) check_tables(source, target, *sql, findings);
}

void check_source(const Config& config, const SourceConfig& source, Findings& findings) {
  if (is_of_payload(source.identity))
    findings.error(source.lines, "headers_only", kLeavesOut + std::string("which the identity is made of"), "identity");
  const bool by_id =
      source.identity.strategy == Strategy::message_id ||
      std::ranges::any_of(config.routes, [&](const RouteConfig& route) {
        return route.identity && route.identity->strategy == Strategy::message_id && reaches(config, source, route);
      });
  if (by_id)
    findings.warning(
        source.lines, "headers_only",
        kLeavesOut + std::string("so that other content under a known message id is noticed only by its size"),
        "identity");
  for (const TargetConfig& target : config.targets) {
    if (reaches(config, source, target)) check_target(source, target, findings);
  }
}

}  // namespace

void check_omitted_payloads(const Config& config, Findings& findings) {
  for (const SourceConfig& source : config.sources) {
    if (source.consumer.headers_only) check_source(config, source, findings);
  }
  for (const RouteConfig& route : config.routes) check_route(config, route, findings);
}

}  // namespace holdfast

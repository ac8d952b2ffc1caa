#include "appliance/cli/setup/target_options.h"

#include <fmt/format.h>

#include "appliance/service/control/schema_request.h"
#include "appliance/service/terminal/terminal.h"

namespace holdfast {
namespace {

Error bad_batch(const char* why) {
  return {ErrorKind::invalid, std::string("--batch ") + why};
}

// Envelopes keep each record's key and time, which plain lines would lose.
Result<void> plan_http_batches(std::size_t records, InitPlan& plan) {
  constexpr std::size_t kUsualRecords = 500, kDefaultWindow = 1024, kInFlight = 2;
  if (records == 0 && plan.writes_points && plan.preset != nullptr) return {};
  if (records == 0) records = kUsualRecords;
  std::string& lines = plan.further_target_lines;
  lines += fmt::format("batch = {}\n", records);
  if (records * kInFlight > kDefaultWindow) lines += fmt::format("window = {}\n", records * kInFlight);
  if (plan.writes_points) {
    plan.omitted_target_keys = {"batch"};
    if (plan.preset == nullptr) lines += "in_flight = 1\n";  // as the preset has it
    return {};
  }
  if (plan.relays || plan.preset != nullptr) return bad_batch("cannot join the requests of --relay or this --preset");
  if (!plan.add_time.empty()) return bad_batch("sends each message with its time already; leave out --add-time");
  plan.omitted_target_keys = {"keep_headers", "content_type", "#body"};
  lines += fmt::format("in_flight = {}\n{:<34}  # a line of JSON for each message, with its key and time\n", kInFlight,
                       R"(body = "envelope")");
  if (!plan.is_gateway || plan.takes_custody) lines += "gather = \"10s\"\n";
  return {};
}

}  // namespace

Result<void> plan_target_options(const InitOptions& options, InitPlan& plan) {
  if (options.create_table && plan.has_target() && !plan.delivers_to_database())
    return Error{ErrorKind::invalid,
                 "--create-table needs a postgres:// or mysql:// URL in --to; with a gateway, give it at the hub"};
  if (!options.batch) return {};
  const bool is_http = plan.to && plan.to->protocol == ServerUrl::Protocol::http;
  if (!is_http && !plan.writes_files() && !plan.delivers_to_s3())
    return bad_batch("needs a directory, or an https:// or s3:// URL in --to; with a gateway, give it at the hub");
  if (plan.has_only_whole_files()) return bad_batch("is for readings, not for whole files; add --split or --follow");
  plan.sends_batches = true;
  if (is_http) return plan_http_batches(*options.batch, plan);
  if (plan.is_gateway && !plan.takes_custody) return bad_batch("needs a gateway with a spool, in which records gather");
  plan.omitted_target_keys = {"format",    "#format",    "layout",      "#layout",
                              "keep_case", "keep_query", "keep_origin", "keep_file_names"};
  plan.further_target_lines +=
      fmt::format("{:<34}  # compressed lines of JSON, in a folder for each day\n", R"(format = "batches")");
  if (*options.batch != 0) plan.further_target_lines += fmt::format("batch = {}\n", *options.batch);
  return {};
}

bool can_create_tables(const TargetConfig& target) {
  return target.type == "postgres" || target.type == "mysql";
}

TableReport set_up_tables(const InitOptions& options, const Config& config, const std::string& target,
                          const std::string& table, const Ask& ask) {
  const TargetConfig* found = find_target(config, target);
  if (found == nullptr || !can_create_tables(*found) || (!options.create_table && !can_confirm())) return {};
  const HasTables& tables = *found->traits().tables;
  const SchemaRequest request = schema_request(config, table);
  TableReport report = tables.create_tables(request, [&](const std::string& names) {
    return options.create_table ||
           ask_yes_or_no(ask, fmt::format("Create the tables {} at {}?", names, found->factory->address()), true);
  });
  if (options.create_table && !report.all_exist) report.statements = *tables.schema_for(request);
  return report;
}

TableReport set_up_first_tables(const InitOptions& options, const InitPlan& plan, const Ask& ask) {
  if (!plan.delivers_to_database()) return {};
  const AnyConfig loaded = ConfigFile(plan.directory / (plan.is_gateway ? kGatewayConfigFile : kInitConfigFile)).load();
  return loaded.ok() ? set_up_tables(options, loaded.config, plan.target_name(), "", ask) : TableReport();
}

}  // namespace holdfast

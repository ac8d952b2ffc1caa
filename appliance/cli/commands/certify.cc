#include "appliance/cli/commands/certify.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <cstdio>

#include "appliance/base/exit_code.h"
#include "appliance/cli/client/directory_writer.h"
#include "appliance/cli/client/report.h"
#include "appliance/cli/tree/command_tree.h"
#include "appliance/service/config/any_config.h"
#include "appliance/service/config/route_reach.h"
#include "appliance/service/control/interruptible.h"
#include "appliance/service/terminal/console.h"
#include "appliance/service/terminal/progress_bar.h"
#include "appliance/service/terminal/terminal.h"
#include "crypto/secret.h"
#include "forwarder/certify/certification_checks.h"
#include "forwarder/readback/removal_forecast.h"
#include "forwarder/readback/subscriber_readback.h"
#include "forwarder/settings/quantity.h"
#include "spool/base/ascii.h"
#include "spool/fs/file_system.h"
#include "spool/fs/path.h"
#include "spool/fs/posix_path.h"
#include "spool/record/subject.h"

namespace holdfast {
namespace {

constexpr std::size_t kMostPayload = 1u << 20;  // a target is tried with small records
constexpr Nanoseconds kShortest = std::chrono::seconds(1);
constexpr Nanoseconds kLongest = std::chrono::hours(1);
constexpr const char* kStopping = "holdfast: stopping and removing the test records; interrupt again to leave them";

int refuse(const std::string& text) {
  say("holdfast: " + text);
  return kExitUsage;
}

// 122 random bits, as RFC 9562 writes them (version 4).
std::string new_run() {
  const SecretKey random = SecretKey::random();
  std::string hex = to_hex(random.bytes().first(16));
  hex[12] = '4';
  hex[16] = "89ab"[static_cast<std::size_t>(hex[16]) % 4];
  for (const std::size_t at : {20u, 16u, 12u, 8u}) hex.insert(at, "-");
  return hex;
}

bool is_run(const std::string& text) {
  return text.size() == 36 && text.find_first_not_of("0123456789abcdef-") == std::string::npos;
}

std::string without_wildcards(std::string_view pattern) {
  std::string subject;
  while (!pattern.empty()) {
    const std::string_view token = take_until(pattern, ".");
    if (!subject.empty()) subject += '.';
    subject += token == "*" || token == ">" ? "certify" : token;
  }
  return subject;
}

// Without routes and filters the target receives everything in the sources' streams, so their subjects will do.
Result<std::string> choose_subject(const CertifyOptions& options, const Config& config) {
  if (!options.subject.empty()) return options.subject;
  if (auto subject = certification_subject(config, options.target)) return *std::move(subject);
  std::string why = "no route or source lists a subject for this target";
  if (config.routes.empty()) {
    for (const SourceConfig& source : config.sources) {
      const auto subject = source.factory->discover_subject();
      if (subject.ok()) return without_wildcards(*subject);
      why += fmt::format("; asking source {} failed ({})", source.name, subject.error().text);
    }
  }
  return Error{ErrorKind::invalid, why + "; specify one with --subject"};
}

// Falls back to a subject of the target's own if it cannot store `subject`.
std::string storable_subject(const TargetConfig& target, const std::string& subject) {
  const std::vector<std::string> patterns = target.factory->subjects();
  return any_pattern_matches(patterns, subject) ? subject : without_wildcards(patterns.front());
}

Result<Bytes> read_payload(const std::string& path) {
  const auto directory = open_directory_of_file(path);
  if (!directory.ok()) return directory.error();
  return read_file(**directory, last_name(path), kMostPayload);
}

// The words of the command line as what they mean; or why they mean nothing.
Result<CertificationOptions> read_options(const CertifyOptions& options, const Config& config) {
  const auto invalid = [](std::string text) { return Error{ErrorKind::invalid, std::move(text)}; };
  CertificationOptions read;
  read.site = config.appliance.site;
  read.run = options.remove.empty() ? new_run() : options.remove;
  read.keep = options.keep;
  if (!is_run(read.run)) return invalid("--remove must be the id of an earlier run, like 0f1e2d3c-...");
  const auto subject = choose_subject(options, config);
  if (!subject.ok()) return subject.error();
  if (!valid_subject(*subject)) return invalid("--subject must be a subject without wildcards, like telemetry.certify");
  read.subject = *subject;
  const auto limit = parse_duration(options.timeout);
  if (!limit || *limit < kShortest || *limit > kLongest) return invalid("--timeout must be from 1s to 1h");
  read.limit = *limit;
  if (options.payload.empty()) return read;
  auto payload = read_payload(options.payload);
  if (!payload.ok()) return invalid("--payload: " + payload.error().text);
  read.payload = *std::move(payload);
  return read;
}

int remove_earlier(const CertifyOptions& options, const TargetConfig& target, const CertificationOptions& meant) {
  Result<std::string> removed = std::string();
  run_interruptible(std::stop_source(), kStopping, [&] {
    removed = remove_certification_records(make_certified_target(target, meant.subject), meant);
  });
  if (removed.ok()) {
    say(removed->empty() ? fmt::format("holdfast: no records of run {} remain at {}", meant.run, options.target)
                         : fmt::format("holdfast: the records of run {} were deleted at {}, but {}", meant.run,
                                       options.target, *removed));
    return kExitGood;
  }
  say("holdfast: " + removed.error().text);
  return removed.error().kind == ErrorKind::invalid ? kExitUsage : kExitTemporary;
}

// How often a complete certification calls `on_begin`.
std::size_t steps_of(const CertifiedTarget& target, const CertificationOptions& options) {
  constexpr std::size_t kAlways = 3;  // delivery, in_the_end, other_content
  return kAlways + stored_checks().size() + fault_checks().size() + target.provocations.size() +
         (target.conditions ? 1u : 0u) + (target.readback && !options.keep ? 1u : 0u);
}

std::string why_test_records_stay(const CertifiedTarget& target, const CertificationOptions& options) {
  Readback* readback = target.readback.get();
  if (readback == nullptr) return "it has no read-back";
  if (dynamic_cast<SubscriberReadback*>(readback) != nullptr) return "the broker passes them on to its subscribers";
  auto* forecast = dynamic_cast<RemovalForecast*>(readback);
  return forecast == nullptr ? "" : forecast->why_records_would_stay(options.subject, options.payload.has_value());
}

// Says so before anything is sent. Only a terminal is asked, so that scripts keep working.
bool may_send_test_records(const std::string& name, const CertifiedTarget& target,
                           const CertificationOptions& options) {
  if (options.keep || !target.unsafe.empty()) return true;
  const std::string why = why_test_records_stay(target, options);
  if (why.empty()) return true;
  say(fmt::format("holdfast: warning: the test records cannot be removed from {}: {}", name, why));
  return !can_confirm() || confirm("Send up to about sixty test records, and leave them there?");
}

int exit_code(Safety safety) {
  switch (safety) {
    case Safety::safe:
    case Safety::safe_with_conditions:
      return kExitGood;
    case Safety::not_safe:
      return kExitFailed;
    case Safety::unproven:
      return kExitTemporary;
  }
  return kExitTemporary;
}

}  // namespace

std::optional<std::string> certification_subject(const Config& config, const std::string& target) {
  const SourceConfig* hub = find_hub_source(config);
  for (const RouteConfig& route : config.routes) {
    if (hub != nullptr && is_open_to(route, *hub)) continue;  // an application would take test records for commands
    const bool leads = std::find(route.targets.begin(), route.targets.end(), target) != route.targets.end();
    if (leads && !route.subjects.empty()) return without_wildcards(route.subjects.front());
  }
  if (!config.routes.empty()) return std::nullopt;
  for (const SourceConfig& source : config.sources) {
    if (!source.subjects.empty()) return without_wildcards(source.subjects.front());
  }
  return std::nullopt;
}

Json certification_answer(const CertificationReport& report, const CertificationOptions& options,
                          const std::string& target) {
  const auto property_fields = [](const Property& one) {
    return Json::Fields{{"name", one.name}, {"verdict", proof_text(one.verdict)}, {"reason", one.reason}};
  };
  Json answer;
  answer.set("target", target);
  answer.set("safety", safety_text(report.safety));
  answer.set("run", options.run);
  answer.set("subject", options.subject);
  answer.set("records", report.records);
  answer.set("may_be_left", report.may_be_left);
  answer.set("properties", json_list(report.properties, property_fields));
  return answer;
}

int run_certify(const CertifyOptions& options) {
  const AnyConfig loaded = ConfigFile(options.config).load();
  if (!tell_findings(options.config, loaded)) return kExitUsage;
  const TargetConfig* target = find_target(loaded.config, options.target);
  if (target == nullptr)
    return refuse(fmt::format("target \"{}\" not found; configured targets: {}", options.target,
                              join_each(loaded.config.targets, ", ", &TargetConfig::name)));
  if (!init_crypto()) return refuse("cannot initialize the random number generator");
  (void)std::signal(SIGPIPE, SIG_IGN);
  auto meant = read_options(options, loaded.config);
  if (!meant.ok()) return refuse(meant.error().text);
  if (options.subject.empty()) meant->subject = storable_subject(*target, meant->subject);
  if (const auto became = become_writer_of(target->traits().local_directory, loaded.config); !became)
    return refuse(became.error().text);
  if (!options.remove.empty()) return remove_earlier(options, *target, *meant);

  say(fmt::format("holdfast: certifying {}, run {}, subject {}", options.target, meant->run, meant->subject));
  std::stop_source stop;
  meant->stop = stop.get_token();
  CertifiedTarget certified = make_certified_target(*target, meant->subject);
  if (!may_send_test_records(options.target, certified, *meant))
    return fail({ErrorKind::invalid, "cancelled; nothing was sent"}, kExitTemporary);
  meant->on_begin = [steps = steps_of(certified, *meant), step = std::size_t{0}](std::string_view property) mutable {
    // A failed delivery or the time limit skips steps, but removal is always the last one.
    step = property == "removal" ? steps : step + 1;
    const std::string bar = can_draw_progress() ? bar_text(step - 1, steps) + ' ' : "";
    say(fmt::format("  {}checking: {} ({} of {})", bar, property, step, steps));
  };
  CertificationReport report;
  run_interruptible(stop, kStopping, [&] { report = certify(std::move(certified), *meant); });
  const Json answer = certification_answer(report, *meant, options.target);
  fmt::print("{}", options.json ? pretty_json_text(answer) + '\n' : certify_report(answer));
  std::fflush(stdout);
  return exit_code(report.safety);
}

void add_certify_command(CommandTree& tree) {
  const auto options = std::make_shared<CertifyOptions>();
  CLI::App* certify =
      tree.add_configured(tree.root(), "certify", "Test whether a target is safe to deliver to",
                          "  holdfast certify --target hub\n  holdfast certify ./holdfast.toml --target hub --json\n\n"
                          "Sends test records to the real endpoint, then removes them where possible.\n"
                          "Exit codes: 0 safe or safe with conditions, 1 not safe, 2 configuration error,\n"
                          "75 not proven (unreachable or timed out).");
  certify->add_option("file", tree.common().config, "Configuration file");
  certify->add_option("--target", options->target, "Target name")->type_name(kTargetType)->required();
  certify->add_option("--subject", options->subject, "Test subject (default: from a route or source)");
  certify->add_option("--payload", options->payload, "File with the test payload (default: generated JSON)");
  certify->add_option("--timeout", options->timeout, "Time limit for the whole test")->capture_default_str();
  certify->add_flag("--keep", options->keep, "Do not remove the test records");
  certify->add_option("--remove", options->remove, "Only remove the test records of this earlier run");
  certify->add_flag("--json", options->json, "Print JSON");
  tree.on_run(certify, [&tree, options] {
    options->config = tree.common().config;
    return run_certify(*options);
  });
}

}  // namespace holdfast

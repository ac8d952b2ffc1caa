// `holdfast init`, `holdfast gateway init`, `holdfast add` and `holdfast send`.

#include "appliance/cli/commands/setup_commands.h"

#include <fmt/format.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <iostream>
#include <memory>

#include "appliance/cli/client/session.h"
#include "appliance/cli/commands/divided_file.h"
#include "appliance/cli/setup/add/add.h"
#include "appliance/cli/setup/init.h"
#include "appliance/cli/setup/send.h"
#include "appliance/cli/tree/command_tree.h"
#include "appliance/service/control/commands.h"
#include "appliance/service/control/control_client.h"
#include "appliance/service/terminal/console.h"
#include "crypto/text.h"
#include "spool/base/ascii.h"
#include "spool/base/error_code.h"
#include "spool/base/text_encoding.h"

namespace holdfast {
namespace {

std::optional<std::string> ask_on_terminal(const std::string& question) {
  if (::isatty(STDIN_FILENO) == 0 || ::isatty(STDERR_FILENO) == 0) return std::nullopt;
  fmt::print(stderr, "{} ", question);
  std::string answer;
  if (!std::getline(std::cin, answer)) return std::nullopt;
  return std::string(trim_blanks(answer));
}

int run_init(const InitOptions& options, decltype(&initialize) create) {
  if (!guard_secrets()) return kExitTemporary;
  const auto text = create(options, program_invocation_name, ask_on_terminal);
  if (!text) return fail(text.error(), text.error().kind == ErrorKind::invalid ? kExitUsage : kExitFailed);
  put(*text);
  return kExitGood;
}

std::string send_summary(const SendOptions& options, const SendReport& report) {
  if (options.lines)
    return fmt::format("stored {} message{}{}{}\n", report.stored, report.stored == 1 ? "" : "s",
                       report.duplicates == 0 ? "" : fmt::format("; {} already stored", report.duplicates),
                       report.ignored == 0 ? "" : fmt::format("; {} ignored by a route", report.ignored));
  if (report.failure) return "";
  if (report.ignored > 0) return "not stored: ignored by a route\n";
  return fmt::format("{} as {}{}\n", report.duplicates == 0 ? "stored" : "already stored", report.reference,
                     report.state.empty() ? "" : " (" + report.state + ')');
}

int run_send(const CommonOptions& common, const SendOptions& options) {
  if (!guard_secrets()) return kExitTemporary;
  const auto config = good_config(common.config, load_config(common.config));
  if (!config) return kExitUsage;
  if (options.file.empty() && ::isatty(STDIN_FILENO) != 0) say("holdfast: reading standard input; end it with Ctrl-D");
  const auto report = send_messages(*config, options, [&](const std::string& text) {
    say((options.baud == 0 ? "holdfast: warning: " : "holdfast: ") + text);
  });
  if (!report) return fail(report.error(), kExitUsage);
  const Json answer = Json::Fields{{"stored", report->stored},
                                   {"duplicates", report->duplicates},
                                   {"ignored", report->ignored},
                                   {"reference", report->reference},
                                   {"state", report->state.empty() ? Json() : Json(report->state)}};
  put(common.json ? pretty_json_text(answer) + '\n' : send_summary(options, *report));
  const std::optional<Error>& failure = report->failure;
  if (!failure) return kExitGood;
  return fail(*failure, exit_code(*failure) == kExitTemporary ? kExitTemporary : kExitFailed);
}

constexpr const char* kSourceGroup = "Source";
constexpr const char* kTargetGroup = "Target";
constexpr const char* kMonitoringGroup = "Monitoring";

// The options that are added next are listed under this heading.
void begin_group(CLI::App& command, const char* heading) {
  command.option_defaults()->group(heading);
}

CLI::Option* add_list_option(CLI::App& command, const char* name, std::vector<std::string>& into, const char* help) {
  return command.add_option(name, into, help)->delimiter(',')->allow_extra_args(false);
}

void add_source_options(CLI::App& command, InitOptions& options, const char* listen_help) {
  begin_group(command, kSourceGroup);
  command.add_option("--listen", options.listen, listen_help);
  command.add_option(
      "--from", options.from,
      "A NATS server (needs --stream), an MQTT broker, or a\ndirectory whose files are sent and then deleted");
  command.add_option("--stream", options.stream,
                     "The NATS stream to pull from, or the listener's name\nfor its stream");
  add_list_option(command, "--topics", options.topics,
                  "MQTT filters to subscribe to, separated by commas\n(default: #)");
  command.add_flag("--keep-files", options.keep_files, "Keep the files, and send each whole file once");
  command.add_flag("--follow", options.follow, "Keep the files, and send new rows; --from may then\nname one file");
  command.add_option("--loggers", options.loggers,
                     "Who writes the files: one, or several, so that each\nreading names its file");
  command.add_option("--split", options.split, "Send files as csv rows or as lines\n(default with --follow: csv)");
  command.add_option("--time-column", options.time_columns, "The CSV columns with a row's time, like Date,Time")
      ->allow_extra_args(false);
  command.add_option("--csv", options.sample.csv, "Keys for CSV files, like 'header_line = 6'")->type_name("KEYS");
}

void add_time_options(CLI::App& command, InitOptions& options) {
  command
      .add_option("--sample", options.sample.file, "JSON or CSV like the source's, to find its time and\nits columns")
      ->type_name("FILE");
  command.add_option("--encoding", options.sample.encoding, "Of text that is not UTF-8, like windows-1252")
      ->type_name("NAME");
  command.add_option("--time-field", options.time_field, "The JSON field with a message's own time")
      ->type_name("FIELD");
  command.add_option("--time-format", options.time_format,
                     "The format of times, like '%d.%m.%Y %H:%M' (default:\nfound in the data)");
  command.add_option("--time-zone", options.time_zone, "The zone of times without an offset, like\nEurope/Berlin");
  command
      .add_flag("--ignore-time", options.sample.ignores_time, "Date readings by their receipt, not by their own time")
      ->excludes("--time-field");
}

CLI::Option* add_ignore_option(CLI::App& command, InitOptions& options) {
  return add_list_option(command, "--ignore", options.ignore,
                         "Subjects or MQTT filters not to store, separated by\ncommas");
}

// Returns --to.
CLI::Option* add_target_options(CLI::App& command, InitOptions& options) {
  begin_group(command, kTargetGroup);
  CLI::Option* to = command.add_option("--to", options.to,
                                       "Where to deliver: a directory, or an https://, nats://,\ntls://, mqtt://, "
                                       "mqtts://, postgres://, mysql:// or\ns3:// URL");
  const auto name_of = [](const Preset& preset) { return preset.name; };
  command.add_option("--preset", options.preset, "Settings for this protocol's clients and servers")
      ->type_name('{' + join_each(presets(), ",", name_of) + '}');
  command.add_flag("--relay", options.relay,
                   "Pass HTTP requests on to --to with their methods,\npaths, queries and headers");
  command.add_flag("--keep-order", options.keep_order, "Deliver each subject's messages in order, one at a time");
  command.add_option("--add-time", options.add_time, "Add the record's time to each JSON message, as this field")
      ->type_name("FIELD");
  command.add_option("--topic", options.topic, "Where to publish at a broker, like '{site}/{topic}'");
  command.add_option("--table", options.table, "The database's table (default: records)");
  command
      .add_option("--column", options.columns,
                  "NAME[:TYPE][=SOURCE]: a column, by default for the JSON\nfield NAME; can be repeated")
      ->allow_extra_args(false);
  command.add_option("--rows", options.rows,
                     "A JSON array with one row in each element, or . if\nthe message is that array");
  command.add_option("--endpoint", options.endpoint, "URL of the S3 server");
  command.add_option("--region", options.region, "The bucket's region (default: us-east-1)");
  command.add_option("--tls-ca", options.tls_ca, "The CA certificate of the target, if it is private");
  command.add_flag("--create-stream", options.create_stream, "Create missing NATS streams without asking");
  command.add_flag("--create-table", options.create_table, "Create missing SQL tables without asking");
  const auto set_batch = [&options](const std::string& n) { options.batch = parse_decimal<unsigned>(n).value_or(0); };
  command.add_option_function<std::string>("--batch", set_batch, "Put many messages into each file, object or request")
      ->expected(0, 1)
      ->check(CLI::Range(1, 65536).description(""))
      ->type_name("[N]");
  return to;
}

// Those of a device, after add_target_options().
void add_device_target_options(CLI::App& command, InitOptions& options) {
  CLI::Option* gateway =
      command.add_option("--gateway", options.gateway, "Instead of --to: a gateway's URL, or `stick`")
          ->excludes("--to");
  CLI::Option* key = command.add_option("--gateway-key", options.gateway_key,
                                        "A gateway's public key, or its file; --to is then\nthat gateway's URL");
  gateway->needs(key);
  command
      .add_option("--enrolment-token", options.enrolment_token, "A token from `holdfast gateway token`, or its file")
      ->needs(key);
}

// With --gateway-key, --to means --gateway.
Result<void> resolve_gateway_option(const CLI::App& command, InitOptions& options) {
  if (command.count("--to") == 0 || command.count("--gateway-key") == 0) return {};
  // Without the key, the gateway's URL would be taken for an ordinary endpoint.
  if (options.gateway_key.empty()) return Error{ErrorKind::invalid, "--gateway-key is empty"};
  options.gateway.swap(options.to);
  return {};
}

void add_notify_options(CLI::App& command, InitOptions& options) {
  begin_group(command, kMonitoringGroup);
  const auto add_url = [&command](const char* name, std::optional<std::string>& into, const char* help) {
    const auto set = [&into](const std::string& url) { into = url; };
    command.add_option_function<std::string>(name, set, help)->type_name("URL");
  };
  add_url("--notify", options.notify,
          "Where to report alerts: ntfy, Slack, Discord, or an\nsmtp:// or smtps:// server");
  command.add_option("--mail-from", options.mail_from, "The sender of that mail");
  add_list_option(command, "--mail-to", options.mail_to, "Its recipients, separated by commas");
  add_url("--heartbeat", options.heartbeat, "Requested regularly while nothing needs attention");
}

void add_monitoring_options(CLI::App& command, InitOptions& options) {
  add_notify_options(command, options);
  command.add_option("--expect-every", options.expect_every, "Raise an alert if a source is silent for longer")
      ->type_name("TIME");
}

CLI::Option* add_keep_option(CLI::App& init, InitOptions& options) {
  const auto set = [&options](const std::string& time) { options.keep_delivered = time; };
  return init.add_option_function<std::string>("--keep-delivered", set, "Keep delivered records so long, for refills")
      ->type_name("TIME");
}

CLI::Option* add_unsafe_option(CLI::App& init, InitOptions& options) {
  return init.add_flag("--allow-unsafe-fs", options.allow_unsafe_fs, "Accept a directory in memory, for a trial");
}

void add_init_command(CommandTree& tree) {
  const auto options = std::make_shared<InitOptions>();
  CLI::App* init =
      tree.add(tree.root(), "init", "Create a key and a configuration in a directory",
               "  holdfast init box --to ./out\n"
               "  holdfast init box --to https://ingest.example/v1/events --listen 0.0.0.0:8080\n"
               "  holdfast init box --relay --to https://api.example\n"
               "  holdfast init box --preset influxdb --to 'https://user:password@db.example:8086?db=boat'\n"
               "  holdfast init box --to postgres://user:password@db.example/plant --column temp:real\n"
               "  holdfast init box --from level.csv --follow --to postgres://user:password@db.example/river\n"
               "  holdfast init box --to s3://KEY_ID:SECRET@bucket/prefix --endpoint https://s3.example\n"
               "  holdfast init box --to https://hub.example:8443 --gateway-key holdfast-public-1:...\n"
               "  holdfast init box --from mqtt://127.0.0.1 --topics 'sensors/#' --to mqtts://broker.example\n"
               "  holdfast init box --listen mqtt://0.0.0.0:1883 --to ./out\n"
               "  holdfast init box --listen nats://127.0.0.1:4222 --stream TELEMETRY --to ./out\n"
               "  holdfast init box --from ./drop --to ./out\n"
               "  holdfast init box --from nats://127.0.0.1:4222 --stream TELEMETRY \\\n"
               "      --to tls://hub.example:4222 --create-stream\n\n"
               "Overwrites nothing. A login in a URL is moved to a file that only you can read.");
  init->add_option("directory", options->directory, "Directory for the key, the configuration and the spool")
      ->required();
  init->add_option("--site", options->site, "This device's name (default: the host name and\nrandom digits)");
  add_keep_option(*init, *options);
  add_unsafe_option(*init, *options);
  add_source_options(*init, *options,
                     "Address of the HTTP source (default: 127.0.0.1:8080,\nor none with --from); mqtt://ADDRESS "
                     "or\nnats://ADDRESS for that protocol instead");
  add_time_options(*init, *options);
  add_ignore_option(*init, *options);
  add_target_options(*init, *options);
  add_device_target_options(*init, *options);
  add_list_option(*init, "--subjects", options->subjects,
                  "Subjects of a new stream, or to send to the gateway,\nseparated by commas");
  add_monitoring_options(*init, *options);
  init->add_option("--web", options->web, "Address of the status page (default: 127.0.0.1:8480)");
  tree.on_run(init, [options, init] {
    if (const auto resolved = resolve_gateway_option(*init, *options); !resolved)
      return fail(resolved.error(), kExitUsage);
    if (init->count("--to") + init->count("--gateway") > 0) return run_init(*options, initialize);
    return fail({ErrorKind::invalid, "--to or --gateway is required; see `holdfast init --help`"}, kExitUsage);
  });
}

// A target that never had a record is unknown to the spool, which itself may not exist yet.
int move_backlog(const CommonOptions& common, const std::string& from, const std::string& to) {
  const int code = with_respondent(common, [&](Respondent& respondent, const Config&) {
    const Json arguments = Json::Fields{{"from", from}, {"to", to}};
    const auto answer = respondent.ask("spool retarget", arguments);
    if (!answer)
      return answer.error().kind == ErrorKind::not_found ? int{kExitGood}
                                                         : fail(answer.error(), exit_code(answer.error()));
    if (!respondent.is_running()) note_offline("spool retarget", arguments, *answer);
    return int{kExitGood};
  });
  if (code != kExitGood)
    say(
        fmt::format("holdfast: the configuration has changed, but records still wait for {0}; run `holdfast spool "
                    "retarget {0} {1}`",
                    from, to));
  return code;
}

int run_add(const CommonOptions& common, AddOptions& options) {
  if (!guard_secrets()) return kExitTemporary;
  if (!options.replace.empty()) {
    auto divided = find_divided_file(common, options.replace);
    if (!divided) return fail(divided.error(), exit_code(divided.error()));
    options.divided_file = *std::move(divided);
  }
  const auto report = add_to_config(common.config, options, program_invocation_name, ask_on_terminal);
  if (!report && has_code(report.error(), kOtherRelease)) return fail(report.error(), kExitTemporary);
  if (!report) return fail(report.error(), report.error().kind == ErrorKind::invalid ? kExitUsage : kExitFailed);
  if (!report->obstacle.empty())
    say(fmt::format("holdfast: nothing was changed, because {}; edit {} as follows, and reload", report->obstacle,
                    common.config));
  put(report->text);
  if (!report->obstacle.empty()) return kExitFailed;
  return report->heir.empty() ? kExitGood : move_backlog(common, options.replace, report->heir);
}

void add_add_command(CommandTree& tree) {
  const auto options = std::make_shared<AddOptions>();
  CLI::App* add = tree.add_configured(
      tree.root(), "add", "Add a source, a target or a table to a configuration",
      "  holdfast add --to https://archive.example/in\n"
      "  holdfast add --from /srv/logger --follow --table levels --column level:real\n"
      "  holdfast add --table power --subjects 'tele/+/ENERGY' --column watts:real\n"
      "  holdfast add --replace db --to https://hub.example:8443 --gateway-key holdfast-public-1:...\n\n"
      "A target gets all new messages too, and a source goes where unrouted messages go.\n"
      "With both, or with --table, the new source goes only there. A running service is reloaded.");
  add->add_option("--name", options->name, "Name of the new source and target");
  CLI::Option* replace =
      add->add_option("--replace", options->replace, "The target whose routes and backlog the new one takes\nover")
          ->type_name(kTargetType);
  add->add_flag("--new-form", options->new_form, "Let it send that backlog in another form")->needs(replace);
  add->add_flag("--dry-run", options->dry_run, "Only print the difference");
  InitOptions& init = options->init;
  CLI::Option* spool = add->add_flag("--spool", init.spool, "Give a gateway a spool, which an MQTT broker needs");
  add->add_flag("--no-spool", init.no_spool, "Add such a broker without one")->excludes(spool);
  add_keep_option(*add, init);
  add_source_options(*add, init, "Address of an HTTP source; mqtt://ADDRESS or\nnats://ADDRESS for that protocol");
  add_time_options(*add, init);
  add_ignore_option(*add, init);
  add_target_options(*add, init);
  add_device_target_options(*add, init);
  add_list_option(*add, "--subjects", init.subjects,
                  "Subjects of a new table or stream, or to send to the\ngateway, separated by commas");
  add_monitoring_options(*add, init);
  add->add_option("--complete", init.sample.completes, "The source whose files' time is to be set up now")
      ->type_name("SOURCE")
      ->group(kSourceGroup)
      ->excludes("--from", "--listen", "--to", "--gateway", "--table", "--ignore", "--notify", "--heartbeat");
  tree.on_run(add, [&tree, options, add] {
    if (const auto resolved = resolve_gateway_option(*add, options->init); !resolved)
      return fail(resolved.error(), kExitUsage);
    return run_add(tree.common(), *options);
  });
}

void add_send_command(CommandTree& tree) {
  const auto options = std::make_shared<SendOptions>();
  CLI::App* send = tree.add_configured(tree.root(), "send", "Submit a message through the configured source",
                                       "  echo 21.5 | holdfast send pump.7\n"
                                       "  holdfast send camera.1 photo.jpg --header 'Content-Type: image/jpeg'\n"
                                       "  holdfast send pump.7 readings.csv --lines --id readings-0142\n\n"
                                       "Exit codes: 0 stored, 1 refused, 2 usage or configuration error,\n"
                                       "75 not confirmed (try again, with the same --id to avoid a duplicate).");
  add_message_options(*send, *options);
  send->add_option("--retry-for", options->retry_for, "How long to retry a line after the first (default: 5m)")
      ->type_name("DURATION")
      ->needs("--lines");
  send->add_option("--baud", options->baud, "The file is a serial port with this speed; read it until stopped")
      ->type_name("RATE")
      ->check(CLI::PositiveNumber.description(""))
      ->needs("--lines")
      ->excludes("--retry-for");
  send->add_option("--framing", options->framing, "The port's data bits, parity and stop bits (default: 8N1)")
      ->needs("--baud");
  send->add_flag("--nmea", options->nmea, "Skip lines that are not valid NMEA sentences")->needs("--lines");
  tree.add_json(send);
  tree.on_run(send, [&tree, options] { return run_send(tree.common(), *options); });
}

}  // namespace

void add_gateway_init_command(CommandTree& tree, CLI::App& gateway) {
  const auto options = std::make_shared<InitOptions>();
  CLI::App* init = tree.add(gateway, "init", "Create a gateway's key and configuration in a directory",
                            "  holdfast gateway init hub --to ./out --listen 0.0.0.0:8443\n"
                            "  sudo holdfast gateway init /etc/holdfast --to https://ingest.example/v1/events \\\n"
                            "      --tls-cert /etc/holdfast/hub.pem --tls-key /etc/holdfast/hub.key\n\n"
                            "Overwrites nothing. Without a certificate, the gateway listens for plain HTTP;\n"
                            "records are encrypted either way.");
  init->add_option("directory", options->directory, "Directory for the key, the configuration and the devices")
      ->required();
  CLI::Option* spool = init->add_flag("--spool", options->spool, "Store records at the hub, and retry from there");
  init->add_flag("--no-spool", options->no_spool, "Store nothing, even for an MQTT broker")->excludes(spool);
  add_keep_option(*init, *options);
  add_unsafe_option(*init, *options);
  begin_group(*init, kSourceGroup);
  init->add_option("--listen", options->listen, "Address for the devices (default: 0.0.0.0:8443)");
  CLI::Option* certificate =
      init->add_option("--tls-cert", options->tls_cert, "Certificate chain, to listen for HTTPS");
  certificate->needs(init->add_option("--tls-key", options->tls_key, "Its private key")->needs(certificate));
  add_ignore_option(*init, *options);
  add_target_options(*init, *options)->required();
  add_time_options(*init, *options);
  add_list_option(*init, "--subjects", options->subjects, "Subjects of a new stream, separated by commas");
  add_notify_options(*init, *options);
  init->add_option("--web", options->web, "Address of the gateway's page (default: 127.0.0.1:8481)");
  tree.on_run(init, [options] { return run_init(*options, initialize_gateway); });
}

void add_message_options(CLI::App& command, SendOptions& options) {
  command.add_option("subject", options.subject, "Subject of the message, like pump.7")->required();
  command.add_option("file", options.file, "File with the payload (default: standard input)");
  command.add_flag("--lines", options.lines, "Take each line that is not empty as one message");
  command.add_option("--id", options.id, "Idempotency key; with --lines, line N gets ID#N");
  command.add_option("-H,--header", options.headers, "Add a header, like 'Name: value'; can be repeated")
      ->allow_extra_args(false);
  command.add_option("--source", options.source, "Source name, if the configuration has several");
}

void add_setup_commands(CommandTree& tree) {
  add_init_command(tree);
  add_add_command(tree);
  add_install_command(tree);
  add_send_command(tree);
  add_preview_command(tree);
}

}  // namespace holdfast

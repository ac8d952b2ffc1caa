#include "appliance/setup/next_steps.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "appliance/base/quoting.h"

namespace holdfast {
namespace {

// A path as the operator typed it, in a form that no command takes for an option.
std::string as_argument(const std::filesystem::path& path) {
  return shell_word((path.native().starts_with('-') ? "./" : "") + path.string());
}

std::string file_in_directory(const Installation& made, const std::string& name) {
  return as_argument(std::filesystem::path(made.options.directory) / name);
}

std::string holdfast_command(const Installation& made, std::string_view arguments) {
  return fmt::format("{} {} -c {}", shell_word(made.program), arguments, file_in_directory(made, kInitConfigFile));
}

std::string step(std::string_view purpose, std::string_view command) {
  return fmt::format("\n{}:\n    {}\n", purpose, command);
}

std::string created_text(const Installation& made) {
  const InitPlan& plan = made.plan;
  std::string text = fmt::format("Created {} for site {}.\n", file_in_directory(made, kInitConfigFile), plan.site);
  text += fmt::format("Created {} (key id {}). Back it up: queued records cannot be read without it.\n",
                      file_in_directory(made, kInitKeyFile), made.key_id);
  if (plan.needs_token())
    text +=
        fmt::format("Created {}. Devices must send it as a bearer token.\n", file_in_directory(made, kInitTokenFile));
  const auto login = [&](const std::optional<ServerUrl>& url, const std::string& owner) {
    if (!url || url->secret.empty()) return;
    text += fmt::format("Created {} with the login for {}.\n", file_in_directory(made, url->secret_file(owner)),
                        url->address);
  };
  login(plan.from, kInitNatsSource);
  login(plan.to, plan.target_name());
  for (const MissingStream& stream : made.streams.missing) {
    if (stream.create)
      text += fmt::format("Created stream {} for {} on {}, with one replica.\n", stream.request.name,
                          fmt::join(stream.request.subjects, ", "), stream.server.address);
  }
  if (!plan.subject_prefix.empty())
    text += fmt::format("The target publishes {0} as {1}{0}.\n", made.streams.example_subject, plan.subject_prefix);
  return text;
}

std::string warnings_text(const Installation& made) {
  std::string text;
  if (!made.plan.unsafe_file_system.empty())
    text += fmt::format(
        "\nWarning: this directory is on {}, where a power cut or a reboot can lose records.\n"
        "The configuration sets allow_unsafe_fs for a trial. For real data, use ext4, xfs, btrfs or f2fs.\n",
        made.plan.unsafe_file_system);
  if (made.plan.to && made.plan.to->is_plain_http)
    text +=
        "\nWarning: http:// sends records unencrypted, so the configuration sets allow_plain_http.\n"
        "Use https:// unless the network is trusted, like a LAN or a VPN.\n";
  for (const Finding& finding : made.warnings)
    text += fmt::format("\nWarning: {}\n", finding_text(file_in_directory(made, kInitConfigFile), finding));
  return text;
}

std::string stream_step(const MissingStream& stream) {
  const StreamRequest& request = stream.request;
  const std::string subjects = fmt::format("{}", fmt::join(request.subjects, ","));
  const std::string purpose =
      stream.doubt.empty()
          ? fmt::format("{} has no stream for {}. Create one with the NATS client", stream.server.address, subjects)
          : fmt::format("Stream {} could not be checked: {}.\nIf it is missing, create it with the NATS client",
                        request.name, stream.doubt);
  return step(purpose, fmt::format("nats --server {} stream add {} --subjects {} {} --defaults",
                                   shell_word(stream.server.address), shell_word(request.name), shell_word(subjects),
                                   request.retention == "workqueue" ? "--retention work" : "--dupe-window 24h"));
}

std::string submit_command(const Installation& made) {
  std::string path = made.streams.example_subject;
  const std::optional<ListenAddress>& listen = made.plan.listen;
  if (!listen) return "echo 21.5 | " + holdfast_command(made, "send --lines " + shell_word(path));
  std::ranges::replace(path, '.', '/');
  std::string command = "curl -d 21.5 ";
  if (made.plan.needs_token())
    command += fmt::format("-H \"Authorization: Bearer $(cat {})\" ", file_in_directory(made, kInitTokenFile));
  return command + shell_word(fmt::format("http://{}/{}", listen->local_text(), path));
}

std::string arrival_step(const Installation& made) {
  const InitPlan& plan = made.plan;
  if (!plan.to) return step("Read it", "grep -r '' " + as_argument(made.options.to));
  if (!plan.delivers_to_nats()) return "";
  return step("Read it with the NATS client",
              fmt::format("nats --server {} stream get {} --last-for {}", shell_word(plan.to->address),
                          shell_word(made.streams.target_stream),
                          shell_word(plan.subject_prefix + made.streams.example_subject)));
}

}  // namespace

std::string next_steps(const Installation& made) {
  std::string text = created_text(made) + warnings_text(made);
  for (const MissingStream& stream : made.streams.missing) {
    if (!stream.create) text += stream_step(stream);
  }
  text += step("Start the service", holdfast_command(made, "run"));
  text += step("In another terminal, send a message", submit_command(made));
  text += arrival_step(made);
  return text + step(fmt::format("See the status at http://{}/ or with", made.plan.web.local_text()),
                     holdfast_command(made, "status"));
}

}  // namespace holdfast

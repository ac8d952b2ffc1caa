// `holdfast outbox send`, `list` and `cancel`.

#include <fcntl.h>
#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <cstring>
#include <memory>
#include <set>
#include <thread>

#include "appliance/cli/setup/send.h"
#include "appliance/cli/tree/gateway_config_option.h"
#include "appliance/gateway/devices/device_table.h"
#include "appliance/gateway/outbox/outbox.h"
#include "appliance/gateway/outbox/outbox_directory.h"
#include "appliance/service/config/gateway_config.h"
#include "appliance/service/status/status_text.h"
#include "appliance/service/terminal/console.h"
#include "appliance/service/terminal/terminal_text.h"
#include "forwarder/encoding/utc_time.h"
#include "forwarder/settings/quantity.h"
#include "spool/fs/posix_file.h"

namespace holdfast {
namespace {

constexpr Nanoseconds kCommandLockLimit = std::chrono::minutes(1);
constexpr Nanoseconds kOutcomePoll = std::chrono::milliseconds(100);

struct OutboxArguments {
  std::optional<std::string> id, wait;
  std::string site, subject, file, expire_after = "7d";
  std::vector<std::string> headers;
  bool replace = false;
};

// Reads one byte more than a message may have.
Result<Bytes> read_outbox_payload(const std::string& file) {
  const bool is_standard_input = file.empty() || file == "-";
  if (is_standard_input && ::isatty(STDIN_FILENO) != 0) say("holdfast: reading standard input; end it with Ctrl-D");
  const Descriptor input(is_standard_input ? ::dup(STDIN_FILENO) : ::open(file.c_str(), O_RDONLY | O_CLOEXEC));
  Bytes payload(kLargestHubPayload + 1);
  std::size_t filled = 0;
  ssize_t got = input ? 1 : -1;
  while (got > 0 && filled < payload.size()) {
    got = uninterrupted([&] { return ::read(input.get(), &payload[filled], payload.size() - filled); });
    filled += static_cast<std::size_t>(std::max<ssize_t>(got, 0));
  }
  if (got < 0)
    return Error{
        ErrorKind::invalid,
        fmt::format("cannot read {}: {}", is_standard_input ? "the input" : escape_line(file), std::strerror(errno))};
  payload.resize(filled);
  return payload;
}

Json outbox_entry_json(const QueuedMessage& message) {
  const OutboxEntry& entry = message.entry;
  const MessageResult& result = entry.result;
  const auto text_or_null = [](std::string_view text) { return text.empty() ? Json() : Json(text); };
  return Json::Fields{{"site", message.site},
                      {"id", entry.id},
                      {"key", entry.key()},
                      {"subject", entry.subject},
                      {"state", message_state_name(entry.state)},
                      {"outcome", text_or_null(message_outcome_name(result.outcome))},
                      {"reason", text_or_null(result.reason)},
                      {"http_status", result.http_status == 0 ? Json() : Json(std::uint64_t{result.http_status})},
                      {"queued_at", format_time(entry.queued_at.count())},
                      {"expires_at", format_time(entry.expires_at.count())},
                      {"ended_at", entry.is_waiting() ? Json() : Json(format_time(entry.ended_at.count()))}};
}

// Such as "failed (rejected, HTTP 422)".
std::string message_result_text(const MessageResult& result) {
  if (result.outcome == MessageOutcome::unknown) return "-";
  const std::string status = result.http_status == 0 ? "" : fmt::format(", HTTP {}", result.http_status);
  return fmt::format("{}{}", message_outcome_name(result.outcome),
                     result.reason.empty() ? "" : " (" + result.reason + status + ')');
}

std::string message_progress_text(const OutboxEntry& entry) {
  const bool has_outcome = entry.result.outcome != MessageOutcome::unknown;
  return fmt::format("{}{}", message_state_name(entry.state),
                     has_outcome ? ", with the outcome " + message_result_text(entry.result) : "");
}

// For `send`. A failure at any site goes before an unknown outcome.
Result<int> exit_code_of_send(const std::vector<QueuedMessage>& messages, bool has_waited) {
  Result<int> code = kExitGood;
  for (const QueuedMessage& message : messages) {
    const OutboxEntry& entry = message.entry;
    const auto error = [&](ErrorKind kind, const char* rest) {
      return Error{kind, fmt::format("message {} for {} is {}{}", entry.id, escape_line(message.site),
                                     message_progress_text(entry), rest)};
    };
    if (message.is_superseded)
      return error(ErrorKind::invalid, ", but a newer one of its subject follows it; send it again with another id");
    if (entry.result.is_failure() && (entry.result.reason == "no_answer" || entry.result.reason == "response_cut" ||
                                      entry.result.reason == "server_error"))
      return error(ErrorKind::invalid, "; the application may have acted, so check that before you send it again");
    const bool may_have_arrived = has_waited && entry.state == MessageState::unconfirmed;
    if (entry.is_undelivered() && !may_have_arrived)
      return error(ErrorKind::invalid, "; to try again, send it with another id");
    if (!has_waited || entry.result.is_final() || !code) continue;
    code = error(ErrorKind::unavailable, entry.state == MessageState::received && !entry.waits_on_device()
                                             ? ", but no outcome is reported; upgrade the device and the gateway"
                                             : ", so its result is not yet known; see `holdfast outbox list`");
  }
  return code;
}

std::string message_sites_text(const std::vector<QueuedMessage>& messages, bool is_new) {
  const auto count = static_cast<std::uint64_t>(std::ranges::count(messages, is_new, &QueuedMessage::is_new));
  if (count != 1) return count == 0 ? "" : counted(count, "site");
  return std::ranges::find(messages, is_new, &QueuedMessage::is_new)->site;
}

class OutboxCommand {
 public:
  OutboxCommand(const GatewayConfig& config, const OutboxArguments& arguments, bool json)
      : config_(config), arguments_(arguments), json_(json) {}

  Result<int> send() {
    const auto sites = enrolled_sites();
    if (!sites) return sites.error();
    if (sites->empty()) return unknown_site();
    const auto wait = parse_duration(arguments_.wait.value_or("0s"));
    if (!wait) return Error{ErrorKind::invalid, "--wait " + duration_problem(arguments_.wait.value_or(""))};
    auto message = new_message();
    if (!message) return message.error();
    HOLDFAST_TRY(create_outbox_directory(config_.state_dir));
    HOLDFAST_TRY(open());
    if (!outbox_) return Error{ErrorKind::io, "the outbox was removed; run the command again"};
    auto queued = outbox_->send(*sites, *std::move(message));
    if (!queued && queued.error().kind == ErrorKind::io)
      return within("the message may be queued for some sites, so see `holdfast outbox list` first", queued.error());
    if (!queued) return within("nothing was queued", queued.error());
    std::uint64_t replaced = 0;
    for (const QueuedMessage& one : *queued) replaced += one.replaced;
    if (replaced > 0) (void)outbox_->tidy();
    const auto added = std::ranges::find_if(*queued, &QueuedMessage::is_new);
    std::string text;
    if (added != queued->end())
      text = fmt::format("Queued message {} for {}. It expires at {}.\n", added->entry.id,
                         message_sites_text(*queued, true), wall_text(added->entry.expires_at.count()));
    if (replaced > 0) text += fmt::format("It replaces {}.\n", counted(replaced, "message"));
    if (const auto known = std::ranges::find(*queued, false, &QueuedMessage::is_new); known != queued->end())
      text += fmt::format("Message {} is already listed for {}, and was not queued again. For {} it is {}.\n",
                          known->entry.id, message_sites_text(*queued, false), known->site,
                          message_state_name(known->entry.state));
    if (!json_) put(escape_text(text));
    if (arguments_.wait) await_outcomes(*queued, *wait);
    Result<int> code = exit_code_of_send(*queued, arguments_.wait.has_value());
    print(*queued, arguments_.wait && code ? "It was delivered.\n" : "",
          {{"id", queued->front().entry.id}, {"replaced", replaced}});
    return code;
  }

  Result<int> list() {
    const auto sites = listed_sites();
    if (!sites) return sites.error();
    std::vector<QueuedMessage> all;
    std::uint64_t damaged = 0;
    for (const std::string& site : *sites) {
      auto messages = outbox_ ? outbox_->read(site) : SiteMessages();
      if (!messages) return messages.error();
      for (OutboxEntry& entry : messages->entries) all.push_back({site, std::move(entry)});
      damaged += messages->damaged;
      if (messages->damaged > 0)
        say(fmt::format("holdfast: warning: files of site {} are damaged, which affects about {}; check the disk",
                        escape_line(site), counted(messages->damaged, "message")));
    }
    std::ranges::stable_sort(all, {}, [](const QueuedMessage& message) { return message.entry.queued_at; });
    std::vector<TableLine> lines{{"site", "id", "subject", "state", "queued", "expires", "outcome"}};
    for (const QueuedMessage& message : json_ ? std::span<QueuedMessage>() : all) {
      const OutboxEntry& entry = message.entry;
      lines.push_back({message.site, entry.id, entry.subject, std::string(message_state_name(entry.state)),
                       wall_text(entry.queued_at.count()), wall_text(entry.expires_at.count()),
                       message_result_text(entry.result)});
    }
    print(all, all.empty() ? "No messages.\n" : aligned_table(lines), {{"damaged", damaged}});
    return kExitGood;
  }

  Result<int> cancel() {
    const auto sites = listed_sites();
    if (!sites) return sites.error();
    HOLDFAST_TRY(check_may_change_outbox(config_.state_dir));
    const std::string id = arguments_.id.value_or("");
    const auto found = outbox_ ? outbox_->cancel(*sites, id) : std::vector<QueuedMessage>();
    if (!found) return found.error();
    if (found->empty())
      return Error{ErrorKind::invalid,
                   fmt::format("message \"{}\" not found; see `holdfast outbox list`", escape_line(id))};
    if (outbox_) (void)outbox_->tidy();
    const std::string cancelled = message_sites_text(*found, true);
    print(*found, cancelled.empty() ? "" : fmt::format("Cancelled message {} for {}.\n", id, cancelled), {});
    const auto has_left = [](const auto& one) { return one.is_new && one.entry.state == MessageState::unconfirmed; };
    if (std::ranges::any_of(*found, has_left))
      return Error{ErrorKind::invalid,
                   "the message is not sent again, but it had left the hub, so a device may still deliver it; see "
                   "`holdfast outbox list`"};
    const auto other = std::ranges::find(*found, false, &QueuedMessage::is_new);
    if (other == found->end()) return kExitGood;
    return Error{
        ErrorKind::invalid,
        fmt::format("cannot cancel message {} for {}, because it no longer waits at the hub. For {} it is {}", id,
                    message_sites_text(*found, false), other->site, message_state_name(other->entry.state))};
  }

 private:
  Result<void> open() {
    HOLDFAST_TRY(owner_.emplace(config_.state_dir).result());
    auto files = open_outbox_directory(config_.state_dir);
    if (!files)
      return Error{ErrorKind::io, files.error().text + "; run the command as the gateway's user or with sudo"};
    files_ = *std::move(files);
    if (files_) outbox_.emplace(*files_, system_clock(), kCommandLockLimit);
    return {};
  }

  // It takes no lock. A file that cannot be read leaves the outcome unknown.
  void await_outcomes(std::vector<QueuedMessage>& messages, Nanoseconds limit) const {
    const auto is_open = [](const QueuedMessage& one) { return one.entry.is_waiting() || one.entry.waits_on_device(); };
    const Nanoseconds began = system_clock().monotonic();
    for (Nanoseconds pause = kOutcomePoll; outbox_ && std::ranges::any_of(messages, is_open);) {
      const Nanoseconds left = limit - (system_clock().monotonic() - began);
      if (left <= Nanoseconds(0)) return;
      std::this_thread::sleep_for(std::min(pause, left));
      const Nanoseconds read_at = system_clock().monotonic();
      for (QueuedMessage& message : messages) {
        auto listed = is_open(message) ? outbox_->read(message.site) : SiteMessages();
        if (const OutboxEntry* entry = listed ? listed->find(message.entry.id) : nullptr) message.entry = *entry;
      }
      pause = std::max(kOutcomePoll, 10 * (system_clock().monotonic() - read_at));  // there may be many sites
    }
  }

  Error unknown_site() const {
    return {ErrorKind::invalid, fmt::format("no enrolled site matches \"{}\"; `holdfast gateway list` shows the sites",
                                            escape_line(arguments_.site))};
  }

  Result<std::vector<std::string>> enrolled_sites() const {
    const auto table = DeviceTable::read(config_.devices);
    if (!table) return table.error();
    std::set<std::string> sites;
    for (const EnrolledDevice& device : table->devices()) {
      if (site_matches(arguments_.site, device.site)) sites.insert(device.site);
    }
    return std::vector(sites.begin(), sites.end());
  }

  // Opens the outbox. A site that is no longer enrolled is listed with all others, and under its own name.
  Result<std::vector<std::string>> listed_sites() {
    auto sites = arguments_.site.empty() ? std::vector<std::string>() : enrolled_sites();
    HOLDFAST_TRY(open());
    if (!sites || !sites->empty()) return sites;
    if (outbox_) sites = outbox_->sites();
    if (!sites || arguments_.site.empty()) return sites;
    if (std::ranges::count(*sites, arguments_.site) == 0) return unknown_site();
    return std::vector{arguments_.site};
  }

  Result<NewMessage> new_message() const {
    const auto expire_after = parse_duration(arguments_.expire_after);
    if (!expire_after) return Error{ErrorKind::invalid, "--expire-after " + duration_problem(arguments_.expire_after)};
    // An unset shell variable must not turn a repeat into a new message.
    if (arguments_.id == "") return Error{ErrorKind::invalid, "--id is empty; give an id, or leave the option out"};
    NewMessage message{arguments_.id.value_or(""), arguments_.subject, {}, {}, *expire_after, arguments_.replace};
    for (const std::string& text : arguments_.headers) {
      auto header = parse_header_option(text);
      if (!header) return header.error();
      message.headers.push_back(*std::move(header));
    }
    auto payload = read_outbox_payload(arguments_.file);
    if (!payload) return payload.error();
    message.payload = *std::move(payload);
    return message;
  }

  void print(const std::vector<QueuedMessage>& messages, const std::string& text, Json::Fields fields) const {
    if (!json_) return put(escape_text(text));
    fields.emplace_back("messages", json_list(messages, outbox_entry_json));
    put(escape_json(pretty_json_text(Json(std::move(fields)))) + '\n');
  }

  const GatewayConfig& config_;
  const OutboxArguments& arguments_;
  const bool json_;
  std::optional<OutboxOwnerScope> owner_;
  std::unique_ptr<FileSystem> files_;
  std::optional<Outbox> outbox_;  // empty if nothing has ever been sent
};

using OutboxAction = Result<int> (OutboxCommand::*)();

int run_outbox_command(const CommonOptions& options, const OutboxArguments& arguments, OutboxAction action) {
  if (!guard_secrets()) return kExitTemporary;
  const LoadedGatewayConfig loaded = load_gateway_config(options.config);
  tell_errors(options.config, common_part(loaded));
  if (!loaded.ok()) return kExitUsage;
  const Result<int> code = (OutboxCommand(loaded.config, arguments, options.json).*action)();
  if (code) return *code;
  return fail(code.error(), code.error().kind == ErrorKind::unavailable ? kExitTemporary : kExitFailed);
}

}  // namespace

void add_outbox_commands(CommandTree& tree) {
  const auto arguments = std::make_shared<OutboxArguments>();
  CLI::App& outbox = tree.add_group("outbox", "Send messages from a hub to its devices");
  const auto add_command = [&](OutboxAction action, const char* name, const char* what, const char* examples) {
    CLI::App* command = tree.add_configured(outbox, name, what, examples);
    default_to_gateway_config(*command);
    tree.add_json(command);
    tree.on_run(command,
                [&tree, arguments, action] { return run_outbox_command(gateway_options(tree), *arguments, action); });
    return command;
  };
  constexpr const char* kSiteHelp = "The device's site; * stands for any text";
  const auto set_id = [&value = arguments->id](const std::string& id) { value = id; };

  CLI::App* send = add_command(&OutboxCommand::send, "send", "Queue a message for devices",
                               "  echo 600 | holdfast outbox send pump-7 cmd.interval --replace\n"
                               "  holdfast outbox send 'truck-*' config.app app.json --id app-12\n\n"
                               "Exit codes: 0 queued, 1 refused, 2 usage or configuration error,\n"
                               "75 the outbox is locked. With --wait: 0 delivered, 1 failed, 75 not yet known.");
  send->add_option("site", arguments->site, kSiteHelp)->required();
  send->add_option("subject", arguments->subject, "The subject, which selects the device's route")->required();
  send->add_option("file", arguments->file, "The payload (default: standard input)")->type_name("FILE");
  send->add_option_function<std::string>("--id", set_id, "Makes a repeated command harmless (default: random)")
      ->type_name("ID");
  send->add_option("--expire-after", arguments->expire_after, "Never deliver it later")
      ->type_name("TIME")
      ->capture_default_str();
  send->add_flag("--replace", arguments->replace, "Cancel this subject's messages that wait at the hub");
  const auto set_wait = [&wait = arguments->wait](const std::string& time) { wait = time; };
  send->add_option_function<std::string>("--wait", set_wait, "Wait so long for the device's target to take it")
      ->type_name("TIME");
  send->add_option("-H,--header", arguments->headers, "Add a header, like 'Name: value'; can be repeated")
      ->type_name("HEADER")
      ->allow_extra_args(false);

  add_command(&OutboxCommand::list, "list", "List messages and what has become of them",
              "  holdfast outbox list\n  holdfast outbox list pump-7 --json")
      ->add_option("site", arguments->site, kSiteHelp);

  CLI::App* cancel = add_command(&OutboxCommand::cancel, "cancel", "Cancel a message that waits at the hub",
                                 "  holdfast outbox cancel pump-7 app-12\n\n"
                                 "The exit code is 1 unless the message was still queued.");
  cancel->add_option("site", arguments->site, kSiteHelp)->required();
  cancel->add_option_function<std::string>("id", set_id, "From `holdfast outbox list`")->required();
}

}  // namespace holdfast

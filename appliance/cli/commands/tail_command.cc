// `holdfast tail`: polls the service for new messages, and prints them (appliance/service/tail/RULES.md).

#include <fmt/format.h>
#include <poll.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <cstring>

#include "appliance/cli/client/session.h"
#include "appliance/cli/commands/preview_command.h"
#include "appliance/cli/setup/preview.h"
#include "appliance/cli/tree/command_tree.h"
#include "appliance/service/control/commands.h"
#include "appliance/service/status/status_text.h"
#include "appliance/service/terminal/console.h"
#include "appliance/service/terminal/terminal_text.h"
#include "crypto/text.h"
#include "forwarder/clients/mqtt/typed_pattern.h"

namespace holdfast {
namespace {

constexpr int kTailPauseMs = 100;  // too short to notice
constexpr Nanoseconds kTailResponseLimit = std::chrono::seconds(10), kTailCloseLimit = std::chrono::seconds(1);
constexpr int kTailAttempts = 3;
constexpr int kTailStartPauses = 50;  // for a service that was started a moment ago

struct TailArguments {
  std::vector<std::string> subjects;
  std::string target;
};

// Set by a signal, or when nobody reads the output any more.
volatile std::sig_atomic_t tail_has_ended = 0;

void end_tail_at_signals() {
  (void)std::signal(SIGPIPE, SIG_IGN);
  struct sigaction action{};
  action.sa_handler = [](int /*signal*/) { tail_has_ended = 1; };
  action.sa_flags = static_cast<int>(SA_RESETHAND);  // a second signal does not wait for a service that hangs
  for (const int number : {SIGINT, SIGTERM}) (void)::sigaction(number, &action, nullptr);
}

// Unlike stdio, it stops waiting for a full pipe at a signal.
Result<void> write_tail_output(std::string_view text) {
  while (!text.empty() && tail_has_ended == 0) {
    if (const ssize_t written = ::write(STDOUT_FILENO, text.data(), text.size()); written >= 0) {
      text.remove_prefix(static_cast<std::size_t>(written));
    } else if (errno == EPIPE) {
      tail_has_ended = 1;
    } else if (errno != EINTR) {
      return Error{ErrorKind::out_of_reach, std::string("cannot write to standard output: ") + std::strerror(errno)};
    }
  }
  return {};
}

class TailClient {
 public:
  // `target` is empty without --target.
  TailClient(std::string socket, Json request, std::string file, std::string target)
      : socket_(std::move(socket)), request_(std::move(request)), file_(std::move(file)), target_(std::move(target)) {}

  Result<void> prepare_preview(std::optional<CommandConfig> loaded) {
    if (target_.empty()) return {};
    if (!loaded || loaded->has_errors) return Error{ErrorKind::invalid, "--target needs a valid file"};
    if (find_target(loaded->config, target_) == nullptr)
      return Error{ErrorKind::invalid, fmt::format("target \"{}\" not found in {}", target_, file_)};
    preview_ = nullptr;
    config_ = std::move(loaded->config);
    preview_ = record_preview(config_, target_);
    return {};
  }

  Result<void> begin() {
    for (int pause = 0; pause < kTailStartPauses && tail_has_ended == 0; ++pause) {
      const auto connected = ControlClient::connect(socket_);
      if (connected || connected.error().kind != ErrorKind::not_found) break;
      (void)::poll(nullptr, 0, kTailPauseMs);
    }
    const auto answer = ask(request_);
    if (!answer) return answer.error();
    if (reader_ == 0) configuration_ = (*answer)["configuration"].count();
    reader_ = (*answer)["reader"].count();
    counted_ = 0;
    return {};
  }

  Result<void> follow() {
    Result<void> printed;
    while (printed && tail_has_ended == 0) {
      // After `| head -1`, the next message may be hours away.
      if (pollfd output{STDOUT_FILENO, 0, 0}; ::poll(&output, 1, kTailPauseMs) != 0) break;
      const auto page = ask(Json::Fields{{"reader", reader_}});
      if (page) {
        printed = print(*page);
        continue;
      }
      if (page.error().kind != ErrorKind::not_found) return page.error();
      HOLDFAST_TRY(begin());
      say("holdfast: messages may have been missed, because " + page.error().text);
    }
    (void)ask(Json::Fields{{"reader", reader_}, {"close", true}}, kTailCloseLimit);
    return printed;
  }

 private:
  // The service closes the connection of a reader that has been stopped for some seconds.
  Result<Json> ask(const Json& arguments, Nanoseconds limit = kTailResponseLimit) {
    for (int attempt = 1;; ++attempt) {
      if (!client_) {
        auto connected = ControlClient::connect(socket_);
        if (!connected && connected.error().kind != ErrorKind::not_found) return connected.error();
        if (!connected)
          return Error{ErrorKind::unavailable,
                       reader_ != 0 ? "the service has stopped" : "the service is not running; start it first"};
        client_ = std::move(*connected);
      }
      auto answer = client_->ask("tail", arguments, limit);
      if (answer || answer.error().kind != ErrorKind::unavailable || attempt == kTailAttempts) return answer;
      client_.reset();
    }
  }

  Result<void> print(const Json& page) {
    const std::uint64_t configuration = page["configuration"].count();
    if (std::exchange(configuration_, configuration) != configuration && !target_.empty())
      HOLDFAST_TRY(prepare_preview(config_for_command(file_)));  // (T5)
    const Json::List &lines = page["lines"].list(), &records = page["records"].list();
    std::string text;
    for (std::size_t i = 0; i < lines.size(); ++i) {
      text += i < records.size() ? with_preview(lines[i].text(), records[i]) : lines[i].text() + '\n';
    }
    HOLDFAST_TRY(write_tail_output(text));
    const std::uint64_t matched = page["matched"].count();
    const std::uint64_t missed = matched - std::exchange(counted_, matched) - lines.size();  // (T2)
    if (missed > 0 && tail_has_ended == 0)
      say(fmt::format("holdfast: missed {} that arrived faster than this command could print",
                      counted(missed, "message")));
    return {};
  }

  std::string with_preview(const std::string& line, const Json& stored) const {
    auto body = decode_body(from_base64(stored["body_base64"].text()).value_or(Bytes()));
    if (!body) return line + '\n';
    DueRecord record;
    record.sequence = stored["sequence"].count();
    record.accepted_wall_ns = static_cast<std::int64_t>(stored["accepted_ns"].count());
    record.clock_trusted = stored["clock"].flag();
    record.key = std::move(body->key);
    record.envelope = std::move(body->envelope);
    const Json preview = preview_(std::move(record));
    if (!request_["json"].flag()) return line + '\n' + record_preview_text(preview);
    Json json = parse_json(line).value_or(Json());
    json.set("preview", preview);
    return escape_json(json_text(json)) + '\n';
  }

  const std::string socket_;
  const Json request_;
  const std::string file_, target_;
  Config config_;  // `preview_` refers to it
  RecordPreview preview_;
  std::unique_ptr<ControlClient> client_;
  std::uint64_t reader_ = 0, configuration_ = 0;
  std::uint64_t counted_ = 0;  // as printed or missed
};

int run_tail(const CommonOptions& options, const TailArguments& typed) {
  std::vector<std::string> patterns;
  for (const std::string& text : typed.subjects) {
    const std::vector<std::string> more = patterns_of_typed(text);
    if (more.empty())
      return fail(
          {ErrorKind::invalid, fmt::format("\"{}\" is invalid; patterns {}", escape_line(text), kTypedPatternRule)},
          kExitUsage);
    patterns.insert(patterns.end(), more.begin(), more.end());
  }
  if (!guard_secrets()) return kExitTemporary;
  const auto loaded = config_for_command(options.config);
  if (!loaded) return kExitUsage;
  const bool previews = !typed.target.empty();
  const Json request = Json::Fields{{"subjects", json_list(patterns)}, {"json", options.json}, {"records", previews}};
  TailClient client(loaded->config.control.socket, request, options.config, typed.target);
  end_tail_at_signals();
  Result<void> done = client.prepare_preview(loaded);
  if (done) done = client.begin();
  if (done) {
    say(fmt::format("holdfast: waiting for new messages on {}{}",
                    patterns.empty() ? "every subject" : escape_line(joined_texts(request["subjects"])),
                    ::tcgetpgrp(STDERR_FILENO) == ::getpgrp() ? "; press Ctrl-C to stop" : ""));
    done = client.follow();
  }
  return done || tail_has_ended != 0 ? kExitGood : fail(done.error(), exit_code(done.error()));
}

}  // namespace

void add_tail_command(CommandTree& tree) {
  const auto typed = std::make_shared<TailArguments>();
  CLI::App* tail = tree.add_configured(tree.root(), "tail", "Print messages as they arrive (root or service user)",
                                       "  holdfast tail\n  holdfast tail 'tele/+/SENSOR' 'pump.>'\n"
                                       "  holdfast tail --target db\n  holdfast tail --json | jq .payload_text");
  tail->add_option("subject", typed->subjects, "Subject patterns or MQTT filters (default: all)")->type_name("SUBJECT");
  tail->add_option("--target", typed->target, "Also show what this target gets, as `preview` does")
      ->type_name(kTargetType);
  tree.add_json(tail);
  tree.on_run(tail, [&tree, typed] { return run_tail(tree.common(), *typed); });
}

}  // namespace holdfast

// `holdfast preview`, and its report as text.

#include "appliance/cli/commands/preview_command.h"

#include <fmt/format.h>
#include <unistd.h>

#include <memory>
#include <set>

#include "appliance/cli/commands/setup_commands.h"
#include "appliance/cli/setup/preview.h"
#include "appliance/cli/tree/command_tree.h"
#include "appliance/service/config/any_config.h"
#include "appliance/service/terminal/console.h"
#include "appliance/service/terminal/terminal_text.h"

namespace holdfast {
namespace {

struct PreviewArguments {
  SendOptions input;
  int limit = 10;
};

class PreviewText {
 public:
  explicit PreviewText(const Json& report) {
    if (!report["csv"].is_null()) add_csv(report["csv"]);
    if (!report["csv_lines"]["first"].list().empty()) add_csv_lines(report["csv_lines"]);
    for (const Json& message : report["messages"].list()) add_message(message);
    if (!report["first_problem"].is_null()) add_message(report["first_problem"]);
    for (const std::string& note : notes_) add(note);
    if (!report["blocked"].is_null()) add("The input would be blocked or refused: " + report["blocked"].text());
    const std::uint64_t total = report["total"].count();
    if (total == 0 && !report["blocked"].is_null()) return;
    add(fmt::format("{} message{}, of which {} would be quarantined or blocked. Nothing was stored or sent.", total,
                    total == 1 ? "" : "s", report["problems"].count()));
    if (total > report["messages"].list().size()) add("To see more messages, raise --limit.");
  }

  const std::string& text() const { return text_; }

  static std::string of_record(const Json& preview) {
    PreviewText lines;
    if (!preview["time"].is_null()) lines.add("  time     " + preview["time"].text());
    for (const Json& target : preview["targets"].list()) lines.add_target(target);
    if (preview["targets"].list().empty())
      lines.add(preview["reason"].is_null()
                    ? "  not routed to this target"
                    : "  not sent, because of " + preview["reason"].text() + detail_in(preview));
    return lines.text_;
  }

 private:
  PreviewText() = default;

  static std::string shortened(const std::string& text) {
    constexpr std::size_t kShownBytes = 2000;
    return text.size() <= kShownBytes ? text
                                      : fmt::format("{}... ({} bytes)", text.substr(0, kShownBytes), text.size());
  }
  static std::string content(const Json& text) { return text.is_null() ? "(binary)" : shortened(text.text()); }
  static std::string detail_in(const Json& of) { return of["detail"].text().empty() ? "" : ": " + of["detail"].text(); }

  void add(const std::string& line) { text_.append(escape_line(line)).append("\n"); }

  void add_csv(const Json& csv) {
    add("CSV settings");
    for (const auto& [name, value] : csv.fields()) add(fmt::format("  {} = {}", name, json_text(value)));
    add("");
  }

  void add_csv_lines(const Json& lines) {
    add(fmt::format("Lines that are not rows ({} skipped)", lines["skipped"].count()));
    for (const Json& line : lines["first"].list())
      add(fmt::format("  line {}, {}: {}", line["line"].count(), line["type"].text(), line["text"].text()));
    add("");
  }

  void add_message(const Json& message) {
    add(fmt::format("Message {}{}", message["number"].count(),
                    message["line"].is_null() ? "" : fmt::format(", line {}", message["line"].count())));
    add("  subject  " + message["subject"].text());
    add("  key      " + message["key"].text());
    if (!message["time"].is_null()) add("  time     " + message["time"].text());
    add("  payload  " + content(message["payload_text"]));
    if (!message["route"].is_null()) add(fmt::format("  route    {}", message["route"].count()));
    if (message["ignored"].flag()) add("  ignored by its route");
    if (message["duplicate"].flag()) add("  skipped as a duplicate of an earlier message");
    for (const Json& target : message["targets"].list()) add_target(target);
    if (!message["reason"].is_null()) add("  quarantined as " + message["reason"].text() + detail_in(message));
    add("");
  }

  void add_target(const Json& target) {
    const std::string& name = target["name"].text();
    add("  target   " + name + (target["table"].is_null() ? "" : ", table " + target["table"].text()));
    if (!target["reason"].is_null()) add("    rejects it" + detail_in(target));
    if (!target["blocked"].is_null()) add("    blocked by " + target["blocked"].text() + detail_in(target));
    for (const char* field : {"object", "destination"}) {
      if (!target[field].is_null()) add(fmt::format("    {} {}", field, target[field].text()));
    }
    if (target["rows"].is_list()) add_rows(target["rows"].list(), target["why_null"].list());
    if (const Json& request = target["request"]; !request.is_null()) {
      add(fmt::format("    {} {}", request["method"].text(), request["url"].text()));
      for (const auto& [header, value] : request["headers"].fields()) add("    " + header + ": " + value.text());
      add("    " + content(request["body"]));
    }
    if (!target["note"].is_null()) notes_.insert(fmt::format("Target {}: {}.", name, target["note"].text()));
  }

  void add_rows(const Json::List& rows, const Json::List& why_null) {
    if (rows.empty()) add("    no rows");
    for (std::size_t i = 0; i < rows.size(); ++i) {
      add(fmt::format("    row {}", i + 1));
      for (const auto& [column, value] : rows[i].fields())
        add(fmt::format("      {} = {}", column,
                        value.is_null() ? "NULL (" + why_null[i][column].text() + ')' : shortened(value.text())));
    }
  }

  std::string text_;
  std::set<std::string> notes_;
};

int run_preview(const CommonOptions& common, const PreviewArguments& arguments) {
  if (!guard_secrets()) return kExitTemporary;
  const AnyConfig loaded = ConfigFile(common.config).load();
  if (!tell_findings(common.config, loaded)) return kExitUsage;
  if (arguments.input.file.empty() && ::isatty(STDIN_FILENO) != 0)
    say("holdfast: reading standard input; end it with Ctrl-D");
  const auto report = preview_messages(loaded.config, arguments.input, static_cast<std::uint64_t>(arguments.limit),
                                       [](const std::string& text) { say("holdfast: warning: " + text); });
  if (!report) return fail(report.error(), kExitUsage);
  put(common.json ? escape_json(pretty_json_text(*report)) + '\n' : PreviewText(*report).text());
  return (*report)["problems"].count() == 0 && (*report)["blocked"].is_null() ? kExitGood : kExitFailed;
}

}  // namespace

std::string record_preview_text(const Json& preview) {
  return PreviewText::of_record(preview);
}

void add_preview_command(CommandTree& tree) {
  constexpr int kMaxLimit = 1'000'000;  // the report is built in memory
  const auto arguments = std::make_shared<PreviewArguments>();
  CLI::App* preview =
      tree.add_configured(tree.root(), "preview", "Show what the targets would get, without sending",
                          "  holdfast preview files.gauge level.csv\n"
                          "  holdfast preview pump.7 readings.ndjson --lines --limit 3 --json\n\n"
                          "Exit codes: 0 no problem found, 1 something would be quarantined or blocked,\n"
                          "2 usage or configuration error.");
  add_message_options(*preview, arguments->input);
  preview->add_option("--limit", arguments->limit, "Messages to show; all are checked (default: 10)")
      ->check(CLI::Range(0, kMaxLimit).description(""));
  tree.add_json(preview);
  tree.on_run(preview, [&tree, arguments] { return run_preview(tree.common(), *arguments); });
}

}  // namespace holdfast

#include "appliance/cli/client/record_output.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>

#include "appliance/cli/client/report.h"
#include "appliance/cli/client/session.h"
#include "appliance/service/control/commands.h"
#include "appliance/service/control/disk_guard.h"
#include "appliance/service/control/record_filter.h"
#include "appliance/service/terminal/console.h"
#include "appliance/service/terminal/data_output.h"
#include "appliance/service/terminal/progress_bar.h"
#include "appliance/service/terminal/terminal_text.h"
#include "crypto/text.h"

namespace holdfast {
namespace {

// Fits in the margin above min_free_bytes, so one record of this size can be shown however full the disk is.
constexpr std::size_t kSmallOutputBytes = std::size_t{64} << 10;

struct ExportCounts {
  std::uint64_t written = 0;
  std::uint64_t unreadable = 0;
  std::uint64_t lost = 0;
};

// In JSON a record takes at least as much as in the spool. A filtered export has no such lower bound.
std::uint64_t least_export_bytes(const std::string& command, const Json& arguments, const Json& status) {
  const auto is_all = [](const Json& word) { return word.text() == "all"; };
  const bool whole_backlog =
      find_command(command).area == SpoolArea::custody && std::ranges::all_of(arguments["filter"].list(), is_all);
  return whole_backlog && !arguments["kept"].flag() ? status["backlog"]["bytes"].count() : 0;
}

Result<void> export_pages(Respondent& respondent, const std::string& command, Json arguments, DataOutput& output,
                          ExportCounts& counts) {
  auto status = respondent.ask("status", Json());
  if (!status) return status.error();
  const DiskGuard guard(output.descriptor(), *status);
  HOLDFAST_TRY(guard.check(least_export_bytes(command, arguments, *status), *status));
  const bool has_bar = !output.is_terminal() && !arguments["kept"].flag();
  ProgressBar bar(find_command(command).progress, has_bar ? records_to_examine(respondent, command) : 0);
  std::uint64_t examined = 0;
  do {
    const auto page = respondent.ask(command, arguments);
    if (!page) return page.error();
    std::string lines;
    for (const Json& record : (*page)["records"].list()) lines.append(escape_json(json_text(record))).push_back('\n');
    if (guard.applies()) status = respondent.ask("status", Json());
    if (!status) return status.error();
    HOLDFAST_TRY(guard.check(lines.size(), *status));
    HOLDFAST_TRY(output.write(lines));
    counts.written += (*page)["records"].list().size();
    for (const Json& bad : (*page)["bad"].list()) {
      bar.erase();
      say(fmt::format("holdfast: cannot export record {}: {}", bad["id"].text(), bad["reason"].text()));
      ++counts.unreadable;
    }
    examined += (*page)["examined"].count();
    bar.update(examined);
    arguments.set("after", (*page)["next"]);
    arguments.set("through", (*page)["through"]);
  } while (arguments["after"].count() != 0);
  counts.lost = (*status)["accounting"]["lost"].count();
  return {};
}

bool names_one_record(const Json& filter) {
  return std::ranges::any_of(filter.list(), [](const Json& word) {
    const std::string condition = as_condition(word.text());
    return condition.starts_with("id=") || condition.starts_with("sequence=");
  });
}

}  // namespace

int run_export(const CommonOptions& options, const std::string& command, const Json& arguments,
               const std::string& file) {
  return with_respondent(options, [&](Respondent& respondent, const Config& /*config*/) {
    // Before the first question, with which root becomes the owner of the spool.
    DataOutput output;
    if (const auto opened = output.open(file); !opened) return fail(opened.error(), exit_code(opened.error()));
    ExportCounts counts;
    auto done = export_pages(respondent, command, arguments, output, counts);
    if (done && counts.written + counts.unreadable == 0 && names_one_record(arguments["filter"]))
      done = Error{ErrorKind::not_found, "no record matches the filter"};
    if (done) done = output.finish();
    if (!done) {
      if (output.reader_left()) return kExitFailed;
      Error error = done.error();
      error.text += output.discard() ? "; nothing was exported" : "; the export is incomplete";
      return fail(error, exit_code(error));
    }
    say(fmt::format("{} exported to {}", records_text(counts.written), output.name()));
    if (counts.lost > 0)
      say(fmt::format("holdfast: warning: the spool counts {} as lost; see `holdfast status`",
                      records_text(counts.lost)));
    if (counts.unreadable == 0) return kExitGood;
    say(records_text(counts.unreadable) + " could not be read; check the disk and run `holdfast audit`");
    return kExitFailed;
  });
}

int show_raw(const CommonOptions& options, const std::string& command, const Json& arguments) {
  return with_respondent(options, [&](Respondent& respondent, const Config& /*config*/) {
    Json compact = arguments;
    compact.set("compact", true);
    const auto record = respondent.ask(command, compact);
    if (!record) return fail(record.error(), exit_code(record.error()));
    if ((*record)["unreadable"].flag())
      return fail({ErrorKind::corrupt, "the record cannot be decrypted"}, kExitFailed);
    const std::optional<Bytes> decoded = from_base64((*record)["payload_base64"].text());
    const Json& text = (*record)["payload_text"];
    const std::string_view payload = text.is_null() && decoded ? as_text(*decoded) : std::string_view(text.text());
    if (payload.size() != (*record)["payload_bytes"].count())
      return fail({ErrorKind::unavailable, "invalid response from the service"}, kExitTemporary);
    if (!(*record)["payload_omitted_bytes"].is_null())
      say("holdfast: the source delivered only this message's headers");
    DataOutput output;
    if (output.is_terminal() && escape_text(payload) != payload) {
      return fail(
          {ErrorKind::invalid,
           "the payload is not plain text and could disturb the terminal; redirect the output to a file or a pipe"},
          kExitUsage);
    }
    auto written = check_standard_output(respondent, payload.size());
    if (written) written = output.write(payload);
    if (written) written = output.finish();
    if (written) return kExitGood;
    output.discard();
    return output.reader_left() ? kExitFailed : fail(written.error(), kExitFailed);
  });
}

Result<void> check_standard_output(Respondent& respondent, std::size_t bytes) {
  if (bytes <= kSmallOutputBytes) return {};
  const auto status = respondent.ask("status", Json());
  if (!status) return status.error();
  return DiskGuard(STDOUT_FILENO, *status).check(bytes, *status);
}

}  // namespace holdfast

#include "appliance/cli/record_output.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <cstring>
#include <filesystem>

#include "appliance/cli/console.h"
#include "appliance/cli/progress_bar.h"
#include "appliance/cli/report.h"
#include "appliance/cli/session.h"
#include "appliance/cli/terminal_text.h"
#include "appliance/control/record_filter.h"
#include "crypto/text.h"
#include "spool/fs/posix_file.h"

namespace holdfast {
namespace {

// Standard output or a file.
class DataOutput {
 public:
  static Result<DataOutput> open(const std::string& file) {
    // A closed pipe must end the command in order, because it may have the spool open.
    (void)std::signal(SIGPIPE, SIG_IGN);
    DataOutput output;
    if (file.empty() || file == "-") return output;
    output.name_ = file;
    output.file_ = Descriptor(::open(file.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC | O_NOCTTY, 0600));
    struct stat facts {};
    if (!output.file_ || ::fstat(output.file_.get(), &facts) != 0)
      return Error{ErrorKind::invalid, fmt::format("cannot create {}: {}", file, std::strerror(errno))};
    if (S_ISBLK(facts.st_mode) || (S_ISREG(facts.st_mode) && facts.st_size > 0))
      return Error{ErrorKind::exists, file + " already exists; remove it or choose another name"};
    output.needs_sync_ = S_ISREG(facts.st_mode);
    const std::filesystem::path parent = std::filesystem::path(file).parent_path();
    output.directory_ = Descriptor(::open(parent.empty() ? "." : parent.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    return output;
  }

  const std::string& name() const { return name_; }
  bool is_terminal() const { return ::isatty(descriptor()) != 0; }
  // As after `| head`, which is not worth a message.
  bool reader_left() const { return reader_left_; }

  Result<void> write(std::string_view data) {
    while (!data.empty()) {
      const ssize_t written = uninterrupted([&] { return ::write(descriptor(), data.data(), data.size()); });
      if (written < 0) return write_error();
      data.remove_prefix(static_cast<std::size_t>(written));
    }
    return {};
  }

  // The operator may delete the records next.
  Result<void> sync() {
    if (!needs_sync_) return {};
    if (::fsync(file_.get()) != 0) return write_error();
    if (directory_ && ::fsync(directory_.get()) != 0 && errno != EINVAL) return write_error();
    return {};
  }

 private:
  int descriptor() const { return file_ ? file_.get() : STDOUT_FILENO; }

  Error write_error() {
    const int cause = errno;
    reader_left_ = cause == EPIPE;
    // Not a kind that exit_code() takes for temporary.
    return {ErrorKind::out_of_reach, fmt::format("cannot write to {}: {}", name_, std::strerror(cause))};
  }

  std::string name_ = "standard output";
  Descriptor file_, directory_;
  bool needs_sync_ = false;
  bool reader_left_ = false;
};

struct ExportCounts {
  std::uint64_t written = 0;
  std::uint64_t unreadable = 0;
};

Result<void> export_pages(Respondent& respondent, const std::string& command, Json arguments, DataOutput& output,
                          ExportCounts& counts) {
  ProgressBar bar("Exporting", output.is_terminal() ? 0 : records_to_examine(respondent, command));
  std::uint64_t examined = 0;
  do {
    const auto page = respondent.ask(command, arguments);
    if (!page) return page.error();
    std::string lines;
    for (const Json& record : (*page)["records"].list()) lines.append(escape_json(json_text(record))).push_back('\n');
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
  return output.sync();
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
  return with_respondent(options, [&](Respondent& respondent, const Config&) {
    // Before the first question, with which root becomes the owner of the spool.
    auto output = DataOutput::open(file);
    if (!output) return fail(output.error(), exit_code(output.error()));
    ExportCounts counts;
    if (const auto done = export_pages(respondent, command, arguments, *output, counts); !done) {
      if (output->reader_left()) return kExitFailed;
      Error error = done.error();
      if (counts.written > 0) error.text += "; the export is incomplete";
      return fail(error, exit_code(error));
    }
    if (counts.written + counts.unreadable == 0 && names_one_record(arguments["filter"]))
      return fail({ErrorKind::not_found, "no record matches the filter"}, kExitFailed);
    say(fmt::format("{} exported to {}", records_text(counts.written), output->name()));
    if (counts.unreadable == 0) return kExitGood;
    say(records_text(counts.unreadable) + " could not be read; check the disk and run `holdfast audit`");
    return kExitFailed;
  });
}

int show_raw(const CommonOptions& options, const std::string& command, const Json& arguments) {
  return with_respondent(options, [&](Respondent& respondent, const Config&) {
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
    auto output = DataOutput::open("");
    if (output->is_terminal() && escape_text(payload) != payload) {
      return fail(
          {ErrorKind::invalid,
           "the payload is not plain text and could disturb the terminal; redirect the output to a file or a pipe"},
          kExitUsage);
    }
    const auto written = output->write(payload);
    if (written) return kExitGood;
    return output->reader_left() ? kExitFailed : fail(written.error(), kExitFailed);
  });
}

}  // namespace holdfast

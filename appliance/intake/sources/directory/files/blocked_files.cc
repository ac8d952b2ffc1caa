#include "appliance/intake/sources/directory/files/blocked_files.h"

#include <fmt/format.h>

#include <algorithm>

#include "appliance/intake/drop_directory.h"
#include "appliance/intake/rows/line_splitter.h"
#include "appliance/intake/sources/directory/files/directory_tree.h"
#include "forwarder/settings/quantity.h"
#include "spool/base/error_code.h"

namespace holdfast {
namespace {

constexpr const char* kRemedyForReading = "let the service's user read it; another mount needs a source of its own";

std::string remedy_for_file(ErrorKind kind) {
  if (kind == ErrorKind::invalid)
    return fmt::format(
        "let the service's user read it and write to its directory. {} Another mount needs a source of its own",
        as_sentence(kAclMaskAdvice));
  return kind == ErrorKind::full ? "free some space on its disk, or mount it writable" : "check its disk";
}

std::string why_too_large(const DirectoryOptions& options, std::uint64_t size) {
  const std::string limit = "spool.max_record_bytes, " + bytes_text(options.max_record_bytes);
  if (size == 0) return "is not read further, because a line exceeds " + limit;
  if (options.pieces_above == 0)
    return fmt::format("stays in the directory, because its {} and headers exceed {}", bytes_text(size), limit);
  return fmt::format("stays in the directory, because its {} need more than {} pieces of {}", bytes_text(size),
                     count_text(kMaxPieces), bytes_text(options.piece_bytes));
}

// A claim that disappears counts as lost, whoever removed it.
std::string remedy_for_large_file(const DirectoryOptions& options, const std::string& path) {
  std::string remedy = "raise that limit, or split or remove the file";
  if (!options.splits()) remedy = "set pieces_above = \"64MiB\" on the source to send it in pieces, or remove the file";
  if (options.pieces_above > 0) remedy = "split or remove the file";
  if (!path.starts_with(fmt::format("{}/", kClaimsDirectory))) return remedy;
  return remedy + ". It is claimed, so removing it raises source_file_lost. `holdfast alert clear` ends that";
}

std::string and_others(std::size_t count) {
  return count > 1 ? fmt::format(" (and {} more)", count_text(count - 1)) : "";
}

// The error names the file too, but unescaped.
std::string printable_cause(const Error& error) {
  return printable_path(*error.cause != '\0' ? error.cause : error.text);
}

}  // namespace

Alert changing_file_alert(const std::string& first_path, std::size_t files, std::chrono::nanoseconds quiet) {
  return {"source_file_changing",
          "",
          fmt::format("{}{} is not taken, because it never stays unchanged for {}", printable_path(first_path),
                      and_others(files), duration_text(quiet)),
          "if it is replaced regularly, set a shorter `quiet`, or `ready = \"renamed\"` if its producer renames it. "
          "For a growing log, set `follow = true`. A long upload needs no action",
          Health::attention,
          false,
          "content that is overwritten meanwhile is not stored"};
}

Alert open_file_alert(const std::string& first_path, std::size_t files) {
  return {"source_file_changing",
          "",
          fmt::format("{}{} waits, because a program keeps it open for writing", printable_path(first_path),
                      and_others(files)),
          "for a growing log, set `follow = true`, and restart its writer if the file is in .holdfast. A long upload "
          "needs no action",
          Health::attention,
          false,
          "the file stays, and is sent once it is closed"};
}

Alert damaged_position_alert() {
  return {"source_position_damaged",
          "",
          "the position of a followed file was damaged, so the file is read again",
          "check the disk of the state directory, and remove repeated lines at the destination",
          Health::attention,
          false,
          "its lines are sent again under new keys"};
}

Alert repeated_rows_alert(const std::string& path) {
  return {"source_position_damaged", "",
          printable_path(path) + " was overwritten, and rows that equal earlier ones were sent again under new keys",
          "if equal rows are always the same reading, set `rows_are_unique = true` in the source. If they can be new, "
          "set it to false",
          Health::ok};  // a daily report has such rows too
}

Alert not_a_file_alert(const std::string& first_path, std::size_t files, bool is_all) {
  return {"source_file_blocked",
          "",
          fmt::format("{}{} is not followed, because it is a symbolic link or another special file",
                      printable_path(first_path), and_others(files)),
          "set `directory` to where the file itself is, or leave the link out with `exclude`",
          Health::attention,
          is_all,
          "its lines are not sent"};
}

Alert unfinished_line_alert(const std::string& first_path, std::size_t files, std::chrono::nanoseconds unchanged) {
  return {"source_line_unfinished",
          "",
          fmt::format("the last line of {}{} has had no line ending for over {}, so it is not sent",
                      printable_path(first_path), and_others(files), duration_text(unchanged)),
          "if the line is complete, append a line ending. Removing the line or the file is reported as a loss",
          Health::attention,
          false,
          "the line waits in the file"};
}

void append_files(std::string& text, std::uint64_t count, const char* what) {
  if (count > 0) text += fmt::format("{}{} {}", text.empty() ? "" : ", ", count_text(count), what);
}

void BlockedFiles::note_too_large(const std::string& path, std::uint64_t size) {
  other_.erase(path);
  too_large_[path] = size;
}

void BlockedFiles::note_problem(const std::string& path, const char* verb, std::string cause, std::string remedy) {
  too_large_.erase(path);
  other_.insert_or_assign(path, Problem{verb, std::move(cause), std::move(remedy)});
}

void BlockedFiles::note_error(const std::string& path, const char* verb, const Error& error) {
  if (has_code(error, kTooDeep)) return note_unreadable(path, error);
  note_problem(path, verb, printable_cause(error), remedy_for_file(error.kind));
  other_.at(path).asks_to_write = error.kind == ErrorKind::invalid;
}

void BlockedFiles::note_unreadable(const std::string& path, const Error& error) {
  if (has_code(error, kTooDeep))
    return note_problem(path, "enter", std::string(detail_of(error)), "move its files up, or list it in `exclude`");
  note_problem(path, "read", printable_cause(error),
               error.kind == ErrorKind::invalid ? kRemedyForReading : "check its disk");
}

void BlockedFiles::note_not_text(const std::string& path, const Error& error) {
  note_problem(path, "split", error.text, "");
}

void BlockedFiles::clear(const std::string& path) {
  too_large_.erase(path);
  other_.erase(path);
}

std::vector<Alert> BlockedFiles::alerts(const std::vector<const BlockedFiles*>& all, const DirectoryOptions& options) {
  std::size_t too_large = 0, other = 0;
  const BlockedFiles *with_large = nullptr, *with_other = nullptr;
  for (const BlockedFiles* one : all) {
    too_large += one->too_large_.size();
    other += one->other_.size();
    if (!one->too_large_.empty()) with_large = one;
    if (!one->other_.empty()) with_other = one;
  }
  std::vector<Alert> alerts;
  if (with_large != nullptr) {
    const auto& [path, size] = *with_large->too_large_.begin();
    alerts.push_back({"source_file_too_large", "",
                      fmt::format("{}{} {}", printable_path(path), and_others(too_large), why_too_large(options, size)),
                      remedy_for_large_file(options, path), Health::attention, true, "other files pass"});
  }
  if (with_other != nullptr) {
    const auto& [path, problem] = *with_other->other_.begin();
    alerts.push_back(
        {"source_file_blocked", "",
         fmt::format("cannot {} {}{}: {}", problem.verb, printable_path(path), and_others(other), problem.cause),
         options.keeps_files && problem.asks_to_write ? kRemedyForReading : problem.remedy, Health::attention, true,
         "it is left in place, and other files pass"});
  }
  return alerts;
}

}  // namespace holdfast

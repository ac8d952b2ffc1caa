#include "appliance/intake/present_files.h"

#include <algorithm>
#include <deque>
#include <set>
#include <utility>

#include "appliance/intake/drop_directory.h"
#include "appliance/intake/rows/csv_splitter.h"
#include "forwarder/reading/source_time.h"
#include "spool/fs/file_system.h"
#include "spool/fs/file_times.h"

namespace holdfast {
namespace {

// With these bounds, a trial takes well under a second on an SD card.
constexpr std::size_t kMostListedNames = 2000, kMostTriedFiles = 32, kMostTriedLines = 100;
constexpr std::size_t kTriedBytes = std::size_t{512} << 10;
constexpr std::size_t kLeastTriedFileBytes = std::size_t{32} << 10, kMostTriedFileBytes = std::size_t{128} << 10;

// Daily files are alike, so one of each series comes before the others.
std::vector<std::string> choose_tried_paths(const std::vector<std::string>& paths) {
  std::vector<std::string> chosen, others;
  std::set<std::string> series;
  for (const std::string& path : paths) {
    std::string letters = path;
    std::erase_if(letters, [](char c) { return c >= '0' && c <= '9'; });
    (series.insert(letters).second ? chosen : others).push_back(path);
  }
  chosen.insert(chosen.end(), others.begin(), others.end());
  chosen.resize(std::min(chosen.size(), kMostTriedFiles));
  return chosen;
}

// The first rows may all be of one day, which does not show whether the day comes before the month.
void append_last_lines(File& file, Bytes& start) {
  const Result<std::uint64_t> size = file.size();
  const std::size_t last_ending = as_text(start).rfind('\n');
  Bytes end(start.size() / 4);
  const bool is_wide = as_text(start).find('\0') != std::string_view::npos;  // UTF-16 cannot be cut at a byte
  if (!size || *size < start.size() + end.size() || last_ending == std::string_view::npos || is_wide) return;
  const Result<std::size_t> read = file.read_at(*size - end.size(), end);
  end.resize(read ? *read : 0);
  start.resize(last_ending);
  start.insert(start.end(), std::ranges::find(end, '\n'), end.end());
}

bool file_lacks_last_ending(File& file, std::uint64_t size) {
  Bytes end(std::min<std::uint64_t>(size, 2));  // a character of UTF-16
  return !end.empty() && file.read_at(size - end.size(), end).ok() && !ends_with_line_ending(as_text(end));
}

// Nothing unless it has a header and a row.
std::optional<CsvSplitter> open_without_times(CsvOptions csv, const FileStart& start) {
  csv.time = {};
  auto opened = CsvSplitter::open(csv, as_text(start.bytes), start.is_whole);
  return opened ? *std::move(opened) : std::nullopt;
}

void note_trial_time(const ReadingFacts& facts, const FileStart& start, TimeTrial& trial) {
  trial.has_instant = trial.has_instant || facts.has_own_time;
  if (facts.lacks_time && facts.own_time_ns != 0 && trial.without_zone.empty()) trial.without_zone = start.path;
}

void note_trial_problem(const Error& error, const FileStart& start, TimeTrial& trial) {
  if (trial.problem.empty()) trial.problem = start.path + ": " + error.text;
}

std::vector<Bytes> first_messages(const FileStart& start, bool splits_lines, const Charset& encoding) {
  if (!splits_lines) return std::vector<Bytes>(start.is_whole ? 1 : 0, start.bytes);
  std::vector<Bytes> payloads;
  LineSplitter lines(encoding);
  for (std::string_view rest = as_text(start.bytes); payloads.size() < kMostTriedLines;) {
    const auto next = lines.next(rest, start.is_whole);
    const std::optional<std::string_view> line = next ? *next : std::nullopt;
    if (!line) break;
    if (auto payload = lines.payload(*line)) payloads.push_back(*std::move(payload));
  }
  return payloads;
}

}  // namespace

PresentFiles find_present_files(const std::string& source, const std::string& directory,
                                std::span<const std::string> exclude,
                                const std::function<bool(const std::string&)>& takes) {
  PresentFiles files{source, directory};
  const auto fs = open_posix_file_system(directory);
  if (!fs) return files;
  std::vector<std::pair<std::int64_t, std::string>> found;
  std::size_t names = 0;
  for (std::deque<std::string> queue{""}; !queue.empty() && names < kMostListedNames; queue.pop_front()) {
    const std::string parent = queue.front();
    (void)(*fs)->list(parent, [&](std::string_view name, NameType type) {
      const std::string path = (parent.empty() ? "" : parent + '/').append(name);
      if (type == NameType::directory && enters_directory(path, exclude)) queue.push_back(path);
      if (type == NameType::file && takes(path)) {
        if (const auto stamp = times_of(**fs).stamp(path)) found.emplace_back(stamp->modified_ns, path);
      }
      return ++names < kMostListedNames;
    });
  }
  std::ranges::sort(found, std::greater());
  files.paths.reserve(found.size());
  for (auto& [modified_ns, path] : found) files.paths.push_back(std::move(path));
  return files;
}

std::vector<FileStart> read_file_starts(const PresentFiles& files) {
  std::vector<FileStart> starts;
  const auto fs = open_posix_file_system(files.directory);
  if (!fs) return starts;
  const std::vector<std::string> paths = choose_tried_paths(files.paths);
  for (const std::string& path : paths) {
    const auto file = (*fs)->open(path, OpenMode::read);
    Bytes bytes(std::clamp(kTriedBytes / paths.size(), kLeastTriedFileBytes, kMostTriedFileBytes));
    const Result<std::size_t> size = file ? (*file)->read_at(0, bytes) : file.error();
    const Result<PathStamp> stamp = times_of(**fs).stamp(path);
    if (!size || !stamp) continue;
    const bool is_whole = *size < bytes.size();
    is_whole ? bytes.resize(*size) : append_last_lines(**file, bytes);
    starts.push_back({printable_path(path), std::move(bytes), is_whole,
                      file_lacks_last_ending(**file, is_whole ? *size : stamp->size), stamp->modified_ns});
  }
  return starts;
}

TimeTrial try_row_times(const PresentFiles& files, const CsvOptions& csv) {
  TimeTrial trial;
  for (const FileStart& start : read_file_starts(files)) {
    auto opened = CsvSplitter::open(csv, as_text(start.bytes), start.is_whole);
    if (!opened && open_without_times(csv, start)) note_trial_problem(opened.error(), start, trial);
    std::optional<CsvSplitter> rows = opened ? *std::move(opened) : std::nullopt;
    if (!rows) continue;
    std::string_view rest = as_text(start.bytes).substr(rows->layout().data_offset);
    std::uint64_t line = rows->layout().data_line;
    while (const std::optional<CsvRow> row = rows->next(rest, line, start.is_whole)) {
      if (row->time.problem.empty()) note_trial_time(row->time.facts, start, trial);
    }
  }
  return trial;
}

TimeTrial try_message_times(const PresentFiles& files, const SourceTime& time, bool splits_lines) {
  TimeTrial trial;
  for (const FileStart& start : read_file_starts(files)) {
    for (Bytes& payload : first_messages(start, splits_lines, files.format.encoding)) {
      Envelope message;
      message.source = files.source;
      message.payload = std::move(payload);
      message.origin.timestamp_ns = system_clock().wall().since_1970.count();
      const Result<void> read = time.apply(message, "");
      const bool is_unreadable = !read && read.error().kind == ErrorKind::invalid;
      is_unreadable ? note_trial_problem(read.error(), start, trial) : note_trial_time(message.reading, start, trial);
    }
  }
  return trial;
}

}  // namespace holdfast

#include "appliance/intake/sources/directory/files/logger.h"

#include <algorithm>
#include <string>

#include "appliance/intake/rows/date_text.h"
#include "appliance/intake/rows/logger_title.h"
#include "crypto/digest.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

// Returns false if it has neither. Eight digits with no time directly after them may be a serial number, and are kept.
bool erase_date_or_time(std::string& title, std::string& kept) {
  const DateText found = find_date_text(title);
  const std::string_view part = found.time.empty() ? found.date : found.time;
  if (part.empty()) return false;
  const auto offset_of = [&](std::string_view one) { return static_cast<std::size_t>(one.data() - title.data()); };
  const bool is_compact = !found.date.empty() && found.date.find_first_not_of("0123456789") == std::string_view::npos;
  const std::size_t at = offset_of(part), date_at = is_compact ? offset_of(found.date) : at;
  if (is_compact && found.time.empty()) kept += part;
  title.erase(at, part.size());
  if (date_at < at && at <= date_at + found.date.size() + 1) title.erase(date_at, found.date.size());
  return true;
}

}  // namespace

std::string_view logger_path(std::string_view path) {
  const std::string_view plain =
      path.ends_with(".gz") || path.ends_with(".zst") ? path.substr(0, path.rfind('.')) : path;
  const std::string_view log = plain.substr(0, plain.find_last_not_of("0123456789.-_") + 1);
  if (log.size() == path.size() || path.find_first_of(".-_", log.size()) != log.size()) return path;
  for (const std::string_view extension : {".csv", ".tsv", ".txt", ".dat", ".log", ".jsonl"}) {
    if (equal_ignoring_case(log.substr(std::min(log.size(), log.rfind('.'))), extension)) return log;
  }
  return path;
}

std::string logger_name(const DirectoryOptions& options, std::string_view titles) {
  return options.csv && options.loggers != Loggers::one ? logger_in_titles(options.csv->logger, titles) : "";
}

std::uint32_t titles_checksum(const DirectoryOptions& options, std::string_view titles, std::string_view rows) {
  if (titles.empty() || options.loggers == Loggers::one || (options.csv && ignores_titles(options.csv->logger)))
    return 0;
  if (const std::string name = logger_name(options, titles); !name.empty()) return crc32c(as_bytes(name));
  // A followed file's count passes any number, and its history finds the rows of an earlier export anyway.
  rows = rows.substr(0, options.follows ? 0 : rows.find_last_not_of(std::string_view("\r\n\0", 3)) + 1);
  const std::string count = rows.empty() ? "" : std::to_string(std::ranges::count(rows, '\n') + 1);
  std::string kept;
  while (!titles.empty()) {
    std::string title(titles.substr(0, titles.find('|', 1)));
    titles.remove_prefix(title.size());
    while (erase_date_or_time(title, kept)) {
    }
    for (std::size_t at = 0; at < title.size();) {
      const std::size_t size = std::clamp(title.find_first_not_of("0123456789", at), at + 1, title.size()) - at;
      if (title.compare(at, size, count) != 0) kept.append(title, at, size);
      at += size;
    }
  }
  return crc32c(as_bytes(kept));
}

}  // namespace holdfast

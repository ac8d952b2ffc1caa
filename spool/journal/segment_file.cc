#include "spool/journal/segment_file.h"

#include <fmt/format.h>

#include "crypto/text.h"

namespace holdfast {

std::string segment_path(std::uint32_t number) {
  return fmt::format("{}/{}.seg", kJournalDirectory, number);
}

std::string temporary_segment_path(std::uint32_t number) {
  return fmt::format("{}/{}.tmp", kJournalDirectory, number);
}

std::optional<std::uint32_t> segment_number(std::string_view name, std::string_view suffix) {
  if (!name.ends_with(suffix)) return {};
  const auto number = parse_decimal<std::uint32_t>(name.substr(0, name.size() - suffix.size()));
  return number && fmt::format("{}{}", *number, suffix) == name ? number : std::nullopt;
}

Result<std::unique_ptr<File>> make_segment_file(FileSystem& fs, std::uint32_t number, std::uint64_t bytes) {
  const std::string temporary = temporary_segment_path(number);
  auto file = fs.open(temporary, OpenMode::create);
  if (!file) return file;
  if (auto written = write_zeros(**file, bytes); !written) {
    file->reset();
    HOLDFAST_TRY(fs.remove(temporary));
    return written.error();
  }
  HOLDFAST_TRY((*file)->sync());
  HOLDFAST_TRY(fs.rename(temporary, segment_path(number), Rename::no_replace));
  HOLDFAST_TRY(fs.sync_directory(std::string(kJournalDirectory)));
  return file;
}

}  // namespace holdfast

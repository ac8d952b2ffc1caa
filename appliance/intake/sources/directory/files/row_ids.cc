#include "appliance/intake/sources/directory/files/row_ids.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <utility>

#include "appliance/intake/sources/directory/files/logger.h"
#include "crypto/text.h"
#include "spool/base/hex_digits.h"
#include "spool/record/file_key.h"

namespace holdfast {
namespace {

constexpr std::size_t kMostDayPairs = 1024;  // of at least 256 files; all are written for each new one
constexpr std::size_t kPairsAtEachEnd = 2;   // the next export has one end of this file, perhaps with a corrected row

// The last `digits` of the number.
void append_id_digits(std::string& id, std::uint64_t number, std::size_t digits) {
  std::array<char, kDigitsOfHex64> text{};
  write_hex64(number, text.data());
  id.append(text.data() + (text.size() - digits), digits);
}

std::string begin_row_id(std::string_view prefix, std::string_view file) {
  constexpr std::size_t kUsualIdSize = 48;
  std::string id;
  id.reserve(kUsualIdSize);
  id.append(prefix).append(file).push_back('-');
  return id;
}

}  // namespace

std::string id_in_file(const std::string& file_id, ByteView text) {
  std::string id = begin_row_id(kFileIdPrefix, file_id);
  append_id_digits(id, crc32c(text), 2 * sizeof(std::uint32_t));
  return id;
}

std::string former_id_in_file(const std::string& file_id, ByteView payload) {
  return id_in_file(file_id, payload).substr(kFileIdPrefix.size());
}

std::uint64_t& EqualRows::slot_of(std::uint64_t digest) {
  for (std::uint64_t at = digest / (kMostRows + 1);; ++at) {
    std::uint64_t& slot = slots_[static_cast<std::size_t>(at & (slots_.size() - 1))];
    if (slot == 0 || (slot ^ digest) <= kMostRows) return slot;
  }
}

// If two rows share the upper bits, one gets too high a count. That can repeat it, but never merges it with another.
std::uint64_t EqualRows::add(std::uint64_t digest) {
  CHECK(size_ < kMostRows);
  if (2 * ++size_ > slots_.size()) {
    const std::size_t slots = std::max<std::size_t>(2 * slots_.size(), 64);
    for (const std::uint64_t slot : std::exchange(slots_, std::vector<std::uint64_t>(slots))) {
      if (slot != 0) slot_of(slot) = slot;
    }
  }
  std::uint64_t& slot = slot_of(digest);
  slot = (digest & ~kMostRows) + (slot & kMostRows) + 1;
  return slot & kMostRows;
}

ReadingIds::ReadingIds(const DirectoryOptions& options, const std::string& path, std::uint64_t series)
    : options_(&options), series_(series) {
  // Only a followed file keeps equal rows apart that a rotation has divided (F9).
  const std::string_view name = options.follows ? logger_path(path) : std::string_view(path);
  const auto logger = sha256(as_bytes(options.loggers == Loggers::one ? std::string_view() : name));
  std::copy_n(logger.begin(), logger_.size(), logger_.begin());
  prefix_ = to_hex(ByteView(logger).last(sizeof(std::uint32_t)));
}

std::optional<std::uint64_t> ReadingIds::time_of(const FileRow& row) const {
  if (row.is_bad) return std::nullopt;
  const bool is_unique = options_->has_unique_rows(), takes_days = is_unique || series_ != 0;
  if (is_unique && !options_->follows) return 0;  // a followed file's counter may start again after a rotation
  if (!takes_days && !row.time.is_known() && !may_have_time_of_day(as_text(row.content()))) return std::nullopt;
  const RowDate date = date_of(row, *options_);
  if (date.type == RowDate::Type::instant || (date.type == RowDate::Type::day && takes_days)) return date.value;
  return std::nullopt;
}

// A logger's tables can have equal rows below different headers.
std::uint64_t ReadingIds::digest(const FileRow& row) const {
  ShortDigestKey key = logger_;
  store_le(key.data(), load_le<std::uint64_t>(key.data()) ^ series_ ^ row.columns);
  return short_digest(key, row.content());
}

std::string ReadingIds::id(const FileRow& row, std::uint64_t count) const {
  std::string id = begin_row_id(kFileIdPrefix, prefix_);
  append_id_digits(id, digest(row), kDigitsOfHex64);
  append_id_digits(id, crc32c(row.content()), 2 * sizeof(std::uint16_t));
  id.append(count == 0 ? "@" : "#").append(std::to_string(count == 0 ? row.line : count));
  return id;
}

std::uint64_t DaySeries::of(const DirectoryOptions& options, const std::string& path, std::span<const FileRow> rows) {
  if (options.has_unique_rows()) return 0;
  const ReadingIds ids(options, path);
  std::vector<std::uint64_t> pairs;
  for (const std::size_t change : day_changes(rows, options)) {
    std::uint64_t sum = 0;
    for (const FileRow& row : rows.subspan(change - 2, 4)) sum = (3 * sum) + ids.digest(row);
    pairs.push_back(sum | 1U);
  }
  if (pairs.empty()) return 0;
  if (!entries_) {
    auto loaded = file_ ? file_->load() : std::vector<std::string>();
    entries_ = loaded ? *std::move(loaded) : std::vector<std::string>();
  }
  std::vector<std::string>& entries = *entries_;
  const auto find_series = [&](std::uint64_t pair) {
    const std::string start = fmt::format("{} ", pair);
    const auto found = std::ranges::find_if(entries, [&](const std::string& one) { return one.starts_with(start); });
    return found == entries.end() ? 0 : parse_decimal<std::uint64_t>(found->substr(start.size())).value_or(0);
  };
  std::uint64_t series = 0;
  for (auto pair = pairs.begin(); pair != pairs.end() && series == 0; ++pair) series = find_series(*pair);
  if (series == 0) series = pairs.front();  // which a device without this state finds too
  const std::size_t known = entries.size();
  for (std::size_t n = 0; n < pairs.size(); ++n) {
    if (std::min(n, pairs.size() - 1 - n) < kPairsAtEachEnd && find_series(pairs[n]) == 0)
      entries.push_back(fmt::format("{} {}", pairs[n], series));
  }
  if (entries.size() == known) return series;
  entries.erase(entries.begin(), entries.end() - static_cast<std::ptrdiff_t>(std::min(entries.size(), kMostDayPairs)));
  if (file_) (void)file_->save(entries);
  return series;
}

}  // namespace holdfast

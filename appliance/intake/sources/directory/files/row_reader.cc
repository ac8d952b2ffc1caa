#include "appliance/intake/sources/directory/files/row_reader.h"

#include <algorithm>
#include <functional>
#include <string>
#include <utility>

#include "appliance/intake/sources/directory/files/logger.h"
#include "appliance/intake/sources/directory/sample/time_search.h"

namespace holdfast {
namespace {

constexpr std::uint64_t kRowChunkBytes = std::uint64_t{128} << 10;
constexpr std::uint64_t kHeaderSearchLines = 128;  // until then, more text can reveal another header

bool has_passed_title(const CsvSplitter& csv) {
  return csv.layout().data_line > 2 || std::ranges::any_of(csv.other_lines(), [](const CsvOtherLine& line) {
           return line.type != CsvLineType::units;
         });
}

bool has_lone_carriage_return(std::string_view fragment) {
  constexpr std::size_t kLongestEnding = 4;
  const std::size_t at = fragment.find('\r');
  return at != std::string_view::npos && at + kLongestEnding < fragment.size() &&
         fragment.find('\n') == std::string_view::npos;
}

// By the conversions of strptime(3).
bool has_hour(std::string_view format) {
  constexpr std::string_view kWithHours = "HIklTRrXcs";
  for (std::size_t at = format.find('%'); at < format.size(); at = format.find('%', at + 1)) {
    at = format.find_first_not_of("-_0^#EO", at + 1);
    if (at >= format.size()) break;
    if (kWithHours.find(format[at]) != std::string_view::npos) return true;
  }
  return false;
}

// The first day of a year before 2020, with its numbers in any order.
bool may_be_unset_date(std::string_view date) {
  constexpr std::uint64_t kFirstTrueYear = 20;
  std::uint64_t year = 1, number = 0;
  for (std::size_t at = 0; at <= date.size(); ++at) {
    if (at < date.size() && date[at] >= '0' && date[at] <= '9') {
      number = (10 * number) + static_cast<std::uint64_t>(date[at] - '0');
      continue;
    }
    if (number > 9999) return number % 10'000 == 101 && number / 10'000 % 100 < kFirstTrueYear;
    if (number > 1 && std::exchange(year, number) > 1) return false;
    number = 0;
  }
  return year % 2000 < kFirstTrueYear;
}

bool begins_with_its_date(const FileRow& row) {
  const std::string_view text = as_text(row.content()), date = find_date_text(text).date;
  return !date.empty() && date.data() - text.data() <= 1;  // after a quote
}

RowDate own_date_of(const FileRow& row, const TimeSyntax& syntax) {
  using namespace std::chrono;
  const Nanoseconds time(row.time.facts.own_time_ns);
  const auto lacks_time_of_day = [&] {
    // Midnight is a whole quarter of an hour in each zone.
    if (time % minutes(15) != Nanoseconds(0) || (syntax.format && has_hour(syntax.format->text()))) return false;
    const DateText text = find_date_text(as_text(row.content()));
    return text.time.empty() && (syntax.format || (!text.date.empty() && text.number.empty()));
  };
  const auto value = static_cast<std::uint64_t>(time.count());
  if (lacks_time_of_day()) return {RowDate::Type::day, value};
  // After each power loss, a clock begins with that year, or with another's first day. The zone is not known here.
  const year_month_day next(sys_days(floor<days>(time + days(1))));
  const bool is_unset =
      next.year() == year(2000) || (next.year() < year(2020) && next.month() == January && next.day() <= day(3));
  return {is_unset ? RowDate::Type::recurring : RowDate::Type::instant, value};
}

}  // namespace

std::uint64_t row_digest(const FilePosition& position, const FileRow& row) {
  return position.digest(row.content()) ^ (row.logger.empty() ? 0 : position.digest(as_bytes(row.logger)));
}

std::uint32_t columns_checksum(const CsvLayout& layout) {
  std::string names;
  if (layout.heading.empty()) return 0;
  for (const std::string& name : layout.heading.front()) names.append(name).push_back('\n');
  return crc32c(as_bytes(names));
}

RowDate date_of(const FileRow& row, const DirectoryOptions& options) {
  using enum RowDate::Type;
  if (row.time.is_known() && options.csv) return own_date_of(row, options.csv->time.syntax);
  const DateText text = find_date_text(as_text(row.content()));
  if (options.has_time_key && text.is_unix_time()) return {instant, crc32c(as_bytes(text.number))};
  if (text.date.empty()) return {};
  const std::uint64_t value = (std::uint64_t{crc32c(as_bytes(text.date))} << 32U) | crc32c(as_bytes(text.time));
  if (text.time.empty()) return {day, value};
  return {text.lacks_year || may_be_unset_date(text.date) ? recurring : instant, value};
}

std::vector<std::size_t> day_changes(std::span<const FileRow> rows, const DirectoryOptions& options) {
  std::vector<std::size_t> changes;
  std::vector<std::uint64_t> days;
  // Only titles may precede the first such row.
  for (std::size_t n = 0, adjacent = 0, end = std::min(rows.size(), kLeadingRows); n < end; ++n) {
    const RowDate date = rows[n].is_bad ? RowDate() : date_of(rows[n], options);
    adjacent = date.type == RowDate::Type::day ? adjacent + 1 : 0;
    if (adjacent == 0) continue;
    end = rows.size();
    days.push_back(date.value);
    if (adjacent >= 4 && days[days.size() - 3] != days[days.size() - 2]) changes.push_back(n - 1);
  }
  // Any other date may be a property, such as a best-before date.
  const bool is_ordered = std::ranges::is_sorted(days) || std::ranges::is_sorted(days, std::greater());
  std::erase_if(changes, [&](std::size_t n) {
    return !(is_ordered && rows[n].time.is_known()) && !begins_with_its_date(rows[n]);
  });
  return changes;
}

Result<Bytes> read_bytes_at(File& file, std::uint64_t offset, std::uint64_t size) {
  Bytes bytes(static_cast<std::size_t>(size));
  if (bytes.empty()) return bytes;
  const auto got = file.read_at(offset, bytes);
  if (!got) return got.error();
  bytes.resize(*got);
  return bytes;
}

Result<bool> anchor_holds(File& file, const FilePosition& position, const FileAnchor& anchor) {
  if (anchor.size == 0) return true;
  const auto bytes = read_bytes_at(file, anchor.offset, anchor.size);
  if (!bytes) return bytes.error();
  return position.digest(*bytes) == anchor.digest;
}

Result<bool> anchors_hold(File& file, const FilePosition& position) {
  auto holds = anchor_holds(file, position, position.head);  // first, because it is cheap in an archive
  if (!holds.ok() || !*holds) return holds;
  return anchor_holds(file, position, position.tail);
}

Result<bool> RowReader::inspect_start(File& file, std::uint64_t sent_bytes, bool ended, RowChunk& chunk) {
  // A writer that keeps its offset after a truncation leaves zeros of any length before the header.
  std::uint64_t hole = 0;
  Result<Bytes> start = read_bytes_at(file, 0, kAnchorBytes);
  while (start.ok() && start->size() == kAnchorBytes &&
         as_text(*start).find_first_not_of('\0') == std::string_view::npos)
    start = read_bytes_at(file, hole += kAnchorBytes, kAnchorBytes);
  const bool is_unchecked = options_->own_time == OwnTimeKey::unchecked;
  if (start.ok() && (options_->csv || is_unchecked) && chunk.file_size > hole + kAnchorBytes)
    start = read_bytes_at(file, hole, std::min<std::uint64_t>(chunk.file_size - hole, kCsvStartBytes));
  if (!start) return start.error();
  const std::string_view text = as_text(*start);
  chunk.is_cut = hole + text.size() < std::min<std::uint64_t>(chunk.file_size, hole + kAnchorBytes);
  const std::size_t last = text.find_last_not_of('\0');
  if (last == std::string_view::npos) return false;
  chunk.has_fragment = text[last] != '\n';
  chunk.saw_carriage_return = has_lone_carriage_return(text);

  // logrotate can use bzip2, whose signature is longer than a LineSplitter may wait for.
  if (text.starts_with("BZh") && text.substr(0, 10).ends_with("1AY&SY")) {
    chunk.not_text = Error{ErrorKind::invalid, "the text is compressed with bzip2; decompress it first"};
    return false;
  }
  if (options_->split_lines && has_binary_signature(text)) {
    chunk.not_text = Error{ErrorKind::invalid, "the file is not text; leave it out with `exclude`"};
    return false;
  }
  const Result<void> dated =
      is_unchecked ? refuse_unread_time(options_->format(), options_->name, text, ended) : Result<void>();
  if (!dated) {
    chunk.not_text = dated.error();
    return false;
  }
  LineSplitter lines(options_->csv ? options_->csv->encoding : options_->encoding);
  std::string_view rest = text;
  const auto begun = lines.begin(rest, ended);
  if (!begun) chunk.not_text = begun.error();
  if (!begun.ok() || !*begun) return false;
  RowCursor first{hole + text.size() - rest.size(), 1};
  if (options_->csv) {
    const bool is_whole = hole + text.size() >= chunk.file_size;
    const auto sent = static_cast<std::size_t>(is_whole ? sent_bytes - std::min(sent_bytes, hole) : 0);
    auto opened = CsvSplitter::open(*options_->csv, text, ended && is_whole, &chunk.missing_header, sent);
    if (!opened) chunk.not_text = chunk.missing_header = opened.error();
    if (!opened.ok() || !opened->has_value()) return false;
    csv_ = *std::move(opened);
    first = {hole + csv_->layout().data_offset, csv_->layout().data_line, csv_->state()};
    const std::string_view rows = is_whole ? text.substr(csv_->layout().data_offset) : "";
    columns_ = columns_checksum(csv_->layout()) ^ titles_checksum(*options_, csv_->titles(), rows);
    logger_ = logger_name(*options_, csv_->titles());
  }
  lines_ = lines;
  start_ = first;
  return true;
}

Result<void> RowReader::resume_csv(File& file, const RowCursor& from) {
  if (!csv_) return {};
  const std::uint64_t header = from.csv.header_offset;
  Result<Bytes> text = Bytes();
  if (header != 0 && header < from.offset && header != csv_->state().header_offset)
    text = read_bytes_at(file, header, std::min<std::uint64_t>(from.offset - header, kCsvStartBytes));
  if (!text) return text.error();
  csv_->resume(from.csv, as_text(*text));
  return {};
}

// A dropped file is deleted, and no later row would take them along.
Result<void> RowReader::add_last_remarks(File& file, std::uint64_t size, FileRow& row) const {
  if (!csv_ || row.end.offset >= size || size - row.end.offset > kRowChunkBytes) return {};
  const auto rest = read_bytes_at(file, row.end.offset, size - row.end.offset);
  if (!rest) return rest.error();
  add_csv_remark(row.remarks, csv_->last_remarks(as_text(*rest)));
  return {};
}

Result<std::optional<FileRow>> RowReader::next_row(LineSplitter& lines, std::string_view& rest, std::uint64_t end,
                                                   RowCursor& at, bool ended) {
  using MaybeRow = std::optional<FileRow>;
  std::uint64_t& line = at.line;
  if (csv_) {
    std::optional<CsvRow> row = csv_->next(rest, line, ended, end);
    at.csv = csv_->state();
    if (!row) return MaybeRow();
    if (row->blocks_file != nullptr)
      return Error{ErrorKind::invalid, "line " + std::to_string(row->line) + ' ' + row->blocks_file};
    const bool is_bad = row->problem != nullptr;
    Bytes text = is_bad ? Bytes() : lines.identity(row->raw);
    return MaybeRow(FileRow{std::move(row->payload), std::move(text), row->line, RowCursor(), is_bad,
                            std::move(row->time), columns_, "", std::move(row->remarks), logger_});
  }
  for (;;) {
    lines.skip_zeros(rest);
    const std::optional<std::string_view> text = *lines.next(rest, ended);
    if (!text) return MaybeRow();
    ++line;
    if (text->empty()) continue;
    auto payload = lines.stored_payload(*text);
    if (!payload) return payload.error();
    const bool is_cut = options_->needs_line_ending && lacks_line_ending(*text, rest);
    return MaybeRow(
        FileRow{*std::move(payload), lines.converts() ? lines.identity(*text) : Bytes(), line - 1, {}, is_cut});
  }
}

Result<RowChunk> RowReader::read(File& file, RowCursor from, std::size_t max, bool ended) {
  const auto size = file.size();
  if (!size) return size.error();
  return read(file, *size, from, max, ended);
}

Result<RowChunk> RowReader::read(File& file, std::uint64_t size, RowCursor from, std::size_t max, bool ended) {
  RowChunk chunk;
  chunk.file_size = size;
  if (!knows_start_ || from.offset == 0 || (csv_ && from.line < kHeaderSearchLines)) {
    RowChunk without_rows = chunk;
    without_rows.is_last = true;
    without_rows.skipped = from.csv.skipped;
    if (from.offset > 0 && from.offset >= size) return without_rows;  // whatever the settings make of the sent rows
    const auto found = inspect_start(file, from.offset, ended, without_rows);
    if (!found) return found.error();
    knows_start_ = *found || (knows_start_ && from.offset > 0 && !without_rows.not_text);
    if (!knows_start_) return without_rows;
  }
  const bool is_at_start = from.offset <= start_.offset;
  if (from.offset < start_.offset) {
    const RowTimeOrder order = from.csv.order;  // of the file before this one
    from = start_;
    from.csv.order = order;
  }
  HOLDFAST_TRY(resume_csv(file, from));

  const std::uint64_t limit = options_->max_record_bytes;
  for (std::uint64_t wanted = kRowChunkBytes;;) {
    const std::uint64_t begin = from.offset - std::min<std::uint64_t>(from.offset, kAnchorBytes);
    const std::uint64_t end = std::max(from.offset, std::min(size, from.offset + wanted));
    const auto bytes = read_bytes_at(file, begin, end - begin);
    if (!bytes) return bytes.error();
    chunk.is_cut = bytes->size() < end - begin;
    const bool is_all = end >= size || chunk.is_cut;
    std::string_view rest =
        chunk.is_cut ? std::string_view() : as_text(*bytes).substr(static_cast<std::size_t>(from.offset - begin));
    LineSplitter lines = lines_;
    while (chunk.rows.size() < max) {
      auto next = next_row(lines, rest, end, from, ended && is_all);
      from.offset = end - rest.size();
      if (!next) {
        if (chunk.rows.empty()) chunk.not_text = next.error();
        break;
      }
      std::optional<FileRow>& row = *next;
      const std::size_t waiting = csv_ ? csv_->waiting_bytes() : 0;
      if ((row ? row->content().size() : rest.size() - waiting) > limit) {
        chunk.is_too_large = chunk.rows.empty();
        break;
      }
      chunk.is_last = is_all && (!row || rest.empty());
      if (!row) break;
      row->end = from;
      if (csv_ && chunk.rows.empty()) chunk.has_title = has_passed_title(*csv_);
      if (csv_ && chunk.rows.empty() && is_at_start) row->titles = csv_->titles();
      chunk.rows.push_back(*std::move(row));
    }
    chunk.skipped = chunk.is_last || chunk.rows.empty() ? from.csv.skipped : chunk.rows.back().end.csv.skipped;
    chunk.has_fragment = chunk.is_last && rest.find_first_not_of('\0') != std::string_view::npos;
    chunk.awaits_row = chunk.has_fragment && csv_ && csv_->waiting_bytes() == rest.size();
    chunk.saw_carriage_return = lines.saw_carriage_return() || (chunk.has_fragment && has_lone_carriage_return(rest));
    if (!chunk.rows.empty()) {
      const ByteView taken = ByteView(*bytes).first(static_cast<std::size_t>(chunk.rows.back().end.offset - begin));
      const ByteView tail = taken.last(std::min(taken.size(), kAnchorBytes));
      chunk.tail.assign(tail.begin(), tail.end());
      auto head = read_bytes_at(file, 0, tail.size());
      if (!head) return head.error();
      chunk.head = *std::move(head);
      if (ended) HOLDFAST_TRY(add_last_remarks(file, size, chunk.rows.back()));
    }
    if (!chunk.rows.empty() || chunk.is_last || chunk.is_too_large || chunk.not_text) return chunk;
    wanted = kRowChunkBytes + std::min(std::uint64_t{2} * rest.size(), limit);
  }
}

}  // namespace holdfast

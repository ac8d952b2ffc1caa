#include "appliance/intake/sources/directory/files/file_messages.h"

#include <fmt/format.h>

#include <algorithm>
#include <tuple>
#include <utility>

#include "appliance/intake/sources/directory/files/logger.h"
#include "appliance/intake/sources/directory/sample/time_search.h"
#include "crypto/digest.h"
#include "forwarder/encoding/dropped_file.h"
#include "forwarder/encoding/hex_escape.h"
#include "forwarder/encoding/row_remarks.h"
#include "forwarder/reading/origin.h"
#include "spool/record/identity.h"

namespace holdfast {
namespace {

constexpr std::size_t kLinesOfASeries = 1024;

Result<std::size_t> count_lines(LineSplitter splitter, ByteView text) {
  std::string_view rest = as_text(text);
  for (std::size_t count = 0;;) {
    const auto next = splitter.next(rest, true);
    if (!next) return next.error();
    const std::optional<std::string_view>& line = *next;
    if (!line) return count;
    if (splitter.converts()) HOLDFAST_TRY(splitter.stored_payload(*line));
    if (!line->empty()) ++count;
  }
}

// For text that is no row. A dropped file is deleted afterwards, and its titles may have the logger's serial number.
void add_text_header(Envelope& message, std::string_view name, std::string_view text) {
  const auto is_plain = [&](char c, std::size_t at) {
    return c == ' ' ? at > 0 && at + 1 < text.size() : c > ' ' && c <= '~' && c != '%';
  };
  if (!text.empty()) message.headers.push_back({std::string(name), hex_escaped(text, '%', is_plain)});
}

bool is_in_repeated_hour(const DirectoryOptions& options, const FileRow& row) {
  using namespace std::chrono;
  if (!options.csv || !row.time.is_known() || options.has_unique_rows()) return false;
  const std::optional<LocalZone>& zone = options.csv->time.syntax.zone;
  const seconds time = floor<seconds>(Nanoseconds(row.time.facts.own_time_ns));
  for (minutes offset = -hours(12); zone && offset <= hours(14); offset += minutes(15)) {
    const std::optional<UtcTimes> both = zone->utc_times(time + offset);
    if (both && both->first != both->second && (both->first == time || both->second == time)) return true;
  }
  return false;
}

}  // namespace

bool fits_in_record(const DirectoryOptions& options, const std::string& path, std::uint64_t size) {
  if (options.csv) return true;
  if (size > options.max_record_bytes) return false;
  if (options.splits() || options.max_record_bytes - size >= kMostFileOverhead) return true;
  const Envelope empty = FileMessages::of(options, {path}, {})->next().envelope;
  const auto identified = identify(IdentityRule{Strategy::request}, options.site, empty);
  return size + encoded_size(std::get<Identity>(identified).key, empty) <= options.max_record_bytes;
}

bool travels_in_pieces(const DirectoryOptions& options, const std::string& path, std::uint64_t size) {
  if (options.pieces_above == 0 || size == 0 || size > options.piece_bytes * kMaxPieces) return false;
  return size > options.pieces_above || !fits_in_record(options, path, size);
}

Result<std::size_t> count_messages(const DirectoryOptions& options, ByteView content, std::size_t enough) {
  if (options.own_time == OwnTimeKey::unchecked)
    HOLDFAST_TRY(refuse_unread_time(options.format(), options.name, as_text(content), true));
  if (!options.csv) return options.split_lines ? count_lines(LineSplitter(options.encoding), content) : std::size_t{1};
  auto opened = CsvSplitter::open(*options.csv, as_text(content), true);
  if (!opened) return opened.error();
  std::optional<CsvSplitter>& csv = *opened;
  std::size_t count = 0;
  if (!csv) return count;
  std::string_view rest = as_text(content).substr(csv->layout().data_offset);
  for (std::uint64_t line = csv->layout().data_line; count < enough && csv->next(rest, line, true);) ++count;
  return count;
}

void add_line_headers(Envelope& message, const FileRow& row, std::string id) {
  add_text_header(message, kRemarksHeader, row.remarks);
  add_text_header(message, kLoggerHeader, row.logger);
  message.headers.reserve(message.headers.size() + 2);
  message.headers.push_back({std::string(kLineHeader), std::to_string(row.line)});
  message.headers.push_back({std::string(kIdempotencyKeyHeader), std::move(id)});
}

Result<FileMessages> FileMessages::of(const DirectoryOptions& options, FileOrigin origin, Bytes content,
                                      DaySeries* days) {
  constexpr std::size_t kIdBytes = 12;
  const auto count = count_messages(options, content);
  if (!count) return count.error();
  FileMessages messages(options, std::move(origin), days);
  const FileOrigin& file = messages.origin_;
  messages.left_ = *count;
  messages.splitter_ = LineSplitter(options.encoding);
  if (options.csv) messages.csv_ = *CsvSplitter::open(*options.csv, as_text(content), true);
  if (messages.csv_) {
    messages.offset_ = messages.csv_->layout().data_offset;
    messages.next_line_ = messages.csv_->layout().data_line;
    const std::string_view rows = content.size() > kCsvStartBytes ? "" : as_text(content).substr(messages.offset_);
    messages.columns_ =
        columns_checksum(messages.csv_->layout()) ^ titles_checksum(options, messages.csv_->titles(), rows);
    messages.logger_ = logger_name(options, messages.csv_->titles());
  }
  const auto digest = sha256(as_bytes(file.id + '/' + file.path));
  messages.id_ = to_hex(ByteView(digest).first(kIdBytes));
  messages.content_ = std::move(content);
  Envelope& common = messages.common_;
  common.source = options.name;
  common.subject = options.subject;
  common.headers = dropped_file_headers(file.path, file.modified_ns);
  // With 62 bits and a line number, the sequence stays a positive SQL integer.
  common.origin = {"", load_le<std::uint64_t>(&digest[kIdBytes]) >> 2U, std::max<std::int64_t>(file.modified_ns, 0)};
  if (!options.split_lines) return messages;

  const auto here = [&] { return std::tie(messages.splitter_, messages.offset_, messages.next_line_); };
  std::tuple<LineSplitter, std::size_t, std::uint64_t> unsent = here();
  std::vector<FileRow> first(std::min(*count, kLinesOfASeries));
  for (FileRow& row : first) row = messages.next_line();
  messages.find_series(first);
  for (here() = unsent; messages.left_ > 0; --messages.left_) {
    const FileRow row = messages.next_line();
    if (row.end.offset > file.sent_bytes) break;
    (void)messages.id_of(row);
    unsent = here();
  }
  here() = unsent;
  return messages;
}

void FileMessages::find_series(std::span<const FileRow> first_rows) {
  if (DaySeries* days = std::exchange(days_, nullptr))
    ids_ = ReadingIds(*options_, origin_.path, days->of(*options_, origin_.path, first_rows));
}

void FileMessages::add_rows(std::vector<FileRow> rows) {
  CHECK(left_ == 0);
  rows_ = std::move(rows);
  find_series(rows_);
  left_ = rows_.size();
  for (auto row = rows_.begin(); left_ > 0 && row->end.offset <= origin_.sent_bytes; ++row, --left_) (void)id_of(*row);
}

std::string FileMessages::id_of(const FileRow& row) {
  if (origin_.is_of_earlier_release) return fmt::format("{}#{}", former_id_in_file(id_, row.payload), row.line);
  // Without an earlier reading, nothing shows which pass of a repeated hour the file has.
  if (!ids_.time_of(row) || (equal_rows_.size() == 0 && is_in_repeated_hour(*options_, row)))
    return id_in_file(id_, row.content()).append("#").append(std::to_string(row.line));
  return ids_.id(row, equal_rows_.size() < EqualRows::kMostRows ? equal_rows_.add(ids_.digest(row)) : 0);
}

Incoming FileMessages::next() {
  CHECK(left_ > 0);
  --left_;
  Incoming incoming;
  Envelope& message = incoming.envelope = common_;
  if (!options_->splits()) {
    message.payload = std::move(content_);
    const auto id = origin_.is_of_earlier_release ? former_id_in_file : id_in_file;
    message.headers.push_back({std::string(kIdempotencyKeyHeader), id(id_, message.payload)});
    return incoming;
  }
  FileRow row = !rows_.empty() ? std::move(rows_[rows_.size() - left_ - 1]) : csv_ ? next_row(*csv_) : next_line();
  set_row_time(row.time, message);
  add_text_header(message, "Holdfast-Titles", row.titles);
  add_line_headers(message, row, id_of(row));
  message.payload = std::move(row.payload);
  message.origin.sequence += row.line;
  incoming.continues_file = origin_.sent_bytes > 0;
  if (row.is_bad) incoming.unreadable = Reason::bad_row;
  return incoming;
}

FileRow FileMessages::next_row(CsvSplitter& csv) {
  std::string_view rest = as_text(content_).substr(offset_);
  const bool is_first = offset_ == csv.layout().data_offset;
  CsvRow row = csv.next(rest, next_line_, true).value_or(CsvRow());
  CHECK(row.line > 0);
  offset_ = content_.size() - rest.size();
  problem_ = row.problem;
  if (left_ == 0) {
    add_csv_remark(row.remarks, csv.last_remarks(rest));
    (void)csv.next(rest, next_line_, true);  // counts them
  }
  return {std::move(row.payload),
          Bytes(row.raw.begin(), row.raw.end()),
          row.line,
          {},
          problem_ != nullptr,
          std::move(row.time),
          columns_,
          is_first ? csv.titles() : "",
          std::move(row.remarks),
          logger_};
}

// count_lines() has found that there is one, and that it can be converted.
FileRow FileMessages::next_line() {
  std::string_view rest = as_text(content_).substr(offset_), line;
  for (; line.empty(); ++next_line_) {
    const std::optional<std::string_view> next = *splitter_.next(rest, true);
    CHECK(next.has_value());
    line = next.value_or("");
  }
  offset_ = content_.size() - rest.size();
  problem_ = options_->needs_line_ending && lacks_line_ending(line, rest) ? kMissingLineEnding : nullptr;
  Bytes text = splitter_.converts() ? splitter_.identity(line) : Bytes();
  return {*splitter_.stored_payload(line), std::move(text), next_line_ - 1, {offset_}, problem_ != nullptr};
}

}  // namespace holdfast

#include "appliance/intake/sources/directory/files/file_messages.h"

#include <fmt/format.h>

#include <algorithm>

#include "crypto/digest.h"
#include "forwarder/encoding/dropped_file.h"
#include "forwarder/encoding/hex_escape.h"
#include "spool/record/identity.h"

namespace holdfast {
namespace {

Result<std::size_t> count_lines(ByteView text) {
  LineSplitter splitter;
  std::string_view rest = as_text(text);
  for (std::size_t count = 0;;) {
    const auto next = splitter.next(rest, true);
    if (!next) return next.error();
    const std::optional<std::string_view>& line = *next;
    if (!line) return count;
    if (splitter.converts()) HOLDFAST_TRY(splitter.payload(*line));
    if (!line->empty()) ++count;
  }
}

// If a change leaves the checksum as it was, the spool finds the conflict and keeps both.
std::string id_with_checksum(const std::string& file_id, const Envelope& message) {
  return fmt::format("{}-{:08x}", file_id, crc32c(message.payload));
}

// The file is deleted afterwards, and its titles may have the logger's serial number.
void add_titles_header(Envelope& message, std::string_view titles) {
  const auto is_plain = [&](char c, std::size_t at) {
    return c == ' ' ? at > 0 && at + 1 < titles.size() : c > ' ' && c <= '~' && c != '%';
  };
  if (!titles.empty()) message.headers.push_back({"Holdfast-Titles", hex_escaped(titles, '%', is_plain)});
}

}  // namespace

bool fits_in_record(const DirectoryOptions& options, const std::string& path, std::uint64_t size) {
  if (options.csv) return true;
  if (size > options.max_record_bytes) return false;
  if (options.splits() || options.max_record_bytes - size >= kMostFileOverhead) return true;
  const Envelope empty = FileMessages::of(options, "", path, 0, {})->next().envelope;
  const auto identified = identify(IdentityRule{Strategy::request}, options.site, empty);
  return size + encoded_size(std::get<Identity>(identified).key, empty) <= options.max_record_bytes;
}

bool travels_in_pieces(const DirectoryOptions& options, const std::string& path, std::uint64_t size) {
  if (options.pieces_above == 0 || size == 0 || size > options.piece_bytes * kMaxPieces) return false;
  return size > options.pieces_above || !fits_in_record(options, path, size);
}

Result<std::size_t> count_messages(const DirectoryOptions& options, ByteView content, std::size_t enough) {
  if (!options.csv) return options.split_lines ? count_lines(content) : std::size_t{1};
  auto opened = CsvSplitter::open(*options.csv, as_text(content), true);
  if (!opened) return opened.error();
  std::optional<CsvSplitter>& csv = *opened;
  std::size_t count = 0;
  if (!csv) return count;
  std::string_view rest = as_text(content).substr(csv->layout().data_offset);
  for (std::uint64_t line = csv->layout().data_line; count < enough && csv->next(rest, line, true);) ++count;
  return count;
}

void add_line_headers(Envelope& message, const std::string& file_id, std::uint64_t line, std::uint64_t count) {
  message.headers.push_back({std::string(kLineHeader), std::to_string(line)});
  message.headers.push_back(
      {std::string(kIdempotencyKeyHeader), fmt::format("{}#{}", id_with_checksum(file_id, message), count)});
}

Result<FileMessages> FileMessages::of(const DirectoryOptions& options, const std::string& claim_id,
                                      const std::string& path, std::int64_t modified_ns, Bytes content) {
  constexpr std::size_t kIdBytes = 12;
  FileMessages messages;
  const auto count = count_messages(options, content);
  if (!count) return count.error();
  messages.left_ = *count;
  messages.split_ = options.splits();
  if (options.csv) messages.csv_ = *CsvSplitter::open(*options.csv, as_text(content), true);
  if (messages.csv_) {
    messages.offset_ = messages.csv_->layout().data_offset;
    messages.next_line_ = messages.csv_->layout().data_line;
  }
  const auto digest = sha256(as_bytes(claim_id + '/' + path));
  messages.id_ = to_hex(ByteView(digest).first(kIdBytes));
  messages.content_ = std::move(content);
  Envelope& common = messages.common_;
  common.source = options.name;
  common.subject = options.subject;
  common.headers = dropped_file_headers(path, modified_ns);
  // With 62 bits and a line number, the sequence stays a positive SQL integer.
  common.origin = {"", load_le<std::uint64_t>(&digest[kIdBytes]) >> 2U, std::max<std::int64_t>(modified_ns, 0)};
  return messages;
}

void FileMessages::add_rows(std::vector<FileRow> rows) {
  CHECK(left_ == 0);
  rows_ = std::move(rows);
  left_ = rows_.size();
}

Incoming FileMessages::next() {
  CHECK(left_ > 0);
  --left_;
  Incoming incoming;
  Envelope& message = incoming.envelope = common_;
  if (!split_) {
    message.payload = std::move(content_);
    message.headers.push_back({std::string(kIdempotencyKeyHeader), id_with_checksum(id_, message)});
    return incoming;
  }
  if (csv_) {
    next_row(*csv_, message);
  } else if (rows_.empty()) {
    message.payload = next_line();
  } else {
    FileRow& row = rows_[rows_.size() - left_ - 1];
    message.payload = std::move(row.payload);
    set_row_time(row.time, message);
    line_ = row.line;
    add_titles_header(message, row.titles);
    if (row.is_bad) incoming.unreadable = Reason::bad_row;
  }
  message.origin.sequence += line_;
  add_line_headers(message, id_, line_, line_);
  if (problem_ != nullptr) incoming.unreadable = Reason::bad_row;
  return incoming;
}

void FileMessages::next_row(CsvSplitter& csv, Envelope& message) {
  std::string_view rest = as_text(content_).substr(offset_);
  if (line_ == 0) add_titles_header(message, csv.titles());
  CsvRow row = csv.next(rest, next_line_, true).value_or(CsvRow());
  CHECK(row.line > 0);
  offset_ = content_.size() - rest.size();
  line_ = row.line;
  problem_ = row.problem;
  message.payload = std::move(row.payload);
  set_row_time(row.time, message);
  if (left_ == 0) (void)csv.next(rest, next_line_, true);  // counts the remarks after the last row
}

// count_lines() has found that there is one, and that it can be converted.
Bytes FileMessages::next_line() {
  std::string_view rest = as_text(content_).substr(offset_), line;
  for (; line.empty(); ++line_) {
    const std::optional<std::string_view> next = *splitter_.next(rest, true);
    CHECK(next.has_value());
    line = next.value_or("");
  }
  offset_ = content_.size() - rest.size();
  return *splitter_.payload(line);
}

}  // namespace holdfast

#include "forwarder/reading/source_time.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "crypto/digest.h"
#include "forwarder/encoding/dropped_file.h"
#include "forwarder/encoding/json_text.h"
#include "forwarder/reading/decoded_payload.h"
#include "forwarder/reading/origin.h"
#include "forwarder/settings/config_table.h"
#include "forwarder/time/repeated_hour.h"
#include "forwarder/time/time_parser.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

constexpr std::uint64_t kUnsettledTime = 2;  // no checksum is even
constexpr std::size_t kMostTimeSources = 8, kLongestTimeText = 200;

// The cell as its file had it. Empty if the row has none.
std::string cell_of_row(const JsonView& row, std::string_view column) {
  if (row.error() || row.root().type != JsonType::object) return {};
  std::optional<JsonField> cell;
  std::string buffer;
  row.for_each_member(row.root(), [&](const JsonField& member) {
    const std::string_view name = member.decoded_name(buffer);
    if (name == column || (!cell && equal_ignoring_case(name, column))) cell = member;
    return name != column;
  });
  if (!cell || cell->type == JsonType::null) return {};
  return std::string(cell->type == JsonType::string ? cell->decoded_string(buffer) : cell->text);
}

constexpr std::string_view kLineStartTime = "line_start";

const char* source_time_rule(std::string_view value) {
  return value == kLineStartTime ? nullptr : time_source_rule(value);
}

// A bare number, a word or a line of text has no fields.
bool may_have_fields(ByteView payload) {
  const std::string_view text = bare_json_text(as_text(payload));
  return text.starts_with('{') || text.starts_with('[');
}

}  // namespace

const char* time_source_rule(std::string_view value) {
  const auto source = ValueSource::parse(value);
  return source && source->is_from_message()
             ? nullptr
             : R"(must be "field:PATH", "header:NAME" or a template like "{2}"; remove it to use the record's time)";
}

LeadingTime time_at_line_start(std::string_view line) {
  if (line.starts_with('[')) line.remove_prefix(1);
  line = line.substr(0, kLongestTimeText);
  const std::size_t first_end = std::min(line.find_first_of(" \t]"), line.size());
  for (const std::size_t end : {first_end, line.find_first_of(" \t]", first_end + 1)}) {
    const std::string_view text = trim_ends(line.substr(0, end), ":,;");
    const WrittenTime written = parse_written_time(text).value_or(WrittenTime());
    if (written.date && written.time) return {text, !written.offset};
  }
  return {};
}

std::shared_ptr<const SourceTime> SourceTime::read(ConfigTable& source) {
  auto time = std::make_shared<SourceTime>();
  ConfigTable::Texts texts;
  source.texts("time", texts, source_time_rule, "is empty; add a source or remove the key", kMostTimeSources);
  for (const std::string& text : texts) time->sources_.push_back(ValueSource::parse(text).value_or(ValueSource()));
  if (std::ranges::count(texts, kLineStartTime) > 0) {
    if (texts.size() > 1) source.complain("time", R"(cannot join "line_start" with another source)");
    time->sources_.front().source_text = kLineStartTime;
  }
  time->syntax_ = read_time_syntax(source);
  source.flag("time_optional", time->is_optional_);
  if (source.has("time_optional") && !source.has("time"))
    source.complain("time_optional", "requires `time`, which says where the time is; add that key");
  time->compute_checksum();
  return texts.empty() ? nullptr : time;
}

std::shared_ptr<const SourceTime> SourceTime::of_columns(std::vector<std::string> columns, TimeSyntax syntax) {
  auto time = std::make_shared<SourceTime>();
  time->columns_ = std::move(columns);
  time->syntax_ = std::move(syntax);
  time->compute_checksum();
  return time;
}

void SourceTime::compute_checksum() {
  std::string keys =
      fmt::format("{}\n{}\n{}\n{}", syntax_.format ? syntax_.format->text() : "", syntax_.fraction_digits.value_or(1),
                  syntax_.zone ? syntax_.zone->name() : "", is_optional_);
  for (const ValueSource& source : sources_) keys.append("\n").append(source.source_text);
  for (const std::string& column : columns_) keys.append("\n").append(column);
  checksum_ = crc32c(as_bytes(keys)) | 1U;
}

Error SourceTime::error(ErrorKind kind, const Envelope& envelope, std::string_view problem) const {
  return {kind,
          fmt::format("{} in {}source \"{}\"", problem, has_columns() ? "the table `csv` of " : "", envelope.source)};
}

Result<std::string> SourceTime::text_of(const Reading& reading) const {
  std::string text, buffer;
  for (const std::string& column : columns_) {
    buffer = cell_of_row(reading.payload.get().json(), column);
    if (buffer.empty())
      return error(ErrorKind::invalid, reading.envelope, "the row has no value for `" + column + "`; check `time`");
    text.append(text.empty() ? "" : " ").append(buffer);
  }
  for (const ValueSource& source : sources_) {
    if (source.source_text == kLineStartTime) {
      const LeadingTime found = time_at_line_start(as_text(reading.envelope.payload));
      return std::string(found.is_local && !syntax_.zone ? "" : found.text);
    }
    const std::string_view part = source.text(reading, buffer).value_or("");
    if (!part.empty()) {
      text.append(text.empty() ? "" : " ").append(part.substr(0, kLongestTimeText));
      continue;
    }
    if (is_optional_ || (source.source == ColumnSource::field && !may_have_fields(reading.payload.get().bytes())))
      return std::string();
    return error(ErrorKind::invalid, reading.envelope,
                 "the message has no time: " + source.explain_missing(reading) +
                     "; correct `time`, or set `time_optional = true` to use the time of receipt,");
  }
  return text;
}

Result<void> SourceTime::apply(Envelope& envelope, std::string_view site) const {
  ReadingFacts& facts = envelope.reading;
  facts.has_own_time = facts.is_exact = false;
  facts.lacks_time = true;
  facts.own_time_ns = 0;
  facts.settings = checksum_;
  std::optional<Envelope> decoded;
  if (std::optional<Bytes> parameters = query_as_json(envelope)) {
    decoded.emplace(envelope).payload = *std::move(parameters);
  } else if (!payload_encoding(envelope).empty()) {
    std::optional<Bytes> payload = decoded_payload(envelope);
    decoded.emplace(envelope).payload = payload ? *std::move(payload) : Bytes();
  }
  const Result<std::string> text = text_of(Reading(decoded ? *decoded : envelope, site));
  if (!text) return text.error();
  const Result<OwnTime> time = text->empty() ? Result<OwnTime>(OwnTime{OwnTime::Type::no_clock})
                                             : read_own_time(syntax_, *text, envelope.origin.timestamp_ns);
  if (!time) {
    facts.own_time_ns = stand_in_time(*text);
    return error(ErrorKind::invalid, envelope, "the time " + time.error().text);
  }
  if (has_columns() && time->type == OwnTime::Type::historic)
    return error(ErrorKind::invalid, envelope, "the time lies before 1970; store it in a column, and remove `time`");
  facts.lacks_time = time->type == OwnTime::Type::lacks_zone;
  if (!time->has_clock()) return {};
  facts.is_exact = time->is_exact;
  const bool goes_by_order = facts.has_waited || find_header(envelope, kLineHeader).has_value();
  facts.own_time_ns = !goes_by_order        ? time->nearest_to(envelope.origin.timestamp_ns)
                      : facts.is_later_hour ? time->second_ns
                                            : time->first_ns;
  if (facts.lacks_time)
    return error(ErrorKind::unavailable, envelope, "the times have no offset; set `time_zone` to their zone");
  if (!goes_by_order && time->first_ns != time->second_ns &&
      !is_near_enough_for_repeated_hour(std::chrono::seconds(facts.own_time_ns / std::nano::den),
                                        std::chrono::seconds(envelope.origin.timestamp_ns / std::nano::den))) {
    facts.lacks_time = true;
    return error(ErrorKind::invalid, envelope,
                 "the time occurs twice in its zone, and is too far from the time of receipt to tell which is meant; "
                 "requeue the message while `time_zone` is set to its offset");
  }
  facts.has_own_time = true;
  // The time of receipt may still be corrected, so the choice is made again for the delivery.
  if (time->first_ns != time->second_ns) facts.settings = kUnsettledTime;
  return {};
}

}  // namespace holdfast

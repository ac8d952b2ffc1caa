#include "forwarder/targets/sql/model/sql_version.h"

#include <fmt/format.h>

#include <algorithm>
#include <tuple>

#include "crypto/digest.h"
#include "forwarder/encoding/first_sequence.h"
#include "forwarder/targets/sql/model/sql_number.h"
#include "forwarder/targets/sql/model/sql_time.h"

namespace holdfast {
namespace {

// Ordered by the position of the first digit, then by the digits.
auto magnitude_of(const SqlNumber& number) {
  return std::tuple(!number.digits.empty(), whole_digits(number), std::string_view(number.digits));
}

std::optional<bool> number_at_least(std::string_view sent, std::string_view held) {
  const auto a = parse_sql_number(sent), b = parse_sql_number(held);
  if (!a || !b) return std::nullopt;
  const bool a_negative = sent.starts_with('-') && !a->digits.empty();
  const bool b_negative = held.starts_with('-') && !b->digits.empty();
  if (a_negative != b_negative) return b_negative;
  return a_negative ? magnitude_of(*a) <= magnitude_of(*b) : magnitude_of(*a) >= magnitude_of(*b);
}

// In UTC, as text that sorts by time.
std::optional<std::string> sortable_time(std::string_view text) {
  constexpr std::string_view kShortest = "2026-01-02T03:04:05Z";
  if (text.size() < kShortest.size() || text[kShortest.find('T')] != 'T') return std::nullopt;
  SqlType type;
  type.kind = SqlType::Kind::timestamp;
  return sql_time_text(type, false, text);
}

struct ArrivalPart {
  std::size_t offset, size;

  std::string_view of(std::string_view version) const { return version.substr(std::min(offset, version.size()), size); }
  std::string in_sql(const std::string& version) const {
    return fmt::format("SUBSTR({}, {}, {})", version, offset + 1, size);
  }
};
constexpr ArrivalPart kArrivalTime{0, 19}, kArrivalSequence{20, 20}, kArrivalColumns{41, 8}, kArrivalSite{50, 200};

}  // namespace

bool version_at_least(const SqlValue& sent, std::string_view held) {
  if (sent.form == SqlValue::Form::null) return false;
  const std::string_view text = as_text(sent.view());
  if (const auto by_number = number_at_least(text, held)) return *by_number;
  const auto a = sortable_time(text), b = sortable_time(held);
  return a && b && *a != *b ? *a > *b : text >= held;
}

SqlColumn arrival_column() {
  SqlColumn column;
  column.name = kArrivalColumn;
  column.source = ColumnSource::accepted_at;
  return column;
}

bool is_arrival_column(const SqlColumn& column) {
  return column.is_optional && column.source == ColumnSource::accepted_at;
}

bool is_versioned_by_arrival(const SqlTable& table) {
  return std::ranges::any_of(table.columns, is_arrival_column);
}

bool claims_upserts(const SqlTable& table) {
  return std::ranges::any_of(table.optional_columns, is_arrival_column);
}

std::string arrival_version(const SqlTable& table, const DueRecord& record, std::string_view site) {
  std::uint32_t columns = 0;
  for (const SqlColumn& column : table.columns) {
    if (column.updated && !column.is_optional) columns += crc32c(as_bytes(column.name));
  }
  const Acceptance accepted = record.first_accepted();
  return fmt::format("{:019} {:020} {:08x}{}", std::max<std::int64_t>(accepted.wall_ns, 0), first_sequence_of(record),
                     columns, accepted.clock_trusted ? ' ' + std::string(site) : "");
}

bool arrival_wins(std::string_view sent, std::string_view held) {
  if (kArrivalColumns.of(sent) != kArrivalColumns.of(held) || kArrivalTime.of(sent) > kArrivalTime.of(held))
    return true;
  const std::string_view site = kArrivalSite.of(sent), other = kArrivalSite.of(held);
  return kArrivalSequence.of(sent) >= kArrivalSequence.of(held) && (site.empty() || other.empty() || site == other);
}

std::string arrival_condition(const std::string& sent, const std::string& held) {
  const auto compare = [&](const ArrivalPart& part, const char* relation) {
    return part.in_sql(sent) + relation + part.in_sql(held);
  };
  return fmt::format("({} IS NULL OR {} OR {} OR ({} AND ({} = '' OR {} = '' OR {})))", sent,
                     compare(kArrivalColumns, " <> "), compare(kArrivalTime, " > "), compare(kArrivalSequence, " >= "),
                     kArrivalSite.in_sql(sent), kArrivalSite.in_sql(held), compare(kArrivalSite, " = "));
}

}  // namespace holdfast

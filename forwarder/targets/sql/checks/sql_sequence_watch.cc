#include "forwarder/targets/sql/checks/sql_sequence_watch.h"

#include <fmt/format.h>

#include <algorithm>
#include <limits>

#include "crypto/text.h"
#include "forwarder/targets/sql/model/sql_number.h"
#include "forwarder/targets/sql/model/sql_type.h"

namespace holdfast {

bool is_versioned_by_sequence(const SqlTable& table) {
  return std::ranges::any_of(table.columns, [&](const SqlColumn& column) {
    return column.source == ColumnSource::spool_sequence && column.name == table.version_column;
  });
}

Sequence stored_sequence(std::string_view text) {
  auto number = parse_sql_number(sql_trimmed(text));
  if (!number || text.find('-') != std::string_view::npos) return 0;
  if (number->exponent < 0 || number->exponent > std::numeric_limits<Sequence>::digits10) return 0;
  return parse_decimal<Sequence>(number->digits.append(static_cast<std::size_t>(number->exponent), '0')).value_or(0);
}

RetentionFinding sequence_went_back(const SqlTable& table, const std::string& site) {
  return {Risk::weak, "sequence_went_back",
          fmt::format("table {} ignored new records of {} because their spool_sequence is below the row's version: "
                      "the device's sequence went back, as after its disk is replaced or restored, or another device "
                      "writes the same rows; let \"{}\" take \"timestamp_ns\" instead, which fits the same column",
                      table.name, site, table.version_column)};
}

bool SqlSequenceWatch::went_back(std::string_view table, std::string_view key, const Delivery& delivery,
                                 Sequence stored, Nanoseconds now) {
  const DueRecord& record = *delivery.record;
  if (record.refill != 0) return false;  // a copy is expected to be older than its row
  if (!record.from_other_device()) return next_sequence_ && stored >= next_sequence_();  // `certify` has no spool

  const std::size_t row = std::hash<std::string>()(fmt::format("{} {}", table, key));
  if (versions_.size() >= kMaxRows && !versions_.contains(row)) versions_.erase(versions_.begin());
  Version& known = versions_[row];
  const Nanoseconds accepted(record.first_accepted().wall_ns);
  if (stored <= record.first_accepted().sequence) {
    // The device's clock may have been behind, so its own time is not enough.
    known = {record.first_accepted().sequence, std::max(accepted, now)};
    return false;
  }
  if (known.sequence != stored) {
    known = {stored, now + kClockSlack};
    return false;
  }
  return accepted > known.accepted_by && accepted <= now + kClockSlack;
}

}  // namespace holdfast

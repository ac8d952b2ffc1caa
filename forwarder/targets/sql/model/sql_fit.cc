#include "forwarder/targets/sql/model/sql_fit.h"

#include <fmt/format.h>

#include <utility>

#include "forwarder/targets/sql/model/sql_dialect.h"
#include "forwarder/targets/sql/model/sql_json.h"
#include "forwarder/targets/sql/model/sql_number.h"
#include "forwarder/targets/sql/model/sql_time.h"
#include "forwarder/time/repeated_hour.h"
#include "forwarder/time/time_parser.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

// These two sources always have a time of day, so a date column is a deliberate choice. Nanoseconds in a float
// are one too.
bool may_round(const SqlColumn& column) {
  return column.allow_rounding || column.source == ColumnSource::timestamp ||
         column.source == ColumnSource::accepted_at || column.source == ColumnSource::timestamp_ns;
}

bool holds_dates(const SqlType& type) {
  return type.kind == SqlType::Kind::timestamp || type.kind == SqlType::Kind::date;
}

bool is_sql_number(const SqlValue& value) {
  return parse_sql_number(sql_trimmed(as_text(value.view()))).has_value();
}

// The server would refuse it too, but PostgreSQL does not name the column.
bool overflows_decimal(const SqlType& type, const SqlValue& value) {
  if (!type.whole_digits && type.largest.empty()) return false;
  const std::string_view text = sql_trimmed(as_text(value.view()));
  const auto number = parse_sql_number(text);
  if (!number || number->digits.empty()) return false;
  if (type.whole_digits) return whole_digits(*number) > *type.whole_digits;
  if (whole_digits(*number) > std::ssize(type.largest)) return true;
  const auto magnitude = parse_decimal<std::uint64_t>(rounded_digits(*number));
  const std::uint64_t largest = parse_decimal<std::uint64_t>(type.largest).value_or(0);
  if (!magnitude || !text.starts_with('-')) return !magnitude || *magnitude > largest;
  return *magnitude > (type.declaration.find("unsigned") == std::string::npos ? largest + 1 : 0);
}

// A server reads deeper JSON than holdfast does, and may take half of a surrogate pair.
bool is_surely_not_json(std::string_view text) {
  const std::optional<JsonError> error = JsonView(text).error();
  return error && error->kind != JsonError::Kind::too_deep && text.find("\\u") == std::string_view::npos;
}

void apply_configured_zone(const SqlColumn& column, SqlValue& value) {
  std::string text(as_text(value.view()));
  const std::string_view zone = parse_written_time(text).value_or(WrittenTime()).zone;
  for (const auto& [name, offset] : column.zones) {
    if (!equal_ignoring_case(name, zone)) continue;
    value = sql_text(text.replace(static_cast<std::size_t>(zone.data() - text.data()), zone.size(), "UTC" + offset));
    return;
  }
}

std::string advice_for_date(const SqlColumn& column, const SqlValue& value) {
  if (!takes_unix_times(column)) return R"(needs a time; use the source "timestamp", or change the type)";
  if (const auto time = parse_written_time(as_text(value.view())); time && time->date && !time->zone.empty())
    return fmt::format(
        "{}; make the producer send an offset like +02:00, define an abbreviation in `zones`, or use a text type",
        is_server_zone(time->zone) ? "cannot convert from a named time zone"
                                   : "cannot store a time whose zone is ambiguous or unknown");
  if (!is_sql_number(value))
    return "needs an ISO 8601 time like 2026-01-02T03:04:05Z, or a Unix time; describe another form in "
           "time_formats, correct the producer, or use a text type";
  if (column.time_unit) return "cannot store a time outside the years 1 to 9999; check the unit in time_units";
  return fmt::format(
      R"(takes Unix seconds of 10 digits or milliseconds of 13; for another number, name its unit, like )"
      R"(time_units = {{ {} = "seconds" }}, or use a numeric type)",
      column.name);
}

// For a value that allow_rounding would not help.
std::string advice_for_misfit(const SqlColumn& column, const SqlType& type, const SqlValue& value) {
  switch (type.kind) {
    case SqlType::Kind::text:
      return "is too short for the value; widen the column";
    case SqlType::Kind::binary:
      return "needs a value of exactly its length; use a type of variable length";
    case SqlType::Kind::decimal:
    case SqlType::Kind::floating:
      if (is_sql_number(value)) return "cannot store a number of that size; widen the column, or correct the producer";
      return "needs a number; correct `columns` or the producer, or change the type";
    case SqlType::Kind::timestamp:
    case SqlType::Kind::date:
      return advice_for_date(column, value);
    case SqlType::Kind::time:
      return "needs a time of day like 03:04:05, without a date or an offset that it cannot keep; change the type";
    case SqlType::Kind::json:
    case SqlType::Kind::other:
      break;
  }
  return "cannot store the value unchanged; correct the producer, or change the type";
}

std::string misfit_text(const SqlType& type, std::string_view advice) {
  return fmt::format("type {:.100} {}", type.declaration, advice);
}

std::optional<std::string> apply_time_format(const SqlColumn& column, const SqlType& type, SqlValue& value) {
  if (!column.time_format || type.kind == SqlType::Kind::other) return std::nullopt;
  auto time = column.time_format->read(sql_trimmed(as_text(value.view())));
  if (!time)
    return fmt::format(R"(the value is not a valid time of the form "{}"; correct time_formats or the producer)",
                       column.time_format->text());
  value = sql_text(*std::move(time));
  return std::nullopt;
}

// T3.
Result<std::string> utc_for_column(const SqlColumn& column, const LocalZone& zone, std::string_view text,
                                   std::optional<std::chrono::seconds> near) {
  auto utc = zone.to_utc(text, std::nullopt);
  // The elements of one message can lie in both passes of the hour.
  if (!utc && near && !column.uses_item()) {
    auto nearer = zone.to_utc(text, near);
    const WrittenTime pass = parse_written_time(nearer ? std::string_view(*nearer) : "").value_or(WrittenTime());
    if (pass.date && pass.time &&
        is_near_enough_for_repeated_hour(pass.date->time_since_epoch() + pass.time->seconds, *near))
      return nearer;
  }
  if (!utc && column.allow_rounding) return zone.to_utc(text, std::chrono::seconds::min());
  return utc;
}

// A date column keeps the local day. holdfast's own times are in UTC, although MySQL gets them without an offset.
std::optional<std::string> apply_time_zone(const SqlColumn& column, const SqlType& type, SqlValue& value,
                                           SqlLocalTimes& times) {
  const bool formatted_text = column.time_format && type.kind == SqlType::Kind::text;
  if (!formatted_text && (!type.holds_time() || !takes_unix_times(column))) return std::nullopt;
  const std::string_view text = as_text(value.view());
  if (text.ends_with('Z')) return std::nullopt;  // the usual time needs no zone, and is parsed only once
  if (type.kind == SqlType::Kind::time && type.zoned && (column.time_zone || times.needs_zone) &&
      !parse_written_time(text).value_or(WrittenTime()).offset)
    return misfit_text(type, "needs an offset, because time_zone applies only with a date; change the type");
  if (!formatted_text && type.kind != SqlType::Kind::timestamp) return std::nullopt;
  if (!formatted_text && !type.is_instant && !column.time_zone) return std::nullopt;
  const LocalZone* zone = column.time_zone ? &*column.time_zone : times.source_zone;
  if (zone == nullptr && times.needs_zone) {
    times.lacks_zone = is_local_time(text);
    return times.lacks_zone ? std::optional<std::string>("the times have no offset") : std::nullopt;
  }
  if (zone == nullptr && !formatted_text) return std::nullopt;  // the session's zone is UTC
  auto utc = utc_for_column(column, zone != nullptr ? *zone : LocalZone::utc(), text, times.near);
  if (!utc) return utc.error().text;
  value = sql_text(*std::move(utc));
  return std::nullopt;
}

}  // namespace

bool takes_unix_times(const SqlColumn& column) {
  return column.needs_payload() || column.uses_item() || column.uses(ColumnSource::header) ||
         column.uses(ColumnSource::from_template);
}

std::optional<std::string> fit_to_column(const SqlDialect& dialect, const SqlColumn& column, const SqlType& type,
                                         SqlValue& value, SqlLocalTimes& times) {
  // The usual reading fits in every database.
  if (type.kind == SqlType::Kind::floating && !column.time_format && is_short_decimal(as_text(value.view())))
    return std::nullopt;
  if (type.kind == SqlType::Kind::json && column.is_whole_payload() && is_surely_not_json(as_text(value.view())))
    return misfit_text(type, "needs valid JSON; correct the producer, or use a text type");
  if (type.kind == SqlType::Kind::other) {
    times.near.reset();  // the elements of an array or range can lie in both passes of a repeated hour
    const auto fit = [&](const SqlType& of, SqlValue& element) {
      return fit_to_column(dialect, column, of, element, times);
    };
    if (type.is_array()) return fit_sql_array(dialect, type, fit, value);
    if (auto why = fit_time_literal(type, fit, value)) return why;
  }
  if (auto why = apply_time_format(column, type, value)) return why;
  if (type.holds_time() && !column.zones.empty()) apply_configured_zone(column, value);
  if (holds_dates(type) && as_text(value.view()).find(':') == std::string_view::npos && takes_unix_times(column)) {
    if (auto converted = unix_time_text(sql_trimmed(as_text(value.view())), column.time_unit)) {
      value = sql_text(*std::move(converted));
    } else if (column.time_unit && is_sql_number(value)) {  // with a unit, 20260102030405 is no date
      return misfit_text(type, advice_for_date(column, value));
    }
  }
  if (auto why = apply_time_zone(column, type, value, times)) return why;
  if (overflows_decimal(type, value))
    return misfit_text(type, "is too small for the number; widen the column, or correct the producer");
  if (dialect.fit_value(type, may_round(column), value)) return std::nullopt;
  // Advise allow_rounding only if this value would pass with it.
  if (SqlValue trial = value; !dialect.fit_value(type, true, trial))
    return misfit_text(type, advice_for_misfit(column, type, value));
  return misfit_text(type, fmt::format(R"(would {}; change the type, or add "{}" to allow_rounding)",
                                       holds_dates(type) ? "drop the time of day" : "round the value", column.name));
}

}  // namespace holdfast

#include "appliance/intake/rows/row_time.h"

#include <utility>

namespace holdfast {
namespace {

constexpr std::uint64_t kRowTimeSecond = 1'000'000'000;
constexpr std::uint64_t kRowTimeHour = 3600 * kRowTimeSecond;
constexpr std::uint64_t kRowTimeJitter = 60 * kRowTimeSecond;     // a logger that corrects its clock steps back so far
constexpr std::uint64_t kSameSampleWithin = 10 * kRowTimeSecond;  // as for a job that starts a little late

std::uint64_t time_between(std::uint64_t one, std::uint64_t other) {
  return one > other ? one - other : other - one;
}

bool is_same_sample(std::uint64_t one, std::uint64_t other) {
  return time_between(one, other) <= kSameSampleWithin;
}

bool rows_descend(const RowTimeOrder& order) {
  return order.earlier > order.latest + kRowTimeJitter;
}

std::uint64_t choose_repeated_time(std::uint64_t first, std::uint64_t second, const RowTimeOrder& order) {
  if (order.latest == 0) return first;
  const bool descends = rows_descend(order);
  const std::uint64_t step = descends ? order.earlier - order.latest : order.latest - order.earlier;
  // An hourly logger writes the same time twice in a row, but so does one with a row for each channel.
  const bool moves_on =
      order.earlier != 0 && is_same_sample(step, second - first) && order.latest_rows >= order.earlier_rows;
  if (descends)
    return second > order.latest + kRowTimeJitter || (is_same_sample(second, order.latest) && moves_on) ? first
                                                                                                        : second;
  return first + kRowTimeJitter < order.latest || (is_same_sample(first, order.latest) && moves_on) ? second : first;
}

// The choice that choose_repeated_time() would make if this hour was repeated. The zone may still be set or corrected.
bool would_be_later_hour(std::uint64_t time, RowTimeOrder& order) {
  const bool is_behind = order.repeat_descends ? time >= order.repeats_until : time <= order.repeats_until;
  if (is_behind && time_between(time, order.repeats_until) <= kRowTimeHour) return !order.repeat_descends;
  const bool descends = rows_descend(order);
  const std::uint64_t first = descends ? time - kRowTimeHour : time;
  const bool steps_back = time_between(time, order.latest) <= kRowTimeHour &&
                          choose_repeated_time(first, first + kRowTimeHour, order) != time;
  order.repeats_until = steps_back ? order.latest : 0;
  order.repeat_descends = descends;
  return descends != steps_back;
}

}  // namespace

RowTime read_row_time(const RowTimeOptions& options, std::string_view text, RowTimeOrder& order) {
  const Result<OwnTime> own = read_own_time(options.syntax, text, static_cast<std::int64_t>(order.latest));
  if (!own) return {.facts = {.lacks_time = true, .own_time_ns = stand_in_time(text)}, .problem = own.error().text};
  // A long series can begin that early, so the row must not get its file's time.
  if (own->type == OwnTime::Type::historic)
    return {.facts = {.lacks_time = true}, .problem = "lies before 1970; check `time`"};
  if (own->type == OwnTime::Type::implausible) return {.problem = "is too small for a Unix time; check `time`"};
  if (own->type == OwnTime::Type::no_clock) return {};
  const auto first = static_cast<std::uint64_t>(own->first_ns), second = static_cast<std::uint64_t>(own->second_ns);
  const std::uint64_t time = first == second ? first : choose_repeated_time(first, second, order);
  RowTime row;
  row.facts = {.has_own_time = own->type == OwnTime::Type::instant,
               .is_exact = own->is_exact,
               .lacks_time = own->type == OwnTime::Type::lacks_zone,
               .is_later_hour = first == second ? own->is_local && would_be_later_hour(time, order) : time == second,
               .own_time_ns = static_cast<std::int64_t>(time)};
  if (!is_same_sample(time, order.latest)) {
    order.earlier = std::exchange(order.latest, time);
    order.earlier_rows = std::exchange(order.latest_rows, 0);
  }
  if (time == order.latest) row.earlier_rows = order.latest_rows;
  ++order.latest_rows;
  return row;
}

void set_row_time(const RowTime& time, Envelope& message) {
  message.reading = time.facts;
  if (time.facts.has_own_time) message.origin.timestamp_ns = std::exchange(message.reading.own_time_ns, 0);
}

}  // namespace holdfast

#include "forwarder/clients/send_pace.h"

#include <algorithm>

#include "forwarder/settings/config_table.h"

namespace holdfast {
namespace {

constexpr Nanoseconds kPacePeriod = std::chrono::seconds(1);
// A wait ends late. So much of that is made up for, or high rates could not be reached.
constexpr Nanoseconds kPaceCatchUp = std::chrono::milliseconds(10);
constexpr Nanoseconds kPaceRounding{1};
constexpr std::uint32_t kMostRecordsPerSecond = 1'000'000;

}  // namespace

SendPace::SendPace(std::uint32_t per_second)
    : per_second_(per_second),
      interval_(per_second == 0 ? Nanoseconds(0) : (kPacePeriod + kPaceCatchUp) / per_second + kPaceRounding) {}

Nanoseconds SendPace::wait(Nanoseconds now) const {
  const bool is_full = per_second_ > 0 && records_ >= per_second_;
  return std::max({next_, is_full ? last_second_.front().at + kPacePeriod : now, now}) - now;
}

std::size_t SendPace::allowance(Nanoseconds now) {
  for (; !last_second_.empty() && now - last_second_.front().at >= kPacePeriod; last_second_.pop_front())
    records_ -= last_second_.front().records;
  return per_second_ == 0 ? SIZE_MAX : per_second_ - records_;
}

void SendPace::sent(Nanoseconds now, std::size_t records) {
  if (per_second_ == 0) return;
  next_ = std::max(next_, now - kPaceCatchUp) + time_for(records);
  records = std::min(records, allowance(now));
  last_second_.push_back({now, records});
  records_ += records;
}

void read_records_per_second(ConfigTable& in, std::uint32_t& into) {
  in.count("records_per_second", into, 1, kMostRecordsPerSecond);
}

}  // namespace holdfast

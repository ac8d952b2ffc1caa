#include "appliance/service/status/status_text.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <cmath>

#include "forwarder/settings/quantity.h"
#include "spool/base/ascii.h"

namespace holdfast {

std::string counted(std::uint64_t count, std::string_view noun) {
  return fmt::format("{} {}{}", count_text(count), noun, count == 1 ? "" : "s");
}

std::string rate_text(double per_second) {
  if (per_second > 0 && per_second < 9.95) return fmt::format("{:.1f}/s", per_second);
  return count_text(static_cast<std::uint64_t>(std::llround(std::max(per_second, 0.0)))) + "/s";
}

std::string rounded_duration_text(Nanoseconds duration) {
  namespace chrono = std::chrono;
  duration = std::max(duration, Nanoseconds(0));
  if (duration < chrono::seconds(90)) return fmt::format("{} s", chrono::round<chrono::seconds>(duration).count());
  if (duration < chrono::minutes(90)) return fmt::format("{} min", chrono::round<chrono::minutes>(duration).count());
  if (duration < chrono::days(2)) return fmt::format("{} h", chrono::round<chrono::hours>(duration).count());
  if (duration < chrono::weeks(2)) return fmt::format("{} d", chrono::round<chrono::days>(duration).count());
  if (duration < chrono::months(2)) return fmt::format("{} weeks", chrono::round<chrono::weeks>(duration).count());
  if (duration < chrono::years(2)) return fmt::format("{} months", chrono::round<chrono::months>(duration).count());
  return fmt::format("{} years", chrono::round<chrono::years>(duration).count());
}

std::string alert_age_text(Nanoseconds age) {
  return age < std::chrono::minutes(1) ? "" : " This began " + rounded_duration_text(age) + " ago.";
}

Alert alert_of_source(const std::string& source, Alert alert) {
  alert.about = source;
  alert.problem.insert(0, "source " + source + ": ");
  if (alert.safety.empty()) alert.safety = kStoredAreSafe;
  return alert;
}

Alert config_changed_alert(std::string_view reload_command) {
  return {"config_changed",
          "",
          "the configuration file differs from the running configuration",
          fmt::format("if a reload was refused, fix the errors that the log names. Then run `{}`", reload_command),
          Health::attention,
          false,
          "the previous settings still apply to all records"};
}

std::string joined_texts(const Json& texts, std::string_view separator) {
  return join_each(texts.list(), separator, &Json::text);
}

}  // namespace holdfast

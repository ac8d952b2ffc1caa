#include "forwarder/time/local_time.h"

#include <cctz/time_zone.h>

#include <cstdlib>
#include <optional>

#include "forwarder/time/time_parser.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

// "-04:00", "UTC" and "GMT+2". An abbreviation like "CET" is left to the zone files, where it has summer time.
std::optional<std::chrono::seconds> offset_of_zone_setting(std::string_view name) {
  if (equal_ignoring_case(name.substr(0, 3), "utc") || equal_ignoring_case(name.substr(0, 3), "gmt")) {
    name.remove_prefix(3);
    if (name.empty()) return std::chrono::seconds(0);
  }
  if (name.find_first_of("+-") != 0 || name.find_last_not_of("0123456789:") != 0) return std::nullopt;
  const auto time = parse_written_time("2026-01-02 UTC" + std::string(name));
  if (!time) return std::nullopt;
  return time->offset;
}

bool load_named_zone(const std::string& name, cctz::time_zone& zone) {
  // cctz would also take a path, or "localtime", which means something else on each device.
  if (name.empty() || name.front() < 'A' || name.front() > 'Z' || name.find_first_of(".:") != std::string::npos)
    return false;
  // The portable build prefers its own files, because a host may have none, or a format too new for cctz.
  const char* launcher = std::getenv("HOLDFAST_LAUNCHER");
  if (launcher != nullptr && std::getenv("TZDIR") == nullptr) {
    const std::string path = launcher;
    if (cctz::load_time_zone(path.substr(0, path.rfind('/')) + "/share/zoneinfo/" + name, &zone)) return true;
  }
  return cctz::load_time_zone(name, &zone);
}

}  // namespace

struct LocalZone::Rules {
  std::string name;
  cctz::time_zone zone;
};

Result<LocalZone> LocalZone::load(const std::string& name) {
  cctz::time_zone zone;
  if (const auto offset = offset_of_zone_setting(name)) {
    zone = cctz::fixed_time_zone(*offset);
  } else if (!load_named_zone(name, zone)) {
    return Error{ErrorKind::invalid, R"(is not a known time zone; use an offset like "-04:00", or a name like )"
                                     R"("Europe/Berlin", which needs the package tzdata)"};
  }
  LocalZone loaded;
  loaded.rules_ = std::make_shared<const Rules>(Rules{name, zone});
  return loaded;
}

std::string LocalZone::name() const {
  return rules_ ? rules_->name : "UTC";
}

std::optional<UtcTimes> LocalZone::utc_times(std::chrono::seconds local) const {
  if (!rules_) return UtcTimes{local, local};
  const auto found = rules_->zone.lookup(cctz::civil_second() + local.count());
  if (found.kind == cctz::time_zone::civil_lookup::SKIPPED) return std::nullopt;
  return UtcTimes{found.pre.time_since_epoch(), found.post.time_since_epoch()};
}

Result<std::string> LocalZone::to_utc(std::string_view text, bool take_earlier) const {
  const WrittenTime written = parse_written_time(text).value_or(WrittenTime());
  const WrittenTimeOfDay time = written.time.value_or(WrittenTimeOfDay());
  if (!written.date || written.offset || !written.zone.empty() || written.before_christ ||
      time.seconds > std::chrono::days(1))
    return std::string(text);
  static const Rules kUtc{"UTC", cctz::utc_time_zone()};
  const Rules& rules = rules_ ? *rules_ : kUtc;
  const std::chrono::seconds since_1970 = written.date->time_since_epoch() + time.seconds;
  const auto found = rules.zone.lookup(cctz::civil_second() + since_1970.count());
  if (found.kind == cctz::time_zone::civil_lookup::SKIPPED)
    return Error{ErrorKind::invalid, "the time does not exist in " + rules.name +
                                         "; if the producer ignores summer time, set time_zone to its offset"};
  if (found.kind == cctz::time_zone::civil_lookup::REPEATED && !take_earlier)
    return Error{ErrorKind::invalid, "the time occurs twice in " + rules.name +
                                         "; to store the earlier one, add the column to allow_rounding"};
  std::string utc = cctz::format("%E4Y-%m-%dT%H:%M:%S", found.pre, kUtc.zone);
  if (!time.fraction.empty()) utc.append(".").append(time.fraction);
  return utc + 'Z';
}

}  // namespace holdfast

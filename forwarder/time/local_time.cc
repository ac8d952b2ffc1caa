#include "forwarder/time/local_time.h"

#include <cctz/time_zone.h>

#include <cstdlib>
#include <fstream>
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

// Debian 13 and Ubuntu 24.04 lack the files of old names like "US/Eastern", but still list them as "L TARGET NAME".
bool load_zone_from(const std::string& directory, const std::string& name, cctz::time_zone& zone) {
  if (cctz::load_time_zone(directory + '/' + name, &zone)) return true;
  std::ifstream list(directory + "/tzdata.zi");
  for (std::string line; std::getline(list, line);) {
    std::string_view rest = line;
    if (take_until(rest, " ") != "L") continue;
    const std::string_view target = take_until(rest, " ");
    if (rest == name) return cctz::load_time_zone((directory + '/').append(target), &zone);
  }
  return false;
}

bool load_named_zone(const std::string& name, cctz::time_zone& zone) {
  // cctz would also take a path, or "localtime", which means something else on each device.
  if (name.empty() || name.front() < 'A' || name.front() > 'Z' || name.find_first_of(".:") != std::string::npos)
    return false;
  // The portable build prefers its own files, because a host may have none, or a format too new for cctz.
  const char* launcher = std::getenv("HOLDFAST_LAUNCHER");
  const char* directory = std::getenv("TZDIR");
  if (launcher != nullptr && directory == nullptr) {
    const std::string path = launcher;
    if (load_zone_from(path.substr(0, path.rfind('/')) + "/share/zoneinfo", name, zone)) return true;
  }
  return load_zone_from(directory != nullptr && *directory == '/' ? directory : "/usr/share/zoneinfo", name, zone);
}

// Since 1970 on the zone's clock.
std::optional<std::chrono::seconds> local_seconds(const WrittenTime& written) {
  const WrittenTimeOfDay time = written.time.value_or(WrittenTimeOfDay());
  if (!written.date || written.offset || !written.zone.empty() || written.before_christ ||
      time.seconds > std::chrono::days(1))
    return std::nullopt;
  return written.date->time_since_epoch() + time.seconds;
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
  return LocalZone(std::make_shared<const Rules>(Rules{name, zone}));
}

LocalZone LocalZone::utc() {
  return LocalZone(std::make_shared<const Rules>(Rules{"UTC", cctz::utc_time_zone()}));
}

std::string LocalZone::name() const {
  return rules_->name;
}

std::optional<UtcTimes> LocalZone::utc_times(std::chrono::seconds local) const {
  const auto found = rules_->zone.lookup(cctz::civil_second() + local.count());
  if (found.kind == cctz::time_zone::civil_lookup::SKIPPED) return std::nullopt;
  return UtcTimes{found.pre.time_since_epoch(), found.post.time_since_epoch()};
}

Result<std::string> LocalZone::to_utc(std::string_view text, std::optional<std::chrono::seconds> near) const {
  const WrittenTime written = parse_written_time(text).value_or(WrittenTime());
  const std::optional<std::chrono::seconds> local = local_seconds(written);
  if (!local) return std::string(text);
  const std::optional<UtcTimes> times = utc_times(*local);
  if (!times)
    return Error{ErrorKind::invalid, "the time does not exist in " + name() +
                                         "; if the producer ignores summer time, set time_zone to its offset"};
  if (times->first != times->second && !near)
    return Error{ErrorKind::invalid,
                 "the time occurs twice in " + name() + "; to store the earlier one, add the column to allow_rounding"};
  const bool is_second = near && *near > times->first + ((times->second - times->first) / 2);
  std::string utc = cctz::format(
      "%E4Y-%m-%dT%H:%M:%S", std::chrono::sys_seconds(is_second ? times->second : times->first), cctz::utc_time_zone());
  if (written.time && !written.time->fraction.empty()) utc.append(".").append(written.time->fraction);
  return utc + 'Z';
}

bool is_local_time(std::string_view text) {
  return local_seconds(parse_written_time(text).value_or(WrittenTime())).has_value();
}

}  // namespace holdfast

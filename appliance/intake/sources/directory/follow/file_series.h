// Tells which files one logger may have written in turn, and so whether a removed file was finished. This decides only
// about alerts, never whether a row is sent. Threads: one.
#pragma once

#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "appliance/intake/sources/directory/follow/without_heir.h"

namespace holdfast {

// The letters of a name, without months and weekdays: "raincsv" for "rain-Mar-02.csv" and for "RainMonday.csv".
std::string series_name_pattern(std::string_view name);

// The files of a source, all as seen at one time. The paths of a *series* differ only in numbers, months and weekdays,
// like "Feb/28.csv" and "Mar/01.csv".
class FileSeries {
 public:
  void add(const std::string& path, const WritingPeriod& period) { ungrouped_.emplace_back(path, period); }
  // Whether a file of that path's series was added.
  bool has(const std::string& path);
  // Whether the file had stayed unchanged since a later one began that may be from the same logger.
  bool has_successor(const std::string& path, const WritingPeriod& period);

 private:
  struct Member {
    Member(const std::string& path, const WritingPeriod& written);

    WritingPeriod period;
    std::string undecided_names;  // of directories like "sensor-101", whose number may be a date or a logger's
    bool are_dates = true;        // each of those numbers agrees with the period
  };
  using ByName = std::map<std::string, std::vector<Member>>;

  ByName& neighbours_of(const std::string& path);

  std::vector<std::pair<std::string, WritingPeriod>> ungrouped_;  // most runs never need the groups
  std::map<std::string, ByName> groups_;                          // by directory and name pattern
};

}  // namespace holdfast

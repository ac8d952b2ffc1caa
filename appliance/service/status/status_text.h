// Phrases that alerts, `status` and the status page share. Pure.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "appliance/base/alert.h"
#include "appliance/base/json.h"
#include "spool/base/clock.h"

namespace holdfast {

inline constexpr const char* kStoredAreSafe = "stored records are not affected";

// "1 record", "1,234 records".
std::string counted(std::uint64_t count, std::string_view noun);

// "0.5/s", "1,234/s".
std::string rate_text(double per_second);

// In one unit, for an estimate or an age: "40 s", "26 h", "4 months".
std::string rounded_duration_text(Nanoseconds duration);

// " This began 5 min ago.", or nothing in an alert's first minute.
std::string alert_age_text(Nanoseconds age);

// Completes one of SourceStatus::alerts.
Alert alert_of_source(const std::string& source, Alert alert);

// For a device or a gateway. It also stays after a refused reload, so its advice covers that.
Alert config_changed_alert(std::string_view reload_command);

// The texts of a JSON list, with `separator` between them.
std::string joined_texts(const Json& texts, std::string_view separator = ", ");

}  // namespace holdfast

// The status page: one HTML document without scripts or further requests, and below 50 KiB whatever the configuration.
// Every local user can read it, so it shows no payloads. Pure.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "appliance/service/web/backlog_history.h"
#include "appliance/service/web/health.h"
#include "appliance/service/web/html.h"

namespace holdfast {

// The range with that id. For any other id, the one that shows the whole history, or at most a day of it.
std::size_t choose_range(const BacklogHistory& history, std::string_view id);

// Draws the backlog's history as inline SVG. The labels are HTML, so they keep their size at any width. Pure.
// The line ends at `records`, the current backlog.
Html render_chart(const BacklogHistory& history, std::size_t range, std::uint64_t records);

// `query` is the URL's, without "?". It may hold `range=ID` and `refresh=off`; anything else is ignored.
std::string render_status_page(const ApplianceStatus& status, const HealthReport& report, const BacklogHistory& history,
                               std::string_view query, const Html& gateway_sections = {},
                               const BoundedHtml& feature_sections = {});

}  // namespace holdfast

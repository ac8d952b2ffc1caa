// Draws the backlog's history as inline SVG. The labels are HTML, so they keep their size at any width. Pure.
#pragma once

#include <cstdint>
#include <string_view>

#include "appliance/service/web/backlog_history.h"
#include "appliance/service/web/html.h"

namespace holdfast {

// How many of kHistoryRanges are worth offering: up to the first that holds the whole history.
std::size_t useful_ranges(const BacklogHistory& history);
// The range with that id. For any other id, the one that shows the whole history, or at most a day of it.
std::size_t choose_range(const BacklogHistory& history, std::string_view id);

// The line ends at `records`, the current backlog.
Html render_chart(const BacklogHistory& history, std::size_t range, std::uint64_t records);

}  // namespace holdfast

// The card at the top of a device's or a gateway's page. Pure.
#pragma once

#include <string_view>

#include "appliance/base/alert.h"
#include "appliance/web/html.h"

namespace holdfast {

// An icon, the headline, and `body` below them.
Html summary_card(Health health, std::string_view headline, const Html& body);
// What is wrong and since when, whether the records are safe, and what to do. `now` is monotonic.
Html summary_entry(const Alert& alert, std::chrono::nanoseconds now = {});

}  // namespace holdfast

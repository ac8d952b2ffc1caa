// The cards that a device's and a gateway's page have in common. Pure.
#pragma once

#include <string_view>
#include <vector>

#include "appliance/base/alert.h"
#include "appliance/service/web/html.h"

namespace holdfast {

// Of each list on a device's page. Together with the rest, which is about 12 KiB, they keep the page below 50 KiB.
inline constexpr std::size_t kPageListBytes = std::size_t{7} << 10;

struct PageRow {
  std::string name;
  Health health = Health::ok;
  std::string badge;
  std::string details{};
  Html note{};
  std::string endpoint{};
};

Html bounded_list(const std::vector<Html>& items, std::size_t most_bytes = kPageListBytes);
// A card with a row for each source, target or the like, worst first. Nothing if there are no rows.
Html rows_section(const char* id, const char* title, std::vector<PageRow> rows, std::size_t most_bytes = kPageListBytes,
                  const Html& attributes = {});
Html key_figure(const char* label, const std::string& value, const std::string& note, const Html& bar = {});

// An icon, the headline, and `body` below them.
Html summary_card(Health health, std::string_view headline, const Html& body);
// What is wrong and since when, whether the records are safe, and what to do. `now` is monotonic.
Html summary_entry(const Alert& alert, std::chrono::nanoseconds now = {});
// One for each alert, without repeating a sentence about safety.
std::vector<Html> summary_entries(std::vector<Alert> alerts, std::chrono::nanoseconds now);

}  // namespace holdfast

#include "forwarder/uplink/uplink_config.h"

#include <algorithm>
#include <span>
#include <string_view>

#include "forwarder/settings/environment.h"
#include "forwarder/settings/quantity.h"
#include "forwarder/uplink/local_time.h"
#include "forwarder/uplink/schedule_entry.h"
#include "spool/base/ascii.h"
#include "spool/base/error_code.h"
#include "spool/base/text_encoding.h"

namespace holdfast {
namespace {

// Keep-alive pings alone take about 14 bytes a second for each connection.
constexpr double kSlowestRate = 100, kFastestRate = 1e10;  // bytes a second
constexpr std::uint64_t kSmallestBudget = 64 * kKiB;       // one step of reserved spending
constexpr std::uint64_t kLargestBudget = 1024 * kTiB;

constexpr std::chrono::year_month kFirstBudgetMonth{std::chrono::year(1970), std::chrono::January};

// Local midnight at which the period with this number begins, counted from 1970-01-01 00:00 local time.
Nanoseconds local_period_start(const BudgetPeriod& period, std::int64_t number) {
  using namespace std::chrono;
  if (period.unit == BudgetPeriod::Unit::day) return days(number);
  const year_month month = kFirstBudgetMonth + months(number);
  const day first = std::min(day(static_cast<unsigned>(period.day)), (month / last).day());
  return sys_days(month / first).time_since_epoch();
}

const char* interface_rule(std::string_view value) {
  constexpr std::size_t kLongestName = 15;  // IFNAMSIZ
  const bool right = is_printable_word(value, kLongestName, "/:%*") && value != "." && value != "..";
  return right ? nullptr
               : "must be the name of one network interface as `ip link` shows it, like \"wwan0\": 1 to 15 characters "
                 "without a space, '/', ':', '%' or '*'";
}

void read_uplink_hours(ConfigTable& in, Schedule& hours) {
  ConfigTable::Texts entries;
  in.texts("hours", entries, any_text_rule, R"(is empty; add an entry like "22:00-06:00", or remove the key)");
  for (const std::string& entry : entries) {
    const auto one = Schedule::parse(std::span(&entry, 1));
    if (one) continue;
    std::string text = one.error().text;
    if (has_code(one.error(), kBadScheduleEntry) &&
        mentions_variable(in.written("hours")))  // its value must not be shown
      text.replace(1, entry.size(), in.written("hours"));
    in.complain("hours", text);
  }
  if (auto all = Schedule::parse(entries)) hours = std::move(*all);
}

std::optional<double> read_uplink_rate(ConfigTable& in) {
  const auto value = in.quantity("rate", R"(a rate like "64kbit/s" or "8KiB/s")");
  if (!value) return std::nullopt;
  const auto rate = parse_rate(value->text);
  if (rate && *rate >= kSlowestRate && *rate <= kFastestRate) return rate;
  in.complain("rate", rate ? "must be from 100 B/s to 10 GB/s; remove the key for no limit"
                           : value->shown + ' ' + rate_problem(value->text));
  return std::nullopt;
}

// Removes a period like "/month", "per day" or "monthly" from the end of `text`, which is in lower case.
std::optional<BudgetPeriod::Unit> take_budget_period(std::string_view& text) {
  using enum BudgetPeriod::Unit;
  constexpr std::pair<std::string_view, BudgetPeriod::Unit> kWords[] = {
      {"month", month}, {"monthly", month}, {"mo", month}, {"mon", month}, {"day", day}, {"daily", day}, {"d", day}};
  const std::size_t split = text.find_last_of("/ ");
  if (split == std::string_view::npos) return std::nullopt;
  for (const auto& [word, unit] : kWords) {
    if (text.substr(split + 1) != word) continue;
    text = trim_blanks(text.substr(0, split));
    for (const std::string_view joint : {"/", " per", " a"}) {
      if (text.ends_with(joint)) text.remove_suffix(joint.size());
    }
    return unit;
  }
  return std::nullopt;
}

// Returns whether `budget` is valid.
bool read_budget_amount(ConfigTable& in, Budget& budget) {
  const auto value = in.quantity("budget", R"(a size and a period, like "300MB/month")");
  if (!value) return false;
  const std::string lower = in_lower_case(trim_blanks(value->text));
  std::string_view size = lower;
  const auto unit = take_budget_period(size);
  const auto bytes = parse_bytes(size);
  if (!unit) {
    in.complain("budget", value->shown + (bytes ? " has no period" : " is not a budget") +
                              R"(; write a size per month or per day, like "300MB/month" or "10MB/day")");
  } else if (!bytes) {
    in.complain("budget", "the size in " + value->shown + ' ' + size_problem(size));
  } else if (const std::string_view written = trim_blanks(trim_blanks(value->text).substr(0, size.size()));
             written.ends_with("Mb") || written.ends_with("Gb") || written.ends_with("Kb")) {
    in.complain("budget", value->shown + " may mean bits; write bytes with a capital B, like \"300MB/month\"");
  } else if (*bytes < kSmallestBudget || *bytes > kLargestBudget) {
    in.complain("budget", "must be from 64 KiB to 1024 TiB per period; remove the key for no limit");
  } else {
    budget.bytes = *bytes;
    budget.period.unit = *unit;
  }
  return budget.bytes > 0;
}

std::optional<Budget> read_uplink_budget(ConfigTable& in) {
  Budget budget;
  const bool valid = read_budget_amount(in, budget);
  in.count("budget_day", budget.period.day, 1, 31);
  if (in.has("budget_day") && budget.period.unit == BudgetPeriod::Unit::day)
    in.complain("budget_day", "applies only to a monthly budget; remove it", "budget");
  in.share("keep_for_urgent", budget.keep_for_urgent);
  if (budget.keep_for_urgent >= 1)
    in.complain("keep_for_urgent", "must be below 100%, or other records would never be sent");
  in.share("refill_until", budget.refill_until);
  in.duration("gather", budget.gather, Nanoseconds(0), std::chrono::days(7));
  for (const char* key : {"budget_day", "keep_for_urgent", "refill_until", "gather"}) {
    if (in.has(key) && !in.has("budget"))
      in.complain(key, R"(requires a budget; add one, like budget = "300MB/month", or remove this key)");
  }
  return valid ? std::optional(budget) : std::nullopt;
}

}  // namespace

std::int64_t BudgetPeriod::number_at(Nanoseconds since_1970) const {
  const Nanoseconds local = since_1970 + utc_offset_at(since_1970);
  const auto today = std::chrono::floor<std::chrono::days>(local);
  if (unit == Unit::day) return today.count();
  const std::chrono::year_month_day date{std::chrono::sys_days(today)};
  const std::int64_t month = (date.year() / date.month() - kFirstBudgetMonth).count();
  return local >= local_period_start(*this, month) ? month : month - 1;
}

Nanoseconds BudgetPeriod::end_after(Nanoseconds since_1970) const {
  const Nanoseconds local_end = local_period_start(*this, number_at(since_1970) + 1);
  for (Nanoseconds time = since_1970;;) {
    // The maximum applies if daylight saving skips midnight.
    const Nanoseconds end = std::max(time, local_end - utc_offset_at(time));
    const auto change = next_offset_change(time, end);
    if (!change) return end;
    time = *change;
  }
}

Nanoseconds BudgetPeriod::longest() const {
  return std::chrono::days(unit == Unit::day ? 1 : 31);
}

UplinkConfig read_uplink(ConfigTable& in) {
  UplinkConfig uplink;
  uplink.lines = in.lines();
  in.text("interface", uplink.interface, interface_rule);
  read_uplink_hours(in, uplink.hours);
  uplink.rate = read_uplink_rate(in);
  uplink.budget = read_uplink_budget(in);
  in.flag("trust_clock", uplink.trust_clock);
  return uplink;
}

}  // namespace holdfast

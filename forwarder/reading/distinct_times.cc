#include "forwarder/reading/distinct_times.h"

#include <algorithm>
#include <array>
#include <iterator>
#include <utility>

namespace holdfast {
namespace {

// The last tenth of the millisecond is left for the readings that follow with the same time.
constexpr std::uint32_t kChecksumRange = 900'000;
constexpr std::uint64_t kHasEqualRows = 1;  // the owner of such a group's entry
// So many rows that repeat an earlier file's make a copy, even if a later one was corrected.
constexpr std::size_t kRowsThatProveACopy = 8;

// The types of digests. They are a part of the saved format.
constexpr std::uint8_t kGroupKey = 1, kMillisecondKey = 2, kSensorKey = 3, kFileKey = 4, kRowKey = 5, kLaterRowKey = 6,
                       kLatestTimeKey = 7, kEarlierMessageKey = 8;

constexpr std::size_t kFirstTimeSlots = 64, kMostListedTimeChanges = 65'536;

// The key's slot, or else the empty one that it would get.
std::size_t time_slot_of(const std::vector<TimeEntry>& slots, std::uint64_t key) {
  const std::size_t mask = slots.size() - 1;
  auto at = static_cast<std::size_t>((key >> 1U) & mask);
  while (slots[at].key != 0 && slots[at].key != key) at = (at + 1) & mask;
  return at;
}

std::uint32_t first_own_digits(bool is_exact, ByteView payload) {
  return is_exact ? 0 : crc32c(payload) % kChecksumRange;
}

}  // namespace

std::optional<TimeEntry> TimeTable::find(std::uint64_t key) const {
  for (const std::vector<TimeEntry>* slots : {&newer_, &older_}) {
    if (slots->empty()) continue;
    if (const TimeEntry& entry = (*slots)[time_slot_of(*slots, key)]; entry.key != 0) return entry;
  }
  return std::nullopt;
}

void TimeTable::put(const TimeEntry& entry) {
  if (newer_count_ == kLeastRemembered) {
    older_.swap(newer_);
    newer_.assign(older_.size(), {});
    newer_count_ = 0;
  } else if (4 * newer_count_ >= 3 * newer_.size()) {
    const std::size_t slots = std::max(2 * newer_.size(), kFirstTimeSlots);
    for (const TimeEntry& moved : std::exchange(newer_, std::vector<TimeEntry>(slots))) {
      if (moved.key != 0) newer_[time_slot_of(newer_, moved.key)] = moved;
    }
  }
  if (std::exchange(newer_[time_slot_of(newer_, entry.key)], entry).key == 0) ++newer_count_;
  if (changed_.size() < kMostListedTimeChanges) changed_.push_back(entry.key);
}

std::vector<TimeEntry> TimeTable::entries() const {
  std::vector<TimeEntry> all;
  for (const std::vector<TimeEntry>* slots : {&older_, &newer_}) {
    const auto begin = std::ssize(all);
    std::ranges::copy_if(*slots, std::back_inserter(all), [](const TimeEntry& entry) { return entry.key != 0; });
    // In the order of their slots, they would form long clusters in a table that is still small.
    std::ranges::sort(all.begin() + begin, all.end(), {}, &TimeEntry::key);
  }
  return all;
}

std::optional<std::vector<TimeEntry>> TimeTable::changes() const {
  if (changed_.size() == kMostListedTimeChanges) return std::nullopt;
  std::vector<std::uint64_t> keys = changed_;
  std::ranges::sort(keys);
  keys.erase(std::ranges::unique(keys).begin(), keys.end());
  std::vector<TimeEntry> found;
  for (const std::uint64_t key : keys) {
    if (const std::optional<TimeEntry> entry = find(key)) found.push_back(*entry);
  }
  return found;
}

std::int64_t own_time_digits(const ReadingFacts& facts, ByteView payload) {
  return static_cast<std::int64_t>((first_own_digits(facts.is_exact, payload) + facts.step) % kMillisecondInNs);
}

std::uint64_t reading_digest(std::uint64_t seed, ByteView bytes) {
  ShortDigestKey key{};
  store_le(key.data(), seed);
  return short_digest(key, bytes);
}

std::uint64_t DistinctTimes::Memory::digest(std::uint8_t type, std::uint64_t first, std::uint64_t second) const {
  std::array<std::uint8_t, 1 + (2 * sizeof(std::uint64_t))> numbers{type};
  store_le(numbers.data() + 1, first);
  store_le(numbers.data() + 1 + sizeof(first), second);
  return short_digest(secret, numbers) | 1U;
}

std::uint64_t DistinctTimes::group_key(const Reading& reading, std::uint32_t later_ns) const {
  return memory_.digest(kGroupKey, reading.series, static_cast<std::uint64_t>(reading.time_ns) + later_ns);
}

std::uint64_t DistinctTimes::content_key(const Reading& reading) const {
  return memory_.digest(kRowKey, group_key(reading), reading_digest(0, reading.payload));
}

DistinctTimes::Place DistinctTimes::place(const Reading& reading) {
  TimeTable& table = memory_.table;
  TimeEntry group{.key = group_key(reading)};
  const std::optional<TimeEntry> known_group = table.find(group.key);
  group = known_group.value_or(group);
  const std::uint64_t file_key =
      reading.row ? memory_.digest(kFileKey, group.key, file_of_row_number(*reading.row)) : 0;
  std::optional<TimeEntry> above = reading.row ? table.find(file_key) : std::nullopt;
  if (!above && (reading.continues_file || reading.earlier_rows > 0)) above = known_group;
  auto [entry, is_known, key_after_gap] =
      reading.row ? match_row(reading, *reading.row, above, group) : match_message(reading, group);
  const std::uint32_t first = first_own_digits(reading.is_exact, reading.payload);
  if (!is_known || !known_group) {
    // If the memory is lost, a row must still not take the place of an equal one above it.
    entry.digits = known_group ? next_digits(reading, group) : first + static_cast<std::uint32_t>(reading.earlier_rows);
    entry.extra = take_millisecond(reading);
    group.digits = entry.digits;
    group.extra = memory_.crashes;
  }
  table.put(entry);
  if (key_after_gap != 0 && above && entry.digits != above->digits + 1)
    table.put({key_after_gap, entry.owner, entry.digits, entry.extra});
  if (reading.row) {
    const TimeEntry file{.key = file_key, .digits = entry.digits};
    table.put(file);
    memory_.last_row = {entry, file, group};
    copying_file_ = is_known ? std::optional(file_of_row_number(*reading.row)) : std::nullopt;
  }
  table.put(group);
  constexpr auto kRange = static_cast<std::uint64_t>(kMillisecondInNs);
  return {(entry.digits + kRange - first) % kRange, entry.extra};
}

// P3. While a sensor stays at one time, ON, OFF and ON are three readings. If it returns to that time, it resends.
DistinctTimes::Match DistinctTimes::match_message(const Reading& reading, const TimeEntry& group) {
  TimeTable& table = memory_.table;
  const TimeEntry fresh{.key = memory_.digest(kSensorKey, group.key, reading.sensor), .owner = content_key(reading)};
  const std::optional<TimeEntry> previous = table.find(fresh.key);
  const std::uint64_t latest_key = memory_.digest(kLatestTimeKey, reading.series, reading.sensor);
  const std::optional<TimeEntry> latest = table.find(latest_key);
  const bool has_returned = previous && latest && (latest->owner != group.key || latest->extra != 0);
  table.put({.key = latest_key, .owner = group.key, .extra = has_returned ? 1U : 0U});
  if (!previous) return {fresh};
  const auto earlier_key = [&](std::uint64_t content) {
    return memory_.digest(kEarlierMessageKey, fresh.key, content);
  };
  const std::optional<TimeEntry> equal = previous->owner == fresh.owner ? previous
                                         : has_returned                 ? table.find(earlier_key(fresh.owner))
                                                                        : std::nullopt;
  if (equal && !reading.is_event) return {*equal, true};
  table.put({earlier_key(previous->owner), 0, previous->digits, previous->extra});
  return {fresh};
}

// P3. The row equals the one with these digits, and is its file's first in the group. A second sale can look the same.
bool DistinctTimes::begins_copy(const Reading& reading, std::uint32_t digits, const TimeEntry& group) const {
  const bool is_only_row = digits == group.digits && digits == first_own_digits(reading.is_exact, reading.payload);
  if (is_only_row || copying_file_ == file_of_row_number(reading.row.value_or(0))) return true;
  for (std::size_t between = 0; between + 1 < kRowsThatProveACopy; ++between) {
    const std::optional<Reading> below = reading.row_below ? reading.row_below(between) : std::nullopt;
    if (!below) return between > 0;
    const std::uint64_t key = content_key(*below);
    std::optional<TimeEntry> equal = memory_.table.find(key);
    if (group_key(*below) != group.key) return between > 0 || equal;
    if (digits == group.digits) return between > 0;
    if (equal && equal->digits != digits + 1) equal = memory_.table.find(memory_.digest(kLaterRowKey, key, digits + 1));
    if (!equal) return false;
    digits = equal->digits;
  }
  return true;
}

// The first row with a content is found by that content, and each later one also by the row above it.
DistinctTimes::Match DistinctTimes::match_row(const Reading& reading, std::uint64_t row,
                                              const std::optional<TimeEntry>& above, TimeEntry& group) const {
  const auto match = [&](std::uint64_t key, const std::optional<TimeEntry>& equal, bool may_be_copy) {
    const bool is_copy = equal && may_be_copy && file_of_row_number(equal->owner) != file_of_row_number(row) &&
                         (above || begins_copy(reading, equal->digits, group));
    const bool is_known = is_copy || (equal && equal->owner == row);
    return is_known ? Match{{key, row, equal->digits, equal->extra}, true} : Match{{key, row}};
  };
  const std::uint64_t key = content_key(reading);
  const std::uint64_t later_key = memory_.digest(kLaterRowKey, key, above ? above->digits + 1 : 0);
  const std::optional<TimeEntry> equal = memory_.table.find(key);
  if (!equal) return {{key, row}, false, later_key};
  // Among equal rows, such as sales, one more does not show that its file begins inside an earlier export.
  const bool may_begin_copy =
      group.owner != kHasEqualRows || equal->digits == first_own_digits(reading.is_exact, reading.payload);
  Match found = match(key, equal, above ? equal->digits == above->digits + 1 : may_begin_copy);
  if (!found.is_known) found = match(later_key, memory_.table.find(later_key), true);
  if (!found.is_known) group.owner = kHasEqualRows;
  return found;
}

std::uint32_t DistinctTimes::next_digits(const Reading& reading, const TimeEntry& group) {
  std::uint32_t digits = group.digits + 1 + (group.extra != memory_.crashes ? kDigitsSkippedAfterCrash : 0);
  // The result is a time that another exact reading may state.
  if (reading.is_exact) {
    while (memory_.table.find(group_key(reading, digits))) ++digits;
    memory_.table.put({.key = group_key(reading, digits), .extra = memory_.crashes});
  }
  memory_.unsynced_digits += digits - group.digits;
  memory_.has_equal_times = true;
  return digits;
}

// P4. A millisecond's entry says how many of the next ones are taken too, so that a search seldom has two steps.
std::uint32_t DistinctTimes::take_millisecond(const Reading& reading) {
  TimeTable& table = memory_.table;
  const auto millisecond_key = [this](std::int64_t millisecond) {
    return memory_.digest(kMillisecondKey, 0, static_cast<std::uint64_t>(millisecond));
  };
  const std::int64_t own_ms = reading.time_ns / kMillisecondInNs;
  const std::uint64_t own_key = millisecond_key(own_ms);
  std::int64_t free_ms = own_ms + static_cast<std::int64_t>(reading.earlier_rows);
  if (const std::optional<TimeEntry> own = table.find(own_key)) free_ms = std::max(free_ms, own_ms + own->digits + 1);
  if (free_ms != own_ms) {
    if (own_ms >= taken_from_ms_ && own_ms <= taken_until_ms_) {
      free_ms = std::max(free_ms, taken_until_ms_ + 1);
    } else {
      taken_from_ms_ = own_ms;
    }
    while (table.find(millisecond_key(free_ms))) ++free_ms;
    taken_until_ms_ = free_ms;
    table.put({.key = millisecond_key(free_ms)});
  }
  const auto shift = static_cast<std::uint32_t>(free_ms - own_ms);
  table.put({.key = own_key, .digits = shift});
  return shift;
}

}  // namespace holdfast

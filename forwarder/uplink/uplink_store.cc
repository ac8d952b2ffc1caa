#include "forwarder/uplink/uplink_store.h"

#include <algorithm>
#include <type_traits>
#include <vector>

#include "crypto/digest.h"
#include "spool/base/check.h"

namespace holdfast {
namespace {

constexpr std::size_t kSlotBytes = 4096, kChecksumBytes = 4;
constexpr std::string_view kSlotMagic = "HFU1";
constexpr std::string_view kStatePrefix = "uplink-", kStateSuffix = ".state";

constexpr std::size_t kPeriodsRemembered = 64;
// A calendar period can be longer than usual when daylight saving ends. The calendar must come first then.
constexpr Nanoseconds kCalendarMargin = std::chrono::hours(2);

std::string uplink_state_path(const std::string& uplink) {
  return std::string(kStatePrefix).append(uplink).append(kStateSuffix);
}

template <typename Record, typename Visit>
void visit_fields(Record& record, Visit&& visit) {
  const auto each = [&](auto&... fields) { (visit(fields), ...); };
  auto& renewal = record.renewal;
  each(record.total, record.reserved, record.period_start);
  each(renewal.period.unit, renewal.period.day, renewal.current, renewal.granted, renewal.renewed_at);
  each(record.running_time, record.allowance, record.next_allowance, record.closed);
  each(record.boot_id, record.monotonic, record.clock.offset, record.interface_index, record.interface_bytes);
  each(record.opened_until, record.opened_up_to);
  // Files of earlier releases have zeros in place of these.
  each(record.had_budget, record.interface, record.position, record.removed, record.urgent_spent);
  each(record.time_debt, record.time_pause, record.wasted);
}

// Every number takes 64 bits. Text and lists begin with their size, and an optional value with a flag.
struct FieldWriter {
  ByteWriter out;

  void operator()(const std::string& text) { out.prefixed(as_bytes(text)); }
  void operator()(Nanoseconds time) { (*this)(time.count()); }
  void operator()(const std::vector<std::int64_t>& list) {
    out.u64(list.size());
    for (const std::int64_t number : list) (*this)(number);
  }
  template <typename Value>
  void operator()(const std::optional<Value>& value) {
    (*this)(value.has_value());
    (*this)(value.value_or(Value{}));
  }
  template <typename Number>
    requires std::is_scalar_v<Number>
  void operator()(Number number) {
    out.u64(static_cast<std::uint64_t>(number));
  }
};

struct FieldReader {
  ByteReader in;

  void operator()(std::string& text) { text = as_text(in.prefixed()); }
  void operator()(Nanoseconds& time) { time = Nanoseconds(static_cast<std::int64_t>(in.u64())); }
  void operator()(std::vector<std::int64_t>& list) {
    for (std::uint64_t left = in.u64(); left > 0 && in.good(); --left) (*this)(list.emplace_back());
  }
  template <typename Value>
  void operator()(std::optional<Value>& value) {
    const bool present = in.u64() != 0;
    (*this)(value.emplace());
    if (!present) value.reset();
  }
  template <typename Number>
    requires std::is_scalar_v<Number>
  void operator()(Number& number) {
    number = static_cast<Number>(in.u64());
  }
};

Bytes encode_slot(const UplinkRecord& record, std::uint64_t generation) {
  Bytes slot(kChecksumBytes);
  FieldWriter writer{ByteWriter(slot)};
  writer.out.raw(as_bytes(kSlotMagic));
  writer.out.u64(generation);
  visit_fields(record, writer);
  CHECK(slot.size() <= kSlotBytes);
  slot.resize(kSlotBytes);
  store_le(slot.data(), crc32c(ByteView(slot).subspan(kChecksumBytes)));
  return slot;
}

// Returns the generation, or 0 if the slot is not valid.
std::uint64_t decode_slot(ByteView slot, UplinkRecord& record) {
  FieldReader reader{ByteReader(slot)};
  if (reader.in.u32() != crc32c(slot.subspan(kChecksumBytes))) return 0;
  if (as_text(reader.in.raw(kSlotMagic.size())) != kSlotMagic) return 0;
  const std::uint64_t generation = reader.in.u64();
  visit_fields(record, reader);
  return reader.in.good() ? generation : 0;
}

}  // namespace

bool BudgetRenewal::enter(std::int64_t number) {
  current = number;
  if (std::ranges::count(granted, number) > 0) return false;
  if (granted.size() == kPeriodsRemembered) granted.erase(granted.begin());
  granted.push_back(number);
  return true;
}

Nanoseconds BudgetRenewal::running_time_left(bool trusted, Nanoseconds running) const {
  return renewed_at + period.longest() + (trusted ? kCalendarMargin : Nanoseconds(0)) - running;
}

bool BudgetRenewal::advance(const BudgetPeriod& configured, std::optional<Nanoseconds> wall, Nanoseconds running) {
  if (period != configured) *this = {configured, std::nullopt, {}, running};
  bool renews = false;
  if (wall) {
    const std::int64_t number = period.number_at(*wall);
    if (!current) renewed_at = running;  // from now on the calendar comes first
    const bool later = current && number > *current;
    renews = enter(number) && later;
  }
  if (!renews && running_time_left(wall.has_value(), running) <= Nanoseconds(0)) {
    renews = true;
    // Without a calendar, this is the next period's budget, which must not be granted again once the date is known.
    if (current && !wall) enter(*current + 1);
  }
  if (renews) renewed_at = running;
  return renews;
}

Nanoseconds BudgetRenewal::renews_in(std::optional<Nanoseconds> wall, Nanoseconds running) const {
  const Nanoseconds by_running_time = running_time_left(wall.has_value(), running);
  if (!wall) return by_running_time;
  Nanoseconds end = period.end_after(*wall);
  if (std::ranges::count(granted, period.number_at(end)) > 0) end = period.end_after(end);
  return std::min(end - *wall, by_running_time);
}

UplinkStore::UplinkStore(FileSystem& files, const std::string& uplink)
    : files_(files), slots_(files, uplink_state_path(uplink), kSlotBytes) {}

Result<std::optional<UplinkRecord>> UplinkStore::load() {
  const auto [newest, read] = slots_.load([](ByteView slot) {
    UplinkRecord ignored;
    return decode_slot(slot, ignored);
  });
  std::optional<UplinkRecord> record;
  if (!newest.empty()) generation_ = decode_slot(newest, record.emplace());
  if (read && !record) return Error{ErrorKind::corrupt, path() + " is damaged"};
  if (!record || (!read && read.error().kind == ErrorKind::unavailable)) HOLDFAST_TRY(unless_missing(read));
  return record;
}

Result<void> UplinkStore::save(const UplinkRecord& record) {
  const Bytes slot = encode_slot(record, generation_ + 1);
  if (slots_.has_valid_slot()) {
    HOLDFAST_TRY(slots_.save(slot, FileSync::content));
  } else {
    // A half-created file would count as damaged. After replace_file(), btrfs would need free space for each save.
    SlotFile created(files_, path() + ".new", kSlotBytes);
    HOLDFAST_TRY(created.save(slot, FileSync::content));
    HOLDFAST_TRY(created.rename(path(), Rename::replace));
    slots_ = std::move(created);
  }
  ++generation_;
  return {};
}

Result<void> UplinkStore::rename(const std::string& uplink) {
  return slots_.rename(uplink_state_path(uplink), Rename::no_replace);
}

std::vector<std::string> stored_uplinks(FileSystem& files) {
  std::vector<std::string> names;
  (void)files.list("", [&](std::string_view name, NameType type) {
    if (type == NameType::file && name.starts_with(kStatePrefix) && name.ends_with(kStateSuffix))
      names.emplace_back(name.substr(kStatePrefix.size(), name.size() - kStatePrefix.size() - kStateSuffix.size()));
    return true;
  });
  return names;
}

}  // namespace holdfast

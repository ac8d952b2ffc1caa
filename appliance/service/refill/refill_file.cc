#include "appliance/service/refill/refill_file.h"

#include <unistd.h>

#include <array>
#include <cerrno>

#include "appliance/base/locked_file.h"
#include "appliance/service/refill/refill_rules.h"
#include "appliance/service/status/status_text.h"
#include "crypto/digest.h"

namespace holdfast {
namespace {

constexpr std::size_t kRefillSlotBytes = std::size_t{32} << 10;
constexpr std::size_t kLongestRefillTarget = 64;
constexpr std::string_view kRefillMagic = "HFRF0001";

// In the order of the format, by byte and then by bit.
template <typename Refill, typename Flag = decltype(&std::declval<Refill&>().is_read)>
std::array<std::vector<Flag>, 6> refill_flags(Refill& refill) {
  return {{{&refill.is_from_hub},
           {&refill.is_followed},
           {&refill.cursor.has_gap, &refill.is_too_early, &refill.period.by_delivery, &refill.is_unchecked},
           {&refill.is_read},
           {&refill.may_have_lost_copies},
           {&refill.was_unconfigured}}};
}
auto refill_numbers(auto& refill) {
  return std::array{&refill.id,   &refill.below,         &refill.cursor.after, &refill.committed,
                    &refill.sent, &refill.already_there, &refill.loss_mark};
}
auto refill_times(auto& refill) {
  return std::array{&refill.period.since, &refill.period.until, &refill.ended_at};
}

void write_refill(const StoredRefill& refill, ByteWriter& out) {
  out.prefixed(as_bytes(refill.target));
  out.u8(static_cast<std::uint8_t>(refill.state));
  for (const auto& flags : refill_flags(refill)) {
    unsigned bits = 0;
    for (std::size_t bit = 0; bit < flags.size(); ++bit) bits |= *flags[bit] ? 1U << bit : 0U;
    out.u8(static_cast<std::uint8_t>(bits));
  }
  for (const std::uint64_t* number : refill_numbers(refill)) out.u64(*number);
  for (const Nanoseconds* time : refill_times(refill)) out.u64(static_cast<std::uint64_t>(time->count()));
  out.u64(refill.total ? *refill.total + 1 : 0);
}

bool read_refill(ByteReader& in, StoredRefill& refill) {
  refill.target = as_text(in.prefixed());
  refill.state = static_cast<RefillState>(in.u8());
  for (const auto& flags : refill_flags(refill)) {
    const unsigned bits = in.u8();
    for (std::size_t bit = 0; bit < flags.size(); ++bit) *flags[bit] = (bits >> bit & 1U) != 0;
  }
  for (std::uint64_t* number : refill_numbers(refill)) *number = in.u64();
  for (Nanoseconds* time : refill_times(refill)) *time = Nanoseconds(static_cast<std::int64_t>(in.u64()));
  if (const std::uint64_t total = in.u64(); total > 0) refill.total = total - 1;
  return in.good() && refill.id != 0 && refill.state <= RefillState::cancelled &&
         refill.target.size() <= kLongestRefillTarget;
}

std::string why_incomplete(const StoredRefill& refill) {
  if (refill.was_unconfigured) return "its target or keep_delivered was removed from the configuration";
  std::string text;
  const auto add = [&](const std::string& cause) { text += (text.empty() ? "" : ", and ") + cause; };
  if (refill.is_too_early) add("the period begins before the kept records, so earlier ones were not sent");
  if (refill.cursor.has_gap)
    add("some records of the period may not have been kept, match no route, or are only a part of a large file");
  if (refill.sent < refill.committed)
    add(counted(refill.committed - refill.sent, "record") + " went to the quarantine or had to be dropped");
  if (refill.may_have_lost_copies) add("the spool lost records or its index meanwhile");
  if (refill.is_unchecked) add(kUncheckedGap);
  return text;
}

}  // namespace

RefillStatus status_of_refill(const StoredRefill& refill, const std::string& site) {
  RefillStatus status{refill.id, site, {refill.target}, refill.period, refill.state, refill.sent, refill.total};
  if (refill.already_there > 0) status.already_there = refill.already_there;
  status.is_from_hub = refill.is_from_hub;
  status.is_unchecked = refill.is_unchecked;
  status.is_only_too_early = refill.state == RefillState::incomplete && refill.is_too_early &&
                             !refill.was_unconfigured && !refill.lacks_copies();
  if (refill.state == RefillState::incomplete) status.detail = why_incomplete(refill);
  return status;
}

Bytes encode_refill_slot(const RefillSlot& slot) {
  Bytes content;
  ByteWriter fields(content);
  fields.u64(slot.generation);
  for (const StoredRefill& refill : slot.refills) write_refill(refill, fields);
  Bytes bytes(kRefillMagic.begin(), kRefillMagic.end());
  ByteWriter out(bytes);
  out.prefixed(content);
  out.u32(crc32c(content));
  return bytes;
}

std::optional<RefillSlot> decode_refill_slot(ByteView bytes) {
  ByteReader in(bytes);
  if (as_text(in.raw(kRefillMagic.size())) != kRefillMagic) return std::nullopt;
  const ByteView content = in.prefixed();
  if (in.u32() != crc32c(content) || !in.good()) return std::nullopt;
  ByteReader fields(content);
  RefillSlot slot{fields.u64()};
  while (fields.remaining() > 0) {
    if (slot.refills.size() == kMostListedRefills || !read_refill(fields, slot.refills.emplace_back()))
      return std::nullopt;
  }
  return slot.generation > 0 ? std::optional(std::move(slot)) : std::nullopt;
}

RefillFile::RefillFile(FileSystem& directory) : file_(directory, kRefillFile, kRefillSlotBytes) {}

Result<std::vector<StoredRefill>> RefillFile::load() {
  const SlotFile::Loaded loaded =
      file_.load([](ByteView bytes) { return decode_refill_slot(bytes).value_or(RefillSlot()).generation; });
  if (!loaded.read && loaded.read.error().kind == ErrorKind::not_found) return std::vector<StoredRefill>();
  HOLDFAST_TRY(loaded.read);
  std::optional<RefillSlot> slot = decode_refill_slot(loaded.slot);
  if (!slot) return Error{ErrorKind::corrupt, std::string(kRefillFile) + " is damaged"};
  generation_ = slot->generation;
  return std::move(slot->refills);
}

Result<void> RefillFile::save(const std::vector<StoredRefill>& refills, FileSync sync) {
  return file_.save(encode_refill_slot({++generation_, refills}), sync);
}

Result<std::vector<RefillStatus>> read_refills(const std::string& state_dir, const std::string& site) {
  std::vector<RefillStatus> all;
  if (::access((state_dir + '/' + kRefillFile).c_str(), F_OK) != 0 && errno == ENOENT) return all;
  const auto directory = open_state_directory(state_dir);
  if (!directory) return directory.error();
  const auto refills = RefillFile(**directory).load();
  if (!refills) return within(state_dir, refills.error());
  for (const StoredRefill& refill : *refills) all.push_back(status_of_refill(refill, site));
  return all;
}

}  // namespace holdfast

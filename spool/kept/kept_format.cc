#include "spool/kept/kept_format.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <charconv>

namespace holdfast {
namespace {

constexpr std::string_view kKeptStateMagic = "HFK1";
constexpr std::uint64_t kKeptNumberLimit = std::uint64_t{1} << 56;  // so that no sum overflows

std::uint64_t kept_time_bits(Nanoseconds time) {
  return static_cast<std::uint64_t>(time.count());
}

Nanoseconds kept_time(std::uint64_t bits) {
  return Nanoseconds(static_cast<std::int64_t>(bits));
}

// Also skips the separator. A caller compares the whole name afterwards.
std::uint64_t take_kept_number(std::string_view& text) {
  std::uint64_t number = 0;
  const char* const end = std::from_chars(text.data(), text.data() + text.size(), number, 16).ptr;
  text.remove_prefix(std::min(text.size(), static_cast<std::size_t>(end - text.data()) + 1));
  return number;
}

}  // namespace

void KeptSpan::add(Sequence sequence, std::optional<Nanoseconds> accepted) {
  add({sequence, sequence, 1, accepted ? 0U : 1U, accepted.value_or(earliest), accepted.value_or(latest)});
}

void KeptSpan::add(const KeptSpan& other) {
  first = std::min(first, other.first);
  last = std::max(last, other.last);
  records += other.records;
  undated += other.undated;
  earliest = std::min(earliest, other.earliest);
  latest = std::max(latest, other.latest);
}

void KeptHorizon::raise(const KeptHorizon& other) {
  sequence = std::max(sequence, other.sequence);
  time = std::max(time, other.time);
  if (other.undated.run != 0) undated = other.undated;
}

std::string kept_group_path(std::uint64_t group) {
  return fmt::format("{}/{:x}", kKeptDirectory, group);
}

std::string kept_name(const KeptFile& file) {
  const KeptSpan& span = file.span;
  return fmt::format("{:x}-{:x}-{:x}-{:x}-{:x}-{:x}-{:x}-{:x}-{:x}-{:x}.{}", file.number, span.first, span.last,
                     span.records, span.undated, kept_time_bits(span.earliest), kept_time_bits(span.latest), file.bytes,
                     kept_time_bits(file.running_time), kept_time_bits(file.true_time), file.is_pack ? "pack" : "rec");
}

std::string kept_path(const KeptFile& file) {
  return kept_group_path(file.number / kKeptGroupFiles) + "/" + kept_name(file);
}

std::optional<std::uint64_t> parse_kept_group(std::string_view name) {
  std::string_view rest = name;
  const std::uint64_t group = take_kept_number(rest);
  const bool is_valid = group < kKeptNumberLimit / kKeptGroupFiles && fmt::format("{:x}", group) == name;
  return is_valid ? std::optional(group) : std::nullopt;
}

std::optional<KeptFile> parse_kept_name(std::string_view name) {
  std::string_view rest = name;
  const auto next = [&rest] { return take_kept_number(rest); };
  const KeptFile file{.number = next(),
                      .span = {next(), next(), next(), next(), kept_time(next()), kept_time(next())},
                      .bytes = next(),
                      .running_time = kept_time(next()),
                      .true_time = kept_time(next()),
                      .is_pack = rest == "pack"};
  const bool is_valid = std::max(file.number, file.bytes) < kKeptNumberLimit && file.span.first <= file.span.last &&
                        std::min(file.running_time, file.true_time) >= Nanoseconds(0);
  return is_valid && kept_name(file) == name ? std::optional(file) : std::nullopt;
}

Bytes encode_kept_state(const KeptState& state, const Namer& namer) {
  Bytes bytes;
  ByteWriter out(bytes);
  out.raw(as_bytes(kKeptStateMagic));
  out.u64(state.generation);
  out.u64(state.spool);
  out.u32(state.run);
  for (const std::uint64_t number :
       {state.first, state.next, state.covered_below, state.records, state.bytes, state.lost, state.freed_directory,
        kept_time_bits(state.began), state.dropped_targets})
    out.u64(number);
  for (const KeptHorizon& horizon : {state.horizon, state.dropped}) {
    out.u64(horizon.sequence);
    out.u64(kept_time_bits(horizon.time));
    out.u32(horizon.undated.run);
    out.u64(kept_time_bits(horizon.undated.boot_clock));
  }
  out.raw(namer.manifest_mac(bytes).bytes);
  return bytes;
}

std::optional<KeptState> decode_kept_state(ByteView slot, const Namer& namer) {
  ByteReader in(slot);
  if (as_text(in.raw(kKeptStateMagic.size())) != kKeptStateMagic) return std::nullopt;
  KeptState state{in.u64(), in.u64(), in.u32()};
  for (std::uint64_t* number : {&state.first, &state.next, &state.covered_below, &state.records, &state.bytes,
                                &state.lost, &state.freed_directory})
    *number = in.u64();
  state.began = kept_time(in.u64());
  state.dropped_targets = in.u64();
  for (KeptHorizon* horizon : {&state.horizon, &state.dropped})
    *horizon = {in.u64(), kept_time(in.u64()), {in.u32(), kept_time(in.u64())}};
  const Mac expected = namer.manifest_mac(slot.first(slot.size() - in.remaining()));
  Mac mac;
  std::ranges::copy(in.raw(mac.bytes.size()), mac.bytes.begin());
  return in.good() && same_mac(mac, expected) && state.first <= state.next ? std::optional(state) : std::nullopt;
}

}  // namespace holdfast

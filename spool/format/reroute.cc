#include "spool/format/reroute.h"

#include <algorithm>

namespace holdfast {
namespace {

constexpr std::string_view kRerouteMagic = "HFT1";

}  // namespace

Route replace_target(const Route& route, TargetNumber from, TargetNumber to) {
  Route replaced = route;
  for (RouteTarget& end : replaced) {
    if (end.target == from) end.target = to;
  }
  std::ranges::stable_sort(replaced, {}, [](const RouteTarget& end) { return !end.required; });
  Route result;
  for (const RouteTarget& end : replaced) {
    if (end.target != TargetNumber{} && bit_of(result, end.target) == 0) result.push_back(end);
  }
  if (required_bits(route) != 0 && required_bits(result) == 0) {
    for (RouteTarget& end : result) end.required = true;
  }
  return result;
}

RouteNumber current_route(const Manifest& manifest, std::span<const Reroute> reroutes, Sequence sequence,
                          RouteNumber original) {
  std::optional<Route> changed;
  for (const Reroute& reroute : reroutes) {
    if (sequence < reroute.first || sequence > reroute.last) continue;
    const Route& route = changed ? *changed : route_of(manifest, original);
    if (bit_of(route, reroute.from) != 0) changed = replace_target(route, reroute.from, reroute.to);
  }
  if (!changed) return original;
  for (std::size_t place = 0; place < manifest.routes.size(); ++place) {
    const auto number = static_cast<RouteNumber>(place + 1);
    if (manifest.routes[place] == *changed && expiry_of(manifest, number) == expiry_of(manifest, original))
      return number;
  }
  return original;
}

Bytes encode_reroutes(std::span<const Reroute> reroutes, const Namer& namer) {
  Bytes bytes;
  ByteWriter out(bytes);
  out.raw(as_bytes(kRerouteMagic));
  for (const Reroute& reroute : reroutes) {
    out.u32(static_cast<std::uint32_t>(reroute.from));
    out.u32(static_cast<std::uint32_t>(reroute.to));
    out.u64(reroute.first);
    out.u64(reroute.last);
  }
  out.raw(namer.manifest_mac(bytes).bytes);
  return bytes;
}

std::optional<std::vector<Reroute>> decode_reroutes(ByteView bytes, const Namer& namer) {
  if (bytes.size() < sizeof(Mac) || bytes.size() > kMaxRerouteFileBytes) return std::nullopt;
  const ByteView body = bytes.first(bytes.size() - sizeof(Mac));
  Mac mac;
  std::ranges::copy(bytes.last(sizeof(Mac)), mac.bytes.begin());
  ByteReader in(body);
  if (as_text(in.raw(kRerouteMagic.size())) != kRerouteMagic || !same_mac(mac, namer.manifest_mac(body)))
    return std::nullopt;
  std::vector<Reroute> reroutes;
  while (in.remaining() > 0) {
    const Reroute reroute{TargetNumber{in.u32()}, TargetNumber{in.u32()}, in.u64(), in.u64()};
    if (!in.good() || reroute.from == TargetNumber{} || reroute.first > reroute.last) return std::nullopt;
    reroutes.push_back(reroute);
  }
  return reroutes;
}

}  // namespace holdfast

#include "tests/powercut/messages.h"

#include <fmt/format.h>

#include <random>

#include "crypto/text.h"

namespace holdfast {
namespace {

constexpr std::size_t kLarge = 80'000;  // more than a quarter of a segment

bool is_large(std::uint64_t number) {
  return number % 61 == 3;
}

}  // namespace

bool is_refused(std::uint64_t number) {
  return number % 97 == 5;
}
bool is_rejected(std::uint64_t number) {
  return !is_refused(number) && number % 89 == 7;
}
bool may_expire(std::uint64_t number) {
  return number % 7 == 4 && !is_refused(number) && !is_rejected(number);
}

Arrival message(std::uint64_t number, RouteNumber route) {
  std::minstd_rand dice(static_cast<std::uint32_t>(number));
  Arrival arrival;
  Envelope& envelope = arrival.envelope;
  envelope.source = "local";
  envelope.subject = fmt::format("telemetry.{}", number % 7);
  envelope.headers = {{"Number", std::to_string(number)}};
  envelope.payload.resize(is_large(number) ? kLarge : 100 + dice() % 1400);
  const unsigned values = number / 500 % 2 == 0 ? 256 : 4;  // so that some chunks compress, and others do not
  for (std::uint8_t& byte : envelope.payload) byte = static_cast<std::uint8_t>((dice() >> 8) % values);
  envelope.reading = {.is_marked = number % 5 != 0, .shift_ms = number % 3};
  envelope.origin = {"TELEMETRY", number, static_cast<std::int64_t>(number) * 1000};
  if (is_refused(number)) {
    arrival.refused = Reason::no_route;
    arrival.identity.key = refused_key(kSite, envelope);
  } else if (number % 5 == 0) {  // as from the HTTP source, which has no stream
    envelope.origin = {};
    arrival.identity = {fmt::format("req:{}", number), Strategy::request};
  } else {
    arrival.identity = std::get<Identity>(identify({Strategy::stream_sequence, {}}, kSite, envelope));
  }
  arrival.route = route;
  arrival.priority = static_cast<Priority>(number % 3 == 0 ? 0 : kNormalPriority);
  return arrival;
}

std::uint64_t number_of(const std::string& key, const Envelope& envelope) {
  if (envelope.headers.empty()) return 0;
  const std::uint64_t number = parse_decimal<std::uint64_t>(envelope.headers.front().value).value_or(0);
  const Arrival sent = message(number, RouteNumber{});
  return key == sent.identity.key && envelope == sent.envelope ? number : 0;
}

}  // namespace holdfast

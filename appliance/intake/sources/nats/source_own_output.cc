#include "appliance/intake/sources/nats/source_own_output.h"

#include <algorithm>
#include <functional>
#include <span>

#include "appliance/intake/subject_route.h"
#include "crypto/text.h"
#include "forwarder/encoding/utc_time.h"

namespace holdfast {
namespace {

constexpr std::size_t kRemembered = std::size_t{1} << 17;  // twice the largest window; 1 MiB
constexpr std::string_view kSiteHeader = "Holdfast-Site";
constexpr std::string_view kSubjectHeader = "Holdfast-Subject";
constexpr std::string_view kEarlierIdHeader = "Holdfast-Msg-Id";

// Not cryptographic: a producer that forges a match only suppresses its own message.
std::uint64_t fingerprint(std::int64_t accepted_ns, std::string_view key, std::string_view subject, ByteView payload) {
  constexpr std::uint64_t kOddMultiplier = 0x9e3779b97f4a7c15;
  auto sum = static_cast<std::uint64_t>(accepted_ns);
  for (const std::string_view part : {key, subject, as_text(payload)})
    sum = sum * kOddMultiplier + std::hash<std::string_view>()(part);
  return sum;
}

}  // namespace

NatsOwnOutput::NatsOwnOutput(std::vector<std::string> sites, std::vector<NatsDestination> destinations)
    : sites_(std::move(sites)), destinations_(std::move(destinations)), fingerprints_(kRemembered) {}

bool NatsOwnOutput::names_this_device(const Header& header) const {
  return header.name == kSiteHeader && std::ranges::count(sites_, header.value) > 0;
}

void NatsOwnOutput::note(const DueRecord& record) {
  // A refill's copy returns with the sequence and time of its first delivery.
  const Acceptance sent =
      record.refill != 0 ? record.first_accepted() : Acceptance{record.sequence, record.accepted_wall_ns};
  fingerprints_[sent.sequence % kRemembered] =
      fingerprint(sent.wall_ns, wire_key(record.key), record.envelope.subject, record.envelope.payload);
}

// Each appliance puts its headers in front of those it received, and its Holdfast-Subject before its Holdfast-Site.
std::optional<OwnOutput::Claim> NatsOwnOutput::claim(const Envelope& message) const {
  if (message.provenance) return std::nullopt;  // it keeps its key, so the ledger ends a loop
  const auto& headers = message.headers;
  const auto is_ours = [this](const Header& one) { return names_this_device(one); };
  const auto site = std::ranges::find_if(headers, is_ours);
  if (site == headers.end()) return std::nullopt;
  const auto value = [&](std::string_view name) {
    const auto found = std::ranges::find(site, headers.end(), name, &Header::name);
    return found == headers.end() ? std::string_view() : std::string_view(found->value);
  };
  const auto spool_sequence = parse_decimal<Sequence>(value("Holdfast-Spool-Sequence"));  // a dead letter has none
  const auto accepted = parse_time(value("Holdfast-Accepted-At"));
  if (!spool_sequence || !accepted) return std::nullopt;
  Claim claim{.key = find_header(message, kIdHeader).value_or(""),
              .subject = message.subject,
              .stream = value("Holdfast-Stream"),
              .site = site->value,
              .stream_sequence = parse_decimal<std::uint64_t>(value("Holdfast-Sequence")).value_or(0),
              .spool_sequence = *spool_sequence,
              .accepted_wall_ns = *accepted,
              .passes = static_cast<std::size_t>(std::ranges::count_if(headers, is_ours))};
  for (const Header& header : std::span(headers.begin(), site)) {
    if (header.name == kSiteHeader) ++claim.later_sites;
    if (header.name == kSubjectHeader) claim.subject = header.value;
    if (header.name == kEarlierIdHeader) claim.key = header.value;
  }
  return claim;
}

bool NatsOwnOutput::would_loop(const Claim& claim, const Envelope& message, const Router& router) const {
  if (message.subject == claim.subject) return true;
  DueRecord record;
  record.envelope.subject = claim.subject;
  record.envelope.origin.stream = claim.stream;
  const Delivery delivery{&record, std::string(claim.key)};
  const bool our_subject = std::ranges::any_of(destinations_, [&](const NatsDestination& to) {
    const auto wire = wire_for(delivery, to, std::string(claim.site));
    return wire && wire->subject == message.subject;
  });
  const auto route = route_of_subject(router, message.subject, message);
  if (!our_subject || !route) return false;
  if (route == route_of_subject(router, claim.subject, message)) return true;
  // A cycle through several routes. One earlier pass is no proof: it may have been through another appliance.
  std::size_t earlier = 0;
  for (std::size_t i = 1; i < message.headers.size(); ++i) {
    const Header& subject = message.headers[i - 1];
    const Header& site = message.headers[i];
    const bool ours = subject.name == kSubjectHeader && names_this_device(site);
    if (ours && route_of_subject(router, subject.value, message) == route) ++earlier;
  }
  return earlier > 1;
}

bool NatsOwnOutput::remembers(const Claim& claim, const Envelope& message) const {
  return fingerprints_[claim.spool_sequence % kRemembered] ==
         fingerprint(claim.accepted_wall_ns, claim.key, claim.subject, message.payload);
}

}  // namespace holdfast

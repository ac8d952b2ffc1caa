#include "appliance/gateway/parts/part_receiver.h"

#include <algorithm>

#include "forwarder/bundle/receipt.h"
#include "forwarder/encoding/record_order.h"

namespace holdfast {
namespace {

// A record that fills a target's window would keep all others out of it. Its memory has a bound of its own.
constexpr std::size_t kMostWindowCost = 2U << 20;

// It claims no part until the cache has said more.
PartAnswer first_answer_to(const AuthenticPart& request) {
  const Offer& offer = request.part.offer;
  return {request.sender.digest, transfer_id(request.sender.channel.device(), offer), {}, {{0, offer.size}}};
}

void add_holding(const PartCache::Holding& holding, PartAnswer& answer) {
  answer.cache = holding.cache;
  answer.missing = holding.missing;
}

Outcome hold_for_cache(const Error& error) {
  return with_response(hold_lane(error.code), {.error = std::string(detail_of(error))}, ": ");
}

}  // namespace

PartAnswer PartReceiver::receive(const AuthenticPart& request, ByteView message, PartsBy by,
                                 std::optional<Outcome> hold) const {
  const Channel& channel = request.sender.channel;
  const Offer& offer = request.part.offer;
  PartAnswer answer = first_answer_to(request);
  if (request.part.is_finished) {
    cache_.remove(channel, offer);
    return answer;
  }
  if (!request.sender.device.may_send(offer.subject)) {
    answer.outcome = request.sender.device.forbidden_subject();
    return answer;
  }
  const auto holding = hold ? cache_.look(channel, offer) : cache_.add(channel, request.part, message, by);
  if (holding) add_holding(*holding, answer);
  answer.outcome = hold || holding ? std::move(hold) : hold_for_cache(holding.error());
  return answer;
}

PartReceiver::Joined PartReceiver::join(const AuthenticPart& request) const {
  Joined joined{nullptr, first_answer_to(request)};
  auto found = cache_.join(request.sender.channel, request.part.offer);
  if (!found) {
    joined.answer.outcome = hold_for_cache(found.error());
    return joined;
  }
  add_holding(found->holding, joined.answer);
  std::optional<DueRecord>& whole = found->record;
  if (!whole) return joined;
  joined.is_repeat = found->is_repeat;
  joined.bundle = std::make_shared<AuthenticBundle>(request.sender);
  DueRecord& record = joined.bundle->content.records.front();
  record = *std::move(whole);
  joined.bundle->bytes = record.bytes;
  joined.bundle->is_joined = true;
  record.bytes = std::min(record.bytes, kMostWindowCost);
  record.surely_unsent = true;  // as in a bundle
  record.envelope.provenance = Provenance{joined.bundle->site(), record.first_accepted()};
  take_order_header(record);
  return joined;
}

PartAnswer PartReceiver::conclude(const AuthenticPart& request, const Joined& joined, Outcome outcome) const {
  cache_.note_outcome(request.sender.channel, request.part.offer, outcome);
  PartAnswer answer = joined.answer;
  answer.request = request.sender.digest;
  // The device cannot know of a delivery by another gateway that shares the cache.
  const bool is_expected = joined.is_repeat && outcome.kind == OutcomeKind::duplicate;
  answer.outcome = is_expected ? harmless_duplicate() : std::move(outcome);
  return answer;
}

void PartReceiver::note_bundle(const AuthenticBundle& bundle, std::span<const Outcome> outcomes) const {
  for (std::size_t place = 0; place < outcomes.size(); ++place) {
    const DueRecord& record = bundle.content.records.at(place);
    if (!is_verdict(outcomes[place]) || record.envelope.payload.size() < kPartUnit) continue;
    cache_.remove(bundle.channel, SplitRecord({}, record).offer());
  }
}

}  // namespace holdfast

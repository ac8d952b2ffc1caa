#include "forwarder/targets/gateway/part_sender.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace holdfast {
namespace {

constexpr std::size_t kCacheForgottenAfter = 8;  // answers from others in a row
constexpr std::size_t kCacheReplacedAfter = 3;   // answers from one other in a row
constexpr std::size_t kMostFailuresInARow = 6;   // while other gateways answer
constexpr std::size_t kMostCaches = 16, kFarewellsPerCache = 4, kMostEndedPerCall = 16;
constexpr std::size_t kDataPerOverhead = 4;  // so that a long key does not fill the gateway's cache
// Several gateways multiply the cost by their number. Beyond this, a cache is losing what it gets.
constexpr std::uint64_t kMostTimesSent = 8, kSpareContent = 1U << 20;
constexpr Nanoseconds kLossyCacheWait = std::chrono::minutes(10);

std::size_t whole_part_units(double bytes) {
  return static_cast<std::size_t>(std::min<double>(bytes, kMaxPartBytes)) / kPartUnit * kPartUnit;
}

std::size_t least_part_length(const SplitRecord& split) {
  return whole_part_units(static_cast<double>(kDataPerOverhead * split.overhead())) + kPartUnit;
}

}  // namespace

PartSender::PartSender(GatewayLink& link, const Channel& channel, PartPacing& pacing, OpenTransfers& open,
                       TransferControl* control, bool compress)
    : link_(link), channel_(channel), pacing_(pacing), open_(open), control_(control), compress_(compress) {
  for (auto& [sequence, message] : open_.farewells(kMostEndedPerCall)) {
    const auto parsed = read_message_header(message);
    const auto* header = std::get_if<MessageHeader>(&parsed);
    if (header != nullptr && header->device == channel.device() && header->gateway == channel.gateway()) {
      farewells_.push_back({std::move(message), sequence});
    } else {
      open_.erase(sequence);  // a key has changed
    }
  }
}

void PartSender::add(std::size_t place, const DueRecord& record, BundleOrigin origin) {
  transfers_.emplace(place, Transfer{&record, std::move(origin)});
}

bool PartSender::has_parts_in_flight() const {
  return std::ranges::any_of(requests_, [](const auto& entry) { return entry.second.range.size() > 0; });
}

std::size_t PartSender::max_message_bytes() const {
  return std::min(link_.max_payload(), kMaxMessageBytes);
}

Outcome PartSender::too_large_for_link() const {
  if (!link_.max_payload_is_known()) return hold_lane(kRequestTooLarge);
  return rejected(Reason::oversize, fmt::format("neither its bundle nor a part fits the server's max_payload of {}",
                                                max_message_bytes()));
}

Result<bool> PartSender::send_next() {
  if (!farewells_.empty()) {
    const Farewell farewell = std::move(farewells_.front());
    farewells_.pop_front();
    if (control_ != nullptr && farewell.needs_sync) control_->sync_outcomes();
    HOLDFAST_TRY(send({.place = std::nullopt, .ended = farewell.ended}, farewell.message));
    return true;
  }
  const bool pauses = control_ != nullptr && !transfers_.empty() && control_->should_pause();
  for (const bool urgent : {true, false}) {
    for (auto next = transfers_.begin(); next != transfers_.end();) {
      auto& [place, transfer] = *next++;
      if (is_urgent(*transfer.record) != urgent) continue;
      transfer.is_pausing = transfer.is_pausing || pauses;
      Result<bool> sent = advance(place, transfer);
      if (!sent.ok() || *sent) return sent;
    }
  }
  return false;
}

const PartSender::Cache* PartSender::best_cache(const Transfer& transfer) {
  const Cache* best = nullptr;
  for (const auto& [id, cache] : transfer.caches) {
    if (transfer.answers - cache.heard_at >= kCacheForgottenAfter) continue;
    if (best == nullptr || total_size(cache.missing) < total_size(best->missing)) best = &cache;
  }
  return best;
}

// The cache that answered last may have replaced the best one, so what both lack goes first.
ByteRanges PartSender::choose_ranges(const Transfer& transfer, const Cache& best,
                                     const std::vector<ByteRange>& in_flight) {
  const auto unsent_of = [&](const Cache& cache) {
    ByteRanges unsent = cache.missing;
    for (const ByteRange& range : in_flight) remove_range(unsent, range);
    return unsent;
  };
  const Cache& latest = transfer.caches.at(transfer.latest);
  ByteRanges both = unsent_of(best);
  for (const ByteRange& held : gaps_between(latest.missing, kMaxContentBytes)) remove_range(both, held);
  return !both.empty() ? both : unsent_of(transfer.answers_of_latest >= kCacheReplacedAfter ? latest : best);
}

// May end the transfer.
Result<bool> PartSender::advance(std::size_t place, Transfer& transfer) {
  if (transfer.is_pausing) {
    if (transfer.open == 0) end(place, Cause::paused, {});
    return false;
  }
  const SplitRecord& split =
      transfer.split ? *transfer.split : transfer.split.emplace(transfer.origin, *transfer.record);
  const std::size_t least = least_part_length(split);
  if (least > kMaxPartBytes || least + split.overhead() > max_message_bytes()) {
    end(place, Cause::without_parts, too_large_for_link());
    return false;
  }
  if (transfer.content_sent > kMostTimesSent * split.offer().size + kSpareContent) {
    end(place, Cause::failed,
        with_detail(hold_lane(kPartsCacheFailed, kLossyCacheWait),
                    "the gateway keeps losing the parts of a large record; check the disk of its parts_dir"));
    return false;
  }
  const Cache* cache = best_cache(transfer);
  if (cache != nullptr && !cache->missing.empty()) return send_part(place, transfer, split, *cache);
  // The record may need the space that a farewell frees.
  const auto frees_space = [](const auto& entry) { return entry.second.ended.has_value(); };
  if (transfer.open > 0 || (!is_urgent(*transfer.record) && std::ranges::any_of(requests_, frees_space))) return false;
  ++transfer.open;
  ++transfer.open_offers;
  HOLDFAST_TRY(send({.place = place, .urgent = is_urgent(*transfer.record)}, split.seal_offer(channel_)));
  return true;
}

Result<bool> PartSender::send_part(std::size_t place, Transfer& transfer, const SplitRecord& split,
                                   const Cache& cache) {
  const bool urgent = is_urgent(*transfer.record);
  std::vector<ByteRange> in_flight;
  std::size_t parts = 0, bytes = 0;
  for (const auto& [number, request] : requests_) {
    if (request.place == place) in_flight.push_back(request.range);
    if (request.range.size() == 0 || (urgent && !request.urgent)) continue;
    ++parts;
    bytes += request.bytes;
  }
  const ByteRanges unsent = choose_ranges(transfer, cache, in_flight);
  if (unsent.empty() || !pacing_.has_space(parts, bytes)) return false;

  const ByteRange gap = unsent.front();
  const std::size_t overhead = split.overhead(), least = least_part_length(split);
  const auto gap_bytes = static_cast<std::size_t>(gap.size());
  std::size_t granted =
      std::min(std::clamp(pacing_.part_bytes(), least, least + gap_bytes) + overhead, max_message_bytes());
  if (control_ != nullptr) {
    const auto grant =
        control_->admit_part(place, least + overhead, granted, static_cast<std::size_t>(total_size(unsent)));
    transfer.is_pausing = grant.must_pause;
    if (grant.bytes == 0) return false;
    granted = grant.bytes;
  }
  // The ratio is a guess, so a part that turns out much too large is made again.
  ByteRange range;
  Bytes message;
  for (std::size_t longest = kMaxPartBytes;; longest = whole_part_units(static_cast<double>(range.size()) / 2)) {
    const std::size_t wanted = whole_part_units(static_cast<double>(granted - overhead) / transfer.ratio);
    const std::size_t length = std::min(gap_bytes, std::max(least, std::min(wanted, longest)));
    range = {(gap.end - length + kPartUnit - 1) / kPartUnit * kPartUnit, gap.end};
    message = split.seal_part(channel_, range, compress_);
    const std::size_t data = std::max(message.size(), overhead + 1) - overhead;
    transfer.ratio = 2 * data > range.size() ? 1 : static_cast<double>(data) / static_cast<double>(range.size());
    if (message.size() <= std::min(granted + granted / 2, max_message_bytes()) || range.size() <= least) break;
  }
  ++transfer.open;
  transfer.content_sent += range.size();
  transfer.wire_sent += message.size();
  HOLDFAST_TRY(send({.place = place, .range = range, .granted = granted, .urgent = urgent}, message));
  return true;
}

Result<void> PartSender::send(Request request, ByteView message) {
  request.digest = short_digest(message);
  request.bytes = message.size();
  request.was_alone = requests_.empty();
  request.mark = pacing_.mark(system_clock().monotonic());
  const auto number = link_.send(message, request.urgent);
  if (number.ok()) {
    requests_.emplace(*number, request);
    return {};
  }
  if (control_ != nullptr && request.place && request.granted > 0)
    control_->end_part(*request.place, request.granted, false);
  return number.error();
}

PartSender::Verdict PartSender::take(const GatewayLink::Response& response) {
  const Request request = requests_.extract(response.request).mapped();
  if (request.ended && response.failure == nullptr) open_.erase(*request.ended);
  if (!request.place) return {};
  const std::size_t place = *request.place;
  const auto found = transfers_.find(place);
  const SplitRecord* split = nullptr;
  if (found != transfers_.end()) {
    const std::optional<SplitRecord>& made = found->second.split;
    if (made) split = &*made;
  }
  std::optional<OrRefusal<PartAnswer>> reply;
  if (split != nullptr && response.failure == nullptr)
    reply = answer_of_reply(channel_, response.reply, request.digest, split->offer());
  PartAnswer* answer = reply ? std::get_if<PartAnswer>(&*reply) : nullptr;
  if (control_ != nullptr && request.granted > 0)
    control_->end_part(place, request.granted, answer != nullptr && !answer->outcome);
  if (split == nullptr) return {};
  Transfer& transfer = found->second;
  --transfer.open;
  if (request.range.size() == 0) --transfer.open_offers;
  if (answer == nullptr)
    return take_failure(request, transfer, response, reply ? std::optional(std::get<Refusal>(*reply)) : std::nullopt);
  transfer.last_answered = std::max(transfer.last_answered, response.request);
  take_answer(place, request, transfer, *split, std::move(*answer));
  return {.is_answer = true};
}

PartSender::Verdict PartSender::take_failure(const Request& request, Transfer& transfer,
                                             const GatewayLink::Response& response, std::optional<Refusal> refusal) {
  if (response.too_large) return {};
  const std::string_view code = refusal ? refusal_code(*refusal).code : response.failure;
  if (request.range.size() == 0 && !response.unsent && code != kNoGateway && !is_refused_on_arrival(code))
    transfer.may_be_delivered = true;
  // One of several gateways may be frozen.
  const bool others_answer = code == kGatewayNoAnswer && transfer.last_answered > response.request;
  if (others_answer && !response.unsent && ++transfer.failures <= kMostFailuresInARow) return {};
  return {.refusal = refusal, .failed = request.place};
}

void PartSender::take_answer(std::size_t place, const Request& request, Transfer& transfer, const SplitRecord& split,
                             PartAnswer answer) {
  const bool is_offer = request.range.size() == 0;
  if (is_offer && answer.missing.empty()) transfer.may_be_delivered = true;
  if (transfer.caches.size() == kMostCaches && !transfer.caches.contains(answer.cache)) transfer.caches.clear();
  const auto [entry, is_new] = transfer.caches.try_emplace(answer.cache);
  if (answer.outcome) {
    if (is_accepted(answer.outcome)) {
      open_.erase(transfer.record->sequence);
      const std::size_t caches = transfer.caches.size();
      farewells_
          .insert(farewells_.end(), caches == 1 ? 1 : kFarewellsPerCache * caches,
                  Farewell{split.seal_offer(channel_, true)})
          ->needs_sync = true;
    } else if (total_size(answer.missing) < split.offer().size) {
      note_progress(transfer, split, answer.transfer, answer.missing);
    }
    const bool has_no_cache = answer.outcome->state == std::string_view(kPartsCacheFailed);
    return end(place, has_no_cache ? Cause::without_parts : Cause::answered, *std::move(answer.outcome));
  }
  const Nanoseconds now = system_clock().monotonic();
  if (!is_offer) pacing_.note_arrived(request.mark, request.bytes, now);
  if (is_offer && request.was_alone && !answer.missing.empty()) pacing_.note_round_trip(now - request.mark.at);
  transfer.failures = 0;
  Cache& cache = entry->second;
  cache.heard_at = ++transfer.answers;
  transfer.answers_of_latest =
      std::exchange(transfer.latest, answer.cache) == answer.cache ? transfer.answers_of_latest + 1 : 1;
  // The answers to parts may overtake each other. An offer is sent only when none is open.
  if (is_new || is_offer) {
    cache.missing = std::move(answer.missing);
  } else {
    for (const ByteRange& held : gaps_between(std::move(answer.missing), kMaxContentBytes))
      remove_range(cache.missing, held);
  }
  remove_range(cache.missing, request.range);
  const Cache* best = best_cache(transfer);
  note_progress(transfer, split, answer.transfer, (best != nullptr ? *best : cache).missing);
}

void PartSender::note_progress(const Transfer& transfer, const SplitRecord& split, const TransferId& id,
                               const ByteRanges& missing) {
  open_.note(transfer.record->sequence, id, split.offer().size, missing);
  if (transfer.answers <= 1) open_.set_farewell(transfer.record->sequence, split.seal_offer(channel_, true));
}

void PartSender::end(std::size_t place, Cause cause, Outcome outcome) {
  const auto node = transfers_.extract(place);
  const Transfer& transfer = node.mapped();
  const double ratio =
      static_cast<double>(transfer.wire_sent) / static_cast<double>(std::max<std::uint64_t>(transfer.content_sent, 1));
  ended_.push_back({place, cause, std::move(outcome), !transfer.may_be_delivered && transfer.open_offers == 0, ratio});
}

void PartSender::end_all(const Outcome& outcome) {
  while (!transfers_.empty()) end(transfers_.begin()->first, Cause::failed, outcome);
}

void PartSender::abandon() {
  for (const auto& [number, request] : std::exchange(requests_, {})) {
    if (control_ != nullptr && request.place && request.granted > 0)
      control_->end_part(*request.place, request.granted, false);
  }
  end_all({});
}

}  // namespace holdfast

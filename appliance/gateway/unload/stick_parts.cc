#include "appliance/gateway/unload/stick_parts.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <unistd.h>

#include <utility>

#include "appliance/service/carry/carried_lists.h"
#include "forwarder/settings/quantity.h"

namespace holdfast {
namespace {

// Receipts beyond this are ignored, which costs duplicates.
constexpr std::size_t kMostEarlierReceiptBytes = std::size_t{16} << 20, kEarlierReceiptBookkeeping = 128;

}  // namespace

EarlierOutcomes::EarlierOutcomes(const Stick& stick, std::span<const StickFile> receipts, const Channel& channel) {
  const Channel device = channel.peer_side();
  for (const StickFile& file : receipts) {
    (void)stick.scan(file, [&](const MessageHeader&, ByteView message, std::uint64_t) {
      auto opened = open_receipt(device, message);
      auto* receipt = std::get_if<Receipt>(&opened);
      if (receipt == nullptr) return MessageCheck::damaged;
      add(std::move(*receipt));
      return bytes_ < kMostEarlierReceiptBytes ? MessageCheck::authentic : MessageCheck::stop;
    });
    if (bytes_ >= kMostEarlierReceiptBytes) break;
  }
}

// The first final outcome stays, so that a repeat cannot hide an unexpected duplicate.
void EarlierOutcomes::add(Receipt receipt) {
  if (receipt.outcomes.empty()) return;
  const std::vector<Outcome> known = outcomes_of(receipt.bundle);
  if (known.empty()) bytes_ += kEarlierReceiptBookkeeping;
  for (std::size_t place = 0; place < known.size() && place < receipt.outcomes.size(); ++place) {
    if (is_verdict(known[place])) receipt.outcomes[place] = known[place];
  }
  Bytes& stored = receipts_[receipt.bundle];
  bytes_ -= stored.size();
  stored = encode_receipt(receipt);
  bytes_ += stored.size();
}

std::vector<Outcome> EarlierOutcomes::outcomes_of(const ShortDigest& bundle) const {
  const auto found = receipts_.find(bundle);
  if (found == receipts_.end()) return {};
  auto decoded = decode_receipt(found->second);
  auto* receipt = std::get_if<Receipt>(&decoded);
  return receipt != nullptr ? std::move(receipt->outcomes) : std::vector<Outcome>();
}

std::vector<std::optional<Outcome>> EarlierOutcomes::of(const AuthenticBundle& bundle) const {
  std::vector<std::optional<Outcome>> finals(bundle.content.records.size());
  std::vector<Outcome> outcomes = outcomes_of(bundle.digest);
  if (outcomes.size() != finals.size()) return finals;
  for (std::size_t place = 0; place < finals.size(); ++place) {
    outcomes[place].is_repeat_at_hub = true;
    if (is_verdict(outcomes[place])) finals[place] = std::move(outcomes[place]);
  }
  return finals;
}

PartUnloader::PartUnloader(Stick& stick, const PartsConfig& config, const Authenticator& authenticator,
                           UnloadSink& delivery, CarryReport& report, Refuse refuse, Conclude conclude)
    : stick_(stick),
      directory_(config.directory),
      receiver_(config),
      authenticator_(authenticator),
      delivery_(delivery),
      report_(report),
      refuse_(std::move(refuse)),
      conclude_(std::move(conclude)) {}

Result<void> PartUnloader::unload(const StickFile& file, const std::function<void(std::uint64_t)>& reached) {
  std::optional<Received> last;
  Bytes reply;
  const auto scan = stick_.scan(file, [&](const MessageHeader&, ByteView message, std::uint64_t end) {
    reached(end);
    return receive(file, message, last, reply);
  });
  if (!scan) {
    report_.add(scan.error());
    return {};
  }
  if (!scan->stopped) report_.add_scan(file.name, *scan, "bundle_altered", "bundle_truncated");
  if (!last && reply.empty()) return {};
  // The device knows the file by its offer, which may be the damaged message.
  const ShortDigest name = parse_short_digest(file.bundle()).value_or(ShortDigest{});
  auto answers = stick_.create_reply(name, kAnswersSuffix);  // first, so that a read-only stick causes no duplicates
  if (!answers) return answers.error();
  bool finished = false;
  if (last) {
    PartAnswer answer = conclude(*last);
    answer.request = name;
    finished = scan->is_whole() && (answer.outcome ? is_verdict(*answer.outcome) : sync_cache());
    reply = seal_answer(last->request, answer);
    report_.count("part_files");
  }
  HOLDFAST_TRY(answers->append(reply));
  HOLDFAST_TRY(stick_.finish_reply(*answers));
  return finished ? stick_.remove_if_unchanged(file) : Result<void>();
}

// A hold or a refusal ends the scan, because it applies to the whole record.
MessageCheck PartUnloader::receive(const StickFile& file, ByteView message, std::optional<Received>& last,
                                   Bytes& refusal) {
  if (!is_offer_or_part(message)) return MessageCheck::damaged;
  OpenedPart opened = authenticator_.open_part(message);
  if (const auto* refused = std::get_if<RefusedBundle>(&opened)) {
    // After intact parts, another key id is damage.
    if (!refused->authentic && last) return MessageCheck::damaged;
    if (refused->authentic) refusal = refused->reply;
    return refuse_(file, *refused) == MessageCheck::damaged ? MessageCheck::damaged : MessageCheck::stop;
  }
  auto& request = std::get<AuthenticPart>(opened);
  const bool is_same_record = !last || (request.part.offer == last->request.part.offer &&
                                        request.sender.channel.device() == last->request.sender.channel.device());
  if (!is_same_record || request.part.is_finished) return MessageCheck::damaged;
  PartAnswer answer = receiver_.receive(request, message, PartsBy::stick);
  const bool is_held = answer.outcome.has_value();
  if (!is_held) report_.count("part_bytes", request.part.data.size());
  request.part.data = {};
  last = Received{std::move(request), std::move(answer), Bytes(message.begin(), message.end())};
  return is_held ? MessageCheck::stop : MessageCheck::authentic;
}

PartAnswer PartUnloader::conclude(const Received& received) {
  const AuthenticPart& request = received.request;
  const TransferId& transfer = received.answer.transfer;
  if (const auto known = concluded_.find(transfer); known != concluded_.end()) return known->second;
  incomplete_.erase(transfer);
  const PartReceiver::Joined joined =
      is_complete(received.answer) ? receiver_.join(request) : PartReceiver::Joined{nullptr, received.answer};
  PartAnswer answer = joined.answer;
  if (joined.bundle) {
    delivery_.begin_file(joined.is_repeat);
    UnloadSink::Concluded delivered = delivery_.deliver({joined.bundle, received.message}, {});
    if (delivered.empty()) delivered = delivery_.end_file();
    answer = receiver_.conclude(request, joined, delivered.at(0).outcomes.at(0));
  } else if (answer.outcome) {
    report_hold(request, *answer.outcome);
  }
  if (answer.outcome) {
    AuthenticBundle sender = request.sender;
    if (joined.bundle) sender.content.records.at(0).clock_trusted = joined.bundle->content.records.at(0).clock_trusted;
    conclude_(sender, *answer.outcome);
    concluded_[transfer] = answer;
  } else {
    incomplete_[transfer] = {request.sender.device.site, request.part.offer.size, total_size(answer.missing)};
  }
  return answer;
}

void PartUnloader::report_hold(const AuthenticPart& request, const Outcome& outcome) {
  report_.count("returned_records");
  report_.add(CarrySeverity::temporary, outcome.state,
              fmt::format("from device {} not accepted in parts (subject: {}): {}", request.sender.device.site,
                          request.part.offer.subject, explanation(outcome)),
              1, "record");
}

// The cache itself syncs nothing, and losing a stick's parts would cost a whole trip.
bool PartUnloader::sync_cache() const {
  const Descriptor directory(::open(directory_.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  return directory && ::syncfs(directory.get()) == 0;
}

void PartUnloader::finish() {
  for (const auto& [transfer, record] : incomplete_)
    report_.add(CarrySeverity::note, "record_incomplete",
                fmt::format("from device {} still without {} of its {}; its parts are kept for the next stick",
                            record.site, bytes_text(record.missing), bytes_text(record.size)),
                1, "record");
  receiver_.cache().remove_old();
}

}  // namespace holdfast

#include "appliance/gateway/service/carried_messages.h"

#include <fmt/format.h>

#include <algorithm>
#include <future>

#include "appliance/service/control/control_server.h"
#include "crypto/text.h"
#include "forwarder/bundle/receipt.h"
#include "spool/base/error_code.h"

namespace holdfast {
namespace {

constexpr std::size_t kCarriedPieceBytes = kMaxRequestBytes / 2;  // leaves space for base64 and the other fields
constexpr Nanoseconds kCarriedStopPoll = std::chrono::milliseconds(100);

Error refused_by_service(const RefusedBundle& refused) {
  return {ErrorKind::unavailable,
          fmt::format("the running gateway refuses the message ({}); run `holdfast reload`, and unload again",
                      refusal_code(refused.refusal).code)};
}

}  // namespace

Result<std::vector<Outcome>> send_carried_message(ControlClient& gateway, ByteView message, std::size_t records) {
  const std::string name = to_hex(fresh_nonce());
  Result<Json> response = Json();
  for (std::size_t offset = 0; response && offset < message.size(); offset += kCarriedPieceBytes) {
    const ByteView piece = message.subspan(offset, std::min(kCarriedPieceBytes, message.size() - offset));
    response = gateway.ask("carry store", Json::Fields{{"upload", name},
                                                       {"offset", std::uint64_t{offset}},
                                                       {"data", to_base64(piece)},
                                                       {"last", offset + piece.size() == message.size()}});
  }
  if (!response && has_code(response.error(), kUnknownCommand))
    return Error{ErrorKind::unavailable, "the gateway was started without [spool]; restart it, and unload again"};
  if (!response) return response.error();
  return carried_outcomes(*response, records);
}

Result<std::vector<Outcome>> carried_outcomes(const Json& response, std::size_t records) {
  auto decoded = decode_receipt(from_base64(response["outcomes"].text()).value_or(Bytes()));
  auto* receipt = std::get_if<Receipt>(&decoded);
  if (receipt == nullptr || receipt->outcomes.size() != records)
    return Error{ErrorKind::unavailable, "invalid response from the gateway; restart it, and unload again"};
  return std::move(receipt->outcomes);
}

Result<Json> CarriedMessages::receive(const Json& request) {
  const auto message = uploads_.assemble(request);
  if (!message) return message.error();
  if (!request["last"].flag()) return Json(Json::Fields());
  auto bundle = open(*message);
  if (!bundle) {
    files_.refresh(true);  // the device may have been enrolled a moment ago
    bundle = open(*message);
  }
  if (!bundle) return bundle.error();
  const auto stored = std::make_shared<std::promise<std::vector<Outcome>>>();
  auto outcomes = stored->get_future();
  (void)sink_.submit(*bundle, [stored](std::vector<Outcome> all) { stored->set_value(std::move(all)); });
  while (outcomes.wait_for(kCarriedStopPoll) != std::future_status::ready) {
    if (is_stopping_) return Error{ErrorKind::unavailable, "the gateway is stopping; unload again"};
  }
  return Json(Json::Fields{{"outcomes", to_base64(encode_receipt({(*bundle)->digest, std::nullopt, outcomes.get()}))}});
}

Result<Bytes> CarriedUploads::assemble(const Json& request) {
  const std::optional<Bytes> piece = from_base64(request["data"].text());
  Upload upload{request["upload"].text(), {}};
  const std::lock_guard lock(mutex_);
  if (const auto known = std::ranges::find(uploads_, upload.name, &Upload::name); known != uploads_.end()) {
    upload.message = std::move(known->message);
    uploads_.erase(known);
  }
  Bytes& message = upload.message;
  if (!piece || request["offset"].count() != message.size() || message.size() + piece->size() > kMaxMessageBytes)
    return Error{ErrorKind::invalid, "the data is not base64, is out of order, or exceeds the size of a bundle"};
  message.insert(message.end(), piece->begin(), piece->end());
  if (request["last"].flag()) return std::move(message);
  if (uploads_.size() == kMaxConnections) uploads_.pop_front();
  uploads_.push_back(std::move(upload));
  return Bytes();
}

Result<std::shared_ptr<AuthenticBundle>> CarriedMessages::open(ByteView message) const {
  if (!is_offer_or_part(message)) {
    const OpenedBundle opened = authenticator_.open(message);
    if (const auto* refused = std::get_if<RefusedBundle>(&opened)) return refused_by_service(*refused);
    return std::get<std::shared_ptr<AuthenticBundle>>(opened);
  }
  const OpenedPart opened = authenticator_.open_part(message);
  if (const auto* refused = std::get_if<RefusedBundle>(&opened)) return refused_by_service(*refused);
  if (auto bundle = parts_.join(std::get<AuthenticPart>(opened)).bundle) return bundle;
  return Error{ErrorKind::unavailable,
               "the running gateway cannot read a record's parts; restart it if their directory has changed, and "
               "unload again"};
}

}  // namespace holdfast

#include "forwarder/targets/nats/nats_duplicate.h"

#include <algorithm>

#include "forwarder/encoding/exclusive_key.h"
#include "forwarder/targets/nats/nats_wire.h"

namespace holdfast {
namespace {

// A refill or a replay sends it again, because the stream may have lost it.
bool is_restoring_copy(const DueRecord& record) {
  return record.refill != 0 || record.copied_priority.has_value();
}

std::string_view stored_header_or(const StoredContent& stored, std::string_view name, std::string_view fallback) {
  const auto found = std::ranges::find(stored.headers, name, &Header::name);
  return found == stored.headers.end() ? fallback : std::string_view(found->value);
}

}  // namespace

bool must_compare(const DueRecord& record, bool is_bucket) {
  return is_restoring_copy(record) || !has_exclusive_key(record) || (is_bucket && record.surely_unsent);
}

Outcome judge_duplicate(const ApiReply<StoredContent>& stored, const Delivery& delivery, const StreamSettings* stream,
                        const Outcome& duplicate) {
  const DueRecord& record = *delivery.record;
  if (const auto* error = std::get_if<ApiError>(&stored)) {
    // Other streams remove a message once it is consumed or replaced, which is no loss.
    const bool keeps_all = stream != nullptr && stream->retention == "limits" && stream->max_messages_per_subject == 0;
    if (!error->is(ApiCode::no_message) || !keeps_all || !is_restoring_copy(record)) return duplicate;
    Outcome lost = rejected(Reason::rejected,
                            "the stream no longer has this message, but still remembers its id; send it again when "
                            "the stream's duplicate_window has passed, or shorten that window");
    lost.forbids_repeat = true;
    return lost;
  }
  const auto& message = std::get<StoredContent>(stored);
  if (is_same_message(message, delivery)) {
    // Another subject proves no other message, because the server may have mapped it.
    const bool has_subject =
        stored_header_or(message, "Holdfast-Subject", message.place.subject) == record.envelope.subject;
    return has_subject || has_exclusive_key(record) ? harmless_duplicate() : duplicate;
  }
  const bool has_id = stored_header_or(message, kIdHeader, "") == delivery.wire_key;
  if (!has_id || duplicate.reason == Reason::discarded) return duplicate;
  return rejected(Reason::conflict, "the stream has another payload under this Nats-Msg-Id");
}

}  // namespace holdfast

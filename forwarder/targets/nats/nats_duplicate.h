// What a stream's "duplicate" is worth. The server compares only Nats-Msg-Id, and remembers an id for the stream's
// duplicate_window even if the message is gone, so the target reads the message that has the id. Pure.
#pragma once

#include "forwarder/clients/nats/nats_settings.h"
#include "forwarder/target.h"

namespace holdfast {

// Whether the stored message is worth its download. It is not for the repeat of a record with an exclusive key.
bool must_compare(const DueRecord& record, bool is_bucket);

// `duplicate` is the outcome if `stored` proves nothing. `stream` is null for a bucket, or if its settings are unknown.
Outcome judge_duplicate(const ApiReply<StoredContent>& stored, const Delivery& delivery, const StreamSettings* stream,
                        const Outcome& duplicate);

}  // namespace holdfast

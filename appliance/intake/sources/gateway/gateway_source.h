// The source of type "gateway", which takes the messages of a hub's outbox.
#pragma once

#include <memory>

#include "appliance/intake/sources/gateway/message_inbox.h"

namespace holdfast {

// An inbox has one source at a time.
std::unique_ptr<Source> make_gateway_source(std::shared_ptr<MessageInbox> inbox);

}  // namespace holdfast

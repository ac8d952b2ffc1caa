// The keys of messages whose identity is another's: what the message that came second is kept, or sent, under
// (spool/IDENTITY.md, "Conflicts"). Pure.
#pragma once

#include <string>

#include "spool/record/envelope.h"

namespace holdfast {

// `key` is the identity's. Of other content under it: the same newcomer again is a duplicate of itself.
std::string conflict_key(const std::string& key, const Envelope& envelope);

// Of the same content, from another place in a stream.
std::string duplicate_key(const std::string& key, const Origin& origin);

}  // namespace holdfast

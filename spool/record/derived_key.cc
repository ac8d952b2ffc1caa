#include "spool/record/derived_key.h"

#include <fmt/format.h>

#include "crypto/digest.h"
#include "spool/record/compared_payload.h"
#include "spool/record/identity.h"

namespace holdfast {

std::string conflict_key(const std::string& key, const Envelope& envelope) {
  Bytes content(envelope.subject.begin(), envelope.subject.end());
  content.push_back(0);
  std::string size;
  const ByteView payload = compared_payload(envelope, size);
  content.insert(content.end(), payload.begin(), payload.end());
  return key + ":conflict:" + to_hex(sha256(content));
}

std::string duplicate_key(const std::string& key, const Origin& origin) {
  return fmt::format("{}:duplicate:{}:{}:{}", key, escape_component(origin.stream), origin.sequence,
                     origin.timestamp_ns);
}

}  // namespace holdfast

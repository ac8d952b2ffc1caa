#include "forwarder/targets/s3/s3_key.h"

#include "crypto/digest.h"
#include "forwarder/encoding/hex_escape.h"

namespace holdfast {
namespace {

constexpr std::size_t kMaxName = 200;  // of 255 that file systems have; the suffix comes on top

std::string escape(std::string_view text) {
  return hex_escaped(text, '_', [&](char c, std::size_t n) {
    const bool at_end = n == 0 || n + 1 == text.size();
    return is_alphanumeric_or(c, "-") || (c == '.' && !at_end);
  });
}

}  // namespace

std::string s3_object_key(std::string_view prefix, std::string_view wire_key, std::string_view suffix) {
  std::string name = escape(wire_key);
  if (name.size() > kMaxName) name = escape("h:" + to_hex(sha256(as_bytes(wire_key))));
  return std::string(prefix).append(name).append(suffix);
}

}  // namespace holdfast

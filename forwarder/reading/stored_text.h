// A source stores a row that its `encoding` cannot decode, and decodes it just before it is sent (V8 in RULES.md).
#pragma once

#include <optional>
#include <string_view>

#include "crypto/bytes.h"
#include "spool/base/result.h"

namespace holdfast {

// How the payload of such a CSV row begins.
inline constexpr std::string_view kUndecodedRowStart = R"({"Holdfast-Undecoded":")";

// See SourceConfig::stored_text. Any thread.
class StoredText {
 public:
  virtual ~StoredText() = default;
  // The payload to send instead, if any. An error says what to do.
  virtual Result<std::optional<Bytes>> decode(ByteView payload) const = 0;
};

}  // namespace holdfast

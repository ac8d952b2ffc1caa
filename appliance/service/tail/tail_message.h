// A reader's copy of a committed message, and the line that shows it (T4 in RULES.md). Pure.
#pragma once

#include <cstdint>
#include <string>

#include "appliance/base/json.h"
#include "appliance/intake/source.h"

namespace holdfast {

struct TailMessage {
  // A payload above `most_payload_bytes` is cut to what a line of text shows.
  TailMessage(const Incoming& message, WallTime now, std::size_t most_payload_bytes);

  std::size_t memory() const { return sizeof(TailMessage) + encoded_size(body.key, body.envelope); }

  RecordBody body;
  std::uint64_t payload_bytes;  // before it was cut
  Verdict verdict;
  bool ignored;
  WallTime time;
};

// Those of the request's query. Call it before the functions below, which leave out those in headers.
void hide_credentials(TailMessage& message);

// Neither has a newline or a character that a terminal would act on. `time` is the text of the message's.
std::string tail_text(const TailMessage& message, const std::string& time);
std::string tail_json(TailMessage message, const std::string& own_site);

// What the command line needs to preview the record. Null if it is not queued, or its payload was cut.
Json tail_record(const TailMessage& message);

}  // namespace holdfast

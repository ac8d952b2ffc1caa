// Where a reading came from: its logger, and its request's query (O1 to O3 in RULES.md). Pure.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "forwarder/outcome.h"
#include "spool/record/envelope.h"

namespace holdfast {

inline constexpr std::string_view kLoggerHeader = "Holdfast-Logger";  // from the file's titles; percent-encoded

// The path below the source's directory. It stays percent-encoded if it is no text. Nothing for other records.
std::optional<std::string> file_of(const Envelope& envelope);

// A point's tag, a directory, an object's metadata, or a key for ThingsBoard. Both parts are UTF-8.
struct OriginLabel {
  std::string name, value;
};

// "file" if the record names its file, followed by "logger" if the file's titles name one.
std::vector<OriginLabel> logger_labels(const Envelope& envelope);

// Those, or else one for each parameter of reading_query(). The values of a repeated parameter are joined with commas,
// and one without an equals sign is "true". An unmarked record has none.
std::vector<OriginLabel> origin_labels(const Envelope& envelope);

// If the query is the payload: its parameters without the credentials, as the numbers and strings of an object.
std::optional<Bytes> query_as_json(const Envelope& envelope);

// The outcome of a record whose query would be lost. `advice` is a clause that says how to keep it.
Outcome hold_for_query(std::string_view advice);

}  // namespace holdfast

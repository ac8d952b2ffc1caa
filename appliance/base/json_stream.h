// Writes a JSON document with a long list in pieces, so that neither its values nor its text are in memory at once.
// It is defined in json.cc, beside the other writers.
#pragma once

#include <cstddef>
#include <functional>
#include <string>
#include <string_view>

#include "appliance/base/json.h"

namespace holdfast {

struct StreamedJsonList {
  std::string name;
  std::size_t size = 0;
  std::function<Json(std::size_t)> item;
};

// Receives consecutive pieces of a text. No piece ends within a character.
using JsonTextSink = std::function<void(std::string_view)>;

// Writes the same text as pretty_json_text() for an object with `fields`, followed by `list`.
void stream_pretty_json(const Json::Fields& fields, const StreamedJsonList& list, const JsonTextSink& sink);

}  // namespace holdfast

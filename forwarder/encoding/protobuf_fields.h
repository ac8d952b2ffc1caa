// Reads the fields of a Protocol Buffers message without its schema. Pure.
#pragma once

#include <cstdint>
#include <functional>
#include <string_view>

namespace holdfast {

struct ProtobufValue {
  std::uint64_t number = 0;  // of a varint
  std::string_view bytes;    // of a string or an embedded message
};

// Calls `visit` with each field's number and value. Returns false if the message is malformed.
bool visit_protobuf(std::string_view message, const std::function<void(std::uint64_t, ProtobufValue)>& visit);

}  // namespace holdfast

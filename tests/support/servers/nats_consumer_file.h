// nats-server saves a consumer's position in the background, and can lose it when stopped on a busy machine. A test
// that needs the position to survive a restart waits until the file has it.
#pragma once

#include <cstdint>
#include <fstream>
#include <string>

#include "tests/support/servers/nats_server.h"

namespace holdfast {

// The stream sequence up to which the consumer's state file records acknowledgements; 0 while the file is empty.
inline std::uint64_t saved_ack_floor(const NatsServer& server, const std::string& stream, const std::string& consumer) {
  std::ifstream in(server.store() + "/jetstream/$G/streams/" + stream + "/obs/" + consumer + "/o.dat");
  const auto varint = [&] {
    std::uint64_t value = 0;
    char byte = 0;
    for (int shift = 0; shift < 64 && in.get(byte); shift += 7) {
      value |= static_cast<std::uint64_t>(byte & 0x7f) << shift;
      if ((byte & 0x80) == 0) break;
    }
    return value;
  };
  in.ignore(2);  // magic number and version
  varint();      // the same position as a consumer sequence
  return varint();
}

}  // namespace holdfast

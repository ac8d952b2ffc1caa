// nats-server saves a consumer's position in the background, and can lose it when stopped on a busy machine. A test
// that needs the position to survive a restart waits until the file has it.
#pragma once

#include <chrono>
#include <cstdint>
#include <fstream>
#include <sstream>
#include <string>

#include "tests/support/patience.h"
#include "tests/support/program.h"
#include "tests/support/servers/nats_server.h"

namespace holdfast {

inline std::string consumer_file(const NatsServer& server, const std::string& stream, const std::string& consumer) {
  return server.store() + "/jetstream/$G/streams/" + stream + "/obs/" + consumer + "/o.dat";
}

// The stream sequence up to which a consumer's state records acknowledgements; 0 if the state is empty.
inline std::uint64_t ack_floor_in(const std::string& state) {
  std::istringstream in(state);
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

inline std::uint64_t saved_ack_floor(const NatsServer& server, const std::string& stream, const std::string& consumer) {
  return ack_floor_in(file_text(consumer_file(server, stream, consumer)));
}

// Stops the server once it has saved that position; false if it never does. The server rewrites the file in place and
// can exit in the middle, so an emptied file gets its contents back.
inline bool stop_at_ack_floor(NatsServer& server, const std::string& stream, const std::string& consumer,
                              std::uint64_t sequence) {
  const std::string path = consumer_file(server, stream, consumer);
  std::string state;
  const auto has_position = [&] {
    state = file_text(path);
    return ack_floor_in(state) == sequence;
  };
  const bool saved = eventually(has_position, std::chrono::minutes(1));
  server.stop();
  if (saved && file_text(path).empty()) std::ofstream(path) << state;
  return saved;
}

}  // namespace holdfast

// Reads what a NATS client sends, from input that is cut anywhere. Pure.
//
//     CONNECT <json>                                      SUB <subject> [<queue>] <sid>     PING
//     PUB <subject> [<reply>] <bytes>                     UNSUB <sid> [<messages>]          PONG
//     HPUB <subject> [<reply>] <header bytes> <all bytes>
//
// Names are in any case, and spaces or tabs separate the fields. The bytes of a PUB or HPUB follow its line. Lines and
// those bytes end with CRLF or LF.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "crypto/bytes.h"

namespace holdfast {

// Twice a server's default, because a CONNECT may hold a token of 4 KiB.
inline constexpr std::size_t kNatsLineBytes = std::size_t{8} << 10;

struct NatsCommand {
  enum class Type : std::uint8_t { connect, publish, subscribe, unsubscribe, ping, pong };
  Type type = Type::pong;
  std::string subject{}, reply{}, queue{}, sid{};
  std::string text{};  // the JSON of a CONNECT, or the header block of an HPUB
  Bytes payload{};
  std::uint64_t messages = 0;  // after so many in all, an UNSUB takes effect
  bool operator==(const NatsCommand&) const = default;
};

class NatsCommandReader {
 public:
  enum class Failure : std::uint8_t { none, unknown_operation, malformed, line_too_long, payload_too_large };

  // The limit is for headers and payload together.
  explicit NatsCommandReader(std::size_t max_payload_bytes) : max_payload_bytes_(max_payload_bytes) {}

  // Takes bytes from `input` until a command is complete. After a failure, it takes none.
  std::optional<NatsCommand> read(std::string_view& input);
  Failure failure() const { return failure_; }

  bool is_within_command() const { return is_in_body_ || !line_.empty(); }
  // The PUB or HPUB whose line is read, but not all of its bytes, or whose size was refused.
  const NatsCommand* unfinished_publish() const { return is_in_body_ ? &command_ : nullptr; }
  // What it holds of the current command, and what it will hold at its end.
  std::size_t held_bytes() const { return line_.size() + command_.text.size() + command_.payload.size(); }
  std::size_t expected_bytes() const { return held_bytes() + header_left_ + payload_left_; }

 private:
  // These two return whether their part is complete and valid.
  bool read_line(std::string_view& input);
  bool read_body(std::string_view& input);
  Failure parse_line(std::string_view line);
  Failure begin_body(std::string_view header_bytes, std::string_view all_bytes);

  std::size_t max_payload_bytes_;
  std::string line_;  // only if it arrives in parts
  NatsCommand command_;
  std::size_t header_left_ = 0, payload_left_ = 0;
  bool is_in_body_ = false, saw_carriage_return_ = false;
  Failure failure_ = Failure::none;
};

}  // namespace holdfast

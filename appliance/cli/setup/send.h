// `holdfast send`: submits a file or standard input through a configured source, as a producer would.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "appliance/service/config/config.h"

namespace holdfast {

struct SendOptions {
  std::string subject;
  std::string file;    // empty or "-": standard input
  std::string source;  // may be empty if the configuration has only one
  std::string id;
  std::vector<std::string> headers;  // "Name: value"
  bool lines = false;
  std::string retry_for = "5m";  // for each unconfirmed line, once an earlier one was confirmed
  std::uint32_t baud = 0;        // above 0, `file` is a serial port, and only a signal ends the sending
  std::string framing = "8N1";
  bool nmea = false;  // other lines are skipped
};

// Of the option --header.
Result<Header> parse_header_option(std::string_view text);

struct SendReport {
  std::uint64_t stored = 0;
  std::uint64_t duplicates = 0;  // not counted in `stored`
  std::uint64_t ignored = 0;     // by a route; likewise
  std::string reference;         // of the last message
  std::string state;             // see SendReceipt
  // Sending stops at the first failure. `invalid`: the message was refused. `unavailable`: it may or may not be stored.
  std::optional<Error> failure;
};

// An error means that an argument is wrong, and that nothing was sent. With `lines`, no line waits for a later
// one, so the input can be a pipe that stays open. `warn` is told at once about likely mistakes, and
// about each line that is retried. With `baud`, two threads call it.
Result<SendReport> send_messages(const Config& config, const SendOptions& options,
                                 const std::function<void(const std::string&)>& warn);

// These two are for `holdfast preview`. Their errors mean that an argument is wrong.
Result<const SourceConfig*> choose_source(const Config& config, const std::string& name);
// Passes on each message of the input, of at most `limit` bytes. Returns the failure that stopped it, if any.
Result<std::optional<Error>> read_messages(const SendOptions& options, const SourceConfig* source, std::uint64_t limit,
                                           const std::function<void(const std::string&)>& warn,
                                           const std::function<Result<void>(OutgoingMessage)>& take);

}  // namespace holdfast

// One HTTP request on its way through the spool: the messages that it yields, and the response that their verdicts add
// up to (docs/reference/sources/http.md).
//
// Threads: one at a time.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "appliance/base/http/http_message.h"
#include "appliance/intake/origin_counter.h"
#include "appliance/intake/rows/line_splitter.h"
#include "appliance/intake/source.h"
#include "appliance/intake/sources/http/http_source_options.h"
#include "crypto/text.h"
#include "forwarder/encoding/influx_lines.h"

namespace holdfast {

// `holdfast send --lines` uses this header to put several messages into one request.
// With it, each line of the body is stored as if it had come in a request of its own. The Idempotency-Key is
// "ID#N" for the first line, and N rises with each line. The response then has the field "numbered".
inline constexpr std::string_view kNumberedLinesHeader = "Holdfast-Numbered-Lines";

// What a source with `relay` makes of a request's headers (RULES.md, "Relaying"). Pure.

// Whether it is a credential for the server, and not one for a proxy or of the connection.
bool is_relayed_credential(const Header& header);

// The N of an id "ID#N".
inline std::optional<std::uint64_t> line_number_of(std::string_view id) {
  constexpr std::size_t kMostDigits = 18;  // so that adding to it cannot overflow
  const std::size_t mark = id.rfind('#');
  if (mark == std::string_view::npos) return std::nullopt;
  const std::string_view digits = id.substr(mark + 1);
  return digits.size() > kMostDigits || digits.starts_with('0') ? std::nullopt : parse_decimal<std::uint64_t>(digits);
}

// Walks through the non-empty lines of a request's body, in constant memory. Pure.
class BodyLines {
 public:
  // With `keeps_points_whole`, a line break in a string of InfluxDB's line protocol does not end a line.
  explicit BodyLines(bool keeps_points_whole, const Charset& encoding = {})
      : keeps_points_whole_(keeps_points_whole), splitter_(encoding) {}

  // Each call must get the same body. Returns the next line in the body's encoding, or nothing at the end. An error
  // means that the body is not text that can be split.
  Result<std::optional<std::string_view>> next(std::string_view body);

  // That of the line that next() has returned last, from 1.
  std::size_t number() const { return number_; }
  const LineSplitter& splitter() const { return splitter_; }

 private:
  bool keeps_points_whole_;
  LineSplitter splitter_;
  std::size_t offset_ = 0, number_ = 0;
};

class Submission {
 public:
  // The submission, or the response that refuses the request. `client` is the name of its token, or empty. `options`
  // outlives the submission. A body that is to be split has been decompressed.
  static std::variant<Submission, ServerResponse> parse(const HttpSourceOptions& options, ServerRequest request,
                                                        const std::string& client);

  std::size_t messages_left() const { return count_ - handed_out_; }
  // The index of the message that next_message() returns next.
  std::size_t next_index() const { return handed_out_; }
  Envelope next_message(OriginCounter& origins);
  bool has_carriage_return() const { return has_carriage_return_; }
  // Whether the remaining messages belong in the batch of the earlier ones, so that a full spool takes all or none.
  bool continues_batch() const { return is_one_commit_ && messages_left() > 0; }

  // Each message that was handed out gets one call, in any order.
  void note_verdict(std::size_t index, const Incoming& message);
  // No further message is handed out, and the client gets `refusal`. `returned` messages will get no verdict.
  void decline(ServerResponse refusal, std::size_t returned);

  bool is_complete() const { return finished_ == count_; }
  // Call it once, when the submission is complete.
  ServerResponse take_response();
  Nanoseconds stamped_at() const { return stamped_at_; }

 private:
  struct MessageResult {
    int status = 0;
    std::string json;  // an object
  };
  struct LineResult {
    std::size_t number;
    MessageResult result{};
  };

  // What a response that reports success looks like.
  enum class Success : std::uint8_t { standard, configured, otlp_json, protobuf };

  static Success success_for(const HttpSourceOptions& options, const ServerRequest& request);
  ServerResponse standard_response();
  explicit Submission(const HttpSourceOptions& options) : options_(&options) {}
  std::optional<ServerResponse> split_lines();
  MessageResult result_of(const Incoming& message) const;

  const HttpSourceOptions* options_;
  Envelope common_;  // its payload is the whole body
  Nanoseconds stamped_at_{0};
  bool has_body_and_query_ = false;
  Success success_ = Success::standard;
  std::vector<Header> success_headers_;
  std::optional<BodyLines> lines_;
  std::optional<std::uint64_t> first_line_;  // with kNumberedLinesHeader
  bool has_carriage_return_ = false, is_one_commit_ = false;
  std::optional<SharedPointTime> point_time_;  // for InfluxDB's paths
  std::size_t count_ = 1, handed_out_ = 0, finished_ = 0, refused_lines_ = 0;
  MessageResult result_;                       // with lines, only the highest status
  std::map<std::size_t, LineResult> results_;  // by index: the lines that await a verdict or are to be listed
  std::optional<ServerResponse> refusal_;
};

}  // namespace holdfast

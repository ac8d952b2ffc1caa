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
#include <variant>
#include <vector>

#include "appliance/intake/origin_counter.h"
#include "appliance/intake/source.h"
#include "appliance/intake/sources/http/body_lines.h"
#include "appliance/intake/sources/http/http_source_options.h"
#include "forwarder/encoding/influx_lines.h"

namespace holdfast {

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

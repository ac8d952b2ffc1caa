// Messages that producers POST to holdfast (docs/reference/sources/http.md). A request is answered from acknowledge(),
// so only after its messages are synced. While the spool accepts nothing, requests get 503 instead of waiting.
//
// If it cannot listen, it reports that in status() and tries again in keep_alive().
#pragma once

#include <atomic>
#include <condition_variable>
#include <deque>
#include <memory>
#include <mutex>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "appliance/base/http/http_message.h"
#include "appliance/intake/listener/listener_gate.h"
#include "appliance/intake/listener/refusal_tally.h"
#include "appliance/intake/listener/token_file.h"
#include "appliance/intake/source.h"
#include "appliance/intake/sources/http/body_expander.h"
#include "appliance/intake/sources/http/http_source_options.h"
#include "appliance/intake/sources/http/submission.h"

namespace holdfast {

// Why an HTTP source refuses requests, and what the operator can do about each cause.
std::span<const RefusalCause> http_refusal_causes();

// A producer can put its token in several places (docs/reference/sources/http.md, "Tokens").
// Everything that could be a token. A client may also send a login that is meant for another server, so any one may
// match. `parameter` is the source's `token_parameter`, or empty.
std::vector<OfferedToken> offered_tokens(const ServerRequest& request, std::string_view parameter);

class HttpSource final : public Source {
 public:
  explicit HttpSource(HttpSourceOptions options);
  ~HttpSource() override;

  Result<std::vector<Incoming>> pull(std::size_t max, Nanoseconds wait) override;
  Result<void> acknowledge(std::span<const Incoming> committed) override;
  bool decline(std::span<const Incoming> messages, std::string_view why) override;
  void pause(bool paused) override;
  void keep_alive() override;
  SourceStatus status() const override;
  void interrupt() override;

 private:
  struct Request {
    Submission submission;
    Respond respond;           // empty once it has been called
    std::uint32_t digest = 0;  // recognises a retry
  };

  std::optional<ServerResponse> screen(const ServerRequest& request, ServerClient& client);
  // Sets `client` to the name of the request's token, or returns the refusal.
  std::optional<ServerResponse> authenticate(const ServerRequest& request, std::string& client);
  // Returns `response`. If that asks the producer to try again, the retry is awaited.
  ServerResponse noted(ServerResponse response, std::uint32_t digest);
  void submit(ServerRequest request, Respond respond);
  // Moves requests from arrivals_ to started_ until they yield `messages`. False if there are none after `wait`.
  bool start_requests(std::size_t messages, Nanoseconds wait);
  // While requests come quickly and one at a time, receives the next on this thread.
  void serve_lone_producer(Nanoseconds wait);
  Request& request_of(const Incoming& message);
  // Responds, if every message of the request has its verdict.
  void respond_if_complete(Request& request);
  void forget_answered();
  // Declines the messages that have not been handed out.
  void decline_rest(std::string_view why);
  // Needs mutex_.
  void refuse_requests(std::string_view why);

  const HttpSourceOptions options_;
  std::atomic<std::uint64_t> pulled_ = 0, acknowledged_ = 0;
  std::atomic<std::uint64_t> responses_2xx_ = 0, responses_4xx_ = 0, responses_5xx_ = 0;
  ListenerGate gate_;
  std::atomic<HttpServer*> listening_ = nullptr;  // server_, once keep_alive() has set it
  std::atomic<std::uint64_t> lone_requests_ = 0;  // in a row; see serve_lone_producer()

  mutable std::mutex mutex_;
  std::condition_variable arrived_;
  // Guarded by mutex_.
  std::deque<Request> arrivals_;  // the server's connection limit bounds it
  std::string_view refusal_;      // why requests get 503; empty while they are accepted
  bool interrupted_ = false;
  Nanoseconds line_alert_until_ = Nanoseconds::min();

  // Only for the thread that pulls.
  // Requests are numbered in the order of arrival, and a message's receipt is "REQUEST:INDEX".
  std::deque<Request> started_;
  std::uint64_t first_started_ = 0;  // the number of started_.front()
  std::uint64_t unfinished_ = 0;     // the number of the first request that may have messages to hand out
  Nanoseconds started_at_{0};        // of the latest request
  OriginCounter origins_;

  const std::shared_ptr<BodyMemory> body_memory_ = std::make_shared<BodyMemory>();
  BodyExpander expander_;
  std::unique_ptr<HttpServer> server_;  // last, so that it stops first
};

}  // namespace holdfast

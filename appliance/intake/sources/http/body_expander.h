// Decompresses request bodies on a thread of its own, so that other producers do not wait for them.
//
// A body is first measured without being kept, so one that expands beyond `max_body_bytes` costs no memory. It is then
// expanded once it fits in `max_buffered_bytes`, and counts against that limit until its response is sent.
//
// Threads: any. The handler runs on the expander's thread.
#pragma once

#include <condition_variable>
#include <deque>
#include <functional>
#include <memory>
#include <mutex>
#include <thread>

#include "appliance/base/http/http_server.h"
#include "forwarder/encoding/expansion.h"

namespace holdfast {

// Whether a Content-Encoding header says that the body is not plain.
bool has_encoded_body(const std::vector<Header>& headers);

class BodyExpander {
 public:
  // Receives the request with a plain body and without Content-Encoding. Its Respond must not outlive the expander.
  using Handler = std::function<void(ServerRequest, Respond)>;

  // `stopping` is the response to requests that stop() cuts short.
  BodyExpander(const ServerOptions& limits, std::shared_ptr<BodyMemory> memory, ServerResponse stopping,
               Handler handler);
  ~BodyExpander() { stop(); }

  // Passes a request with an encoded body to the handler, or refuses it with 400, 413 or 415. Does not block.
  void add(ServerRequest request, Respond respond);
  // Refuses waiting and later requests. The handler is not called after this returns.
  void stop();

 private:
  struct Job {
    ServerRequest request;
    Respond respond;
    ExpandFunction expand = nullptr;
    std::size_t size = 0;  // once measured
  };

  void run();
  void measure(Job job, std::size_t limit);
  bool fits(const Job& job) const;
  void expand(Job job);

  const std::size_t max_body_bytes_, max_buffered_bytes_;
  const std::shared_ptr<BodyMemory> memory_;
  const ServerResponse stopping_;
  const Handler handler_;

  std::mutex mutex_;
  std::condition_variable changed_;
  // The server's connection limit bounds the three queues.
  std::deque<Job> arrivals_;  // guarded by mutex_
  bool stopped_ = false;      // guarded by mutex_
  // Only for the thread.
  std::deque<Job> large_;     // too large to be measured at once
  std::deque<Job> measured_;  // waiting for memory

  std::thread thread_;  // started by the first request
};

}  // namespace holdfast

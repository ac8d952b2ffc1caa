#include "appliance/intake/sources/http/body_expander.h"

#include <pthread.h>

#include <algorithm>
#include <utility>

#include "forwarder/settings/quantity.h"
#include "spool/base/ascii.h"
#include "spool/base/check.h"

namespace holdfast {
namespace {

// Measuring this much takes a few milliseconds. Larger bodies take turns with all the smaller ones that have arrived.
constexpr std::size_t kQuickExpansionBytes = std::size_t{1} << 20;
// As in the server, smaller bodies never wait for memory, because max_connections bounds them.
constexpr std::size_t kSmallExpansionBytes = std::size_t{16} << 10;

bool names_encoding(const Header& header) {
  return equal_ignoring_case(header.name, "Content-Encoding") && !header.value.empty() &&
         !equal_ignoring_case(header.value, "identity");
}

// Null for an unknown encoding, or for several.
ExpandFunction expand_function(const std::vector<Header>& headers) {
  if (std::ranges::count_if(headers, names_encoding) != 1) return nullptr;
  const std::string name = in_lower_case(std::ranges::find_if(headers, names_encoding)->value);
  if (name == "gzip" || name == "x-gzip") return expand_gzip;
  if (name == "deflate") return expand_deflate;
  return name == "zstd" ? expand_zstd : nullptr;
}

template <typename Item>
Item take_front(std::deque<Item>& queue) {
  Item item = std::move(queue.front());
  queue.pop_front();
  return item;
}

}  // namespace

bool has_encoded_body(const std::vector<Header>& headers) {
  return std::ranges::any_of(headers, names_encoding);
}

BodyExpander::BodyExpander(const ServerOptions& limits, std::shared_ptr<BodyMemory> memory, ServerResponse stopping,
                           Handler handler)
    : max_body_bytes_(limits.max_body_bytes),
      max_buffered_bytes_(limits.max_buffered_bytes),
      memory_(std::move(memory)),
      stopping_(std::move(stopping)),
      handler_(std::move(handler)) {}

void BodyExpander::add(ServerRequest request, Respond respond) {
  const ExpandFunction function = expand_function(request.headers);
  if (function == nullptr)
    return respond(error_response(415, "encoded_body",
                                  "a body with this Content-Encoding cannot be split into lines; use gzip, deflate, "
                                  "zstd or none"));
  const std::lock_guard lock(mutex_);
  if (stopped_) return respond(stopping_);
  arrivals_.push_back({std::move(request), std::move(respond), function});
  if (!thread_.joinable()) thread_ = std::thread([this] { run(); });
  changed_.notify_one();
}

void BodyExpander::stop() {
  {
    const std::lock_guard lock(mutex_);
    stopped_ = true;
  }
  changed_.notify_one();
  if (thread_.joinable()) thread_.join();
  for (std::deque<Job>* queue : {&arrivals_, &large_, &measured_}) {
    while (!queue->empty()) take_front(*queue).respond(stopping_);
  }
}

void BodyExpander::run() {
  ::pthread_setname_np(::pthread_self(), "expand");
  const auto can_expand = [this] { return !measured_.empty() && fits(measured_.front()); };
  for (;;) {
    std::unique_lock lock(mutex_);
    changed_.wait(lock, [&] { return stopped_ || !arrivals_.empty() || !large_.empty() || can_expand(); });
    if (stopped_) return;
    std::deque<Job> arrived = std::exchange(arrivals_, {});
    lock.unlock();
    while (!arrived.empty()) measure(take_front(arrived), std::min(kQuickExpansionBytes, max_body_bytes_));
    while (can_expand()) expand(take_front(measured_));
    if (!large_.empty()) measure(take_front(large_), max_body_bytes_);
  }
}

void BodyExpander::measure(Job job, std::size_t limit) {
  job.size = 0;
  const Expansion result = job.expand(job.request.body, [&](ByteView piece) {
    job.size += piece.size();
    return job.size <= limit;
  });
  if (result == Expansion::invalid) {
    job.respond(error_response(400, "encoded_body",
                               "the body is damaged, or is not compressed as its Content-Encoding says; correct it"));
  } else if (result == Expansion::complete && job.size <= kSmallExpansionBytes) {
    expand(std::move(job));
  } else if (result == Expansion::complete) {
    measured_.push_back(std::move(job));
  } else if (limit < max_body_bytes_) {
    large_.push_back(std::move(job));
  } else {
    job.respond(error_response(
        413, "too_large",
        "the request's body exceeds " + bytes_text(limit) + " when it is decompressed; send it in several requests"));
  }
}

// One always fits, or compressed bodies that fill the limit would wait for each other.
bool BodyExpander::fits(const Job& job) const {
  const std::size_t expanded = memory_->expanded;
  return expanded == 0 || memory_->received + expanded + job.size <= max_buffered_bytes_;
}

void BodyExpander::expand(Job job) {
  const std::size_t counted = job.size > kSmallExpansionBytes ? job.size : 0;
  memory_->expanded += counted;
  Bytes body;
  body.reserve(job.size);
  const Expansion result = job.expand(job.request.body, [&](ByteView piece) {
    body.insert(body.end(), piece.begin(), piece.end());
    return true;
  });
  CHECK(result == Expansion::complete);
  job.request.body = std::move(body);
  std::erase_if(job.request.headers, names_encoding);
  handler_(std::move(job.request), [this, counted, respond = std::move(job.respond)](ServerResponse response) {
    {
      const std::lock_guard lock(mutex_);
      memory_->expanded -= counted;
    }
    changed_.notify_one();
    respond(std::move(response));
  });
}

}  // namespace holdfast

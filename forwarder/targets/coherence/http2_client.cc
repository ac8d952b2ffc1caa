#include "forwarder/targets/coherence/http2_client.h"

#include <nghttp2/nghttp2.h>

#include <algorithm>
#include <array>
#include <map>
#include <utility>

#include "crypto/text.h"
#include "spool/base/check.h"

namespace holdfast {
namespace {

using SteadyTime = std::chrono::steady_clock::time_point;

constexpr std::size_t kIoBytes = 32U << 10U;         // of one read or write
constexpr int kMaxReadsInRow = 64;                   // then interrupts and the timeout are checked
constexpr std::int32_t kReceiveWindow = 1 << 20;     // keeps a link with a long round trip busy
constexpr std::size_t kMaxHeaderBytes = 64U << 10U;  // of a response, with its trailers
constexpr std::size_t kHeaderOverhead = 32;          // as HTTP/2 counts a field's size
constexpr std::chrono::milliseconds kTimeoutCheck{250};

nghttp2_nv header_field(std::string_view name, std::string_view value) {
  // nghttp2 copies these and does not change them.
  const auto bytes = [](std::string_view text) { return const_cast<std::uint8_t*>(as_bytes(text).data()); };
  return {bytes(name), bytes(value), name.size(), value.size(), NGHTTP2_NV_FLAG_NONE};
}

}  // namespace

class Http2Client::Session {
 public:
  struct Stream {
    std::size_t tag = 0;
    ByteView body;
    SteadyTime began, uploaded_at;
    std::size_t sent = 0, header_bytes = 0;
    HttpResponse response = {};
    std::vector<Header> block = {};  // headers or trailers that are still arriving; a part of them would mislead

    void accept_block() {
      for (Header& header : std::exchange(block, {})) {
        if (header.name != ":status") {
          response.headers.push_back(std::move(header));
          continue;
        }
        const int status = parse_decimal<std::uint16_t>(header.value).value_or(0);
        if (status < 200) return;  // an interim response
        response.status = status;
      }
    }
  };

  Session(const HttpClientOptions& options, RawConnection& connection, StallTimer& timer)
      : options_(options), connection_(connection), timer_(timer) {
    nghttp2_session_callbacks* callbacks = nullptr;
    CHECK(nghttp2_session_callbacks_new(&callbacks) == 0);
    nghttp2_session_callbacks_set_on_header_callback(callbacks, on_header);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_data);
    nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks, on_frame);
    nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, on_close);
    CHECK(nghttp2_session_client_new(&handle_, callbacks, this) == 0);
    nghttp2_session_callbacks_del(callbacks);
    const std::array<nghttp2_settings_entry, 2> settings{
        {{NGHTTP2_SETTINGS_ENABLE_PUSH, 0}, {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, kReceiveWindow}}};
    CHECK(nghttp2_submit_settings(handle_, NGHTTP2_FLAG_NONE, settings.data(), settings.size()) == 0);
    CHECK(nghttp2_session_set_local_window_size(handle_, NGHTTP2_FLAG_NONE, 0, kReceiveWindow) == 0);
  }
  ~Session() { nghttp2_session_del(handle_); }
  Session(const Session&) = delete;
  Session& operator=(const Session&) = delete;

  const std::map<std::int32_t, Stream>& streams() const { return streams_; }
  std::vector<Stream> take_finished() { return std::exchange(finished_, {}); }
  bool has_output() const { return !output_.empty() || nghttp2_session_want_write(handle_) != 0; }
  // False after a failure, a GOAWAY from the server, or the last stream id.
  bool accepts_requests() const { return !failed_ && nghttp2_session_check_request_allowed(handle_) != 0; }

  void submit(const HttpRequest& request) {
    const std::string_view url = request.url;
    const std::size_t host = url.find("://") + 3, path = url.find('/', host);
    std::vector fields{header_field(":method", request.method), header_field(":scheme", url.substr(0, host - 3)),
                       header_field(":authority", url.substr(host, path - host)),
                       header_field(":path", url.substr(path)), header_field("user-agent", options_.user_agent)};
    for (const Header& header : request.headers) fields.push_back(header_field(header.name, header.value));
    const nghttp2_data_provider body{{}, read_body};
    const std::int32_t id = nghttp2_submit_request(handle_, nullptr, fields.data(), fields.size(), &body, nullptr);
    CHECK(id > 0);
    const SteadyTime now = std::chrono::steady_clock::now();
    timer_.progress(now);
    streams_[id] = {request.tag, request.body, now, now};
    streams_[id].response.over_tls = url.starts_with("https:");
  }

  // Sends and receives without blocking. Returns true if more input may be ready.
  bool transfer() {
    const HttpFault send_fault = send();
    const bool more = receive();  // responses may precede the failure
    if (send_fault != HttpFault::none) fail(send_fault);
    if (nghttp2_session_want_read(handle_) == 0 && !has_output()) fail(HttpFault::malformed);
    return more;
  }

  void end_stalled() {
    std::vector<StallTimer::Transfer> open;
    open.reserve(streams_.size());
    for (const auto& [id, one] : streams_)
      open.push_back({one.began, one.uploaded_at, one.body.size() + one.response.body.size()});
    auto next = streams_.begin();
    for (const StallTimer::State state : timer_.check(open, std::chrono::steady_clock::now())) {
      const std::int32_t id = (next++)->first;
      if (state == StallTimer::State::stalled) return fail(HttpFault::timeout);
      if (state == StallTimer::State::overtaken) cancel(id, HttpFault::timeout);
    }
  }

 private:
  void fail(HttpFault fault) {
    failed_ = true;
    while (!streams_.empty()) finish(streams_.begin()->first, fault);
  }

  void cancel(std::int32_t id, HttpFault fault) {
    (void)nghttp2_submit_rst_stream(handle_, NGHTTP2_FLAG_NONE, id, NGHTTP2_CANCEL);
    finish(id, fault);
  }

  HttpFault send() {
    for (;;) {
      // TLS requires that a blocked write is repeated unchanged, so the buffer is refilled only when it is empty.
      for (const bool refill = output_.empty(); refill && output_.size() < kIoBytes;) {
        const std::uint8_t* bytes = nullptr;
        const auto size = nghttp2_session_mem_send(handle_, &bytes);
        if (size < 0) return HttpFault::other;
        if (size == 0) break;
        output_.append(as_text(ByteView(bytes, static_cast<std::size_t>(size))));
      }
      if (output_.empty()) return HttpFault::none;
      const auto [sent, fault] = connection_.send(output_);
      if (sent == 0) return fault;
      output_.erase(0, sent);
    }
  }

  bool receive() {
    for (int reads = 0; reads < kMaxReadsInRow; ++reads) {
      const auto [size, fault] = connection_.receive(input_);
      if (fault != HttpFault::none) fail(fault);
      if (size == 0) return false;
      if (nghttp2_session_mem_recv(handle_, as_bytes({input_.data(), size}).data(), size) < 0) {
        fail(HttpFault::malformed);
        return false;
      }
    }
    return true;
  }

  // Null if it has finished. Its body may be gone by then.
  Stream* find(std::int32_t id) {
    const auto found = streams_.find(id);
    return found == streams_.end() ? nullptr : &found->second;
  }

  void finish(std::int32_t id, HttpFault fault) {
    auto node = streams_.extract(id);
    if (node.empty()) return;
    node.mapped().response.fault = fault;
    node.mapped().response.may_have_arrived = true;
    if (fault == HttpFault::none)
      timer_.answered(node.mapped().began, node.mapped().body.size(), std::chrono::steady_clock::now());
    finished_.push_back(std::move(node.mapped()));
  }

  static ssize_t read_body(nghttp2_session* /*handle*/, std::int32_t id, std::uint8_t* buffer, std::size_t capacity,
                           std::uint32_t* flags, nghttp2_data_source* /*source*/, void* session) {
    auto& self = *static_cast<Session*>(session);
    Stream* stream = self.find(id);
    if (stream == nullptr) return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
    const std::size_t size = std::min(capacity, stream->body.size() - stream->sent);
    std::ranges::copy(stream->body.subspan(stream->sent, size), buffer);
    stream->sent += size;
    if (stream->sent == stream->body.size()) *flags |= NGHTTP2_DATA_FLAG_EOF;
    stream->uploaded_at = std::chrono::steady_clock::now();
    self.timer_.progress(stream->uploaded_at);
    return static_cast<ssize_t>(size);
  }

  static int on_header(nghttp2_session* /*handle*/, const nghttp2_frame* frame, const std::uint8_t* name_bytes,
                       std::size_t name_size, const std::uint8_t* value_bytes, std::size_t value_size,
                       std::uint8_t /*flags*/, void* session) {
    auto& self = *static_cast<Session*>(session);
    Stream* stream = self.find(frame->hd.stream_id);
    if (stream == nullptr) return 0;
    const std::string_view name = as_text(ByteView(name_bytes, name_size));
    const std::string_view value = as_text(ByteView(value_bytes, value_size));
    stream->header_bytes += name_size + value_size + kHeaderOverhead;
    stream->block.push_back({std::string(name), std::string(value)});
    if (stream->header_bytes > kMaxHeaderBytes) self.cancel(frame->hd.stream_id, HttpFault::malformed);
    return 0;
  }

  static int on_data(nghttp2_session* /*handle*/, std::uint8_t /*flags*/, std::int32_t id, const std::uint8_t* bytes,
                     std::size_t size, void* session) {
    auto& self = *static_cast<Session*>(session);
    Stream* stream = self.find(id);
    if (stream == nullptr) return 0;
    if (stream->response.status >= 300 && stream->response.body.size() + size > kMeteredErrorBytes &&
        on_metered_uplink()) {
      self.cancel(id, HttpFault::none);
    } else if (size > self.options_.response_bytes - stream->response.body.size()) {
      self.cancel(id, HttpFault::too_large);
    } else {
      stream->response.body.append(as_text(ByteView(bytes, size)));
    }
    return 0;
  }

  static int on_frame(nghttp2_session* /*handle*/, const nghttp2_frame* frame, void* session) {
    auto& self = *static_cast<Session*>(session);
    const bool of_response = frame->hd.type == NGHTTP2_HEADERS || frame->hd.type == NGHTTP2_DATA;
    Stream* stream = self.find(frame->hd.stream_id);
    if (!of_response || stream == nullptr) return 0;
    stream->accept_block();
    if ((frame->hd.flags & NGHTTP2_FLAG_END_STREAM) == 0) return 0;
    // A server may respond without reading the whole request.
    if (stream->sent < stream->body.size()) self.cancel(frame->hd.stream_id, HttpFault::none);
    self.finish(frame->hd.stream_id, HttpFault::none);
    return 0;
  }

  static int on_close(nghttp2_session* /*handle*/, std::int32_t id, std::uint32_t /*error*/, void* session) {
    static_cast<Session*>(session)->finish(id, HttpFault::cut_off);
    return 0;
  }

  const HttpClientOptions& options_;
  RawConnection& connection_;
  StallTimer& timer_;
  nghttp2_session* handle_ = nullptr;
  std::map<std::int32_t, Stream> streams_;  // in flight, by stream id
  std::vector<Stream> finished_;
  std::string output_;
  std::array<char, kIoBytes> input_{};
  bool failed_ = false;
};

Http2Client::Http2Client(HttpClientOptions options) : options_(std::move(options)) {}

Http2Client::~Http2Client() = default;

void Http2Client::disconnect() {
  session_.reset();
  connection_.close();
  room_.end_all();
}

Result<void> Http2Client::start_requests(const HttpClient::Choose& next, const HttpClient::Ended& ended) {
  for (;;) {
    const std::size_t in_flight = session_ ? session_->streams().size() : 0;
    if (session_ && !session_->accepts_requests() && in_flight == 0) disconnect();
    const std::size_t most = session_ && !session_->accepts_requests() ? 0 : options_.window;
    const std::optional<HttpRequest> request = next({in_flight, most, most, in_flight >= 2 && room_.is_full()});
    if (!request) return {};
    if (!session_) {
      auto opened = connection_.open(options_, request->url, request->proxy_login);
      if (!opened.ok()) return opened.error();
      if (opened->fault != HttpFault::none) {
        ended(request->tag, *std::move(opened));
        continue;
      }
      session_ = std::make_unique<Session>(options_, connection_, timer_);
    }
    session_->submit(*request);
    room_.begin(request->body.size());
  }
}

Result<void> Http2Client::run(const HttpClient::Choose& next, const HttpClient::Ended& ended) {
  if (session_) session_->transfer();  // notices if the server has closed the idle connection
  for (;;) {
    HOLDFAST_TRY(connection_.check_interrupt());
    HOLDFAST_TRY(start_requests(next, ended));
    if (!session_ || session_->streams().empty()) return {};
    const bool more_input = session_->transfer();
    session_->end_stalled();
    std::vector<Session::Stream> finished = session_->take_finished();
    if (finished.empty() && !more_input) connection_.wait(session_->has_output(), kTimeoutCheck);
    for (Session::Stream& stream : finished) {
      room_.end(stream.body.size(), std::chrono::steady_clock::now() - stream.began);
      ended(stream.tag, std::move(stream.response));
    }
  }
}

Result<void> Http2Client::carry(const HttpClient::Choose& next, const HttpClient::Ended& ended) {
  Result<void> result = run(next, ended);
  if (!result.ok()) disconnect();  // its streams refer to the caller's bodies
  return result;
}

Result<HttpResponse> Http2Client::exchange(HttpRequest request) {
  std::optional<HttpRequest> only = std::move(request);
  HttpResponse response;
  HOLDFAST_TRY(carry([&](const HttpCapacity& /*capacity*/) { return std::exchange(only, std::nullopt); },
                     [&](std::size_t /*tag*/, HttpResponse ended) { response = std::move(ended); }));
  return response;
}

}  // namespace holdfast

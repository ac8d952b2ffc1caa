#include "appliance/gateway/transport/http_request_server.h"

#include <pthread.h>
#include <sys/resource.h>

#include <algorithm>
#include <utility>

#include "appliance/base/allocator.h"
#include "appliance/base/progress.h"
#include "appliance/gateway/transport/memory_budget.h"
#include "crypto/text.h"
#include "forwarder/bundle/bundle_path.h"
#include "forwarder/bundle/sealed_message.h"

namespace holdfast {
namespace {

constexpr Nanoseconds kListenRetry = std::chrono::milliseconds(500), kEarlyReplyScan = std::chrono::milliseconds(250);
constexpr std::size_t kMostStrangerBytes = 1024;  // enough for a claim
constexpr std::size_t kMostHttpConnections = 2048;
// Each holds a connection. It exceeds kMaxHttpRequests by far, because a device may have abandoned earlier ones.
constexpr std::size_t kMostUnansweredPerDevice = 64;

// Raises the limit on open files, and leaves half of it to the targets if it stays low.
std::size_t affordable_connections() {
  rlimit files{};
  if (::getrlimit(RLIMIT_NOFILE, &files) != 0) return kMostHttpConnections;
  if (const rlimit raised{files.rlim_max, files.rlim_max}; ::setrlimit(RLIMIT_NOFILE, &raised) == 0) files = raised;
  return static_cast<std::size_t>(std::min<rlim_t>(kMostHttpConnections, files.rlim_cur / 2));
}

ServerResponse message_response(ByteView message) {
  return {200, "application/octet-stream", std::string(as_text(message))};
}

// A device that is not welcome gets 403, because nginx does not count that as a failure of the gateway.
std::optional<ServerResponse> answer_balancer(const ServerRequest& request, const GatewayReadiness& readiness) {
  if (request.method != "GET" && request.method != "HEAD") return std::nullopt;
  if (const std::optional<KeyId> device = device_of_path(request.path())) {
    if (readiness.for_device(*device) == Readiness::ready) return ServerResponse{204};
    return error_response(403, "not_ready", "another gateway may serve this device better; a POST gets the cause");
  }
  if (!request.path().ends_with("/v1/ready")) return std::nullopt;
  if (readiness.has_targets()) return ServerResponse{204};
  return error_response(503, "not_ready", "a required target fails, or the gateway is stopping");
}

}  // namespace

HttpRequestServer::HttpRequestServer(GatewayListener listener, SenderCheck senders, const GatewayReadiness& readiness,
                                     std::shared_ptr<BodyMemory> uploads, Log& log)
    : listener_(std::move(listener)),
      senders_(std::move(senders)),
      readiness_(readiness),
      uploads_(std::move(uploads)),
      log_(log) {
  state_.transport = "http";
  state_.alert = "not_listening";
}

HttpRequestServer::~HttpRequestServer() {
  {
    const std::lock_guard lock(mutex_);
    stopping_ = true;
  }
  stop_requested_.notify_all();
  if (thread_.joinable()) thread_.join();
}

void HttpRequestServer::start(Handler handler) {
  handler_ = std::move(handler);
  thread_ = std::thread([this] { run(); });
  (void)::pthread_setname_np(thread_.native_handle(), "early replies");
}

void HttpRequestServer::run() {
  std::unique_ptr<HttpServer> server;
  for (bool stopping = false; !stopping;) {
    if (!server) server = listen();
    send_early_replies();
    return_freed_memory();
    std::unique_lock lock(mutex_);
    stopping = stop_requested_.wait_for(lock, server ? kEarlyReplyScan : kListenRetry, [this] { return stopping_; });
  }
}

// Uploads and bundles are allocated in the arenas of different threads, so neither reuses what the other has freed.
void HttpRequestServer::return_freed_memory() {
  constexpr std::size_t kWorthReturning = std::size_t{12} << 20;
  const std::size_t used = uploads_->received + uploads_->expanded;
  peak_bytes_ = std::max(peak_bytes_, used);
  if (peak_bytes_ - used < kWorthReturning) return;
  peak_bytes_ = used;
  release_free_memory();
}

std::unique_ptr<HttpServer> HttpRequestServer::listen() {
  ServerOptions options{listener_.address, listener_.tls_cert, listener_.tls_key};
  options.max_connections = affordable_connections();
  options.max_body_bytes = kMaxHttpMessageBytes;
  options.max_buffered_bytes = kBundleAndUploadBytes;
  options.timeout = std::chrono::seconds(60);
  options.min_bytes_per_second = 64;  // several connections may share 1 KiB/s
  options.displacement = {.uploads_per_client = kMaxHttpRequests,
                          .bytes_when_short = kBundleAndUploadBytes - kGatewayMemoryBytes};
  options.handler_drops_body = true;
  ServerHandlers handlers;
  handlers.memory = uploads_;
  handlers.screen = [this](const ServerRequest& request, ServerClient& client) { return screen(request, client); };
  handlers.handle = [this](const ServerRequest& request, Respond respond) { receive(request, std::move(respond)); };
  auto server = HttpServer::start(options, std::move(handlers));

  std::unique_lock lock(mutex_);
  state_.error = server ? "" : server.error().text;
  state_.attempted = true;
  state_.receiving = server.ok();
  lock.unlock();
  if (server) {
    log_.info("receiving bundles", {{"listen", ConfigName{listener_.address.text()}}});
    return *std::move(server);
  }
  return nullptr;
}

std::optional<ServerResponse> HttpRequestServer::screen(const ServerRequest& request, ServerClient& client) const {
  if (auto response = answer_balancer(request, readiness_)) return response;
  const std::optional<KeyId> device = device_of_path(request.path());
  if (!device)
    return error_response(404, "not_found", "this is a holdfast gateway; devices POST to /v1/bundles/KEY_ID");
  if (request.method != "POST") {
    ServerResponse response = error_response(405, "method_not_allowed", "send a bundle with POST");
    response.headers.push_back({"Allow", "GET, HEAD, POST"});
    return response;
  }
  if (senders_.is_enrolled(*device)) {
    client.name = to_hex(*device);
    return std::nullopt;
  }
  client.max_body_bytes = kMostStrangerBytes;
  if (parse_decimal<std::uint64_t>(request.header("Content-Length").value_or("")).value_or(0) <= kMostStrangerBytes)
    return std::nullopt;
  senders_.note_unknown(*device);
  return message_response(clear_refusal(Refusal::device_unknown));
}

void HttpRequestServer::receive(const ServerRequest& request, Respond respond) {
  const KeyId device = device_of_path(request.path()).value_or(KeyId());
  const auto header = read_message_header(request.body);
  if (const auto* read = std::get_if<MessageHeader>(&header); read != nullptr && read->device != device)
    return respond(error_response(400, "key_id_mismatch", "the key id in the URL is not that of the message"));
  std::unique_lock lock(mutex_);
  std::size_t& unanswered = unanswered_by_[device];
  if (unanswered == kMostUnansweredPerDevice) return respond(message_response(clear_refusal(Refusal::gateway_busy)));
  ++unanswered;
  ++state_.in_progress;
  const std::uint64_t number = ++last_request_;
  unanswered_.emplace(number, Request{device, Progress::now() + listener_.answer_within, std::move(respond)});
  lock.unlock();
  handler_(number, request.body);
}

void HttpRequestServer::respond_to(std::uint64_t request, const Bytes& payload) {
  std::unique_lock lock(mutex_);
  const auto entry = unanswered_.extract(request);
  if (entry.empty()) return;
  if (--unanswered_by_[entry.mapped().device] == 0) unanswered_by_.erase(entry.mapped().device);
  lock.unlock();
  entry.mapped().respond(message_response(payload));
}

void HttpRequestServer::reply(std::uint64_t request, Bytes payload) {
  respond_to(request, payload);
  const std::lock_guard lock(mutex_);
  if (--state_.in_progress == 0) finished_.notify_all();
}

void HttpRequestServer::set_early_reply(std::uint64_t request, const EarlyReply& make) {
  const std::lock_guard lock(mutex_);
  if (const auto found = unanswered_.find(request); found != unanswered_.end()) found->second.early = make;
}

void HttpRequestServer::send_early_replies() {
  std::vector<std::pair<std::uint64_t, EarlyReply>> due;
  {
    const std::lock_guard lock(mutex_);
    const Nanoseconds next_scan = Progress::now() + kEarlyReplyScan;
    for (const auto& [number, request] : unanswered_) {
      if (request.due_at > next_scan) break;
      due.emplace_back(number, request.early);
    }
  }
  for (const auto& [number, make] : due) {
    const Bytes payload = make ? make() : clear_refusal(Refusal::gateway_busy);
    if (!payload.empty()) respond_to(number, payload);
  }
}

bool HttpRequestServer::finish_requests(Nanoseconds limit) {
  std::unique_lock lock(mutex_);
  return finished_.wait_for(lock, limit, [this] { return state_.in_progress == 0; });
}

RequestServer::State HttpRequestServer::state() const {
  const std::lock_guard lock(mutex_);
  return state_;
}

}  // namespace holdfast

#include "appliance/cli/demo/web_demo.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdio>
#include <deque>
#include <functional>
#include <memory>
#include <mutex>
#include <thread>
#include <utility>
#include <vector>

#include "appliance/base/http/http_server.h"
#include "appliance/base/json.h"
#include "appliance/cli/demo/demo_stream.h"
#include "appliance/service/config/config_file.h"
#include "crypto/text.h"
#include "forwarder/settings/quantity.h"

namespace holdfast {
namespace {

constexpr Nanoseconds kReadingInterval = std::chrono::milliseconds(20);
constexpr std::size_t kConfirmedPerReading = 3;  // so a backlog drains in half the time in which it grew
constexpr std::uint64_t kCaughtUp = 5;           // records that are in flight in normal operation
constexpr std::uint64_t kMaxCalmReadings = 500;  // between outages
constexpr std::uint16_t kUsualWebPort = 8480;

// The upstream of the web demo: an HTTP endpoint on loopback that confirms records only as fast as its owner allows, so
// that a backlog drains slowly enough to watch. A record's payload is its number.
//
// Threads: one.
class SlowHub {
 public:
  // Listens on the port that it had before, or else on a free one.
  Result<void> start();
  // Drops every connection, with the requests that were not confirmed.
  void stop();
  std::uint16_t port() const { return port_; }

  // Confirms up to `count` waiting requests. Only numbers below `sent` are counted as received.
  void confirm(std::size_t count, std::uint64_t sent);
  // Distinct records.
  std::uint64_t received() const { return received_; }

 private:
  struct Waiting {
    Bytes payload;
    Respond respond;
  };

  std::uint16_t port_ = 0;
  std::vector<bool> seen_;
  std::uint64_t received_ = 0;
  std::mutex mutex_;
  std::deque<Waiting> waiting_;         // guarded by mutex_; at most one request per connection
  std::unique_ptr<HttpServer> server_;  // last, so that it stops first
};

Result<void> SlowHub::start() {
  ServerOptions options;
  options.listen = {"127.0.0.1", port_};
  options.max_body_bytes = 1024;
  auto server = HttpServer::start(options, {[this](ServerRequest request, Respond respond) {
                                    const std::lock_guard lock(mutex_);
                                    waiting_.push_back({std::move(request.body), std::move(respond)});
                                  }});
  if (!server) return server.error();
  server_ = *std::move(server);
  port_ = server_->port();
  return {};
}

void SlowHub::stop() {
  server_.reset();
  waiting_.clear();
}

void SlowHub::confirm(std::size_t count, std::uint64_t sent) {
  seen_.resize(static_cast<std::size_t>(sent));
  const std::lock_guard lock(mutex_);
  for (; count > 0 && !waiting_.empty(); --count, waiting_.pop_front()) {
    const auto number = parse_decimal<std::size_t>(as_text(waiting_.front().payload));
    if (number && *number < seen_.size() && !seen_[*number]) {
      seen_[*number] = true;
      ++received_;
    }
    waiting_.front().respond({201, "application/json", "{}"});
  }
}

ListenAddress free_loopback_address() {
  return {"127.0.0.1", static_cast<std::uint16_t>(free_loopback_port())};
}

std::optional<ListenAddress> requested_page_address(const DemoOptions& options) {
  return parse_listen_address(options.web.value_or(""));
}

ListenAddress default_page_address() {
  const ListenAddress usual{"127.0.0.1", kUsualWebPort};
  return can_listen(usual) ? usual : free_loopback_address();
}

class WebDemo {
 public:
  WebDemo(const DemoOptions& options, const DemoRun& run) : options_(options), run_(run) {}

  // Ends only with a stop request or an error.
  Result<void> run() {
    const ListenAddress page = requested_page_address(options_).value_or(default_page_address());
    HOLDFAST_TRY(hub_.start());
    HOLDFAST_TRY(start_holdfast(page));
    std::fprintf(options_.json ? stderr : stdout, "Status page: http://%s/\nPress Ctrl-C to stop.\n\n",
                 page.local_text().c_str());
    std::fflush(stdout);
    while (!run_.stopped()) HOLDFAST_TRY(play_outage());
    return {};
  }

  void print_summary() const {
    const Json figures = Json::Fields{{"sent", sent_}, {"delivered", hub_.received()}, {"outages", outages_}};
    const std::string text = fmt::format("Sent {} readings: {} reached the hub, and {} were still queued.",
                                         count_text(sent_), count_text(hub_.received()), count_text(queued()));
    std::printf("%s\n", (options_.json ? json_text(figures) : text).c_str());
  }

 private:
  std::uint64_t queued() const { return sent_ - hub_.received(); }

  Result<void> start_holdfast(const ListenAddress& page) {
    HOLDFAST_TRY(run_.configure_device(
        fmt::format("max_bytes = \"1GiB\"\n\n"
                    "[[source]]\nname = \"sensors\"\ntype = \"http\"\nlisten = \"{}\"\n\n"
                    "[[target]]\nname = \"hub\"\ntype = \"http\"\nurl = \"http://127.0.0.1:{}/records\"\n\n"
                    "[web]\nlisten = \"{}\"\n",
                    free_loopback_address().text(), hub_.port(), page.text())));
    HOLDFAST_TRY(run_.start_device(holdfast_));
    const LoadedConfig loaded = load_config(run_.path("holdfast.toml"));
    if (!loaded.ok()) return Error{ErrorKind::unavailable, loaded.errors.front().text};
    auto sender = loaded.config.sources.front().factory->create_sender();
    if (!sender) return sender.error();
    sensor_ = *std::move(sender);
    return {};
  }

  Result<void> send_while(const std::function<bool()>& condition) {
    while (condition() && !run_.stopped()) {
      const auto next = std::chrono::steady_clock::now() + kReadingInterval;
      const std::string number = std::to_string(sent_);
      HOLDFAST_TRY(sensor_->send({"pump.7", number, {}, Bytes(number.begin(), number.end())}));
      ++sent_;
      hub_.confirm(kConfirmedPerReading, sent_);
      std::this_thread::sleep_until(next);
    }
    return {};
  }

  Result<void> send_readings(std::uint64_t count) {
    return send_while([this, last = sent_ + count] { return sent_ < last; });
  }

  Result<void> play_outage() {
    run_.announce("uplink up: readings go straight to the hub");
    HOLDFAST_TRY(send_readings(std::min(options_.messages / 3, kMaxCalmReadings)));
    if (run_.stopped()) return {};
    hub_.stop();
    ++outages_;
    run_.announce(fmt::format("uplink down: storing the next {} readings", count_text(options_.messages)));
    HOLDFAST_TRY(send_readings(options_.messages));
    if (run_.stopped()) return {};
    HOLDFAST_TRY(hub_.start());
    HOLDFAST_TRY(run_.ask("target kick", Json::Fields{{"target", "hub"}}));  // skips the backoff
    run_.announce(fmt::format("uplink restored: delivering a backlog of {}", count_text(queued())));
    return send_while([this] { return queued() > kCaughtUp; });
  }

  const DemoOptions& options_;
  const DemoRun& run_;
  SlowHub hub_;
  ChildProcess holdfast_;
  std::unique_ptr<Sender> sensor_;
  std::uint64_t sent_ = 0, outages_ = 0;
};

}  // namespace

Result<void> check_web_demo_address(const DemoOptions& options) {
  const auto address = requested_page_address(options);
  return address ? can_listen(*address) : Result<void>();
}

bool run_web_demo(const DemoOptions& options, const DemoRun& run) {
  WebDemo demo(options, run);
  const Result<void> ran = demo.run();
  // Ctrl-C also stops the child process, and a request to it may fail before the signal is seen here.
  if (!ran && !wait_until([&] { return run.stopped(); }, std::chrono::milliseconds(500))) {
    std::fprintf(stderr, "holdfast demo: %s\n", ran.error().text.c_str());
    return false;
  }
  demo.print_summary();
  return true;
}

}  // namespace holdfast

#include "appliance/cli/demo/demo.h"

#include <fmt/format.h>
#include <unistd.h>

#include <atomic>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <thread>

#include "appliance/base/exit_code.h"
#include "appliance/base/json.h"
#include "appliance/service/control/interruptible.h"
#include "appliance/cli/demo/demo_run.h"
#include "appliance/cli/demo/demo_stream.h"
#include "appliance/cli/demo/gateway_demo.h"
#include "appliance/cli/demo/text_search.h"
#include "appliance/cli/demo/web_demo.h"
#include "crypto/secret.h"

namespace holdfast {
namespace {

constexpr std::size_t kMessageBytes = 1024;
constexpr const char* kEdgeStream = "TELEMETRY";
constexpr const char* kSubject = "telemetry.>";

// A claim of the final table.
struct Claim {
  std::string text;
  bool holds = false;
};

std::string random_marker() {
  const SecretKey random = SecretKey::random();
  return "marker-" + to_hex(random.bytes().first(12));
}

// Where files survive long enough and syncs are real: not /tmp, which may be memory.
std::string make_directory() {
  std::string path = "/var/tmp/holdfast-demo.XXXXXX";
  return ::mkdtemp(path.data()) == nullptr ? std::string() : path;
}

class Demo {
 public:
  Demo(const DemoOptions& options, std::string nats_server, const DemoRun& run)
      : options_(options), nats_server_(std::move(nats_server)), run_(run) {}

  Result<void> play();
  const std::vector<Claim>& claims() const { return claims_; }
  Json figures() const;
  void finish_line();

 private:
  Result<void> set_the_stage();
  Result<void> connected();
  Result<void> cut_off();
  Result<void> back_again();
  Result<void> prove();

  Result<void> open_hub();
  std::uint64_t taken() { return run_.status()["accounting"]["taken"].count(); }
  std::uint64_t on_the_hub();
  std::uint64_t record_files() const;
  std::uint64_t files_with_marker() const { return count_files_containing(run_.path("state"), marker_); }
  void say(const std::string& text);
  bool progress(const std::string& text);  // whether to go on

  const DemoOptions options_;
  const std::string nats_server_;
  const DemoRun& run_;
  const std::uint64_t first_part_ = options_.messages * 2 / 5;  // while connected
  const std::uint64_t backlog_ = options_.messages - first_part_;
  const std::string marker_ = random_marker();
  const bool terminal_ = ::isatty(STDERR_FILENO) != 0;
  bool line_open_ = false;
  int edge_port_ = 0, hub_port_ = 0;
  ChildProcess edge_server_, hub_server_, appliance_;
  std::unique_ptr<DemoStream> edge_, hub_;
  std::uint64_t backlog_files_ = 0;
  std::uint64_t missing_ = 0, twice_ = 0, foreign_ = 0;
  std::vector<Claim> claims_;
};

void Demo::say(const std::string& text) {
  if (run_.stopped()) return;
  finish_line();
  run_.announce(text);
}

bool Demo::progress(const std::string& text) {
  if (run_.stopped() || !terminal_) return !run_.stopped();
  std::fprintf(stderr, "\r\033[K%6.1f s  %s", run_.seconds(), text.c_str());
  std::fflush(stderr);
  line_open_ = true;
  return true;
}

void Demo::finish_line() {
  if (line_open_) std::fputs("\r\033[K", stderr);
  line_open_ = false;
}

// With room for a third of the backlog, until it is told to take everything.
Result<void> Demo::open_hub() {
  auto hub =
      DemoStream::open(fmt::format("nats://127.0.0.1:{}", hub_port_), "ARCHIVE", kSubject, first_part_ + backlog_ / 3);
  if (!hub) return hub.error();
  hub_ = *std::move(hub);
  return {};
}

std::uint64_t Demo::on_the_hub() {
  const auto messages = hub_->messages();
  return messages ? *messages : 0;
}

std::uint64_t Demo::record_files() const {
  std::uint64_t files = 0;
  std::error_code gone;
  for (auto at = std::filesystem::recursive_directory_iterator(run_.path("state/spool/records"), gone);
       at != std::filesystem::recursive_directory_iterator(); at.increment(gone)) {
    if (gone) break;
    files += at.depth() > 0 && at->path().extension() != ".pack" ? 1u : 0u;
  }
  return files;
}

Result<void> Demo::set_the_stage() {
  say(fmt::format("starting an edge and a hub nats-server on loopback, in {}", run_.directory));
  edge_port_ = free_loopback_port();
  hub_port_ = free_loopback_port();
  HOLDFAST_TRY(run_.start_server(edge_server_, nats_server_, "edge", edge_port_));
  HOLDFAST_TRY(run_.start_server(hub_server_, nats_server_, "hub", hub_port_));
  auto edge = DemoStream::open(fmt::format("nats://127.0.0.1:{}", edge_port_), kEdgeStream, kSubject);
  if (!edge) return edge.error();
  edge_ = *std::move(edge);
  HOLDFAST_TRY(open_hub());

  // A short ack_wait: what a kill leaves unacknowledged comes again soon.
  HOLDFAST_TRY(run_.configure_device(fmt::format(
      "linger = \"500ms\"\n\n"
      "[[source]]\nname = \"edge\"\ntype = \"nats\"\nurl = \"nats://127.0.0.1:{}\"\nstream = \"{}\"\n"
      "consumer = \"holdfast\"\nack_wait = \"1s\"\n\n"
      "[[target]]\nname = \"hub\"\ntype = \"nats\"\nurl = \"nats://127.0.0.1:{}\"\n",
      edge_port_, kEdgeStream, hub_port_)));
  return run_.start_device(appliance_);
}

Result<void> Demo::connected() {
  say(fmt::format("uplink up: publishing {} messages of {} bytes at the edge", first_part_, kMessageBytes));
  HOLDFAST_TRY(edge_->publish(1, first_part_, kMessageBytes, marker_,
                              [&](std::uint64_t n) { return progress(fmt::format("{} published", n)); }));
  HOLDFAST_TRY(run_.wait_for("delivery while connected", [&] {
    const std::uint64_t arrived = on_the_hub();
    progress(fmt::format("{} of {} on the hub", arrived, first_part_));
    return arrived >= first_part_;
  }));
  say(fmt::format("all {} are on the hub; {} record files were needed", first_part_, record_files()));
  return {};
}

// The last third is published only after the kill, and the hub has no room for more than a third of the backlog before
// the second one: so both fall in the middle, however fast the machine.
Result<void> Demo::cut_off() {
  const std::uint64_t third = backlog_ / 3;
  hub_.reset();
  hub_server_.stop();
  say(fmt::format("uplink down (hub stopped): publishing {} more messages", backlog_));
  std::atomic<std::uint64_t> published{0};
  std::atomic<bool> killed{false}, failed{false};
  const auto publish = [&](std::uint64_t first, std::uint64_t count) {
    return edge_->publish(first + 1, count, kMessageBytes, marker_, [&](std::uint64_t n) {
      published = first - first_part_ + n;
      return !run_.stopped();
    });
  };
  Result<void> publishing;
  std::thread publisher([&] {
    publishing = publish(first_part_, backlog_ - third);
    failed = !publishing;
    killed.wait(false);
    if (publishing) publishing = publish(options_.messages - third, third);
  });
  const auto in_the_middle = run_.wait_for("a third of the backlog to be stored", [&] {
    const std::uint64_t stored = taken();
    progress(fmt::format("{} published, {} stored", published.load(), stored));
    return failed || stored >= first_part_ + third;
  });
  appliance_.kill();
  say(fmt::format("kill -9 during intake, {} published so far", published.load()));
  killed = true;
  killed.notify_all();
  const auto restarted = run_.start_device(appliance_);
  publisher.join();
  HOLDFAST_TRY(in_the_middle);
  HOLDFAST_TRY(restarted);
  HOLDFAST_TRY(publishing);
  HOLDFAST_TRY(run_.wait_for("the backlog to be written to files", [&] {
    const Json now = run_.status();
    const std::uint64_t stored = now["accounting"]["taken"].count(), filed = now["backlog"]["in_files"].count();
    progress(fmt::format("{} stored, {} record files", stored, filed));
    // Listing the files is slow, so it comes last.
    return stored >= options_.messages && filed >= backlog_ && record_files() >= backlog_;
  }));
  const std::uint64_t after = run_.status()["verdicts"]["accepted"].count();  // in this life
  claims_.push_back({fmt::format("the first kill interrupted intake after {} of {} messages",
                                 backlog_ - std::min(after, backlog_), backlog_),
                     after > 0 && after < backlog_});
  backlog_files_ = record_files();
  say(fmt::format("the backlog of {} encrypted records is stored in files", backlog_files_));
  claims_.push_back({"no plaintext payload in the state directory during the outage", files_with_marker() == 0});
  return {};
}

Result<void> Demo::back_again() {
  HOLDFAST_TRY(run_.start_server(hub_server_, nats_server_, "hub", hub_port_));
  HOLDFAST_TRY(open_hub());
  HOLDFAST_TRY(run_.ask("target kick", Json::Fields{{"target", "hub"}}));  // skips the backoff
  say("uplink restored: delivering the backlog");
  HOLDFAST_TRY(run_.wait_for("delivery to resume", [&] {
    const std::uint64_t arrived = on_the_hub();
    progress(fmt::format("{} of {} on the hub", arrived, options_.messages));
    return arrived >= first_part_ + backlog_ / 3;
  }));
  appliance_.kill();
  const std::uint64_t before = on_the_hub() - first_part_;
  say(fmt::format("kill -9 during delivery, {} on the hub", first_part_ + before));
  claims_.push_back({fmt::format("the second kill interrupted delivery after {} of {} messages", before, backlog_),
                     before > 0 && before < backlog_});
  HOLDFAST_TRY(hub_->take_everything());
  HOLDFAST_TRY(run_.start_device(appliance_));
  HOLDFAST_TRY(run_.wait_for("delivery to finish", [&] {
    const std::uint64_t arrived = on_the_hub();
    progress(fmt::format("{} of {} on the hub", arrived, options_.messages));
    return arrived >= options_.messages && record_files() == 0;
  }));
  say("backlog delivered");
  return {};
}

Result<void> Demo::prove() {
  const auto counts = hub_->count_by_content(options_.messages);
  if (!counts) return counts.error();
  foreign_ = (*counts)[0];
  for (std::size_t number = 1; number <= options_.messages; ++number) {
    missing_ += (*counts)[number] == 0 ? 1u : 0u;
    twice_ += (*counts)[number] > 1 ? 1u : 0u;
  }
  claims_.push_back({fmt::format("all {} published messages are on the hub ({} missing)", options_.messages, missing_),
                     missing_ == 0});
  claims_.push_back(
      {fmt::format("no duplicates on the hub, compared by content ({} found)", twice_), twice_ == 0 && foreign_ == 0});

  const auto audit = run_.ask("audit");
  if (!audit) return audit.error();
  const bool balanced = (*audit)["balanced"].flag() && (*audit)["lost"].count() == 0;
  claims_.push_back({fmt::format("the audit balances: accepted {} = delivered {} + queued {} + quarantined {}",
                                 (*audit)["taken"].count(), (*audit)["delivered"].count(),
                                 (*audit)["in_custody"].count(), (*audit)["quarantined"].count()),
                     balanced});
  claims_.push_back({"no plaintext payload in the state directory after delivery", files_with_marker() == 0});
  claims_.push_back({fmt::format("a backlog of {} records was stored in files", backlog_files_), backlog_files_ > 0});
  const int left = appliance_.stop();
  claims_.push_back({fmt::format("holdfast stops cleanly on SIGTERM (exit {})", left), left == 0});
  return {};
}

Result<void> Demo::play() {
  HOLDFAST_TRY(set_the_stage());
  HOLDFAST_TRY(connected());
  HOLDFAST_TRY(cut_off());
  HOLDFAST_TRY(back_again());
  return prove();
}

Json Demo::figures() const {
  Json json;
  json.set("messages", options_.messages);
  json.set("seconds", run_.seconds());
  json.set("missing", missing_);
  json.set("twice", twice_);
  json.set("backlog_files", backlog_files_);
  const auto claim_fields = [](const Claim& one) { return Json::Fields{{"claim", one.text}, {"holds", one.holds}}; };
  json.set("claims", json_list(claims_, claim_fields));
  return json;
}

// Whether every claim held.
bool play(const DemoOptions& options, const std::string& nats_server, const DemoRun& run) {
  Demo demo(options, nats_server, run);
  const auto played = demo.play();
  demo.finish_line();
  if (run.stopped()) return false;
  bool good = played.ok();
  if (!played) std::fprintf(stderr, "holdfast demo: %s\n", played.error().text.c_str());
  std::FILE* table = options.json ? stderr : stdout;
  std::fprintf(table, "\n");
  for (const Claim& claim : demo.claims()) {
    std::fprintf(table, "  %s  %s\n", claim.holds ? "yes" : "NO ", claim.text.c_str());
    good = good && claim.holds;
  }
  std::fprintf(table, "\n  %s in %.1f s\n", good ? "All checks passed" : "Demo FAILED", run.seconds());
  Json figures = demo.figures();
  figures.set("ok", good);
  if (options.json) std::printf("%s\n", json_text(figures).c_str());
  return good;
}

int refuse(const char* why) {
  std::fprintf(stderr, "holdfast demo: %s\n", why);
  return kExitFailed;
}

}  // namespace

int run_demo(const DemoOptions& options) {
  const std::string nats_server = find_program("nats-server");
  if (nats_server.empty() && !options.web) return refuse("nats-server not found; install the nats-server package");
  if (const Result<void> usable = check_web_demo_address(options); !usable) return refuse(usable.error().text.c_str());
  const std::string directory = make_directory();
  if (!init_crypto() || directory.empty()) return refuse("cannot create a directory in /var/tmp");
  bool good = false;
  std::stop_source stop;
  run_interruptible(stop, "\nholdfast demo: interrupted; cleaning up", [&] {
    const DemoRun run{directory, stop.get_token()};
    if (options.web) {
      good = run_web_demo(options, run);
    } else {
      good = options.gateway ? run_gateway_demo(options, nats_server, run) : play(options, nats_server, run);
    }
  });
  if (options.keep || !(good || stop.stop_requested())) {
    std::fprintf(stderr, "  Logs and data kept in %s\n", directory.c_str());
  } else {
    std::error_code ignored;
    std::filesystem::remove_all(directory, ignored);
  }
  return good ? kExitGood : kExitFailed;
}

}  // namespace holdfast

// Ten million small pending records: the cost per record against a backlog of a thousand, start time and memory.
#include <string>
#include <vector>

#include "spool/base/check.h"
#include "tests/bench/figures.h"
#include "tests/bench/outage.h"
#include "tests/bench/restart.h"
#include "tests/support/paths.h"
#include "tests/support/sim/simulated_clock.h"

namespace holdfast {
namespace {

constexpr std::uint64_t kSmallBacklog = 1'000;
constexpr std::uint64_t kStepRecords = 2'048;  // added to a backlog, and then removed from its other end
constexpr unsigned kLargeDiskMebibytes = 16'384;

// Stays open between rounds, because opening a spool checks every name. Its simulated clock skips the wait for a flush.
class StandingBacklog {
 public:
  StandingBacklog(const std::string& directory, const std::string& key_file, std::uint64_t records)
      : box_(directory, key_file, {.clock = &clock_}) {
    // Commits flush the journal when it is full.
    put_small_records(box_, records);
    maintain_until_idle();
  }

  void add_round(int steps) {
    double intake = 0, drain = 0;
    for (int step = 0; step < steps; ++step) {
      intake += seconds_with_maintenance([&] { put_small_records(box_, kStepRecords); });
      drain += seconds_with_maintenance([&] { box_.deliver(kStepRecords); });
    }
    const double records = static_cast<double>(kStepRecords) * steps;
    intake_.push_back(intake * 1e6 / records);
    drain_.push_back(drain * 1e6 / records);
  }

  double intake_microseconds() const { return median(intake_); }
  double drain_microseconds() const { return median(drain_); }
  void close() { box_.close(); }

 private:
  double seconds_with_maintenance(const std::function<void()>& work) {
    const Nanoseconds began = system_clock().monotonic();
    work();
    maintain_until_idle();
    maintain_until_idle();  // the names of settled records have now waited long enough to be removed
    return seconds_since(began);
  }

  void maintain_until_idle() {
    clock_.advance(SpoolOptions().pack_wait + std::chrono::seconds(1));
    for (Nanoseconds pause{0}; pause == Nanoseconds(0);) {
      const auto rest = box_.spool().maintain();
      CHECK(rest.ok());
      pause = *rest;
    }
    CHECK(box_.spool().status().in_journal == 0);
  }

  SimulatedClock clock_;
  BenchSpool box_;
  std::vector<double> intake_, drain_;
};

}  // namespace

void measure_large_backlog(const Scale& scale) {
  const std::uint64_t records = scale.quick ? 20'000 : 10'000'000;
  const std::string suffix = scale.quick ? "20k" : "10m";
  const BenchDisk large_disk(scale, "large", kLargeDiskMebibytes), small_disk(scale, "small", kLargeDiskMebibytes);
  NatsServer edge, hub;
  edge.kill();
  Appliance box(holdfast_binary(), {nats_source(edge.url(), "EDGE") + nats_target("hub", hub.url()),
                                    "max_bytes = \"100GiB\"\nmax_records = 20000000", large_disk.path()});
  {
    StandingBacklog large(box.spool(), box.key_file(), records);
    StandingBacklog small(small_disk.path() + "/spool", box.key_file(), kSmallBacklog);
    // A round of 32 steps includes the reuse of a journal segment.
    const int steps = scale.quick ? 1 : 32;
    for (int round = 0; round < (scale.quick ? 3 : 9); ++round) {
      large.add_round(steps);
      small.add_round(steps);
    }
    report("intake_growth_" + suffix, large.intake_microseconds(), small.intake_microseconds(), "us/record");
    report("drain_growth_" + suffix, large.drain_microseconds(), small.drain_microseconds(), "us/record");
    large.close();
  }
  measure_start(box, hub, records, suffix, 1);
}

}  // namespace holdfast

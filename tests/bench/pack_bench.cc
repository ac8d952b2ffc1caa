// A backlog of small records in packs: its size on disk, the device writes it causes, and how fast it fills and drains.
#include <fmt/format.h>

#include <vector>

#include "tests/bench/figures.h"
#include "tests/bench/outage.h"

namespace holdfast {
namespace {

constexpr double kBytesGoal = 90, kSlowBytesGoal = 121;  // packs close after ten minutes
constexpr double kInodesGoal = 0.01;
constexpr double kCommitBytes = 4096;  // a commit writes at least one block

double per_record(std::uint64_t amount, std::uint64_t records) {
  return static_cast<double>(amount) / static_cast<double>(records);
}

void report_density(const Outage& outage, double goal, const std::string& suffix) {
  const DiskUsage usage = outage.backlog_usage();
  const double bytes = per_record(usage.bytes, outage.records());
  report("backlog_bytes" + suffix, bytes, goal, "bytes/record");
  report("backlog_inodes" + suffix, per_record(usage.inodes, outage.records()), kInodesGoal, "inodes/record");
}

double wear_after_drain(Outage& outage) {
  (void)outage.drain();
  return outage.device_bytes() / static_cast<double>(outage.records());
}

struct OutageRates {
  std::vector<double> fill, drain;

  void add_round(const Scale& scale, std::uint64_t records, bool pack) {
    Outage outage(scale, records, pack);
    fill.push_back(outage.fill_timed());
    drain.push_back(outage.drain());
  }
};

}  // namespace

void measure_backlog_bytes(const Scale& scale) {
  const std::uint64_t records = scale.quick ? 30'000 : 500'000;
  {
    Outage burst(scale, records, true);
    burst.fill_in_burst();
    report_density(burst, kBytesGoal, "");
  }
  // Six simulated hours, in which the journal wraps around, or half an hour in a quick run.
  Outage slow(scale, scale.quick ? 1'800 : 21'600, true);
  slow.fill_at_rate(1);
  report_density(slow, kSlowBytesGoal, "_slow");
}

void measure_backlog_wear(const Scale& scale) {
  const auto wear = [&](bool pack) {
    Outage outage(scale, scale.quick ? 16'000 : 500'000, pack);
    outage.fill_in_burst();
    return wear_after_drain(outage);
  };
  const double packed = wear(true);
  report("backlog_wear", packed, wear(false), "bytes/record");
}

void measure_wear_by_rate(const Scale& scale) {
  for (const unsigned per_second : {1u, 10u, 100u}) {
    // 16,384 commits fill the journal.
    Outage outage(scale, scale.quick ? 3'000 : 20'000, true);
    outage.fill_at_rate(per_second);
    report(fmt::format("backlog_wear_{}_per_s", per_second), wear_after_drain(outage), kCommitBytes, "bytes/record");
  }
}

void measure_backlog_speed(const Scale& scale) {
  const std::uint64_t records = scale.quick ? 10'000 : 500'000;
  OutageRates packed, unpacked;
  for (int round = 0; round < (scale.quick ? 3 : 5); ++round) {
    packed.add_round(scale, records, true);
    unpacked.add_round(scale, records, false);
  }
  report("backlog_fill", median(packed.fill), median(unpacked.fill), "records/s");
  report("backlog_drain", median(packed.drain), median(unpacked.drain), "records/s");
}

}  // namespace holdfast

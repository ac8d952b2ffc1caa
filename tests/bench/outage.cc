#include "tests/bench/outage.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <functional>
#include <random>
#include <vector>

#include "appliance/service/config/key_file.h"
#include "spool/base/check.h"
#include "tests/support/patience.h"
#include "tests/support/sim/simulated_clock.h"

namespace holdfast {
namespace {

constexpr unsigned kSpareMebibytes = 1024;  // the whole journal is created at once only where much space is free
constexpr unsigned kRecordsPerMebibyte = 200;
constexpr unsigned kSpareInodes = 65536;
constexpr std::uint64_t kStopShare = 10;  // the stop may write at most one record in this many

// The defaults of ext4's commit= and of vm.dirty_expire_centisecs.
constexpr Nanoseconds kKernelCommit = std::chrono::seconds(5);
constexpr Nanoseconds kKernelWriteback = std::chrono::seconds(30);
constexpr Nanoseconds kStreamCheck = std::chrono::minutes(1);  // a NATS source reports its low-water mark

// Appending to the spool's journal changes a segment's modification time, which fdatasync leaves to ext4's next commit.
void commit_ext4_journal(const std::string& segment) {
  const int descriptor = ::open(segment.c_str(), O_RDONLY | O_CLOEXEC);
  CHECK(descriptor >= 0);
  CHECK(::futimens(descriptor, nullptr) == 0);
  CHECK(::fsync(descriptor) == 0);
  ::close(descriptor);
}

struct Timer {
  Nanoseconds due;
  std::function<Nanoseconds()> run;  // returns the time until its next run
};

void run_next_timer(SimulatedClock& clock, std::vector<Timer>& timers) {
  Timer& timer = *std::ranges::min_element(timers, {}, &Timer::due);
  clock.advance(timer.due - clock.monotonic());
  timer.due += timer.run();
}

bool little_is_in_journal(const SpoolStatus& status) {
  return status.in_journal * kStopShare <= status.in_custody;
}

}  // namespace

void put_small_records(BenchSpool& box, std::uint64_t records) {
  for (std::uint64_t put = 0; put < records; put += kBatch)
    box.put(box.readings(std::min<std::uint64_t>(kBatch, records - put)));
}

Outage::Outage(const Scale& scale, std::uint64_t records, bool pack)
    : disk_(scale, "outage", kSpareMebibytes + static_cast<unsigned>(records / kRecordsPerMebibyte),
            kSpareInodes + static_cast<unsigned>(records)),
      spool_(disk_.path() + "/spool"),
      key_file_(disk_.path() + "/key"),
      pack_(pack),
      records_(records) {
  CHECK(init_crypto());
  CHECK(make_key_file(key_file_).ok());
  BenchSpool box(spool_, key_file_, {.pack = pack_});
  box.create_journal();
  box.close();
  CHECK(allocated_under(spool_ + "/journal").bytes >= SpoolOptions().journal_bytes);
  written_before_ = bytes_written_to_device_of(spool_);
}

double Outage::fill_timed() {
  BenchSpool box(spool_, key_file_, {.pack = pack_});
  std::vector<std::vector<Arrival>> batches;
  for (std::uint64_t made = 0; made < records_; made += kBatch)
    batches.push_back(box.readings(std::min<std::uint64_t>(kBatch, records_ - made)));
  const Nanoseconds began = system_clock().monotonic();
  box.keep_house();
  for (const auto& batch : batches) box.put(batch);
  box.close();
  return static_cast<double>(records_) / seconds_since(began);
}

void Outage::fill_in_burst() {
  BenchSpool box(spool_, key_file_, {.pack = pack_});
  box.keep_house();
  put_small_records(box, records_);
  CHECK(eventually([&] { return little_is_in_journal(box.spool().status()); }, std::chrono::minutes(5)));
  box.close();
}

void Outage::fill_at_rate(unsigned per_second) {
  const Nanoseconds interval = Nanoseconds(std::chrono::seconds(1)) / per_second;
  SimulatedClock clock;
  BenchSpool box(spool_, key_file_, {.pack = pack_, .clock = &clock, .interval = interval});
  std::uint64_t committed = 0;
  std::minstd_rand random(per_second);
  std::uniform_int_distribution<std::int64_t> jitter(-kJitter.count() / 2, kJitter.count() / 2);
  const auto commit = [&] {
    put_small_records(box, 1);
    ++committed;
    return interval + Nanoseconds(jitter(random));
  };
  const auto maintain = [&] {
    const auto rest = box.spool().maintain();
    CHECK(rest.ok());
    return *rest;
  };
  const auto check_stream = [&] {
    box.spool().note_stream("edge", {"EDGE", 1, committed + 1, Nanoseconds(0)});
    return kStreamCheck;
  };
  // The kernel's timers follow real time, so their work is done here in simulated time.
  const auto kernel_commit = [&] {
    commit_ext4_journal(spool_ + "/journal/0.seg");
    return kKernelCommit;
  };
  const auto kernel_writeback = [&] {
    sync_file_system(spool_);
    return kKernelWriteback;
  };
  const Nanoseconds start = clock.monotonic();
  std::vector<Timer> timers{
      {start, commit}, {start, maintain}, {start, check_stream}, {start, kernel_commit}, {start, kernel_writeback}};

  while (committed < records_) run_next_timer(clock, timers);
  const std::uint64_t in_files = box.spool().status().in_files;
  const Nanoseconds deadline = clock.monotonic() + 2 * SpoolOptions().pack_wait;
  while (box.spool().status().in_files == in_files || !little_is_in_journal(box.spool().status())) {
    CHECK(clock.monotonic() < deadline);
    run_next_timer(clock, timers);
  }
  records_ = committed;
  box.close();
}

double Outage::drain() {
  BenchSpool box(spool_, key_file_, {.pack = pack_});
  CHECK(box.spool().status().in_files == records_);
  const Nanoseconds began = system_clock().monotonic();
  box.keep_house();
  box.deliver(records_);
  box.close();
  const double seconds = seconds_since(began);
  CHECK(!has_record_files(spool_));
  return static_cast<double>(records_) / seconds;
}

DiskUsage Outage::backlog_usage() const {
  DiskUsage usage = disk_.used();
  const DiskUsage fixed = fixed_usage(spool_);
  usage.bytes -= fixed.bytes;
  usage.inodes -= fixed.inodes;
  return usage;
}

double Outage::device_bytes() const {
  return bytes_written_to_device_of(spool_) - written_before_;
}

}  // namespace holdfast

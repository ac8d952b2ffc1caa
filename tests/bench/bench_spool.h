// The spool of a benchmark: a real one in a directory of its own, and the threads that work beside the intake.
#pragma once

#include <condition_variable>
#include <memory>
#include <mutex>
#include <random>
#include <string>
#include <thread>
#include <vector>

#include "appliance/cli/demo/readings.h"
#include "spool/spool.h"

namespace holdfast {

inline constexpr std::size_t kBatch = 256;
inline constexpr std::size_t kPayload = 1024;
inline constexpr Nanoseconds kJitter = std::chrono::milliseconds(1);  // of a producer's timer
inline constexpr const char* kBenchSite = "test";

// As the first message of a bench would be due.
DueRecord bench_record();

struct BenchSetup {
  bool pack = true;
  const Clock* clock = &system_clock();
  Nanoseconds interval = std::chrono::microseconds(1);  // between the stream timestamps of two messages
  bool awaits_reconciling = true;                       // in the constructor
  Nanoseconds keep_delivered{0};
};

class BenchSpool {
 public:
  // `key_file` empty: a key of its own. What is there already stays, and is not put again.
  explicit BenchSpool(const std::string& directory, const std::string& key_file = "", const BenchSetup& setup = {});
  ~BenchSpool();

  Spool& spool() { return *spool_; }
  // The next `count` messages of `size` bytes, ready to be put.
  std::vector<Arrival> batch(std::size_t count, std::size_t size = kPayload);
  // Likewise JSON readings. Their timestamps are irregular, because exact intervals would compress to nothing.
  std::vector<Arrival> readings(std::size_t count);
  void put(const std::vector<Arrival>& arrivals);

  // Creates the remaining segments now, so that their zeros are not counted as the records' writes.
  void create_journal();

  void keep_house();                  // from now on, in a thread of its own
  void deliver();                     // likewise: everything that is due is at once delivered
  void deliver(std::uint64_t count);  // here and now: the oldest, a window at a time
  void drain();                       // likewise all, and the journal is given back
  void close();                       // everything to its end

 private:
  Arrival next_arrival(std::string subject, Bytes payload, std::int64_t delay_ns);
  void end_threads();
  std::size_t deliver_some(DueCursor& cursor);

  const BenchSetup setup_;
  Readings readings_{std::chrono::ceil<std::chrono::milliseconds>(setup_.interval)};
  std::minstd_rand jitter_;
  std::unique_ptr<FileSystem> fs_;
  std::unique_ptr<Spool> spool_;
  TargetNumber hub_{};
  RouteNumber route_{};
  std::uint64_t number_ = 0;
  std::mutex mutex_;
  std::condition_variable woken_;
  bool end_ = false, due_ = false;
  std::vector<std::thread> threads_;
};

}  // namespace holdfast

// Random loggers write, rotate, overwrite and remove files, while holdfast runs, sleeps and crashes. It must hold that:
//
// 1. Each reading that holdfast could see arrives under its own file and column names, or an alert names its file.
// 2. Appended rows, rows with a date and a time, and rows that are declared unique get one key.
// 3. If nothing was removed unread or overwritten, there is no loss alert.
// 4. If a file in use is removed during a stop, an alert names it, even if another logger has begun a file in its
//    own directory since.
// 5. These hold for two loggers that write equal files, and for a last line that was seen without its ending.
//
// The limits in the source's RULES.md and docs/reference/sources/directory.md are the only exceptions, and
// this file and model_logger.h mark the readings that they cover.
//
// HOLDFAST_SEED is the first seed, and HOLDFAST_FOLLOW_SEEDS their number.
#include <gtest/gtest.h>

#include <cstdlib>
#include <list>
#include <set>

#include "appliance/intake/sources/directory/files/lost_files.h"
#include "appliance/intake/sources/directory/follow/follow_source.h"
#include "forwarder/encoding/dropped_file.h"
#include "spool/record/identity.h"
#include "tests/appliance/intake/sources/directory/model_logger.h"
#include "tests/support/seed.h"
#include "tests/support/sim/simulated_clock.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

class FollowScenario {
 public:
  explicit FollowScenario(std::uint32_t seed)
      : dice_(seed),
        twin_dice_{ModelDice(~seed), ModelDice(~seed)},
        has_numbered_loggers_(seed % 16 == 0),
        has_twins_(seed % 8 == 2),
        omits_last_endings_(seed % 8 == 3) {
    options_.split_lines = dice_.one_in(3);
    if (!options_.split_lines) options_.csv.emplace();
    if (dice_.one_in(2)) options_.include = {"*.csv"};
    options_.has_time_key = true;  // for Unix times
    if (seed % 8 == 1) options_.rows_are_unique = true;
    trace_ = fmt::format("{}, include [{}], unique {}\n", disk_.type(), fmt::join(options_.include, ""),
                         options_.has_unique_rows());
    clock_.set_wall(ModelLogger::kFirstDay.time_since_epoch());
    if (has_numbered_loggers_) {
      const std::string name = std::array{"sensor-10", "10", "pump-0", "1"}.at(dice_.below(4));
      add_logger(name + "4/", ModelLogger::Habit::append);
      add_logger(name + "5/", ModelLogger::Habit::append);
    } else if (has_twins_) {
      const std::string mark = seed % 32 == 10 ? "-" : "/";
      loggers_.emplace_back(disk_, clock_, twin_dice_[0], "north" + mark, !options_.split_lines, trace_);
      loggers_.emplace_back(disk_, clock_, twin_dice_[1], "south" + mark, !options_.split_lines, trace_);
      steps_behind_ = dice_.below(5);
    } else {
      add_logger("");
      if (dice_.one_in(4)) add_logger("north-");
      if (loggers_.size() == 1 && seed % 3 == 0) options_.loggers = Loggers::one;
      loggers_.front().is_only_logger = options_.loggers == Loggers::one;
    }
  }

  // Returns the first violation and the steps that led to it, or nothing.
  std::string run() {
    constexpr int kSteps = 16;
    catch_up();
    for (int step = 0; step < kSteps && violation_.empty(); ++step) {
      for (ModelLogger& logger : loggers_) {
        clock_.advance(dice_.one_in(3) ? 3001ms : 1h);
        if (has_numbered_loggers_) {
          step_numbered_logger(logger, step < kSteps / 4);
        } else if (&logger == &loggers_.front() || std::cmp_greater_equal(step, steps_behind_)) {
          logger.step();
        }
      }
      step_holdfast();
    }
    catch_up();
    return violation_;
  }

 private:
  void fail(const std::string& what) {
    if (violation_.empty()) violation_ = what + '\n' + trace_;
  }

  void add_logger(const std::string& prefix, std::optional<ModelLogger::Habit> habit = {}) {
    ModelLogger& added = loggers_.emplace_back(disk_, clock_, dice_, prefix, !options_.split_lines, trace_, habit);
    added.has_unique_rows = options_.has_unique_rows();
    if (omits_last_endings_) added.omit_last_endings(options_.include.empty());
    if (loggers_.size() > 1) added.share_directory_with(loggers_.front());
  }

  // The first logger pauses when the second begins, so its file looks like that of an earlier day.
  void step_numbered_logger(ModelLogger& logger, bool is_early) {
    const bool is_first = &logger == &loggers_.front();
    if (is_first == is_early) return logger.step();
    if (is_first && logger.has_known_file() && dice_.one_in(4)) logger.lose_file(source_ == nullptr);
  }

  void step_holdfast() {
    switch (dice_.below(8)) {
      case 0:
        return crash();
      case 1:
        return scan_with_a_full_spool();
      case 2:
        return work(1s);
      case 3:
        return catch_up();
      case 4:
      case 5:
        catch_up();
        trace_ += "  stop\n";
        return source_.reset();
      default:
        return;
    }
  }

  void start() {
    if (source_) return;
    disk_.mount_again();
    const auto open_state = [this]() -> std::unique_ptr<FileSystem> {
      return std::make_unique<FaultyFileSystem>(state_, [](auto, auto) { return std::optional<Error>(); });
    };
    source_ = std::make_unique<FollowSource>(
        options_, [this] { return disk_.open(); }, open_state, LossNotice(state_, options_.name),
        LossNotice(state_, replaced_files_notice(options_.name)), clock_);
  }

  void work(Nanoseconds after) {
    trace_ += "  run\n";
    start();
    clock_.advance(after);
    for (;;) {
      std::vector<Incoming> batch = *source_->pull(batch_size_, {});
      if (batch.empty() || state_.power_is_off()) return;
      for (Incoming& message : batch) commit(message);
      if (!source_->acknowledge(batch).ok()) fail("an acknowledgement failed");
    }
  }

  void crash() {
    state_.fail_at(state_.steps() + 1 + dice_.below(30), {});
    work(1s);
    trace_ += "  crash\n";
    state_.fail_next({});
    source_.reset();
    state_.lose_power(dice_.below(1000));
    state_.clear_faults();
    for (ModelLogger& logger : loggers_) {
      logger.note_crash();
      for (ModelReading& reading : logger.readings) reading.was_scanned = false;
    }
  }

  void scan_with_a_full_spool() {
    trace_ += "  scan with a full spool\n";
    start();
    for (const Nanoseconds pause : {1s, 31s, 31s}) {
      clock_.advance(pause);
      source_->pause(true);
    }
    for (ModelLogger& logger : loggers_) {
      for (ModelReading& reading : logger.readings) reading.was_scanned = reading.was_scanned || reading.is_on_disk;
    }
  }

  void catch_up() {
    constexpr int kMostWaits = 5;
    start();
    source_->begin_catch_up();
    for (int wait = 0; wait == 0 || source_->catch_up().state != CatchUp::State::done; ++wait) {
      if (wait == kMostWaits) return fail("stuck: " + source_->catch_up().text);
      work(wait == 0 ? 1s : 31s);
    }
    for (int wait = 0; omits_last_endings_ && wait < 2; ++wait) work(31s);  // a removed file may be uploaded again
    trace_ += "  caught up\n";
    check_readings_and_alerts();
    for (ModelLogger& logger : loggers_) logger.note_caught_up();
  }

  // An alert excuses only a reading that no file has any more.
  void check_readings_and_alerts() {
    std::string losses;
    for (const Alert& alert : source_->status().alerts) {
      if (alert.code == "source_file_lost" || alert.code == "source_file_replaced") losses += ' ' + alert.text();
    }
    bool is_true = false;  // a file that waited as a copy of its twin's may have been rotated before it was read
    for (const ModelLogger& logger : loggers_) {
      for (const ModelReading& reading : logger.readings) {
        is_true = is_true || (has_twins_ && reading.is_hidden && !reading.has_arrived &&
                              losses.find(' ' + reading.path) != std::string::npos);
        if (reading.has_arrived || reading.is_hidden) continue;
        if (reading.is_on_disk && reading.is_waiting) continue;
        if (reading.is_on_disk) fail(fmt::format("missing: {} {}", reading.path, reading.record));
        if ((reading.was_scanned || reading.needs_alert) && losses.find(' ' + reading.path) == std::string::npos)
          fail(fmt::format("lost without an alert: {} {}", reading.path, reading.record));
      }
    }
    if (!losses.empty() && !is_true && std::ranges::none_of(loggers_, &ModelLogger::may_have_lost))
      fail("false alert: " + losses);
  }

  void commit(Incoming& message) {
    const auto identity = identify(IdentityRule{Strategy::request}, "site", message.envelope);
    const bool is_new = keys_.insert(std::get<Identity>(identity).key).second;
    message.verdict.kind = is_new ? VerdictKind::accepted : VerdictKind::duplicate;
    if (!is_new && message.has_new_id) fail("a stored row was declared new");
    if (!is_new) return;
    const std::string path(find_header(message.envelope, kPathHeader).value_or("/").substr(1));
    std::string record(as_text(message.envelope.payload));
    trace_ += fmt::format("    {} {}\n", path, record);
    for (const char* word : kOddWords) {
      if (record.find(word) != std::string::npos && record.find(std::string(word) + "\":") == std::string::npos)
        record = word;
    }
    note_arrival(path.substr(0, path.find(".csv")) + ".csv", record);
  }

  // Equal readings cannot be told apart, so a record counts for the one that needs it most.
  void note_arrival(const std::string& path, const std::string& record) {
    const auto need = [](const ModelReading& one) {
      return std::tuple(!one.has_arrived, one.has_arrived && one.may_repeat, !one.is_hidden, one.is_on_disk,
                        one.was_scanned);
    };
    ModelReading* best = nullptr;
    for (ModelLogger& logger : loggers_) {
      for (ModelReading& one : logger.readings) {
        if (one.record == record && one.path == path && (best == nullptr || need(one) > need(*best))) best = &one;
      }
    }
    if (best == nullptr) return fail(fmt::format("wrong file or names: {} {}", path, record));
    if (std::exchange(best->has_arrived, true) && !best->may_repeat) fail(fmt::format("repeated: {} {}", path, record));
  }

  ModelDice dice_;
  std::array<ModelDice, 2> twin_dice_;  // for two loggers that write the same
  std::size_t steps_behind_ = 0;        // of the second logger
  const bool has_numbered_loggers_, has_twins_, omits_last_endings_;
  std::string trace_, violation_;
  SimulatedClock clock_;
  SimulatedFileSystem state_;
  LoggerDisk disk_{clock_, std::array{"ext4", "nfs", "vfat"}.at(dice_.below(3))};
  const std::size_t batch_size_ = dice_.one_in(4) ? 2 : 256;
  DirectoryOptions options_{.name = "gauge", .directory = "/nonexistent", .subject = "files.gauge", .follows = true};
  std::list<ModelLogger> loggers_;
  std::set<std::string> keys_;
  std::unique_ptr<FollowSource> source_;
};

TEST(FollowModel, RandomLoggers_LoseAndRepeatNoReading) {
  ASSERT_TRUE(init_crypto());
  const char* given = std::getenv("HOLDFAST_FOLLOW_SEEDS");
  const std::uint64_t seeds = given == nullptr ? 1400 : std::strtoull(given, nullptr, 10);
  const std::uint32_t first = test_seed(1);
  for (std::uint32_t n = 0; n < seeds; ++n) {
    const std::string violation = FollowScenario(first + n).run();
    if (violation.empty()) continue;
    // Only the first failure shows its steps.
    const std::size_t shown = HasFailure() ? violation.find('\n') : violation.size();
    ADD_FAILURE() << "seed " << first + n << ": " << violation.substr(0, shown);
  }
}

// After a crash on FAT, two archives without stored rows have new inodes, and times that are seconds apart.
TEST(FollowModel, UnreadArchiveThatHasStayed_KeepsItsPosition) {
  ASSERT_TRUE(init_crypto());
  EXPECT_EQ(FollowScenario(105715).run(), "");
}

// One logger's copy has gone, and its twin's new copy has the same rows.
TEST(FollowModel, CopyOfAnotherLog_IsNoFileThatHasReturned) {
  ASSERT_TRUE(init_crypto());
  EXPECT_EQ(FollowScenario(1546).run(), "");
}

}  // namespace
}  // namespace holdfast

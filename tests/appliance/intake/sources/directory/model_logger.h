// A random data logger that remembers each reading that it wrote, for follow_model_test.cc. Threads: one.
#pragma once

#include <fmt/chrono.h>
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <array>
#include <ctime>
#include <deque>
#include <optional>
#include <random>

#include "forwarder/encoding/compression.h"
#include "spool/fs/path.h"
#include "tests/appliance/intake/sources/directory/logger_disk.h"

namespace holdfast {

class ModelDice {
 public:
  explicit ModelDice(std::uint32_t seed) : random_(seed) {}
  std::size_t below(std::size_t bound) { return random_() % bound; }
  bool one_in(std::size_t bound) { return below(bound) == 0; }

 private:
  std::mt19937 random_;
};

struct ModelReading {
  std::string path;    // before any rotation
  std::string line;    // with its ending
  std::string record;  // the payload, or for an odd line a word of it
  bool is_dated = false;
  bool may_repeat = false;
  bool is_on_disk = false;
  bool is_hidden = false;  // without a date, in the unchanged beginning of an overwritten file
  bool was_scanned = false, has_arrived = false;
  bool is_waiting = false;   // the last line of a file that keeps its name, without an ending
  bool needs_alert = false;  // holdfast knew its file, which was removed during a stop while it was still in use
};

// Each is in one kind of odd line. Such a line may arrive as a row or be quarantined.
inline constexpr std::array<const char*, 3> kOddWords{"WARN", "ERROR", "Door"};

class ModelLogger {
 public:
  enum class Habit : std::uint8_t { append, rotate, daily, report, window, ring };
  static constexpr std::chrono::sys_days kFirstDay = std::chrono::year(2026) / 2 / 26;  // the clock must not be earlier

  // The references outlive it. Each of its paths begins with `prefix`.
  ModelLogger(LoggerDisk& disk, SimulatedClock& clock, ModelDice& dice, std::string prefix, bool is_csv,
              std::string& trace, std::optional<Habit> habit = {})
      : disk_(disk),
        clock_(clock),
        dice_(dice),
        trace_(trace),
        prefix_(std::move(prefix)),
        habit_(habit ? *habit : static_cast<Habit>(dice.below(6))),
        is_csv_(is_csv) {
    constexpr std::array kHabits{"append", "rotate", "daily", "report", "window", "ring"};
    trace_ += fmt::format("logger '{}': {}\n", prefix_, kHabits.at(static_cast<std::size_t>(habit_)));
  }

  std::deque<ModelReading> readings;
  bool has_unique_rows = false;  // rows without a date have a serial number, and the source has `rows_are_unique`
  bool is_only_logger = false;   // the source has `loggers = "one"`
  // Whether it has overwritten a file without an overlap, or removed one that holdfast could not know to be complete.
  bool may_have_lost() const { return may_have_lost_; }

  // A new file with all the text of a vanished one passes for its copy, if that text has dates or its name is in use
  // again. So two loggers get equal values only if neither applies.
  void share_directory_with(const ModelLogger& other) {
    const auto may_be_confused = [](const ModelLogger& one) {
      return one.is_dated() || (one.habit_ != Habit::append && one.habit_ != Habit::daily);
    };
    if (may_be_confused(*this) || may_be_confused(other)) lowest_value_ = 100;
  }

  // It writes a line's ending only before the next line. Its rows are dated, so each lost one can be told.
  // A rotated copy that `include` matches may pass for an ordinary file, whose last line waits.
  void omit_last_endings(bool are_copies_included) {
    are_copies_included_ = are_copies_included;
    omits_last_ending_ = true;
    has_odd_lines_ = false;
    if (!is_dated()) time_format_ += 2;
  }

  void step() {
    if (habit_ >= Habit::report) return overwrite();
    if (torn_ != nullptr) return finish_torn_row();
    if (files_.empty() || is_day_over() || (habit_ != Habit::append && row_ > 0 && dice_.one_in(3))) begin_file();
    for (std::size_t rows = dice_.below(4); rows > 0 && torn_ == nullptr; --rows) append_row();
  }

  // For a logger that appends: it adds a row, and someone removes its file. It must not step again.
  void lose_file(bool is_holdfast_stopped) {
    if (torn_ != nullptr) finish_torn_row();
    ModelReading& last = new_row();
    append(last);
    last.needs_alert = is_holdfast_stopped;
    remove_oldest();
  }
  bool has_known_file() const { return !files_.empty() && files_.back().is_known; }

  // holdfast has read everything, and saved its positions.
  void note_caught_up() {
    if (!files_.empty()) files_.back().is_known = true;
    for (ModelReading& reading : readings)
      reading.was_scanned = reading.was_scanned || (reading.is_waiting && reading.is_on_disk);
    for (LogFile& file : files_) file.is_finished = &file != &files_.back();
    std::erase_if(beginnings_, [&](const Beginning& one) { return !one.whole.starts_with(disk_.text(path())); });
    unsaved_from_ = readings.size();
    has_crashed_ = false;
  }
  void note_crash() { has_crashed_ = true; }

 private:
  struct LogFile {
    std::string path;
    std::vector<ModelReading*> readings{};
    std::string text{};
    bool is_finished = false, is_known = false, lacks_ending = false;
    bool has_successor = false;  // one that holdfast may take for the same logger's
  };

  // The start of an overwritten file's text, up to the end of a row.
  struct Beginning {
    std::string text, whole;
    const ModelReading* last = nullptr;
  };

  // The first two have no date, and are chosen most often.
  static constexpr std::array kTimeFormats{"",
                                           "%H:%M",
                                           "%Y-%m-%d %H:%M:%S",
                                           "%Y-%m-%dT%H:%M:%SZ",
                                           "%d.%m.%Y %H:%M",
                                           "%m/%d/%y %H:%M:%S",
                                           "%d-%b-%y %H:%M:%S",
                                           "%a %b %e %H:%M:%S %Y",
                                           "%s"};
  static constexpr std::array kDailyNames{"%Y-%m-%d.csv", "%Y/%b/%d.csv", "%m/%d.csv", "%a-%b-%d.csv", "%j/data.csv"};

  bool is_dated() const { return time_format_ >= 2; }
  // Other loggers' clocks are arbitrary.
  bool has_true_clock() const { return habit_ == Habit::daily && daily_name_.starts_with("%j"); }
  std::size_t true_day() const {
    return static_cast<std::size_t>((clock_.wall().since_1970 - kFirstDay.time_since_epoch()) / std::chrono::days(1));
  }
  bool is_day_over() const { return has_true_clock() && true_day() > day_; }
  std::string time_text(const std::string& format) const {
    const std::time_t time =
        std::chrono::system_clock::to_time_t(kFirstDay) + static_cast<std::time_t>(day_ * 86'400 + row_ * 60);
    return format == "%s" ? std::to_string(time) : fmt::format(fmt::runtime("{:" + format + '}'), fmt::gmtime(time));
  }
  std::string path() const { return prefix_ + (habit_ == Habit::daily ? time_text(daily_name_) : "log.csv"); }
  std::string header() const { return fmt::format("Time,{}\n", fmt::join(columns_, ",")); }
  std::string heading() const { return !is_csv_ ? "" : (has_title_ ? time_text("Report of %d %B\n") : "") + header(); }

  ModelReading& add(std::string line, std::string record, bool has_date) {
    if (!is_csv_ && record.starts_with('{')) record = line;
    return readings.emplace_back(ModelReading{path(), line.append("\n"), std::move(record), has_date,
                                              !has_date && !has_unique_rows && habit_ >= Habit::report});
  }

  // A power loss may cut a row short, so that it lacks its last value.
  ModelReading& new_row(bool is_cut = false) {
    constexpr std::array kItems{"Tea", "Coffee", "Cake"};
    const std::string format = has_unique_rows && !is_dated() ? "n%j%H%M" : kTimeFormats.at(time_format_);
    std::string line = format.empty() ? kItems.at(row_ % kItems.size()) : time_text(format);
    std::string json = "{\"Time\":" + (format == "%s" ? line : '"' + line + '"');
    for (const std::string& column : columns_) {
      const bool is_absent = is_cut && column == columns_.back();
      const std::string value = std::to_string(lowest_value_ + (dice_.one_in(calm_) ? dice_.below(50) : 0));
      if (!is_absent) line += ',' + value;
      json += fmt::format(",\"{}\":{}", column, is_absent ? "null" : value);
    }
    ++row_;
    return add(line, json + '}', is_dated());
  }

  void append(std::string text) {
    if (omits_last_ending_) {
      LogFile& file = files_.back();
      if (file.lacks_ending) text.insert(0, "\n");
      file.lacks_ending = text.ends_with('\n') && row_ > 0;
      if (file.lacks_ending) text.pop_back();
      if (!file.readings.empty()) file.readings.back()->is_waiting = false;
    }
    trace_ += fmt::format("append {} {:?}\n", path(), text);
    disk_.append(path(), text);
    files_.back().text += text;
  }
  void append(ModelReading& reading, std::size_t from = 0) {
    append(reading.line.substr(from));
    reading.is_on_disk = true;
    reading.is_waiting = omits_last_ending_;
    files_.back().readings.push_back(&reading);
    if (habit_ != Habit::rotate || is_dated()) return;
    allow_repeats_among_alike_copies();
    if (!may_pass_for_its_predecessor()) return;
    for (ModelReading* one : files_.back().readings) one->is_hidden = true;
  }

  // After a crash, a position may know only a beginning that two of the files share.
  void allow_repeats_among_alike_copies() {
    const auto are_alike = [](const LogFile& a, const LogFile& b) {
      return !a.is_finished && !a.readings.empty() && !b.readings.empty() && a.readings[0]->line == b.readings[0]->line;
    };
    if (!has_crashed_ || std::ranges::adjacent_find(files_, are_alike) == files_.end()) return;
    for (std::size_t n = unsaved_from_; n < readings.size(); ++n) readings[n].may_repeat = true;
  }

  // A rotation that holdfast has not seen leaves no trace if the copy is gone, or looks like a backup of the new file.
  bool may_pass_for_its_predecessor() const {
    const std::string& text = files_.back().text;
    return std::ranges::any_of(removed_unseen_, [&](const std::string& former) { return former.starts_with(text); }) ||
           std::any_of(files_.begin(), files_.end() - 1,
                       [&](const LogFile& copy) { return !copy.is_finished && copy.text == text; });
  }

  void append_row() {
    switch (has_odd_lines_ && row_ >= 2 ? dice_.below(12) : SIZE_MAX) {
      case 0:
        return append(add("WARN,Level,sensor timeout", kOddWords[0], false));
      case 1:
        return append(add("ERROR,Temp", kOddWords[1], false));
      case 2:
        return append(add(time_text("%a %b %e %H:%M:%S %Y,Door forced"), kOddWords[2], true));
      case 3:
        return append(new_row(true));
      case 4:
        if (columns_.size() == 2 && dice_.one_in(2)) columns_.emplace_back("Flow");
        std::ranges::reverse(columns_);
        if (is_csv_) append(header());
        break;
      default:
        break;
    }
    ModelReading& reading = new_row();
    if (!dice_.one_in(8)) return append(reading);
    torn_ = &reading;
    torn_at_ = 1 + dice_.below(reading.line.size() - 1);
    append(reading.line.substr(0, torn_at_));
  }
  void finish_torn_row() { append(*std::exchange(torn_, nullptr), torn_at_); }

  void begin_file() {
    if (files_.size() >= kept_files_) remove_oldest();
    if (habit_ == Habit::rotate) rotate();
    if (has_true_clock() && !is_day_over()) clock_.advance(std::chrono::days(1));
    day_ = has_true_clock() ? true_day() : day_ + 1;
    row_ = 0;
    if (!files_.empty())
      files_.back().has_successor = is_only_logger || parent_path(files_.back().path) == parent_path(path());
    files_.push_back({path()});
    append(heading());
  }

  void remove_oldest() {
    const LogFile& oldest = files_.front();
    trace_ += fmt::format("remove {}\n", oldest.path);
    disk_.remove(oldest.path);
    may_have_lost_ = may_have_lost_ || !oldest.is_finished || !oldest.has_successor ||
                     (!oldest.readings.empty() && oldest.readings.back()->is_waiting);
    for (ModelReading* reading : oldest.readings) reading->is_on_disk = false;
    if (!oldest.is_finished && habit_ == Habit::rotate && !is_dated()) {
      removed_unseen_.push_back(oldest.text);
      for (const LogFile& later : files_) {
        for (std::size_t n = 0; n < std::min(later.readings.size(), oldest.readings.size()) &&
                                later.readings[n]->line == oldest.readings[n]->line;
             ++n)
          later.readings[n]->is_hidden = true;
      }
    }
    files_.pop_front();
  }

  void rotate() {
    for (ModelReading& reading : readings) reading.is_waiting = reading.is_waiting && are_copies_included_;
    for (std::size_t n = 0; n < files_.size(); ++n) {
      const bool is_current = n + 1 == files_.size();
      if (!is_current && !renumbers_) continue;
      const std::string plain = path() + (renumbers_ ? fmt::format(".{}", files_.size() - n) : time_text("-%Y%m%d"));
      const std::string to = plain + (compresses_ ? ".gz" : ""), from = std::exchange(files_[n].path, to);
      trace_ += fmt::format("{} {} to {}\n", is_current && copies_ ? "copy" : "move", from, to);
      if (is_current && copies_) {
        disk_.write(plain, disk_.text(from));
        disk_.write(from, "");
      } else {
        disk_.rename(from, is_current ? plain : to);
      }
      if (!is_current || !compresses_) continue;
      disk_.write(to, std::string(as_text(gzip(as_bytes(disk_.text(plain)), 1))));
      disk_.stamp(to).modified_ns = disk_.stamp(plain).modified_ns;
      disk_.remove(plain);
    }
  }

  void advance_table() {
    if (habit_ == Habit::report) {
      table_.clear();
      ++day_;
      row_ = 0;
    }
    for (std::size_t rows = 1 + dice_.below(3); rows > 0; --rows) {
      const std::size_t slot = row_ % table_rows_;
      ModelReading* reading = &new_row();
      if (habit_ == Habit::ring && table_.size() == table_rows_) {
        table_[slot] = reading;
        continue;
      }
      table_.push_back(reading);
      if (table_.size() > table_rows_) table_.pop_front();
    }
  }

  void overwrite() {
    for (ModelReading* reading : table_) {
      reading->is_on_disk = false;
      // The guide's limits: rows that wait for the spool are read both from the replaced file and from the new one.
      if (!copies_ && disk_.type() == "ext4" && reading->was_scanned && !reading->has_arrived)
        reading->may_repeat = true;
    }
    // POSITIONS.md: a crash can repeat unsaved rows if the file also changes before they are read again.
    for (std::size_t n = unsaved_from_; has_crashed_ && n < readings.size(); ++n) readings[n].may_repeat = true;
    const bool is_all_stored = !has_crashed_ && std::ranges::all_of(table_, &ModelReading::has_arrived);
    const ModelReading* waiting = omits_last_ending_ && !table_.empty() ? table_.back() : nullptr;
    advance_table();
    const bool shows_overlap =
        (is_dated() || has_unique_rows) && is_all_stored && std::ranges::any_of(table_, &ModelReading::has_arrived);
    std::string text = heading(), whole = text;
    for (const ModelReading* reading : table_) whole += reading->line;
    for (ModelReading* reading : table_) {
      text += reading->line;
      reading->is_on_disk = true;
      const auto hides = [&](const Beginning& former) { return former.text == text && former.last != reading; };
      if (!reading->is_dated && std::ranges::any_of(beginnings_, hides)) reading->is_hidden = true;
      beginnings_.push_back({text, whole, reading});
    }
    // The guide's limits: a file that keeps its beginning and its length does not show that unread rows have changed.
    if (disk_.has(path()) && whole.size() >= disk_.text(path()).size() &&
        disk_.text(path()).starts_with(heading() + table_.front()->line)) {
      for (ModelReading& reading : readings) reading.was_scanned = reading.was_scanned && reading.is_on_disk;
    }
    may_have_lost_ = may_have_lost_ || (disk_.has(path()) && !shows_overlap);
    if (omits_last_ending_) drop_last_ending(text, waiting);
    trace_ += fmt::format("{} {} {:?}\n", copies_ ? "overwrite" : "replace", path(), text);
    disk_.write(copies_ ? path() : "upload.part", text);
    if (!copies_) disk_.rename("upload.part", path());
  }

  void drop_last_ending(std::string& text, const ModelReading* waiting) {
    text.pop_back();
    for (ModelReading* reading : table_) reading->is_waiting = reading == table_.back();
    may_have_lost_ = may_have_lost_ || (waiting != nullptr && std::ranges::count(table_, waiting) == 0);
    if (table_.size() > 1) return;
    // POSITIONS.md: a shorter file without a new row may be an upload, so the alert waits for a later one.
    for (ModelReading& reading : readings) reading.was_scanned = false;
  }

  LoggerDisk& disk_;
  SimulatedClock& clock_;
  ModelDice& dice_;
  std::string& trace_;
  const std::string prefix_;
  const Habit habit_;
  std::size_t time_format_ = dice_.below(dice_.one_in(2) ? 2 : kTimeFormats.size());
  const std::string daily_name_ = kDailyNames.at(dice_.below(kDailyNames.size()));
  const std::size_t calm_ = 1 + 4 * dice_.below(3);  // one in so many values is random, and the others are 0
  const std::size_t kept_files_ = (habit_ == Habit::daily ? 1 : 2) + dice_.below(4),
                    table_rows_ = dice_.one_in(5) ? 100 : 3 + dice_.below(6);
  const bool is_csv_, has_title_ = dice_.one_in(3);
  bool has_odd_lines_ = dice_.one_in(2), omits_last_ending_ = false, are_copies_included_ = false;
  const bool copies_ = dice_.one_in(2), compresses_ = dice_.one_in(2), renumbers_ = dice_.one_in(2);

  std::vector<std::string> columns_{"Temp", "Level"};
  std::size_t day_ = 0, row_ = 0, lowest_value_ = 0;
  std::deque<LogFile> files_;                // that are appended to, the oldest first
  std::vector<std::string> removed_unseen_;  // the texts of rotated copies
  ModelReading* torn_ = nullptr;
  std::size_t torn_at_ = 0;
  std::deque<ModelReading*> table_;    // the rows of a file that is overwritten
  std::vector<Beginning> beginnings_;  // that holdfast may compare it with
  std::size_t unsaved_from_ = 0;
  bool may_have_lost_ = false, has_crashed_ = false;
};

}  // namespace holdfast

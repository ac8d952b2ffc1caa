// The part of `holdfast carry load` that writes records in parts: those that exceed a bundle or this stick. It runs
// after the bundles, leaves some space for other devices, and gives up its older files if bundles need their space.
#pragma once

#include <map>
#include <string>
#include <tuple>
#include <vector>

#include "appliance/service/carry/stick_loader.h"

namespace holdfast {

class PartLoader {
 public:
  struct Written {
    StickWriter file;
    std::uint64_t content_bytes = 0;
    bool completes = false;  // no part of the record is left to load
  };

  // The arguments outlive it.
  PartLoader(Stick& stick, const AskDevice& ask, const LoadOptions& options, const CarryProgress& progress,
             CarryReport& report)
      : stick_(stick), ask_(ask), options_(options), progress_(progress), report_(report) {}

  // A file of this device that is on the stick and awaits its answer.
  void add_old_file(const StickFile& file) { old_files_.push_back(file); }
  // What make_space() can free.
  std::uint64_t old_bytes() const;
  // Removes old files, the newest first, until the stick has `bytes` for bundles.
  Result<void> make_space(std::uint64_t bytes);

  // `record` is an entry of `skipped` or `large` in a response to `carry bundle`. It may be added twice.
  void add_record(const std::string& target, const Json& record);
  // Writes at most `max_bytes`, and reports the records that need more. What it wrote before a failure is kept.
  Result<void> write(const Json& plan, std::uint64_t max_bytes);
  const std::vector<Written>& written() const { return written_; }

 private:
  struct Record {
    std::string target;
    Json fields;
  };

  Result<void> write_records(const Json& plan);
  Result<bool> write_record(const Json& plan, const Record& record, bool even_if_held);
  Result<void> write_messages(StickWriter& file, ByteView offer, const Record& record);
  std::uint64_t space_left() const;
  void note_unfinished(const Record& record);

  Stick& stick_;
  const AskDevice& ask_;
  const LoadOptions& options_;
  const CarryProgress& progress_;
  CarryReport& report_;
  std::vector<StickFile> old_files_;
  std::map<std::tuple<std::uint64_t, std::uint64_t, std::string>, Record> records_;  // the most urgent first
  std::vector<Written> written_;
  std::uint64_t bytes_left_ = 0, reserved_ = 0;
  std::uint64_t unfinished_ = 0;
  Json first_unfinished_;
};

}  // namespace holdfast

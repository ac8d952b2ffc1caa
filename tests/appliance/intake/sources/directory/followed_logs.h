// Followed files on a real disk, or on a simulated one without inodes or times. State and clock are always simulated.
#pragma once

#include <fmt/format.h>
#include <gtest/gtest.h>

#include <map>

#include "appliance/intake/sources/directory/files/lost_files.h"
#include "appliance/intake/sources/directory/follow/follow_source.h"
#include "forwarder/encoding/compression.h"
#include "spool/record/identity.h"
#include "tests/support/sim/spool_world.h"
#include "tests/support/sim/timed_disk.h"
#include "tests/support/temporary_directory.h"

namespace holdfast {

inline std::string readings(int first, int last) {
  std::string text;
  for (int n = first; n <= last; ++n) text += fmt::format("reading {}\n", n);
  return text;
}

// Unlike those, these are known by their text.
inline std::string dated(int first, int last) {
  std::string text;
  for (int n = first; n <= last; ++n) text += fmt::format("2026-03-01 10:00 {}\n", n);
  return text;
}

// A logger's directory, its source, and in place of the spool a ledger that every commit reaches at once.
class FollowedLogs {
 public:
  explicit FollowedLogs(bool is_real = false) {
    EXPECT_TRUE(init_crypto());
    if (is_real) real_ = std::make_unique<TemporaryDirectory>();
    files = open_logs();
  }

  void start() {
    source.reset();
    const auto open_state = [this]() -> std::unique_ptr<FileSystem> {
      return std::make_unique<FaultyFileSystem>(state, [](auto, auto) { return std::optional<Error>(); });
    };
    source = std::make_unique<FollowSource>(
        options, [this] { return open_logs(); }, open_state, LossNotice(state, options.name),
        LossNotice(state, replaced_files_notice(options.name)), clock);
  }
  void kill() {
    state.fail_next({});
    source.reset();
    state.lose_power(Loss::drop_all);
    state.clear_faults();
  }
  void commit(std::vector<Incoming> batch) {
    for (Incoming& message : batch) {
      const Identity identity = std::get<Identity>(identify(IdentityRule{Strategy::request}, "site", message.envelope));
      const auto [known, is_new] = ledger.emplace(identity.key, message.envelope);
      EXPECT_EQ(known->second.subject, message.envelope.subject) << "a conflict";
      EXPECT_TRUE(is_new || !message.has_new_id) << "a stored row was declared new";
      declared_new += message.has_new_id ? 1 : 0;
      message.verdict.kind = is_new ? VerdictKind::accepted : VerdictKind::duplicate;
      if (!is_new) continue;
      stored.append(as_text(message.envelope.payload)).push_back('\n');
      latest = message.envelope;
    }
    EXPECT_TRUE(source->acknowledge(batch).ok());
  }
  // Lets the time pass at once, then works until nothing comes. Returns the new records, as lines.
  std::string after(Nanoseconds time = std::chrono::seconds(3)) {
    if (!source) start();
    clock.advance(time);
    const std::size_t before = stored.size();
    for (int idle = 0; idle < 2;) {
      const std::vector<Incoming> batch = *source->pull(256, {});
      if (state.power_is_off()) break;
      commit(batch);
      idle = batch.empty() ? idle + 1 : 0;
    }
    return stored.substr(before);
  }
  void pause_for(Nanoseconds time) {
    clock.advance(time);
    source->pause(true);
  }

  void append(const std::string& path, const std::string& text) const {
    const auto file = *files->open(path, OpenMode::create);
    EXPECT_TRUE(text.empty() || file->write_at(*file->size(), as_bytes(text)).ok());
  }
  void write(const std::string& path, const std::string& text) const {
    EXPECT_TRUE((*files->open(path, OpenMode::create))->truncate(0).ok());
    append(path, text);
  }
  void rename(const std::string& from, const std::string& to) const {
    EXPECT_TRUE(files->rename(from, to, Rename::replace).ok());
  }
  void copy(const std::string& from, const std::string& to) const {
    write(to, std::string(as_text(*read_file(*files, from, 1U << 20U))));
  }
  // As gzip does it, with the file's time.
  void compress(const std::string& from, const std::string& to) const {
    const Bytes content = *read_file(*files, from, 1U << 24U);
    write(to, std::string(as_text(to.ends_with(".zst") ? zstd_compress(content, 1) : gzip(content, 1))));
    EXPECT_TRUE(times_of(*files).set_modified(to, times_of(*files).stamp(from)->modified_ns).ok());
    remove(from);
  }
  // Of a file on the real disk.
  std::string full_path(const std::string& path) const { return real_->path() + '/' + path; }
  // Stops and starts, as between two runs of `sync`.
  std::string run_again() {
    start();
    std::string added = after();
    source.reset();
    return added;
  }
  void remove(const std::string& path) const { EXPECT_TRUE(files->remove(path).ok()); }
  void split_csv() {
    options.split_lines = false;
    options.csv.emplace();
  }
  std::string alerts() const {
    std::string text;
    for (const Alert& alert : source->status().alerts) text += fmt::format("{}: {}\n", alert.code, alert.text());
    return text;
  }
  bool has_alert(const std::string& part) const { return alerts().find(part) != std::string::npos; }

  SimulatedFileSystem disk, state;
  SimulatedClock clock;
  Gate gate;
  std::function<std::unique_ptr<FileSystem>()> open_other_disk;  // if set, the source reads that one
  DirectoryOptions options{
      .name = "gauge", .directory = "/srv/gauge", .subject = "files.gauge", .split_lines = true, .follows = true};
  std::map<std::string, Envelope> ledger;
  std::string stored;
  std::size_t declared_new = 0;
  Envelope latest;
  std::unique_ptr<FileSystem> files;
  std::unique_ptr<FollowSource> source;

 private:
  std::unique_ptr<FileSystem> open_logs() {
    if (open_other_disk) return open_other_disk();
    if (real_) return *open_posix_file_system(real_->path());
    return std::make_unique<TimedDisk>(disk,
                                       [this](auto verb, auto path) { return gate ? gate(verb, path) : std::nullopt; });
  }

  std::unique_ptr<TemporaryDirectory> real_;
};

}  // namespace holdfast

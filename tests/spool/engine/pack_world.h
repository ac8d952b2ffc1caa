// A simulated spool for tests of packs. It knows only the public API and the files.
#pragma once

#include <algorithm>
#include <chrono>
#include <numeric>
#include <string>
#include <vector>

#include "tests/support/record_names.h"
#include "tests/support/sim/spool_world.h"

namespace holdfast {

class PackWorld : public SpoolWorld {
 public:
  using Numbers = std::vector<std::uint64_t>;
  static constexpr std::uint64_t kLargeJournal = std::uint64_t{4} << 20;  // a segment holds a full pack

  explicit PackWorld(std::uint64_t seed = 1) : SpoolWorld(seed) { options.pack = true; }

  static Numbers range(std::uint64_t first, std::uint64_t last) {
    Numbers all(last + 1 - first);
    std::iota(all.begin(), all.end(), first);
    return all;
  }
  static RecordFilter everything() {
    RecordFilter all;
    all.everything = true;
    return all;
  }

  // Continues from the disk of a stopped spool, which is much faster than filling another one.
  void copy_from(const PackWorld& stopped) {
    fs.restore(stopped.fs);
    clock.advance(stopped.clock.monotonic() - clock.monotonic());
    key = SecretKey::copy_of(stopped.key.bytes());
    options = stopped.options;
    two_targets = stopped.two_targets;
    noise_bytes = stopped.noise_bytes;
    acknowledged = stopped.acknowledged;
    delivered = stopped.delivered;
    may_be_missing = stopped.may_be_missing;
    records = stopped.records;
  }

  bool start() { return open() && settle_down(); }
  bool restart() { return close() && start(); }
  // Leaves messages 1 to `count` in files only, and the spool open and reconciled.
  void fill(std::uint64_t count) {
    ASSERT_TRUE(open() && put(1, count) && restart()) << last_error;
    records = *spool->list(0, count);
    ASSERT_EQ(records.size(), count);
  }
  void erase_index() {
    for (const std::string& name : fs.files("index.sqlite3")) fs.erase(name);
    may_repeat = true;
  }
  // And the journal, whose reused segments would otherwise be replayed.
  void lose_index() {
    ASSERT_TRUE(close()) << last_error;
    erase_index();
    fs.erase("journal");
    ASSERT_TRUE(start()) << last_error;
  }
  void lose_power(auto loss) {
    forget();
    fs.clear_faults();
    fs.lose_power(loss);
  }
  // As `cp -r` does.
  void break_links() {
    for (const std::string& name : fs.files("records/")) {
      const Bytes content = fs.bytes(name);
      fs.erase(name);
      fs.plant(name, content);
    }
  }
  void fill_disk() { fs.set_capacity(used_bytes(), 1'000'000); }

  void wait(Nanoseconds time) { ASSERT_TRUE(pass(time)) << last_error; }
  // Long enough for a partly delivered pack to be rewritten.
  bool idle_for_a_day() { return remove_names() && pass(std::chrono::hours(25)) && remove_names(); }
  void drain() {
    while (deliver(hub) > 0) ASSERT_TRUE(maintain()) << last_error;
    ASSERT_TRUE(remove_names()) << last_error;
  }
  // Delivers those of `records` for whose message number `chosen` is true.
  bool deliver_if(auto chosen) {
    std::vector<Settlement> settlements;
    for (std::uint64_t number = 1; number <= records.size(); ++number) {
      if (!chosen(number)) continue;
      settlements.push_back({records[number - 1].sequence, Fate::delivered, Reason::none, {}});
      delivered[number].insert(hub);
    }
    return spool->settle(hub, settlements).ok();
  }
  Result<Requeued> requeue_all() {
    return spool->requeue(everything(), [this](const Envelope&) { return NewWay(route); });
  }

  std::vector<DueRecord> due_for(TargetNumber target) const {
    DueCursor cursor;
    auto due = spool->due(target, Drain::fifo, cursor, 100'000, std::size_t{256} << 20);
    return due ? *std::move(due) : std::vector<DueRecord>();
  }
  // The messages that a target would get now, in order. Each is compared with what was sent.
  Numbers queued(TargetNumber target) const {
    Numbers found;
    for (const DueRecord& record : due_for(target)) {
      Arrival sent = message(found.emplace_back(message_number(record.envelope)));
      if (record.envelope.reading.first_sequence < record.sequence)  // a requeue has added it
        sent.envelope.reading.first_sequence = record.envelope.reading.first_sequence;
      EXPECT_TRUE(record.envelope == sent.envelope && record.key == sent.identity.key) << "message " << found.back();
    }
    return found;
  }
  Numbers queued() const { return queued(hub); }
  void expect_losses(std::uint64_t lost) const {
    const auto audit = spool->audit();
    ASSERT_TRUE(audit.ok()) << audit.error().text;
    EXPECT_TRUE(audit->balanced());
    EXPECT_EQ(audit->lost, lost);
    EXPECT_EQ(audit->quarantined, 0U);
  }
  bool has_notice(std::string_view words) const {
    const auto has_words = [&](const std::string& notice) { return notice.find(words) != std::string::npos; };
    return std::ranges::any_of(spool->status().notices, has_words);
  }

  std::string path(std::size_t record) const { return path_of(records.at(record)); }
  std::uint64_t pack_bytes() const {
    std::uint64_t sum = 0;
    for (const std::string& pack : packs()) sum += fs.bytes(pack).size();
    return sum;
  }
  std::uint64_t used_bytes() { return fs.space()->total_bytes - fs.space()->free_bytes; }
  int version(const char* manifest) const { return fs.bytes(manifest).at(4); }

  std::vector<RecordSummary> records;
};

}  // namespace holdfast

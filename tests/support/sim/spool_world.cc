#include "tests/support/sim/spool_world.h"

#include <fmt/format.h>

#include <charconv>
#include <cstdlib>

#include "spool/files/record_files.h"
#include "tests/support/record_names.h"

namespace holdfast {
namespace {

// As its source gives it again; not what got a key of its own.
void note_redelivery(const DueRecord& record, const Arrival& plain, std::map<std::uint64_t, Arrival>& noted) {
  if (record.key != plain.identity.key) return;
  Arrival again = plain;
  again.envelope = record.envelope;
  noted.insert_or_assign(message_number(record.envelope), std::move(again));
}

}  // namespace

SpoolWorld::SpoolWorld(std::uint64_t seed) : fs(seed) {
  EXPECT_TRUE(crypto_ready);
  fs.set_owner("", 0700, true);
  options.site = "truck-07";
  options.journal_bytes = 4 * 16 * 4096;  // the smallest: segments turn over quickly
  options.pack_wait = Nanoseconds(0);     // as with `linger` set in the configuration
  options.pack = std::getenv("HOLDFAST_TEST_UNPACKED") == nullptr;
  options.limits.min_free_bytes = 0;
  options.limits.min_free_inodes_percent = 0;
}

Arrival SpoolWorld::message(std::uint64_t number, const std::string& content) const {
  Arrival arrival;
  arrival.envelope.source = "local";
  arrival.envelope.subject = fmt::format("telemetry.{}.{}", kMarker, number % 7);
  arrival.envelope.headers = {{"Kind", "test"}};
  const std::string text = content.empty() ? fmt::format("{} {:08} {}", number, number, kMarker) : content;
  arrival.envelope.payload.assign(text.begin(), text.end());
  arrival.envelope.payload.resize(400, 'x');
  resize_with_noise(arrival.envelope, 400 + noise_bytes);
  arrival.envelope.origin = {"TELEMETRY", number, static_cast<std::int64_t>(number) * 1000};
  arrival.identity = {fmt::format("seq:truck-07:TELEMETRY:{}:{}", number, number * 1000), Strategy::stream_sequence};
  if (streamless) {
    arrival.envelope.origin = {};
    arrival.identity = {fmt::format("req:truck-07:local:::{}", number), Strategy::request};
  }
  arrival.route = route;
  return arrival;
}

std::uint64_t message_number(const Envelope& envelope) {
  std::uint64_t number = 0;
  const std::string_view text = as_text(envelope.payload);
  std::from_chars(text.data(), text.data() + text.size(), number);
  return number;
}

void resize_with_noise(Envelope& envelope, std::size_t size) {
  Dice dice(message_number(envelope));
  std::size_t at = envelope.payload.size();
  envelope.payload.resize(size);
  for (; at < size; ++at) envelope.payload[at] = static_cast<std::uint8_t>(dice.roll());
}

bool SpoolWorld::open() {
  if (open_and_name()) return true;
  spool.reset();
  return false;
}

bool SpoolWorld::open_and_name() {
  auto opened = Spool::open(*seam, clock, options, key);
  if (!opened) {
    last_error = opened.error().text;
    return false;
  }
  spool = std::move(*opened);
  cursors.clear();
  auto hub_number = spool->target_number("hub");
  if (!hub_number) return remember(hub_number.error());
  hub = *hub_number;
  std::vector<RouteTarget> targets{{hub, true}};
  std::vector<TargetNumber> active{hub};
  if (two_targets) {
    auto shore_number = spool->target_number("shore");
    if (!shore_number) return remember(shore_number.error());
    shore = *shore_number;
    targets.push_back({shore, true});
    active.push_back(shore);
  }
  auto number = spool->route_number(targets);
  if (!number) return remember(number.error());
  route = *number;
  spool->set_active_targets(active);
  return true;
}

bool SpoolWorld::remember(const Error& error) {
  last_error = error.text;
  return false;
}

bool SpoolWorld::close(Nanoseconds within) {
  auto closed = spool->close(clock.monotonic() + within);
  if (!closed) last_error = closed.error().text;
  spool.reset();
  return closed.ok();
}

bool SpoolWorld::put(std::uint64_t first, std::uint64_t count) {
  std::vector<Arrival> arrivals;
  for (std::uint64_t i = 0; i < count; ++i) arrivals.push_back(message(first + i));
  auto verdicts = spool->put_batch(arrivals);
  if (!verdicts) {
    last_error = verdicts.error().text;
    return false;
  }
  EXPECT_EQ(verdicts->size(), arrivals.size());
  for (std::uint64_t i = 0; i < count; ++i) acknowledged.insert(first + i);
  return true;
}

int SpoolWorld::deliver(TargetNumber target, std::size_t limit, Fate fate) {
  auto due = spool->due(target, Drain::fifo, cursors[target], limit, 64u << 20);
  if (!due) {
    last_error = due.error().text;
    return -1;
  }
  std::vector<Settlement> settlements;
  for (const DueRecord& record : *due) {
    const std::uint64_t number = message_number(record.envelope);
    note_redelivery(record, message(number), redeliveries_);
    if (fate != Fate::rejected) delivered[number].insert(target);
    settlements.push_back({record.sequence, fate, fate == Fate::rejected ? Reason::rejected : Reason::none, "no"});
  }
  auto settled = spool->settle(target, settlements);
  if (!settled) {
    last_error = settled.error().text;
    return -1;
  }
  return static_cast<int>(due->size());
}

std::size_t SpoolWorld::due_count(TargetNumber target) {
  DueCursor cursor;
  auto due = spool->due(target, Drain::fifo, cursor, 10'000, 64u << 20);
  EXPECT_TRUE(due.ok());
  return due.ok() ? due->size() : 0;
}

bool SpoolWorld::maintain(int rounds) {
  for (int i = 0; i < rounds; ++i) {
    auto done = spool->maintain();
    if (!done) {
      last_error = done.error().text;
      return false;
    }
  }
  return true;
}

bool SpoolWorld::settle_down(int most) {
  for (int i = 0; i < most; ++i) {
    auto done = spool->maintain();
    if (!done) {
      last_error = done.error().text;
      return false;
    }
    if (*done > Nanoseconds(0)) return true;
  }
  return false;
}

bool SpoolWorld::pass(Nanoseconds time) {
  clock.advance(time);
  return settle_down();
}

bool SpoolWorld::write_settlements() {
  if (!settle_down()) return false;
  const auto synced = spool->sync_settlements();
  return synced ? settle_down() : remember(synced.error());
}

bool SpoolWorld::remove_names() {
  return settle_down() && pass(kSettlementsWritten) && pass(kNamesRemoved);
}

std::vector<std::string> SpoolWorld::names() const {
  std::vector<std::string> paths = fs.files("records/");
  std::erase_if(paths, is_pack_name);
  return paths;
}

std::vector<std::string> SpoolWorld::packs() const {
  std::vector<std::string> paths = fs.files("records/");
  std::erase_if(paths, std::not_fn(is_pack_name));
  return paths;
}

std::string SpoolWorld::path_of(const RecordSummary& record) const {
  const std::string alone = record_path(record.id, record.sequence);
  return fs.there(alone) ? alone : record_directory(record.sequence) + '/' + record.id.hex().substr(0, 16);
}

void SpoolWorld::corrupt_first_commit() {
  std::uint64_t end = 4096 + 128;  // batch 0, and the header of batch 1
  const auto records = spool->list(0, 1000);
  for (const RecordSummary& record : *records) {
    end += record.size;
    fs.flip("journal/0.seg", end - 20);
  }
}

// Whether they wait, or have left: a redelivery of everything that was acknowledged makes no second record (I5).
void SpoolWorld::expect_duplicates(const std::string& when) {
  DueCursor cursor;
  const auto waiting = spool->due(hub, Drain::fifo, cursor, 10'000, 64u << 20);
  ASSERT_TRUE(waiting.ok()) << when << ": " << waiting.error().text;
  for (const DueRecord& record : *waiting)
    note_redelivery(record, message(message_number(record.envelope)), redeliveries_);
  std::vector<std::uint64_t> numbers;
  std::vector<Arrival> arrivals;
  for (const auto& [number, arrival] : redeliveries_) {
    if (!acknowledged.contains(number) || may_be_missing.contains(number)) continue;
    numbers.push_back(number);
    arrivals.push_back(arrival);
  }
  if (arrivals.empty()) return;
  const auto verdicts = spool->put_batch(arrivals);
  if (!verdicts && verdicts.error().kind == ErrorKind::full) return;  // nobody is told anything
  ASSERT_TRUE(verdicts.ok()) << when << ": " << verdicts.error().text;
  for (std::size_t i = 0; i < numbers.size(); ++i) {
    const bool repeated = may_repeat && !delivered[numbers[i]].empty();
    EXPECT_TRUE((*verdicts)[i].kind == VerdictKind::duplicate || repeated)
        << when << ": message " << numbers[i] << " was acknowledged, came again, and was taken for new";
  }
}

void SpoolWorld::expect_promises(const std::string& when) {
  ASSERT_NE(spool, nullptr) << when << ": " << last_error;
  ASSERT_TRUE(settle_down()) << when << ": " << last_error;
  auto audit = spool->audit();
  ASSERT_TRUE(audit.ok()) << when << ": " << audit.error().text;
  EXPECT_TRUE(audit->balanced()) << when << ": taken " << audit->taken << " delivered " << audit->delivered
                                 << " custody " << audit->in_custody << " quarantined " << audit->quarantined
                                 << " lost " << audit->lost << " discarded " << audit->discarded
                                 << " rows without file " << audit->rows_without_file;
  if (may_be_missing.empty()) {
    EXPECT_EQ(audit->lost, 0u) << when;
  }

  expect_duplicates(when);
  std::vector<TargetNumber> targets{hub};
  if (two_targets) targets.push_back(shore);
  for (const TargetNumber target : targets) {
    cursors.erase(target);
    while (true) {
      const int got = deliver(target, 100);
      ASSERT_GE(got, 0) << when << ": " << last_error;
      if (got == 0) break;
      ASSERT_TRUE(maintain()) << when << ": " << last_error;
    }
  }
  ASSERT_TRUE(settle_down()) << when << ": " << last_error;
  std::set<std::uint64_t> set_aside;
  auto quarantined = spool->list_quarantine(0, 10'000);
  ASSERT_TRUE(quarantined.ok()) << when;
  for (const QuarantinedRecord& record : *quarantined) {
    auto shown = spool->show_quarantined(record.id.hex());
    ASSERT_TRUE(shown.ok()) << when << ": " << shown.error().text;
    set_aside.insert(message_number(shown->body.envelope));
  }
  for (const std::uint64_t number : acknowledged) {
    if (set_aside.contains(number)) continue;
    if (may_be_missing.contains(number)) continue;
    for (const TargetNumber target : targets) {
      EXPECT_TRUE(delivered[number].contains(target))
          << when << ": message " << number << " was acknowledged and never reached target "
          << static_cast<std::uint32_t>(target);
    }
  }
  rows_were_lost_ = rows_were_lost_ || may_repeat;
  may_repeat = false;  // now all of it has come again
  expect_duplicates(when);
  auto after = spool->audit();
  ASSERT_TRUE(after.ok()) << when;
  EXPECT_TRUE(after->balanced()) << when;
  EXPECT_EQ(after->in_custody, 0u) << when;
  EXPECT_TRUE(fs.find(kMarker).empty()) << when << ": plaintext on the disk";
  EXPECT_EQ(fs.counts().syncs_after_failure, 0u) << when << ": a failed sync was followed by another";
  expect_nothing_comes_back(after->taken, when);
}

void SpoolWorld::expect_nothing_comes_back(std::uint64_t taken, const std::string& when) {
  ASSERT_TRUE(close()) << when << ": " << last_error;
  ASSERT_TRUE(open()) << when << ": " << last_error;
  ASSERT_TRUE(settle_down()) << when << ": " << last_error;
  EXPECT_EQ(spool->status().in_custody, 0u) << when << ": back after a clean stop";
  auto audit = spool->audit();
  ASSERT_TRUE(audit.ok()) << when;
  EXPECT_EQ(audit->taken, taken) << when << ": taken again after a clean stop";
  // A blank file may be left: of a try that was never acknowledged. It is written over when the message comes again.
  for (const auto& path : fs.files()) {
    EXPECT_FALSE(path.starts_with("records/") && as_text(fs.bytes(path)).starts_with("HFR1")) << when << ": " << path;
    // Of packs, only a torn one may be left, and only if its rows may have been lost.
    if (!is_pack_name(path) && !is_short_record_name(path)) continue;
    EXPECT_TRUE(rows_were_lost_) << when << ": " << path;
  }
}

}  // namespace holdfast

// The parts of delivery by stick that need no process: the scanner, the lists, and the loader's handling of the stick.
#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>

#include "appliance/service/carry/carried_parts.h"
#include "appliance/service/carry/stick_loader.h"
#include "crypto/text.h"
#include "tests/support/sim/simulated_clock.h"
#include "tests/support/sim/simulated_file_system.h"
#include "tests/support/temporary_directory.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;
namespace fs = std::filesystem;
using Numbers = std::vector<int>;

class Scanner : public testing::Test {
 protected:
  // The body is `number`, repeated.
  void add(int number, std::size_t size) {
    ByteWriter(file).raw(seal_message(MessageKind::bundle, device, Bytes(size, static_cast<std::uint8_t>(number))));
    ends.push_back(file.size());
  }
  Numbers scan(ByteView bytes) {
    Numbers found;
    const ReadAt read = [&](std::uint64_t offset, std::span<std::uint8_t> out) {
      ASSERT_LE(offset + out.size(), bytes.size());
      std::ranges::copy(bytes.subspan(offset, out.size()), out.begin());
      bytes_read += out.size();
    };
    result = scan_messages(read, bytes.size(), [&](const MessageHeader& header, ByteView message, std::uint64_t) {
      if (header.device != gateway.device()) return MessageCheck::unchecked;
      const auto body = open_message(MessageKind::bundle, gateway, message);
      if (!std::holds_alternative<Bytes>(body)) return MessageCheck::damaged;
      found.push_back(std::get<Bytes>(body).at(0));
      return MessageCheck::authentic;
    });
    return found;
  }

  const bool crypto_ready = init_crypto();
  const KeyPair device_key = KeyPair::random(), gateway_key = KeyPair::random();
  const Channel device{ChannelSide::device, device_key, gateway_key.public_key()};
  const Channel gateway{ChannelSide::gateway, gateway_key, device_key.public_key()};
  Bytes file;
  std::vector<std::size_t> ends;
  ScanResult result;
  std::uint64_t bytes_read = 0;
};

TEST_F(Scanner, AnyFlippedBit_CostsOnlyItsOwnMessage) {
  for (const int number : {1, 2, 3}) add(number, 300);
  EXPECT_EQ(scan(file), (Numbers{1, 2, 3}));
  EXPECT_TRUE(result.is_whole());
  for (std::size_t bit = ends[0] * 8; bit < ends[1] * 8; ++bit) {
    Bytes damaged = file;
    damaged[bit / 8] ^= 1U << (bit % 8);
    ASSERT_EQ(scan(damaged), (Numbers{1, 3})) << bit;
    EXPECT_FALSE(result.truncated) << bit;
    const std::size_t byte = bit / 8 - ends[0];
    const bool in_device_id = byte >= 6 && byte < 14;
    EXPECT_EQ(result.damaged_bytes, in_device_id ? 0 : ends[1] - ends[0]) << bit;
    EXPECT_EQ(result.unknown_version, byte == 4) << bit;
  }
}

TEST_F(Scanner, FileThatEndsInsideAMessage_IsTruncatedAndNotDamaged) {
  for (const int number : {1, 2}) add(number, 20);
  for (std::size_t size = 0; size < file.size(); ++size) {
    EXPECT_EQ(scan(ByteView(file).first(size)), size < ends[0] ? Numbers{} : Numbers{1}) << size;
    EXPECT_EQ(result.truncated, size != ends[0]) << size;
    EXPECT_EQ(result.damaged_bytes, 0U) << size;
  }
}

TEST_F(Scanner, MessageAfterDamage_IsFoundAcrossTheSearchBuffer) {
  for (std::size_t gap = 65536 - 60; gap < 65536 + 5; ++gap) {
    file.assign(gap, 'H');
    add(7, 10);
    EXPECT_EQ(scan(file), Numbers{7}) << gap;
    EXPECT_EQ(result.damaged_bytes, gap);
  }
}

TEST_F(Scanner, ForeignHeaderWithAWrongSize_HidesNoMessage) {
  for (const int number : {1, 2, 3}) add(number, 30);
  file[6] ^= 1;
  store_le(&file[22], static_cast<std::uint32_t>(file.size()));
  EXPECT_EQ(scan(file), (Numbers{2, 3}));
}

TEST_F(Scanner, OverlappingHeaders_TakeBoundedWork) {
  add(1, 10);
  Bytes header(file.begin(), file.begin() + kMessageHeaderBytes);
  header[6] ^= 1;
  store_le(&header[22], std::uint32_t{1} << 20);
  file.clear();
  while (file.size() < std::size_t{2} << 20) ByteWriter(file).raw(header);
  EXPECT_EQ(scan(file), Numbers{});
  EXPECT_FALSE(result.is_whole());
  EXPECT_LT(bytes_read, 5 * kMaxMessageBytes);
}

class Lists : public testing::Test {
 protected:
  Lists() { restart(); }

  void restart() {
    lists = std::make_unique<CarriedLists>(files, clock, ++run,
                                           std::map<std::string, Nanoseconds>{{"office", 24h}, {"other", 24h}});
  }
  static ShortDigest bundle(std::uint8_t number) { return {number}; }
  static ContentDigest content(Sequence sequence) { return {{static_cast<std::uint8_t>(sequence), 1}}; }
  // Of the sequences 10n to 10n + 2.
  BundleList list_of(std::uint8_t number) const {
    BundleList list{{"office", clock.wall().since_1970.count(), clock.wall().trusted, run, {1}, {2}}, {}};
    for (Sequence sequence = Sequence{number} * 10; list.records.size() < 3; ++sequence)
      list.records.push_back({kNormalPriority, sequence, {{number}}, content(sequence)});
    return list;
  }
  bool carry(std::uint8_t number) {
    const ShortDigest digest = bundle(number);
    return lists->add(digest, list_of(number)).ok() && lists->mark({&digest, 1}).ok();
  }
  bool marked(Sequence sequence, const std::string& target = "office") {
    (void)lists->releases();
    return lists->is_marked(target, sequence, [&] { return content(sequence); });
  }

  SimulatedFileSystem files;
  SimulatedClock clock;
  std::uint32_t run = 0;
  std::unique_ptr<CarriedLists> lists;
};

TEST_F(Lists, DamagedOrIncompleteFile_IsRefused) {
  const Bytes bytes = encode_bundle_list(list_of(1));
  EXPECT_EQ(decode_bundle_list(bytes), list_of(1));
  for (std::size_t at = 0; at < bytes.size(); ++at) {
    Bytes damaged = bytes;
    damaged[at] ^= 0x10;
    EXPECT_FALSE(decode_bundle_list(damaged)) << at;
    EXPECT_FALSE(decode_bundle_list(ByteView(bytes).first(at))) << at;
  }
}

TEST_F(Lists, Mark_AppliesOnlyToTheSameTargetSequenceAndContent) {
  ASSERT_TRUE(carry(1));
  const BundleList unconfirmed = list_of(2);
  ASSERT_TRUE(lists->add(bundle(2), unconfirmed).ok());
  for (int start = 0; start < 2; ++start, restart()) {
    EXPECT_TRUE(marked(10) && marked(12));
    EXPECT_FALSE(marked(13) || marked(20) || marked(10, "other"));
    EXPECT_FALSE(lists->is_marked("office", 10, [] { return content(99); }));
    EXPECT_EQ(lists->read(bundle(2)), unconfirmed);
  }
  const std::uint64_t releases = lists->releases();
  ASSERT_TRUE(lists->unmark(bundle(1)).ok());
  EXPECT_NE(lists->releases(), releases);
  for (int start = 0; start < 2; ++start, restart()) {
    EXPECT_FALSE(marked(10));
    EXPECT_EQ(lists->state_of(bundle(1)), ListState::listed);
  }
}

TEST_F(Lists, Mark_EndsWhateverTheClockDoes) {
  const Nanoseconds loaded = clock.wall().since_1970;
  ASSERT_TRUE(carry(1));
  clock.advance(23h);
  restart();
  EXPECT_TRUE(marked(10));
  clock.advance(1h);
  EXPECT_FALSE(marked(10));
  EXPECT_EQ(lists->read(bundle(1)).value_or(BundleList()).records.size(), 3U) << "a late receipt still applies";

  ASSERT_TRUE(carry(2));
  clock.set_wall(loaded);
  EXPECT_FALSE(marked(20)) << "set back";

  ASSERT_TRUE(carry(3));
  clock.advance(24h);
  clock.set_wall(loaded);
  EXPECT_FALSE(marked(30)) << "standing still";

  clock.set_trusted(false);
  ASSERT_TRUE(carry(4));
  for (std::uint32_t boot = 0; boot < CarriedLists::kMostRunsWithoutClock; ++boot, restart()) EXPECT_TRUE(marked(40));
  EXPECT_FALSE(marked(40)) << "the same time at every boot";
}

TEST_F(Lists, Prune_RemovesGoneListsAndThenUnmarkedAndOldOnes) {
  for (std::uint8_t number = 1; number <= 5; ++number, clock.advance(1s)) ASSERT_TRUE(carry(number));
  ASSERT_TRUE(lists->unmark(bundle(5)).ok());
  lists->prune([](const ListSummary& list) { return list.last == 32; }, 6);
  for (int start = 0; start < 2; ++start, restart()) {
    for (const std::uint8_t number : {1, 2, 3, 4, 5}) {
      const bool kept = number == 2 || number == 4;
      EXPECT_EQ(lists->state_of(bundle(number)), kept ? ListState::carried : ListState::finished) << int{number};
      EXPECT_EQ(marked(Sequence{number} * 10), kept);
    }
    EXPECT_EQ(lists->state_of(bundle(6)), ListState::unknown);
  }
}

TEST_F(Lists, FaultAtAnyStep_LeavesNoMarkWithoutItsList) {
  for (const FaultKind kind : {FaultKind::power_cut, FaultKind::full, FaultKind::io}) {
    for (std::uint64_t step = 1;; ++step) {
      SimulatedFileSystem disk(step);
      lists = std::make_unique<CarriedLists>(disk, clock, 1, std::map<std::string, Nanoseconds>{{"office", 24h}});
      disk.fail_at(step, {kind});
      const ShortDigest digest = bundle(1);
      const Result<void> added = lists->add(digest, list_of(1));
      const bool confirmed = added.ok() && lists->mark({&digest, 1}).ok();
      EXPECT_TRUE(added.ok() || added.error().kind == ErrorKind::unavailable);
      const bool struck = disk.counts().struck > 0;
      disk.clear_faults();
      disk.lose_power(step);
      lists = std::make_unique<CarriedLists>(disk, clock, 2, std::map<std::string, Nanoseconds>{{"office", 24h}});
      EXPECT_TRUE(lists->read(digest) == list_of(1) || (!added.ok() && !marked(10))) << step;
      EXPECT_TRUE(marked(10) || !confirmed) << step;
      lists.reset();
      if (!struck) break;
    }
  }
}

// Files of parts of one record, which has ten units.
class PartLists : public Lists {
 protected:
  static constexpr std::uint64_t kSize = 10 * kPartUnit;
  using Ranges = std::vector<ByteRange>;

  PartLists() { open(files); }

  void open(FileSystem& disk) {
    parts = std::make_unique<CarriedParts>(disk, clock, ++run, std::map<std::string, Nanoseconds>{{"office", 24h}});
  }
  static ByteRange units(std::uint64_t first, std::uint64_t end) { return {first * kPartUnit, end * kPartUnit}; }
  CarriedParts::Plan plan() { return parts->plan(list_of(1).load, 10, {9}, kSize); }
  BundleList part_list(ByteRange written) {
    BundleList list = list_of(1);
    list.records.resize(1);
    list.parts = ListedParts{{9}, kSize, plan().number, {written}};
    return list;
  }
  // As a load does it.
  bool carry_part(std::uint8_t number, ByteRange written) {
    const ShortDigest digest = bundle(number);
    BundleList list = part_list(written);
    const ListedParts ended = list.parts.value_or(ListedParts());
    list.parts = ListedParts{ended.transfer, ended.size, ended.number};
    CarriedLists& all = parts->lists();
    return all.add(digest, list).ok() && all.update(digest, ended).ok() && all.mark({&digest, 1}).ok();
  }
  bool is_carried() {
    return parts->is_carried("office", 10, [] { return content(10); });
  }

  std::unique_ptr<CarriedParts> parts;
};

TEST_F(PartLists, DamagedFileOrRangeBeyondTheRecord_IsRefused) {
  const Bytes bytes = encode_bundle_list(part_list(units(2, 4)));
  EXPECT_EQ(decode_bundle_list(bytes), part_list(units(2, 4)));
  for (std::size_t at = 0; at < bytes.size(); ++at) {
    Bytes damaged = bytes;
    damaged[at] ^= 0x10;
    EXPECT_FALSE(decode_bundle_list(damaged)) << at;
  }
  for (const ByteRange bad : {units(2, 11), units(4, 2), ByteRange{1, kPartUnit}})
    EXPECT_FALSE(decode_bundle_list(encode_bundle_list(part_list(bad))));
}

TEST_F(PartLists, OverdueParts_GoAfterThoseThatWereNeverLoaded_AndRaiseAnAlert) {
  EXPECT_TRUE(plan().is_new_copy);
  ASSERT_TRUE(carry_part(1, units(0, 4)));
  clock.advance(20h);
  ASSERT_TRUE(carry_part(2, units(4, 8)));
  EXPECT_TRUE(parts->stuck().empty());
  clock.advance(20h);
  open(files);
  EXPECT_EQ(plan().to_load, (Ranges{units(8, 10), units(0, 4)}));
  EXPECT_FALSE(plan().is_new_copy || is_carried());
  EXPECT_EQ(parts->state_of(bundle(1)), ListState::listed);
  EXPECT_EQ(parts->stuck().size(), 1U);
  ASSERT_TRUE(parts->note_answer(bundle(2), Ranges{units(0, 8)}, "").ok());
  EXPECT_EQ(plan().to_load, Ranges{units(8, 10)});
  EXPECT_TRUE(parts->stuck().empty());
  ASSERT_TRUE(carry_part(3, units(8, 10)));
  EXPECT_TRUE(is_carried() && plan().is_new_copy);
}

TEST_F(PartLists, Answer_OverrulesEarlierFilesOnly) {
  for (const std::uint8_t number : {0, 1, 2}) ASSERT_TRUE(carry_part(number, units(number, number + 1U)));
  ASSERT_TRUE(parts->note_answer(bundle(1), Ranges{units(1, 2)}, "").ok());
  EXPECT_EQ(plan().to_load, (Ranges{units(3, 10), units(0, 1)}));
  ASSERT_TRUE(parts->note_answer(bundle(0), Ranges{units(0, 2)}, "").ok());
  EXPECT_EQ(plan().to_load, Ranges{units(3, 10)}) << "the first stick was late, not lost";
  ASSERT_TRUE(parts->note_answer(bundle(2), std::nullopt, "site_refused").ok());
  EXPECT_EQ(plan().to_load, (Ranges{units(3, 10), units(2, 3)})) << "a refusal says nothing about the cache";
  ASSERT_TRUE(parts->note_answer(bundle(2), Ranges{units(2, 3)}, "").ok());
  EXPECT_EQ(plan().to_load, (Ranges{units(3, 10), units(0, 2)})) << "the cache was lost";
  EXPECT_EQ(parts->plan(list_of(1).load, 10, {8}, kSize).to_load, Ranges{units(0, 10)}) << "other content";
}

// What a finished step has stored survives. No crash makes the device count on a part that it has not loaded.
TEST_F(PartLists, FaultAtAnyStep_CostsAtMostAResend) {
  for (const FaultKind kind : {FaultKind::power_cut, FaultKind::full, FaultKind::io}) {
    for (std::uint64_t step = 1;; ++step) {
      SimulatedFileSystem disk(step);
      open(disk);
      disk.fail_at(step, {kind});
      const bool loaded = carry_part(1, units(0, 4)) && carry_part(2, units(4, 8));
      const bool answered = loaded && parts->note_answer(bundle(1), Ranges{units(0, 2)}, "").ok();
      const bool struck = disk.counts().struck > 0;
      disk.clear_faults();
      disk.lose_power(step);
      open(disk);
      ByteRanges assumed = gaps_between(plan().to_load, kSize);
      EXPECT_TRUE(!answered || assumed == (Ranges{units(0, 2), units(4, 8)})) << step;
      remove_range(assumed, units(0, 8));
      EXPECT_TRUE(assumed.empty()) << step;
      const auto second = parts->lists().read(bundle(2));
      EXPECT_TRUE(second || !loaded) << "its answer could not settle the record; step " << step;
      EXPECT_TRUE(!second || second->records == part_list(units(4, 8)).records) << step;
      parts.reset();
      if (!struck) break;
    }
  }
}

TEST(ReceiptTally, RecordInSeveralReceipts_CountsOnceInItsFinalState) {
  ReceiptTally tally;
  for (const char* state : {"site_refused", "delivered", "unmatched", "unreachable"}) tally.note("a", 1, state);
  for (const char* state : {"unmatched", "site_refused", "unreachable", "unmatched"}) tally.note("a", 65, state);
  for (const char* state : {"rejected", "unmatched"}) tally.note("a", 2, state);
  for (const char* state : {"unmatched", "unmatched"}) tally.note("b", 1, state);
  const std::map<std::string, std::uint64_t> expected{
      {"delivered", 1}, {"unreachable", 1}, {"rejected", 1}, {"unmatched", 1}};
  EXPECT_EQ(tally.counts(), expected);
}

// A device with ten bundles of one record each.
class Loader : public Scanner {
 protected:
  CarryReport load() {
    EXPECT_TRUE(Stick::prepare(stick.path()).ok());
    const AskDevice ask = [&](const std::string& command, const Json& arguments) -> Result<Json> {
      if (command == "carry confirm") confirmed += arguments["bundles"].list().size();
      if (command != "carry bundle") return Json(Json::Fields{{"targets", Json::List{Json::Fields{{"name", "a"}}}}});
      if (++made == 10) before_last();
      const Bytes message = seal_message(MessageKind::bundle, device, Bytes(5000, 1));
      return Json(Json::Fields{{"data", to_base64(message)}, {"records", 1}, {"done", made == 10}});
    };
    return load_stick(stick.path(), ask, {.target = "", .max_file_bytes = 16000}, [](auto...) {});
  }
  std::vector<StickFile> files() const { return *Stick::open(stick.path())->files(kBundlesSuffix); }

  TemporaryDirectory stick;
  std::function<void()> before_last = [] {};
  std::size_t made = 0, confirmed = 0;
};

TEST_F(Loader, LargeLoad_IsSplitIntoFilesOfWholeBundles) {
  const CarryReport report = load();
  EXPECT_EQ(report.exit_code(), 0);
  EXPECT_TRUE(report.json()["safe_to_remove"].flag());
  EXPECT_EQ(confirmed, 10U);
  EXPECT_EQ(files().size(), 4U);
  for (const StickFile& one : files()) EXPECT_TRUE(one.size <= 16000 && one.size % 5066 == 0) << one.size;
}

TEST_F(Loader, StickThatOverwritesEarlierData_IsNotSafeAndNothingCountsAsCarried) {
  before_last = [&] {
    for (const auto& entry : fs::directory_iterator(stick / kStickDirectory)) {
      if (entry.path().extension() != kBundlesSuffix) continue;
      std::fstream(entry.path(), std::ios::in | std::ios::out).seekp(100) << "later data";
      return;
    }
  };
  const CarryReport report = load();
  const Json fields = report.json();
  EXPECT_EQ(report.exit_code(), 1);
  EXPECT_EQ(fields["findings"].list().at(0)["code"].text(), "stick_unreliable");
  EXPECT_FALSE(fields["safe_to_remove"].flag());
  EXPECT_EQ(confirmed, 0U);
}

TEST_F(Loader, SecondCommandOnTheSameStick_IsRefused) {
  before_last = [&] { EXPECT_TRUE(Stick::open(stick.path()).error().text.starts_with("stick_busy")); };
  EXPECT_EQ(load().exit_code(), 0);
}

}  // namespace
}  // namespace holdfast

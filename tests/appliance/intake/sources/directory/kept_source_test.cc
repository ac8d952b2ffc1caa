// A directory source with `keep_files`, from simulated cards through a real spool.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <map>
#include <set>

#include "appliance/intake/intake.h"
#include "appliance/intake/sources/directory/drop/directory_source.h"
#include "appliance/service/config/config_file.h"
#include "spool/record/identity.h"
#include "tests/support/sim/faulty_file_system.h"
#include "tests/support/sim/spool_world.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;
using testing::IsSubstring;

using Arrived = std::vector<std::string>;
constexpr std::size_t kCardPiece = 1000;

// A disk whose clock ticks with each write.
struct KeptCard {
  struct Times {
    Nanoseconds modified, changed, born{0};
  };

  void write(const std::string& path, const std::string& content) {
    disk.plant(path, as_bytes(content));
    now += tick;
    times[path] = {now, now};
  }

  SimulatedFileSystem disk;
  std::map<std::string, Times> times;
  Nanoseconds now = 1'700'000'000s, tick = 2s + 1ns;
  Nanoseconds zone{0};
  bool is_fat = false;
  std::uint64_t mounts = 0;
};

class MountedCard final : public FaultyFileSystem, public FileTimes {
 public:
  MountedCard(KeptCard& card, const Gate& gate) : FaultyFileSystem(card.disk, gate), card_(card) {}

  Result<PathStamp> stamp(const std::string& path) override {
    const auto info = inspect(path);
    if (!info) return info.error();
    const auto found = card_.times.find(path);
    KeptCard::Times times = found == card_.times.end() ? KeptCard::Times{1ns, 1ns} : found->second;
    if (card_.is_fat) times.modified = times.changed = times.modified - times.modified % 2s + card_.zone;
    PathStamp stamp{info->type, info->size, times.modified.count(), times.changed.count(), card_.mounts};
    stamp.born_ns = times.born.count();
    return stamp;
  }
  Result<void> set_modified(const std::string& /*path*/, std::int64_t /*modified_ns*/) override {
    return Error{ErrorKind::invalid, "a source never sets a time"};
  }
  Result<RootIdentity> root_identity() override {
    return RootIdentity{card_.mounts, reinterpret_cast<std::uintptr_t>(&card_)};
  }

 private:
  KeptCard& card_;
};

// It takes each key once, and joins pieces.
struct KeptDestination {
  void receive(const DueRecord& record) {
    if (!keys.insert(record.key).second) return;
    const std::string content(as_text(record.envelope.payload));
    const std::optional<Piece> piece = is_piece(record.envelope) ? parse_piece(record.envelope) : std::nullopt;
    if (!piece) return arrived.push_back(content);
    if (piece->kind == PieceKind::data) pieces[piece->file.id][piece->number] = content;
    if (piece->kind == PieceKind::cancel) ++cancelled;
    if (piece->kind != PieceKind::end) return;
    std::string& joined = arrived.emplace_back();
    for (const auto& [number, part] : pieces[piece->file.id]) joined += part;
  }

  std::set<std::string> keys;
  std::map<std::string, std::map<std::uint32_t, std::string>> pieces;
  Arrived arrived;
  int cancelled = 0;
};

class KeptDevice {
 public:
  KeptDevice() {
    options.name = "camera";
    options.directory = "/media/card";
    options.subject = "files.camera";
    options.ready = Ready::renamed;
    options.pieces_above = 2 * kCardPiece;
    options.piece_bytes = kCardPiece;
    options.keeps_files = true;
  }

  void stop() {
    intake_.reset();
    source.reset();
    gate_.reset();
  }
  void start() {
    stop();
    if (!world->spool) {
      ASSERT_TRUE(world->open()) << world->last_error;
    }
    options.spool_max_bytes = world->options.limits.max_bytes;
    options.spool_max_records = world->options.limits.max_records;
    router_ = std::make_unique<Router>(std::vector<RouteRule>{{{">"}, world->route}});
    gate_ = std::make_unique<SpoolGate>();
    gate_->open({world->spool.get(), router_.get(),
                 std::make_shared<const IntakeRules>(IntakeRules{world->spool->site(), {Strategy::request}})});
    const auto open = [this]() -> Result<std::unique_ptr<FileSystem>> {
      if (mounted == nullptr) return Error{ErrorKind::not_found, "there is no such directory"};
      const auto watch = [this](std::string_view verb, std::string_view path) { return on_call(verb, path); };
      return std::unique_ptr<FileSystem>(std::make_unique<MountedCard>(*mounted, watch));
    };
    source = std::make_unique<DirectorySource>(options, open, UnstoredClaims(state, options.name), clock,
                                               std::make_unique<PieceSender>(options, transfers(), *gate_, clock),
                                               KeptFiles::open(options, KeptList(state, options.name, limit), clock));
    intake_ = std::make_unique<Intake>(*source, *gate_, dead_letters_, progress_);
  }
  // Each takes a second, and commits at most one batch.
  void rounds(int count, bool delivers = true) {
    if (!source) start();
    for (; count > 0 && source; --count) {
      clock.advance(1s);
      ASSERT_TRUE(intake_->step(clock.monotonic(), 0s).ok() && world->spool->maintain().ok());
      if (delivers) deliver();
    }
  }
  void deliver() {
    DueCursor cursor;
    const auto due = world->spool->due(world->hub, Drain::fifo, cursor, 1000, SIZE_MAX);
    ASSERT_TRUE(due.ok());
    std::vector<Settlement> settlements;
    for (const DueRecord& record : *due) {
      destination.receive(record);
      settlements.push_back({record.sequence, Fate::delivered, Reason::none, ""});
    }
    ASSERT_TRUE(world->spool->settle(world->hub, settlements).ok() && world->spool->sync_settlements().ok());
  }
  // What has arrived since the last call.
  Arrived news(int count = 12) {
    rounds(count);
    return std::exchange(destination.arrived, {});
  }
  // Neither the ledger nor the destination could hide a repeat after this.
  void restart_without_ledger() {
    stop();
    world = std::make_unique<SpoolWorld>();
    destination.keys.clear();
  }
  void mount(KeptCard* one) {
    mounted = one;
    if (one != nullptr) ++one->mounts;
  }
  void commit_pieces(std::uint32_t count) {
    for (int round = 0; round < 30 && (saved().empty() || saved().front().committed < count); ++round) rounds(1);
    ASSERT_EQ(saved().at(0).committed, count);
  }
  SourceStateFile transfers() { return {state, "camera+pieces", kFileTransfersKind}; }
  std::vector<FileTransfer> saved() { return *load_file_transfers(transfers()); }
  std::string alerts() const {
    std::string text = source->status().why;
    for (const Alert& alert : source->status().alerts) text += fmt::format("{}: {}\n", alert.code, alert.text());
    return text;
  }
  CatchUp::State catch_up() {
    source->begin_catch_up();
    rounds(1);
    return source->catch_up().state;
  }

  std::unique_ptr<SpoolWorld> world = std::make_unique<SpoolWorld>();
  KeptCard card, other;
  KeptCard* mounted = &card;
  SimulatedFileSystem state;
  SimulatedClock clock;
  DirectoryOptions options;
  std::size_t limit = kMostKeptVersions;
  KeptDestination destination;
  std::size_t reads = 0;
  Nanoseconds read_time{0};
  std::string unreadable;

 private:
  std::optional<Error> on_call(std::string_view verb, std::string_view path) {
    const bool only_looks =
        verb == "open" || verb == "read" || verb == "size" || verb == "inspect" || verb == "list" || verb == "space";
    EXPECT_TRUE(only_looks || !options.keeps_files) << verb << ' ' << path;
    if (verb == "open" && path == unreadable) return Error{ErrorKind::invalid, "Permission denied"};
    if (verb != "read") return std::nullopt;
    ++reads;
    clock.advance(read_time);
    return std::nullopt;
  }

  DeadLetters dead_letters_{nullptr, ""};
  Progress progress_;
  std::unique_ptr<Router> router_;
  std::unique_ptr<SpoolGate> gate_;

 public:
  std::unique_ptr<DirectorySource> source;

 private:
  std::unique_ptr<Intake> intake_;
};

std::string film_of(char letter, std::size_t pieces = 5) {
  std::string film;
  for (std::size_t line = 0; film.size() <= pieces * kCardPiece; ++line) film += fmt::format("{}{}\n", letter, line);
  return film;
}

class KeptSource : public testing::Test, public KeptDevice {
 protected:
  const std::string film = film_of('a');
};

TEST_F(KeptSource, Files_AreSentOnce_AndNotReadAgainAfterARestart) {
  card.write("DCIM/1.jpg", "one");
  card.write("empty", "");
  card.write("DCIM/film.mp4", film);
  card.disk.set_read_only(true);
  EXPECT_EQ(news(20), (Arrived{"one", "", film}));
  EXPECT_EQ(source->status().counters.at("files_remembered"), 3U);
  EXPECT_EQ(source->status().pending, 0U);
  restart_without_ledger();
  mount(&card);
  reads = 0;
  EXPECT_EQ(news(), Arrived{});
  EXPECT_EQ(reads, 0U);
  EXPECT_EQ(catch_up(), CatchUp::State::done);
  EXPECT_EQ(card.disk.files().size(), 3U);
  EXPECT_TRUE(saved().empty());
  EXPECT_EQ(alerts(), "");
}

TEST_F(KeptSource, Change_IsSentAgain_AlsoWithTheSameSizeOrTimeOrBackToAnEarlierContent) {
  for (const char* content : {"good", "fail", "good", "longer"}) {
    card.write("status", content);
    EXPECT_EQ(news(), Arrived{content});
  }
  const Nanoseconds modified = card.times["status"].modified;
  card.write("status", "LONGER");
  card.times["status"].modified = modified;
  EXPECT_EQ(news(), Arrived{"LONGER"});
  card.write("status", "LONGER");
  EXPECT_EQ(news(), Arrived{}) << "only its times have changed";
}

TEST_F(KeptSource, ChangeInTheMiddleOfALargeFile_IsSentAgain) {
  card.write("film", film);
  EXPECT_EQ(news(20), Arrived{film});
  std::string edited = film;
  edited[4500] = '!';
  card.write("film", edited);
  EXPECT_EQ(news(20), Arrived{edited});
}

TEST_F(KeptSource, ChangedFile_WaitsUntilItIsQuiet_AndACatchUpWaitsForIt) {
  options.ready = Ready::quiet;
  options.include = {"*.txt"};
  card.write("a.txt", "one");
  card.write("a.bin", "skipped");
  EXPECT_EQ(news(25), Arrived{});
  EXPECT_EQ(news(), Arrived{"one"});
  card.write("a.txt", "t");
  EXPECT_EQ(news(20), Arrived{});
  card.write("a.txt", "two");
  EXPECT_EQ(catch_up(), CatchUp::State::not_ready);
  EXPECT_EQ(news(25), Arrived{});
  EXPECT_EQ(news(), Arrived{"two"});
  EXPECT_EQ(source->catch_up().state, CatchUp::State::done);
}

TEST_F(KeptSource, Marker_Stays_AndVouchesOnlyForOlderContent) {
  options.ready = Ready::marker;
  card.write("a", "one");
  EXPECT_EQ(news(40), Arrived{});
  card.write("a.done", "");
  EXPECT_EQ(news(), Arrived{"one"});
  card.write("a", "t");
  EXPECT_EQ(news(), Arrived{});
  card.write("a", "two");
  card.write("a.done", "");
  EXPECT_EQ(news(), Arrived{"two"});
  card.write("a", "three");
  EXPECT_EQ(news(40), Arrived{"three"});
  card.disk.erase("a.done");
  rounds(5);
  EXPECT_EQ(source->status().pending, 0U);
}

TEST_F(KeptSource, ChangeWithinOneTickOfFat_IsNotMissed) {
  card.is_fat = true;
  card.tick = 0s;
  card.write("a", "half");
  rounds(2);
  card.write("a", "full");
  EXPECT_EQ(news(), Arrived{"full"});
}

TEST_F(KeptSource, RemountInAnotherZone_RepeatsNothing_AndComparesOnlyOnce) {
  card.is_fat = true;
  card.write("film", film);
  for (int n = 0; n < 20; ++n) card.write(std::to_string(n), "photo");
  EXPECT_EQ(news(30).size(), 21U);
  for (const Nanoseconds zone : {Nanoseconds(1h), Nanoseconds(-9h - 30min)}) {
    restart_without_ledger();
    card.zone = zone;
    EXPECT_EQ(news(), Arrived{});
    restart_without_ledger();
    reads = 0;
    EXPECT_EQ(news(1), Arrived{});
    EXPECT_LE(reads, 4U);
    EXPECT_EQ(source->status().pending, 0U);
  }
}

TEST_F(KeptSource, SlowComparisonOfLargeFiles_LetsANewFilePass) {
  card.is_fat = true;
  card.write("film1", film_of('a', 20));
  card.write("film2", film_of('b', 20));
  EXPECT_EQ(news(70).size(), 2U);
  card.zone = 1h;
  card.write("photo", "new");
  read_time = 400ms;
  restart_without_ledger();
  EXPECT_EQ(news(6), Arrived{"new"});
  EXPECT_EQ(source->status().pending, 2U);
  EXPECT_EQ(news(40), Arrived{});
  EXPECT_EQ(source->status().pending, 0U);
}

TEST_F(KeptSource, CardThatIsAway_RepeatsNothing) {
  card.write("a", "one");
  EXPECT_EQ(news(), Arrived{"one"});
  for (KeptCard* meanwhile : {&other, static_cast<KeptCard*>(nullptr)}) {
    restart_without_ledger();
    mount(meanwhile);
    rounds(3);
    clock.advance(std::chrono::days(100));
    rounds(3);
    mount(&card);
    EXPECT_EQ(news(), Arrived{});
    EXPECT_EQ(alerts(), "");
  }
}

TEST_F(KeptSource, TwoCardsWithTheSameNames_AreEachSentOnce) {
  card.is_fat = other.is_fat = true;
  other.now += 100s;
  card.write("IMG_1", "aaa");
  other.write("IMG_1", "bbb");
  EXPECT_EQ(news(), Arrived{"aaa"});
  mount(&other);
  EXPECT_EQ(news(), Arrived{"bbb"});
  card.zone = 2h;
  for (KeptCard* one : {&card, &other}) {
    restart_without_ledger();
    mount(one);
    EXPECT_EQ(news(), Arrived{});
  }
}

TEST_F(KeptSource, CardsOfALoggerWithoutAClock_AreToldApartByTheirContent) {
  card.is_fat = other.is_fat = true;
  card.tick = other.tick = 0s;
  for (int n = 10; n < 30; ++n) card.write(std::to_string(n), fmt::format("a{}", n));
  for (int n = 10; n < 40; ++n) other.write(std::to_string(n), fmt::format("b{}", n));
  EXPECT_EQ(news().size(), 20U);
  mount(&other);
  EXPECT_EQ(news().size(), 30U);
  restart_without_ledger();
  card.write("35", "a35");
  mount(&card);
  EXPECT_EQ(news(), Arrived{"a35"});
}

TEST_F(KeptSource, LargeFile_ContinuesWithItsKeys_WhenItsCardReturnsInAnotherZone) {
  card.is_fat = true;
  card.write("DCIM/film", film);
  commit_pieces(2);
  mount(&other);
  EXPECT_EQ(news(), Arrived{});
  EXPECT_PRED_FORMAT2(IsSubstring, "DCIM/film is partly sent, and /media/card is empty", alerts());
  start();
  rounds(3);
  EXPECT_EQ(catch_up(), CatchUp::State::blocked);
  card.zone = 1h;
  mount(&card);
  EXPECT_EQ(news(20), Arrived{film});
  EXPECT_EQ(destination.keys.size(), 7U);
  EXPECT_EQ(alerts(), "");
  mount(&other);
  EXPECT_EQ(catch_up(), CatchUp::State::done);
}

TEST_F(KeptSource, LargeFileWhoseCardIsExchangedAfterItsLastPiece_IsNotRepeated) {
  card.write("DCIM/film", film);
  other.write("DCIM/photo", "one");
  commit_pieces(6);
  for (int round = 0; round < 10 && saved().at(0).phase != TransferPhase::ended; ++round) rounds(1, false);
  mount(&other);
  rounds(5, false);
  EXPECT_EQ(news(), (Arrived{film, "one"}));
  restart_without_ledger();
  mount(&card);
  EXPECT_EQ(news(20), Arrived{});
  EXPECT_TRUE(saved().empty());
}

TEST_F(KeptSource, LargeFileThatIsDeletedOrChanged_IsCancelled_WithoutALossAlert) {
  card.write("DCIM/film", film);
  commit_pieces(2);
  card.disk.erase("DCIM/film");
  EXPECT_EQ(news(), Arrived{});
  EXPECT_TRUE(saved().empty());
  card.write("DCIM/film", film);
  commit_pieces(2);
  card.write("DCIM/film", film_of('b'));
  EXPECT_EQ(news(25), Arrived{film_of('b')});
  EXPECT_EQ(destination.cancelled, 2);
  EXPECT_EQ(alerts(), "");
}

TEST_F(KeptSource, SplitFile_IsSentOnce_AndThenOnlyItsNewRows) {
  options.csv.emplace();
  options.pieces_above = 0;
  card.write("a.csv", "name,level\nx,1\ny,2\n");
  EXPECT_EQ(news().size(), 2U);
  restart_without_ledger();
  EXPECT_EQ(news(), Arrived{});
  card.write("a.csv", "name,level\nx,1\ny,2\nz,3\n");
  EXPECT_EQ(news().size(), 1U);
}

TEST_F(KeptSource, UnreadableFile_AsksOnlyForReadAccess_AndOthersPass) {
  card.write("a", "one");
  card.write("b", "two");
  unreadable = "a";
  EXPECT_EQ(news(), Arrived{"two"});
  EXPECT_PRED_FORMAT2(IsSubstring, "the service's user read it; ", alerts());
  unreadable.clear();
  EXPECT_EQ(news(40), Arrived{"one"});
}

TEST_F(KeptSource, KeyTurnedOn_SendsTheClaimsThatAreLeftUnderTheirKeys_AndDeletesNone) {
  options.keeps_files = false;
  options.ready = Ready::quiet;
  card.write("photo", "one");
  card.write("film", film);
  rounds(29);
  commit_pieces(2);
  stop();
  const std::vector<std::string> left = card.disk.files();
  options.keeps_files = true;
  EXPECT_EQ(news(20), (Arrived{"one", film}));
  EXPECT_EQ(destination.keys.size(), 8U);
  EXPECT_PRED_FORMAT2(IsSubstring, "stay in /media/card/.holdfast", source->status().last_find);
  restart_without_ledger();
  clock.advance(1h);
  EXPECT_EQ(news(), Arrived{});
  EXPECT_EQ(card.disk.files(), left);
  EXPECT_EQ(alerts(), "");
}

TEST_F(KeptSource, KeyTurnedOff_LeavesTheSentFiles_AndTakesNewOnes) {
  card.write("old", "one");
  card.write("status", "good");
  EXPECT_EQ(news().size(), 2U);
  restart_without_ledger();
  options.keeps_files = false;
  card.times["old"].changed += 1s;  // write access was granted
  card.write("new", "two");
  card.write("status", "good");
  EXPECT_EQ(news(), (Arrived{"two", "good"}));
  EXPECT_EQ(card.disk.files(), (std::vector<std::string>{".holdfast/lock", "old"}));
}

TEST_F(KeptSource, FullList_HoldsNewFilesWithAnAlert_UntilOldOnesAreGone) {
  limit = 20;
  for (int n = 10; n < 31; ++n) card.write(std::to_string(n), std::to_string(n));
  EXPECT_EQ(news().size(), 20U);
  EXPECT_PRED_FORMAT2(IsSubstring, "source_file_blocked: the list of sent files has reached its limit of 20", alerts());
  EXPECT_EQ(catch_up(), CatchUp::State::blocked);
  card.disk.erase("15");
  clock.advance(10min);
  EXPECT_EQ(news(), Arrived{"30"});
  EXPECT_EQ(alerts(), "");
  EXPECT_PRED_FORMAT2(IsSubstring, "has forgotten the oldest 1 ", source->status().last_find);
  restart_without_ledger();
  EXPECT_EQ(news(), Arrived{});
}

TEST_F(KeptSource, ListThatCannotBeSavedOrRead_HoldsNewFiles) {
  card.write("a", "one");
  rounds(3);
  state.set_read_only(true);
  card.write("b", "two");
  EXPECT_EQ(news(), (Arrived{"one", "two"}));
  card.write("c", "three");
  EXPECT_EQ(news(), Arrived{});
  EXPECT_PRED_FORMAT2(IsSubstring, "cannot save the list of sent files", alerts());
  state.set_read_only(false);
  EXPECT_EQ(news(), Arrived{"three"});
  restart_without_ledger();
  state.set_out_of_reach("files-camera.state");
  EXPECT_EQ(news(), Arrived{});
  EXPECT_PRED_FORMAT2(IsSubstring, "cannot read the list of sent files", alerts());
  state.set_out_of_reach("files-camera.state", false);
  EXPECT_EQ(news(), Arrived{});
  EXPECT_EQ(alerts(), "");
}

TEST_F(KeptSource, DamagedBlock_RepeatsOnlyItsFiles_UnderTheSameKeys) {
  for (const char* name : {"a", "b", "c"}) {
    card.write(name, name);
    rounds(5);
  }
  const std::set<std::string> keys = destination.keys;
  restart_without_ledger();
  destination.arrived.clear();
  state.flip("files-camera.state", 4096 + 20);
  EXPECT_EQ(news(), Arrived{"b"});
  EXPECT_TRUE(keys.contains(*destination.keys.begin()));
  EXPECT_PRED_FORMAT2(IsSubstring, "files-camera.state is damaged", source->status().last_find);
}

TEST_F(KeptSource, IdleSource_WritesNothing_AndANewFileCostsAboutTwoBlocks) {
  for (int n = 0; n < 300; ++n) card.write(fmt::format("old/{}", n), "old");
  rounds(10);
  const std::uint64_t steps = state.steps();
  rounds(30);
  EXPECT_EQ(state.steps(), steps);
  const std::uint64_t written = state.counts().bytes_written;
  for (int n = 0; n < 150; ++n) {
    card.write("snapshot", std::to_string(n));
    clock.advance(5s);
    rounds(1);
  }
  EXPECT_EQ(news().size(), 450U);
  EXPECT_LE(state.counts().bytes_written - written, 150U * 2 * 4096);
  EXPECT_LE(state.bytes("files-camera.state").size(), 320U << 10);
  EXPECT_EQ(source->status().counters.at("files_remembered"), 300 + kMostVersionsOfPath);
}

TEST(KeptListFormat, Block_IsAsSpecified) {
  ASSERT_TRUE(init_crypto());
  SimulatedFileSystem state;
  KeptList list(state, "camera");
  list.remember("DCIM/1.jpg", {1, 2, 3, 4, 5, {6}});
  ASSERT_TRUE(list.save().ok());
  const Bytes block = state.bytes("files-camera.state");
  ASSERT_EQ(block.size(), 4096U);
  EXPECT_EQ(to_hex(ByteView(block).first(68)),
            "484656311d7105d6380000005dca5bb5b412e07801000000020000000300000000000000"
            "0400000000000000050000000000000006000000000000000000000000000000");
  EXPECT_TRUE(all_zero(ByteView(block).subspan(68)));
}

// --- Crashes

// Stops at each step of the state directory and at each sync of the spool, while files appear and change.
void crash_kept_source(const std::function<void(SimulatedFileSystem&, std::uint64_t step)>& end_run) {
  const std::string film = film_of('a', 2);
  const std::vector<std::pair<std::string, std::string>> writes{
      {"status", "good"}, {"film", film}, {"status", "fail"}, {"photo", "new"}};
  for (std::uint64_t step = 1; !testing::Test::HasFailure(); ++step) {
    SCOPED_TRACE(step);
    KeptDevice device;
    device.start();
    const std::array disks{&device.state, &device.world->fs};
    std::uint64_t steps = 0;
    std::vector<std::unique_ptr<SimulatedFileSystem>> stopped;
    KeptDestination received;
    for (SimulatedFileSystem* disk : disks) {
      disk->observe([&, disk](std::uint64_t, std::string_view verb, std::string_view) {
        if ((disk != &device.state && verb.find("sync") == std::string_view::npos) || ++steps != step) return;
        for (const SimulatedFileSystem* each : disks) stopped.push_back(each->copy());
        received = device.destination;
      });
    }
    Arrived expected;
    for (const auto& [path, content] : writes) {
      if (!stopped.empty()) break;
      device.card.write(path, content);
      expected.push_back(content);
      device.rounds(content == film ? 14 : 4);
    }
    for (SimulatedFileSystem* disk : disks) disk->observe({});
    device.stop();
    device.world->forget();
    if (stopped.empty()) {
      EXPECT_GT(step, 40U);
      return;
    }
    device.destination = received;
    for (std::size_t index = 0; index < disks.size(); ++index) {
      disks.at(index)->restore(*stopped[index]);
      disks.at(index)->observe({});
      end_run(*disks.at(index), step);
    }
    EXPECT_EQ(device.news(16), expected) << "each version must arrive under one key";
    // What that run has relied on is durable too.
    device.restart_without_ledger();
    device.state.lose_power(Loss::drop_all);
    EXPECT_EQ(device.news(5), Arrived{});
    EXPECT_EQ(device.alerts(), "");
  }
}

TEST(KeptCrash, PowerLossAtEveryStep_SendsEachVersionUnderOneKey) {
  crash_kept_source([](SimulatedFileSystem& disk, std::uint64_t) { disk.lose_power(Loss::drop_all); });
}

TEST(KeptCrash, RandomLossAtEveryStep_SendsEachVersionUnderOneKey) {
  crash_kept_source([](SimulatedFileSystem& disk, std::uint64_t step) { disk.lose_power(step); });
}

TEST(KeptCrash, KillAtEveryStep_SendsEachVersionUnderOneKey) {
  crash_kept_source([](SimulatedFileSystem& disk, std::uint64_t) { disk.restart_without_power_loss(); });
}

TEST(KeptCrash, FailedStepOfTheList_LosesNoVersion) {
  for (std::uint64_t step = 1; step < 12; ++step) {
    SCOPED_TRACE(step);
    KeptDevice device;
    device.start();
    device.state.fail_at(device.state.steps() + step, {FaultKind::io});
    for (const char* name : {"a", "b", "c", "d"}) {
      device.card.write(name, name);
      EXPECT_EQ(device.news(), Arrived{name});
    }
    device.restart_without_ledger();
    device.state.lose_power(Loss::drop_all);
    EXPECT_EQ(device.news(), Arrived{});
  }
}

TEST(KeptCrash, UnsavedList_KeepsTheTransferOfALargeFile) {
  KeptDevice device;
  device.state.plant_directory("files-camera.state.new");  // only the list cannot be written
  device.card.write("film", film_of('a'));
  EXPECT_EQ(device.news(25), Arrived{film_of('a')});
  device.stop();
  device.state.erase("files-camera.state.new");
  EXPECT_EQ(device.news(25), Arrived{});
  EXPECT_TRUE(device.saved().empty());
}

TEST(KeptConfig, Key_IsRefusedWithFollow) {
  const auto errors_of = [](const std::string& keys) {
    const LoadedConfig loaded = parse_config(
        "[appliance]\nsite = 'truck-07'\n[spool]\ncredential = 'spool.key'\n[[target]]\nname = 'out'\ntype = 'file'\n"
        "directory = '/srv/out'\n[[source]]\nname = 'camera'\ntype = 'directory'\ndirectory = '/srv/drop'\n" +
        keys);
    return loaded.errors.empty() ? "" : loaded.errors.front().key + ' ' + loaded.errors.front().text;
  };
  EXPECT_EQ(errors_of("keep_files = true\nsplit = 'csv'"), "");
  EXPECT_EQ(errors_of("keep_files = false\nsplit = 'csv'\nfollow = true"), "");
  EXPECT_PRED_FORMAT2(IsSubstring, "source.keep_files cannot be used with `follow`",
                      errors_of("keep_files = true\nsplit = 'csv'\nfollow = true"));
}

TEST(KeptRotation, NewFileThatBeginsLikeTheRenamedOne_IsSentWhole_UnlikeOneThatWasCopied) {
  for (const bool is_renamed : {true, false}) {
    KeptDevice device;
    device.options.split_lines = true;
    const auto write = [&](const std::string& path, const std::string& content, bool is_first_file) {
      device.card.write(path, content);
      device.card.times[path].born = is_first_file ? 1s : device.card.now;
    };
    write("a.log", "1,0\n", true);
    EXPECT_EQ(device.news(), Arrived{"1,0"});
    device.stop();
    write("a.log.1", "1,0\n", is_renamed);
    write("a.log", "1,0\n2,0\n", false);
    EXPECT_EQ(device.news(), (is_renamed ? Arrived{"1,0", "2,0"} : Arrived{"2,0"}));
    device.stop();
    write("a.log", "1,0\n2,0\n3,0\n", false);
    EXPECT_EQ(device.news(), Arrived{"3,0"});
  }
}

}  // namespace
}  // namespace holdfast

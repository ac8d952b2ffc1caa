// Large files as small pieces, from a simulated directory through a real spool, and the key `pieces_above`.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <map>
#include <random>
#include <set>

#include "appliance/gateway/balance/report_balance.h"
#include "appliance/intake/intake.h"
#include "appliance/intake/sources/directory/drop/directory_source.h"
#include "appliance/intake/sources/directory/drop/join_answers.h"
#include "appliance/service/config/config_file.h"
#include "appliance/service/status/device_report.h"
#include "forwarder/encoding/file_piece.h"
#include "forwarder/partial_report.h"
#include "forwarder/settings/quantity.h"
#include "tests/support/sim/spool_world.h"
#include "tests/support/sim/timed_disk.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;
using testing::IsSubstring;

using Contents = std::vector<std::string>;
using FileSizes = std::vector<std::uint64_t>;
constexpr std::size_t kTestPiece = 1000;
constexpr const char* kVideo = "dives/a.mp4";

std::string noise(std::size_t bytes, std::uint64_t seed = 1) {
  std::mt19937_64 random(seed);
  std::string text(bytes, '\0');
  for (char& byte : text) byte = static_cast<char>(random());
  return text;
}

// What a target that joins pieces has received.
struct JoiningDestination {
  struct File {
    PiecedFile file;
    std::map<std::uint32_t, std::string> pieces;
    std::set<std::string> keys;
    std::optional<PieceDigest> end;
    bool is_cancelled = false;
  };

  void receive(const DueRecord& record) {
    const std::string content(as_text(record.envelope.payload));
    if (!is_piece(record.envelope)) sizes.push_back(content.size());
    if (!is_piece(record.envelope)) return whole.push_back(content);
    const Piece piece = parse_piece(record.envelope).value_or(Piece());
    File& known = files.try_emplace(piece.file.id, File{piece.file, {}, {}, {}}).first->second;
    EXPECT_TRUE(!piece.file.id.empty() && known.file == piece.file);
    known.keys.insert(record.key);
    if (piece.kind == PieceKind::end && known.end) return;
    if (piece.kind == PieceKind::end) known.end = piece.digest;
    if (piece.kind == PieceKind::end) last_began = find_header(record.envelope, kFileBeganHeader).value_or("");
    if (piece.kind == PieceKind::end) sizes.push_back(piece.file.size);
    if (piece.kind == PieceKind::cancel) known.is_cancelled = true;
    EXPECT_FALSE(known.end && known.is_cancelled) << "the cancellation could overtake the end";
    if (piece.kind != PieceKind::data) return;
    received_pieces.push_back(piece.number);
    EXPECT_TRUE(known.pieces.try_emplace(piece.number, content).first->second == content) << "two contents";
  }
  // The answer to a record, as far as it can be told before receive().
  Outcome answer(const DueRecord& record) {
    const std::optional<Piece> piece = parse_piece(record.envelope);
    if (!piece || piece->kind != PieceKind::end || has_spool) return accepted();
    if (refuses_joins) return retry("join_refused");
    PieceNumbers missing;
    const auto known = files.find(piece->file.id);
    for (std::uint32_t number = 1; number <= piece->file.count(); ++number) {
      if (known == files.end() || !known->second.pieces.contains(number)) missing.insert(number);
    }
    if (missing.empty()) return accepted();
    if (names_one_piece) missing = {*missing.begin()};
    return with_detail(retry("pieces_missing"), missing_pieces_detail("a", missing, piece->file.count()));
  }
  void lose(const PieceNumbers& numbers) {
    for (auto& [id, file] : files) std::erase_if(file.pieces, [&](auto& one) { return numbers.contains(one.first); });
    received_pieces.clear();
  }
  // Of the files that have ended. Each must match its digest.
  Contents joined() const {
    Contents contents;
    for (const auto& [id, file] : files) {
      if (!file.end) continue;
      std::string& content = contents.emplace_back();
      PieceDigest digest{};
      for (const auto& [number, piece] : file.pieces) {
        content += piece;
        digest = chain_digest(digest, sha256(as_bytes(piece)));
      }
      EXPECT_TRUE(digest == file.end && content.size() == file.file.size) << id << " cannot be joined";
    }
    std::ranges::sort(contents);
    return contents;
  }
  std::size_t cancelled() const {
    return static_cast<std::size_t>(std::ranges::count_if(files, [](auto& one) { return one.second.is_cancelled; }));
  }
  std::size_t keys() const {
    std::size_t count = 0;
    for (const auto& [id, file] : files) count += file.keys.size();
    return count;
  }

  std::map<std::string, File> files;  // by id
  Contents whole;
  FileSizes sizes;         // of all files, in the order in which they got their names
  std::string last_began;  // the header of the last file that has ended
  std::vector<std::uint32_t> received_pieces;
  bool has_spool = false, refuses_joins = false, names_one_piece = false;
};

class PieceDevice {
 public:
  explicit PieceDevice(std::uint64_t seed = 1) : world(seed), disk(seed), state(seed) {
    options.name = "camera";
    options.directory = "/srv/drop";
    options.subject = "files.camera";
    options.ready = Ready::renamed;
    options.pieces_above = 2 * kTestPiece;
    options.piece_bytes = kTestPiece;
  }

  void stop() {
    intake_.reset();
    source.reset();
    gate_.reset();
  }
  void start() {
    stop();
    if (!world.spool && !world.open()) return;
    options.spool_max_bytes = world.options.limits.max_bytes;
    options.spool_max_records = world.options.limits.max_records;
    options.spool_evicts = !world.options.evict.empty();
    router_ = std::make_unique<Router>(std::vector<RouteRule>{{{">"}, world.route}});
    gate_ = std::make_unique<SpoolGate>();
    gate_->open({world.spool.get(), router_.get(),
                 std::make_shared<const IntakeRules>(IntakeRules{world.spool->site(), {Strategy::request}}),
                 [this] { return knows_time ? std::optional<Nanoseconds>(now()) : std::nullopt; }, keeps_order});
    const auto open = [this]() -> Result<std::unique_ptr<FileSystem>> {
      return std::unique_ptr<FileSystem>(std::make_unique<TimedDisk>(*mounted, faults));
    };
    source = std::make_unique<DirectorySource>(options, open, UnstoredClaims(state, options.name), clock,
                                               std::make_unique<PieceSender>(options, transfers(), *gate_, clock));
    intake_ = std::make_unique<Intake>(*source, *gate_, dead_letters_, progress_);
  }
  // Each takes a second, and commits at most one batch.
  void rounds(int count) {
    if (!source) start();
    for (; count > 0 && source; --count) {
      clock.advance(1s);
      if (!intake_->step(clock.monotonic(), 0s) || !world.spool->maintain()) return;
    }
  }
  void deliver(std::size_t records = 1000) {
    DueCursor cursor;
    const auto due = world.spool->due(world.hub, Drain::fifo, cursor, records, SIZE_MAX);
    if (!due) return;
    std::vector<Settlement> settlements;
    for (const DueRecord& record : *due) {
      const Outcome outcome = destination.answer(record);
      if (is_accepted(outcome)) destination.receive(record);
      const bool is_taken_over =
          ends_large_file(record) && note_join_answer(transfers(), *world.spool, record.id(), outcome);
      if (is_accepted(outcome) || is_taken_over) {
        settlements.push_back({record.sequence, is_taken_over ? Fate::duplicate : Fate::delivered, Reason::none, ""});
      } else if (keeps_order) {
        break;
      }
    }
    if (world.spool->settle(world.hub, settlements) && world.spool->sync_settlements()) (void)world.spool->maintain();
  }
  void finish(int count = 30) {
    for (; count > 0; --count) {
      rounds(1);
      ASSERT_TRUE(source) << world.last_error;
      deliver();
    }
  }
  // Of data pieces that the source has committed.
  void commit_pieces(std::uint32_t count) {
    for (int round = 0; round < 100 && (saved().empty() || saved().front().committed < count); ++round) rounds(1);
    ASSERT_EQ(saved().at(0).committed, count);
  }

  std::chrono::seconds now() const {
    return 1'800'000'000s + std::chrono::floor<std::chrono::seconds>(clock.monotonic());
  }
  SourceStateFile transfers() { return {state, "camera+pieces", kFileTransfersKind}; }
  std::vector<FileTransfer> saved() { return *load_file_transfers(transfers()); }
  Contents left() const {
    Contents found = disk.files();
    std::erase_if(found, [](const std::string& path) { return path == ".holdfast/lock" || path.ends_with(".tmp"); });
    return found;
  }
  std::string alerts() const {
    std::string text = source->status().why;
    for (const Alert& alert : source->status().alerts) text += fmt::format("{}: {}\n", alert.code, alert.text());
    return text;
  }
  CatchUp catch_up() {
    source->begin_catch_up();
    rounds(3);
    return source->catch_up();
  }
  void expect_all_gone() {
    EXPECT_EQ(left(), Contents{});
    EXPECT_TRUE(saved().empty());
    EXPECT_EQ(alerts(), "");
  }

  SpoolWorld world;
  SimulatedFileSystem disk, state;
  SimulatedFileSystem* mounted = &disk;
  Gate faults = [](std::string_view, std::string_view) { return std::optional<Error>(); };
  SimulatedClock clock;
  bool knows_time = true, keeps_order = false;
  DirectoryOptions options;
  JoiningDestination destination;

 private:
  DeadLetters dead_letters_{nullptr, ""};
  Progress progress_;
  std::unique_ptr<Router> router_;
  std::unique_ptr<SpoolGate> gate_;

 public:
  std::unique_ptr<DirectorySource> source;

 private:
  std::unique_ptr<Intake> intake_;
};

class PieceSource : public testing::Test, public PieceDevice {
 protected:
  void SetUp() override { disk.plant(kVideo, as_bytes(video)); }
  void write(std::size_t offset, const std::string& text) {
    disk.overwrite(left().at(0), offset, as_bytes(text));
    video.replace(offset, text.size(), text);
  }
  void finish_when_quiet() {
    rounds(2);
    clock.advance(options.quiet);
    finish();
    clock.advance(kClaimLingers);
    rounds(3);
  }

  std::string video = noise((6 * kTestPiece) + 1);
};

TEST_F(PieceSource, FilesAboveTheKeyOrTheRecordLimit_TravelInPieces_AndOthersWhole) {
  const std::string at_key = noise(2 * kTestPiece), above = noise((2 * kTestPiece) + 1), even = noise(3 * kTestPiece);
  for (const std::string& content : {at_key, above, even})
    disk.plant(std::to_string(content.size()), as_bytes(content));
  finish(40);
  EXPECT_TRUE(destination.whole == Contents{at_key});
  EXPECT_TRUE(destination.joined() == (Contents{above, even, video}));
  EXPECT_EQ(destination.keys(), 4U + 4U + 8U);
  expect_all_gone();

  options.max_record_bytes = options.pieces_above;
  disk.plant("b", as_bytes(at_key));
  start();
  finish();
  EXPECT_EQ(destination.joined().size(), 4U) << "with its headers, it fits no record";
}

TEST_F(PieceSource, File_StaysUntilItsClosingPieceIsDelivered) {
  commit_pieces(7);
  const std::vector<Incoming> batch = *source->pull(256, 0s);
  ASSERT_EQ(batch.size(), 1U);
  EXPECT_EQ(parse_piece(batch[0].envelope).value_or(Piece()).kind, PieceKind::end);
  source->begin_catch_up();
  for (int hour = 0; hour < 3; ++hour) {
    clock.advance(1h);
    EXPECT_TRUE(source->pull(256, 0s)->empty());
  }
  EXPECT_EQ(left().size(), 1U);
  EXPECT_EQ(uncommitted_bytes(saved()), 1U);
  EXPECT_EQ(source->catch_up().state, CatchUp::State::reading);
  ASSERT_TRUE(source->acknowledge(batch).ok());
  deliver(7);
  start();
  EXPECT_EQ(catch_up().state, CatchUp::State::spool_full);
  EXPECT_EQ(left().size(), 1U);
  deliver();
  rounds(1);
  EXPECT_EQ(source->catch_up().state, CatchUp::State::done);
  EXPECT_EQ(left(), Contents{}) << "a sync may stop the source now";
  rounds(2);
  expect_all_gone();
}

TEST_F(PieceSource, SmallFile_PassesALargeOne) {
  commit_pieces(1);
  disk.plant("photo", as_bytes(std::string_view("small")));
  finish(2);
  EXPECT_EQ(destination.whole, Contents{"small"});
  EXPECT_EQ(source->status().labels.at("waiting"), "1 being sent in pieces");
  EXPECT_EQ(uncommitted_bytes(saved()), (4 * kTestPiece) + 1);
}

TEST_F(PieceSource, SmallFilesOfTheSamePath_FollowTheLargeOneInOrder) {
  commit_pieces(1);
  for (const std::string_view version : {"second", "third"}) {
    disk.plant(kVideo, as_bytes(version));
    rounds(2);
  }
  for (int round = 0; round < 30; ++round) {
    finish(1);
    EXPECT_TRUE(destination.whole.empty() || !destination.joined().empty()) << "a small file has passed";
  }
  EXPECT_EQ(destination.whole, (Contents{"second", "third"}));
  expect_all_gone();
}

TEST_F(PieceSource, FileOfTooManyPieces_StaysWithAnAlert) {
  options.piece_bytes = 1;
  options.max_record_bytes = 4096;
  disk.plant(kVideo, as_bytes(noise(kMaxPieces + 1)));
  rounds(3);
  EXPECT_EQ(left(), Contents{kVideo});
  EXPECT_PRED_FORMAT2(IsSubstring, "source_file_too_large: dives/a.mp4 stays", alerts());
  EXPECT_PRED_FORMAT2(IsSubstring, "more than 10,000 pieces", alerts());
  disk.plant(kVideo, as_bytes(noise(kMaxPieces)));
  commit_pieces(2);
  EXPECT_EQ(alerts(), "");
}

TEST_F(PieceSource, WithoutTheKey_TheAlertNamesIt) {
  options.pieces_above = 0;
  options.max_record_bytes = 4096;
  rounds(3);
  EXPECT_PRED_FORMAT2(IsSubstring, "pieces_above = \"64MiB\"", alerts());
  options.split_lines = true;
  start();
  rounds(3);
  EXPECT_PRED_FORMAT2(IsSubstring, "Raise that limit", alerts());
}

TEST_F(PieceSource, RestartsWhileTheFileIsKept_RepeatNothing_EvenIfTheLedgerIsGone) {
  options.ready = Ready::quiet;
  options.quiet = 1s;
  finish();
  ASSERT_EQ(left().size(), 1U);
  stop();
  world.forget();
  world.fs.restore(*SpoolWorld().fs.copy());
  finish();
  EXPECT_EQ(world.spool->status().totals.taken, 0U);
  clock.advance(kClaimLingers);
  rounds(3);
  EXPECT_TRUE(destination.joined() == Contents{video});
  expect_all_gone();
}

// --- P5

TEST_F(PieceSource, ChangeOfACommittedPiece_StartsAgain_AlsoWithTheSameSizeAndTime) {
  commit_pieces(3);
  write(10, "edited");
  finish_when_quiet();
  EXPECT_EQ(source->status().finds, 1U);
  EXPECT_EQ(source->status().last_find, "dives/a.mp4 is sent again from its start, because it has changed");
  EXPECT_TRUE(destination.joined() == Contents{video});
  EXPECT_EQ(destination.cancelled(), 1U);
  expect_all_gone();
}

TEST_F(PieceSource, ChangeOfSizeDuringAStop_StartsAgain) {
  commit_pieces(3);
  stop();
  write(video.size(), "more");
  finish();
  EXPECT_TRUE(destination.joined() == Contents{video});
  EXPECT_EQ(destination.cancelled(), 1U);
  expect_all_gone();
}

TEST_F(PieceSource, ChangeThatLeavesTheCommittedPiecesAsTheyWere_RepeatsNone) {
  commit_pieces(3);
  write(5 * kTestPiece, "edited");
  finish_when_quiet();
  EXPECT_TRUE(destination.joined() == Contents{video});
  EXPECT_EQ(destination.keys(), 8U);
}

TEST_F(PieceSource, ChangeOfAPieceWhoseCommitWasNotSaved_StartsAgain) {
  commit_pieces(2);
  // The save before the third piece succeeds, and the one after its commit does not.
  world.fs.observe([&](std::uint64_t, std::string_view, std::string_view) { state.fail_next({}); });
  rounds(1);
  world.fs.observe({});
  stop();
  state.clear_faults();
  state.lose_power(Loss::drop_all);
  ASSERT_TRUE(saved().at(0).committed == 2 && world.spool->status().in_custody == 3);
  write(2 * kTestPiece, "edited");
  finish();
  EXPECT_TRUE(destination.joined() == Contents{video});
  EXPECT_EQ(world.spool->status().quarantined, 0U);
}

TEST_F(PieceSource, ChangeWhileAPieceIsRead_IsNotSentTorn) {
  bool is_armed = false;
  faults = [&](std::string_view verb, std::string_view) {
    if (verb == "read" && std::exchange(is_armed, false)) write(0, noise(video.size(), 2));
    return std::optional<Error>();
  };
  commit_pieces(6);
  is_armed = true;
  finish_when_quiet();
  EXPECT_FALSE(is_armed);
  EXPECT_TRUE(destination.joined() == Contents{video});
}

TEST_F(PieceSource, ChangeAfterTheClosingPiece_IsASecondFile) {
  options.ready = Ready::quiet;
  options.quiet = 1s;
  const std::string first = video;
  finish();
  write(video.size(), "more");
  finish_when_quiet();
  EXPECT_TRUE(destination.joined() == (Contents{first, video}));
  expect_all_gone();
}

TEST_F(PieceSource, ChangeToASmallFile_CancelsThePieces) {
  commit_pieces(3);
  disk.plant(left().at(0), as_bytes(std::string_view("small")));
  finish_when_quiet();
  EXPECT_EQ(destination.whole, Contents{"small"});
  EXPECT_EQ(destination.cancelled(), 1U);
  expect_all_gone();
}

TEST_F(PieceSource, ChangeOfSiteOrRoute_StartsAgain) {
  commit_pieces(3);
  stop();
  ASSERT_TRUE(world.close());
  world.options.site = "truck-08";
  finish(4);
  EXPECT_EQ(destination.cancelled(), 1U);
  world.route = *world.spool->route_number({{world.hub}}, 24h);
  start();
  finish();
  EXPECT_EQ(destination.cancelled(), 2U);
  EXPECT_TRUE(destination.joined() == Contents{video});
}

TEST_F(PieceSource, NextFileOfTheSameName_DoesNotMixWithIt) {
  commit_pieces(3);
  const std::string next = noise(video.size(), 2);
  disk.plant(kVideo, as_bytes(next));
  finish();
  EXPECT_TRUE(destination.joined() == (Contents{std::min(video, next), std::max(video, next)}));
}

// --- Pieces, files and state that go missing

TEST_F(PieceSource, DroppedPieces_AreSentAgain_WhileTheFileIsThere) {
  commit_pieces(2);
  deliver();
  commit_pieces(7);
  RecordFilter everything;
  everything.everything = true;
  ASSERT_EQ(*world.spool->discard(everything, false), 5U);
  finish();
  EXPECT_TRUE(destination.joined() == Contents{video});
  EXPECT_EQ(destination.keys(), 8U);
  expect_all_gone();
}

TEST_F(PieceSource, DroppedFromTheQuarantine_PiecesAreSentAgain_ButNotRequeuedOnes) {
  RecordFilter everything;
  everything.everything = true;
  const auto as_before = [&](const Envelope&) { return std::optional(NewWay(world.route)); };
  for (const bool is_dropped : {false, true}) {
    destination = {};
    commit_pieces(2);
    DueCursor cursor;
    const auto due = world.spool->due(world.hub, Drain::fifo, cursor, 1000, SIZE_MAX);
    for (const DueRecord& record : *due) {
      const std::vector<Settlement> rejection{{record.sequence, Fate::rejected, Reason::rejected, ""}};
      ASSERT_TRUE(world.spool->settle(world.hub, rejection).ok());
    }
    ASSERT_TRUE(world.spool->sync_settlements().ok());
    commit_pieces(5);
    ASSERT_EQ(world.spool->status().quarantined, 2U);
    ASSERT_TRUE(is_dropped ? world.spool->drop_quarantined(everything, false).ok()
                           : world.spool->requeue(everything, as_before).ok());
    finish();
    EXPECT_TRUE(destination.joined() == Contents{video});
    EXPECT_EQ(destination.keys(), 8U);
    expect_all_gone();
    disk.plant(kVideo, as_bytes(video));
  }
}

TEST_F(PieceSource, DroppedWithTheWholeSpool_TheQueuedPiecesAreSentAgain) {
  commit_pieces(4);
  stop();
  world.forget();
  world.fs.restore(*SpoolWorld().fs.copy());
  finish();
  EXPECT_TRUE(destination.joined() == Contents{video});
}

TEST_F(PieceSource, DroppedByExpiry_APieceIsSentAgain) {
  ASSERT_TRUE(world.open());
  world.route = *world.spool->route_number({{world.hub}}, 1h);
  world.spool->set_configured_routes({world.route});
  commit_pieces(3);
  for (int minute = 0; minute < 90; ++minute) ASSERT_TRUE(world.pass(1min));
  ASSERT_EQ(world.spool->status().totals.expired, 3U);
  finish();
  EXPECT_TRUE(destination.joined() == Contents{video});
}

TEST_F(PieceSource, FileThatExpiresWithItsClosingPiece_IsDeletedAndCancelled) {
  ASSERT_TRUE(world.open());
  world.route = *world.spool->route_number({{world.hub}}, 1h);
  world.spool->set_configured_routes({world.route});
  rounds(12);
  for (int minute = 0; minute < 90; ++minute) ASSERT_TRUE(world.pass(1min));
  ASSERT_EQ(world.spool->status().totals.expired, 8U);
  finish();
  EXPECT_EQ(destination.keys(), 1U);
  EXPECT_EQ(destination.cancelled(), 1U);
  EXPECT_PRED_FORMAT2(IsSubstring, "dives/a.mp4 is lost", source->status().last_find);
  expect_all_gone();
}

TEST_F(PieceSource, RemovedClaim_IsALoss_AndItsPiecesAreCancelled) {
  for (const bool is_stopped : {false, true}) {
    commit_pieces(3);
    if (is_stopped) stop();
    disk.erase(left().at(0));
    finish(5);
    EXPECT_PRED_FORMAT2(IsSubstring, "source_file_lost: dives/a.mp4", alerts());
    EXPECT_EQ(destination.cancelled(), is_stopped ? 2U : 1U);
    EXPECT_TRUE(saved().empty());
    disk.plant(kVideo, as_bytes(video));
  }
}

TEST_F(PieceSource, DiskThatWasAbsent_Continues) {
  commit_pieces(3);
  SimulatedFileSystem mount_point;
  mounted = &mount_point;
  start();
  finish(5);
  EXPECT_GT(uncommitted_bytes(saved()), 0U);
  mounted = &disk;
  finish();
  EXPECT_TRUE(destination.joined() == Contents{video});
  EXPECT_EQ(destination.keys(), 8U);
}

TEST_F(PieceSource, DamagedState_IsReported_AndTheFileStartsAgain) {
  commit_pieces(3);
  state.flip(source_state_name("camera+pieces"), 40);
  start();
  finish();
  EXPECT_TRUE(destination.joined() == Contents{video});
  EXPECT_PRED_FORMAT2(IsSubstring, "each is sent from its start", source->status().last_find);
  expect_all_gone();
}

TEST_F(PieceSource, UnwritableState_HoldsOnlyLargeFiles) {
  state.set_read_only(true);
  disk.plant("photo", as_bytes(std::string_view("small")));
  finish(5);
  EXPECT_EQ(destination.whole, Contents{"small"});
  EXPECT_EQ(destination.keys(), 0U);
  EXPECT_PRED_FORMAT2(IsSubstring, "source_state_unsaved: cannot save the progress", alerts());
  EXPECT_EQ(catch_up().state, CatchUp::State::blocked);
  state.set_read_only(false);
  finish();
  EXPECT_TRUE(destination.joined() == Contents{video});
  expect_all_gone();
}

TEST_F(PieceSource, ReadError_BlocksTheFile_WhichThenContinues) {
  bool fails = false;
  faults = [&](std::string_view verb, std::string_view) {
    return fails && verb == "read" ? std::optional(Error{ErrorKind::corrupt, "a bad block"}) : std::nullopt;
  };
  commit_pieces(3);
  fails = true;
  finish(3);
  EXPECT_PRED_FORMAT2(IsSubstring, "source_file_blocked: cannot read", alerts());
  fails = false;
  finish(50);
  EXPECT_TRUE(destination.joined() == Contents{video});
  EXPECT_EQ(destination.keys(), 8U);
}

// --- P2: joins that fail

class PieceRepair : public PieceSource {
 protected:
  using Numbers = std::vector<std::uint32_t>;

  // The closing piece is queued.
  void deliver_data_and_lose(const PieceNumbers& numbers) {
    rounds(12);
    deliver(7);
    destination.lose(numbers);
  }
  void discard(std::size_t place) {
    RecordFilter one;
    one.sequence = world.spool->list(0, 100)->at(place).sequence;
    ASSERT_EQ(*world.spool->discard(one, false), 1U);
  }
  void expect_arrival(const Numbers& further_pieces) {
    finish();
    EXPECT_TRUE(destination.joined() == Contents{video});
    EXPECT_EQ(destination.received_pieces, further_pieces);
    EXPECT_EQ(world.spool->status().in_custody, 0U);
    expect_all_gone();
  }
};

TEST_F(PieceRepair, PiecesThatTheJoinLacks_AreSentAgain_AndNoOthers) {
  for (const bool is_old_gateway : {false, true}) {
    keeps_order = !is_old_gateway;
    start();
    destination = {};
    destination.names_one_piece = is_old_gateway;
    deliver_data_and_lose({1, 2, 7});
    expect_arrival({1, 2, 7});
    EXPECT_PRED_FORMAT2(IsSubstring, "pieces of dives/a.mp4, which are sent again", source->status().last_find);
    disk.plant(kVideo, as_bytes(video));
  }
}

TEST_F(PieceRepair, AnswerWhileTheSourceIsStopped_HoldsTheReport_AndIsActedOnLater) {
  deliver_data_and_lose({3});
  stop();
  deliver();
  ASSERT_EQ(world.spool->status().in_custody, 0U);
  EXPECT_EQ(load_large_files(transfers()).at(0).unstored_bytes, 1U);
  expect_arrival({3});
}

TEST_F(PieceRepair, LatePieces_AreNotRepeated_EvenIfTheAnswerComesAfterTheirReceipt) {
  rounds(12);
  DueCursor cursor;
  const DueRecord closing = world.spool->due(world.hub, Drain::fifo, cursor, 1000, SIZE_MAX)->back();
  const Outcome too_early = destination.answer(closing);
  EXPECT_FALSE(note_join_answer(transfers(), *world.spool, closing.id(), too_early));
  deliver(7);
  destination.lose({});
  ASSERT_TRUE(note_join_answer(transfers(), *world.spool, closing.id(), too_early));
  const std::vector<Settlement> settled{{closing.sequence, Fate::duplicate, Reason::none, ""}};
  ASSERT_TRUE(world.spool->settle(world.hub, settled).ok());
  expect_arrival({});
}

TEST_F(PieceRepair, PieceThatIsDroppedBehindTheClosingOne_IsSentAgain_AlsoWithKeepOrderOrAHubsSpool) {
  keeps_order = true;
  for (const bool has_spool : {false, true}) {
    destination = {};
    destination.has_spool = has_spool;
    rounds(12);
    discard(0);
    expect_arrival({2, 3, 4, 5, 6, 7, 1});
    disk.plant(kVideo, as_bytes(video));
  }
}

TEST_F(PieceRepair, DroppedClosingPiece_IsSentAgain) {
  deliver_data_and_lose({});
  discard(0);
  expect_arrival({});
}

TEST_F(PieceRepair, StoreThatKeepsLosingPieces_GetsTheFileThreeTimes_UntilTheClosingPieceIsDiscarded) {
  const auto lose_everything = [&] {
    std::size_t pieces = 0;
    for (int round = 0; round < 100; ++round) {
      rounds(1);
      deliver(1);
      pieces += destination.received_pieces.size();
      destination.lose({1, 2, 3, 4, 5, 6, 7});
    }
    return pieces;
  };
  EXPECT_EQ(lose_everything(), 21U);
  EXPECT_EQ(left().size(), 1U);
  ASSERT_EQ(world.spool->status().in_custody, 1U);
  discard(0);
  expect_arrival({1, 2, 3, 4, 5, 6, 7});
}

TEST_F(PieceRepair, RefusedJoins_KeepEachFile_AndHoldUpNoOther) {
  destination.refuses_joins = true;
  finish();
  disk.plant("b", as_bytes(video));
  disk.plant(kVideo, as_bytes(video));
  finish();
  EXPECT_EQ(destination.received_pieces.size(), 21U);
  EXPECT_EQ(left().size(), 3U);
  start();
  finish();
  EXPECT_EQ(destination.received_pieces.size(), 21U);
  destination.refuses_joins = false;
  finish(5);
  EXPECT_EQ(destination.joined().size(), 3U);
  expect_all_gone();
}

TEST_F(PieceRepair, WithKeepOrder_ANewerVersionWaitsForTheRepair) {
  keeps_order = true;
  deliver_data_and_lose({2});
  disk.plant(kVideo, as_bytes(noise(5)));
  rounds(3);
  start();
  finish();
  EXPECT_EQ(destination.sizes, (FileSizes{video.size(), 5}));
  expect_all_gone();
}

TEST_F(PieceRepair, QuarantinedClosingPiece_KeepsTheFile_WithAnAlert) {
  deliver_data_and_lose({});
  const std::vector<Settlement> rejection{
      {world.spool->list(0, 1)->at(0).sequence, Fate::rejected, Reason::rejected, ""}};
  ASSERT_TRUE(world.spool->settle(world.hub, rejection) && world.spool->sync_settlements());
  finish(5);
  EXPECT_PRED_FORMAT2(IsSubstring, "source_file_blocked: dives/a.mp4 stays", alerts());
  RecordFilter everything;
  everything.everything = true;
  ASSERT_TRUE(
      world.spool->requeue(everything, [&](const Envelope&) { return std::optional(NewWay(world.route)); }).ok());
  expect_arrival({});
}

TEST_F(PieceRepair, DamagedAnswers_ConfirmNothing) {
  deliver_data_and_lose({3});
  stop();
  deliver();
  state.flip(source_state_name("camera+pieces+joins"), 30);
  expect_arrival({3});
}

TEST_F(PieceRepair, DeliveryThatTheLedgerHasForgotten_IsNotRepeated) {
  rounds(12);
  stop();
  deliver();
  destination.lose({});
  world.forget();
  world.fs.restore(*SpoolWorld().fs.copy());
  expect_arrival({});
  EXPECT_EQ(world.spool->status().totals.taken, 0U);
}

TEST_F(PieceRepair, ChangedFileWhoseEarlierJoinFails_IsCancelled_AndBlocksNothing) {
  keeps_order = true;
  deliver_data_and_lose({1});
  write(video.size(), "more");
  rounds(3);
  clock.advance(options.quiet);
  rounds(3);
  start();
  finish_when_quiet();
  EXPECT_TRUE(destination.joined() == Contents{video});
  EXPECT_EQ(destination.cancelled(), 1U);
  EXPECT_EQ(world.spool->status().in_custody, 0U);
  expect_all_gone();
}

TEST_F(PieceRepair, ChangedFileWhoseEarlierJoinSucceeds_ArrivesInBothVersions) {
  deliver_data_and_lose({});
  const std::string first = video;
  write(video.size(), "more");
  finish_when_quiet();
  EXPECT_TRUE(destination.joined() == (Contents{first, video}));
  EXPECT_EQ(destination.cancelled(), 0U);
}

class PieceTwoTargets : public PieceRepair {
 protected:
  // Nothing is delivered to the second target.
  void open(bool is_required) {
    world.two_targets = true;
    if (!is_required) world.options.optional_targets["shore"] = {1000, kGiB};
    ASSERT_TRUE(world.open());
    world.route = *world.spool->route_number({{world.hub, true}, {world.shore, is_required}});
    world.spool->set_configured_routes({world.route});
  }
};

TEST_F(PieceTwoTargets, OptionalTarget_KeepsNoFile_AndHoldsUpNoRepair) {
  open(false);
  deliver_data_and_lose({2});
  rounds(3);
  EXPECT_EQ(left().size(), 1U);
  finish();
  EXPECT_TRUE(destination.joined() == Contents{video});
  EXPECT_EQ(destination.received_pieces, Numbers{2});
  EXPECT_EQ(left(), Contents{});
  EXPECT_EQ(catch_up().state, CatchUp::State::done);
}

TEST_F(PieceTwoTargets, RequiredTarget_KeepsTheFile) {
  open(true);
  finish();
  EXPECT_TRUE(destination.joined() == Contents{video});
  EXPECT_EQ(left().size(), 1U);
}

// The card is exchanged when the spool has all pieces.
class PieceSwap : public PieceRepair {
 protected:
  void swap_cards() {
    other.plant("photo", as_bytes(std::string_view("small")));
    mounted = &other;
    start();
    finish();
  }
  void return_card() {
    mounted = &disk;
    start();
  }

  SimulatedFileSystem other;
};

TEST_F(PieceSwap, FileThatArrivesMeanwhile_IsNoLoss_AndIsDeletedWhenItReturns) {
  deliver_data_and_lose({});
  swap_cards();
  EXPECT_TRUE(destination.joined() == Contents{video});
  EXPECT_EQ(alerts(), "");
  EXPECT_EQ(catch_up().state, CatchUp::State::done);
  return_card();
  expect_arrival({});
}

TEST_F(PieceSwap, InAnOutage_LeavesTheWholeFileInTheSpool) {
  rounds(12);
  mounted = &other;
  rounds(5);
  start();
  finish();
  EXPECT_TRUE(destination.joined() == Contents{video});
  EXPECT_EQ(alerts(), "");
}

TEST_F(PieceSwap, ClaimThatVanishesUnderARunningSource_IsNoLoss) {
  deliver_data_and_lose({});
  disk.erase(left().at(0));
  rounds(5);
  finish();
  EXPECT_EQ(alerts(), "");
  EXPECT_TRUE(destination.joined() == Contents{video});
}

TEST_F(PieceSwap, JoinThatLacksAPiece_IsRepairedWhenTheCardReturns) {
  deliver_data_and_lose({3});
  swap_cards();
  EXPECT_EQ(world.spool->status().in_custody, 1U);
  return_card();
  expect_arrival({3});
}

TEST_F(PieceSwap, PieceThatTheSpoolDrops_IsALoss_UntilTheCardReturns) {
  rounds(12);
  discard(0);
  swap_cards();
  EXPECT_PRED_FORMAT2(IsSubstring, "source_file_lost: dives/a.mp4", alerts());
  EXPECT_EQ(destination.cancelled(), 1U);
  return_card();
  finish();
  EXPECT_TRUE(destination.joined() == Contents{video});
  expect_all_gone();
}

TEST(MissingPieces, AreReadBack_AndAnythingElseStandsForAll) {
  const std::string name = "a, because piece 1 of 9 is missing";
  for (const PieceNumbers& missing : {PieceNumbers{2}, {1, 2, 3, 7, 9}})
    EXPECT_EQ(parse_missing_pieces(missing_pieces_detail(name, missing, 9), 9), missing);
  PieceNumbers odd;
  for (std::uint32_t number = 1001; number < kMaxPieces; number += 2) odd.insert(number);
  const std::string detail = missing_pieces_detail(std::string(300, 'a'), odd, kMaxPieces);
  EXPECT_LT(detail.size(), 700U);
  EXPECT_TRUE(std::ranges::includes(parse_missing_pieces(detail, kMaxPieces), odd));
  for (const std::string list : {" 0 of 3", " 4 of 3", " 1 of 4", "s 2-1 of 3", "s 2,1 of 3", "s 1-x of 3", ""})
    EXPECT_EQ(parse_missing_pieces("a, because piece" + list, 3), (PieceNumbers{1, 2, 3})) << list;
}

// --- P4: the drop directory's disk

class PieceCard : public PieceRepair {
 protected:
  void SetUp() override {
    options.piece_bytes = 10 * kKiB;
    video = noise(65 * kKiB);
    disk.plant(kVideo, as_bytes(video));
  }
  void fill_card() { disk.set_capacity(128 * kKiB, 1000); }
};

TEST_F(PieceCard, ByDefault_AQuarterOfTheCardAndTheFilesSizeStayFree) {
  disk.set_capacity(4 * kMiB, 1000);
  for (const std::uint64_t recording : {2800 * kKiB, 3000 * kKiB}) {
    disk.plant(".recording.tmp", as_bytes(noise(recording)));
    rounds(20);
    EXPECT_EQ(left().size(), recording == 2800 * kKiB ? 1U : 0U);
  }
  expect_arrival({1, 2, 3, 4, 5, 6, 7});
}

TEST_F(PieceCard, KeepFree_DecidesWhetherAFileWaitsForItsJoin) {
  disk.set_capacity(10 * kMiB, 1000);
  for (const std::uint64_t keep_free : {9 * kMiB, 10 * kMiB}) {
    options.keep_free = keep_free;
    start();
    rounds(20);
    EXPECT_EQ(left().size(), keep_free == 9 * kMiB ? 1U : 0U);
  }
  expect_arrival({1, 2, 3, 4, 5, 6, 7});
}

TEST_F(PieceCard, KeepFreeOfZero_KeepsTheFileOnANearlyFullCard) {
  options.keep_free = 0;
  fill_card();
  deliver_data_and_lose({2});
  EXPECT_EQ(left().size(), 1U);
  expect_arrival({2});
}

TEST_F(PieceCard, QuietFile_MakesWayTenMinutesAfterItsClosingPiece_AlsoAcrossRestarts) {
  options.ready = Ready::quiet;
  options.quiet = 1s;
  for (const bool is_full_at_once : {true, false}) {
    disk.set_capacity(is_full_at_once ? 128 * kKiB : kGiB, 1000);
    rounds(15);
    clock.advance(kClaimLingers - 1min);
    start();
    rounds(3);
    EXPECT_EQ(left().size(), 1U) << "its producer may still write";
    clock.advance(1min);
    rounds(3);
    EXPECT_EQ(left().size(), is_full_at_once ? 0U : 1U);
    fill_card();
    rounds(3);
    EXPECT_EQ(left(), Contents{});
    finish();
    EXPECT_TRUE(std::exchange(destination, {}).joined() == Contents{video});
    disk.plant(kVideo, as_bytes(video));
  }
}

TEST_F(PieceCard, OutageWithANearlyFullCard_MovesTheFileIntoTheSpool) {
  rounds(20);
  ASSERT_EQ(left().size(), 1U);
  fill_card();
  rounds(20);
  EXPECT_EQ(left(), Contents{});
  expect_arrival({1, 2, 3, 4, 5, 6, 7});
}

TEST_F(PieceCard, FileThatIsPartlyDelivered_LeavesANearlyFullCard) {
  rounds(5);
  deliver();
  fill_card();
  rounds(20);
  EXPECT_EQ(left(), Contents{});
  expect_arrival({1, 2, 3, 4, 5, 6, 7});
}

TEST_F(PieceCard, FileWithADroppedPiece_StaysEvenOnANearlyFullCard) {
  rounds(12);
  discard(0);
  fill_card();
  rounds(20);
  EXPECT_EQ(left().size(), 1U);
  expect_arrival({2, 3, 4, 5, 6, 7, 1});
}

TEST_F(PieceCard, DeletedFileThatLosesAPiece_IsCancelledAndNamed_AndBlocksNothing) {
  keeps_order = true;
  fill_card();
  rounds(20);
  ASSERT_EQ(left(), Contents{});
  discard(0);
  disk.plant("photo", as_bytes(std::string_view("small")));
  finish();
  EXPECT_EQ(destination.whole, Contents{"small"});
  EXPECT_EQ(destination.cancelled(), 1U);
  EXPECT_PRED_FORMAT2(IsSubstring, "dives/a.mp4 is lost", source->status().last_find);
  EXPECT_EQ(world.spool->status().in_custody, 0U);
  expect_all_gone();
}

// --- P4: versions of one path

class PieceOrder : public PieceSource {
 protected:
  void SetUp() override {
    PieceSource::SetUp();
    faults = [this](std::string_view verb, std::string_view path) {
      const bool fails = is_unreadable && verb == "read" && path == first;
      return fails ? std::optional(Error{ErrorKind::corrupt, "a bad block"}) : std::nullopt;
    };
    commit_pieces(2);
    first = left().at(0);
  }
  void drop(const std::string& path, std::size_t bytes) {
    disk.plant(path, as_bytes(noise(bytes)));
    finish(2);
  }

  std::string first;  // the claim of the first version
  bool is_unreadable = false;
};

TEST_F(PieceOrder, BlockedFile_HoldsNewerVersionsWithAnAlert_ButNoOtherPath) {
  is_unreadable = true;
  for (const std::size_t bytes : {3001U, 5U, 3002U}) drop(kVideo, bytes);
  drop("photo", 7);
  drop("film", 3003);
  EXPECT_PRED_FORMAT2(testing::IsNotSubstring, "a newer", alerts());
  clock.advance(options.quiet + 1min);
  finish(10);
  EXPECT_EQ(destination.sizes, (FileSizes{7, 3003}));
  EXPECT_PRED_FORMAT2(IsSubstring, "a bad block", alerts());
  EXPECT_PRED_FORMAT2(IsSubstring, "a newer dives/a.mp4 waits for the earlier file " + first, alerts());
  EXPECT_EQ(catch_up().state, CatchUp::State::blocked);
  is_unreadable = false;
  finish(70);
  EXPECT_EQ(destination.sizes, (FileSizes{7, 3003, video.size(), 3001, 5, 3002}));
  expect_all_gone();
}

TEST_F(PieceOrder, ChangingFile_HoldsANewerVersionWithAnAlert) {
  const auto keep_changing = [&](int times) {
    for (; times > 0; --times) {
      disk.overwrite(first, video.size(), as_bytes(std::string_view("x")));
      video += 'x';
      finish(2);
    }
  };
  keep_changing(1);
  drop(kVideo, 5);
  source->begin_catch_up();
  keep_changing(3);
  EXPECT_EQ(source->catch_up().state, CatchUp::State::blocked);
  EXPECT_PRED_FORMAT2(IsSubstring, "which is still changing", source->catch_up().text);
  EXPECT_EQ(alerts(), "");
  keep_changing(static_cast<int>((options.quiet + 1min) / 2s));
  EXPECT_PRED_FORMAT2(IsSubstring, "source_file_blocked: a newer dives/a.mp4", alerts());
  finish_when_quiet();
  EXPECT_EQ(destination.sizes, (FileSizes{video.size(), 5}));
  expect_all_gone();
}

// The simulated disk lists sorted names in a fixed permutation, so the other claim sorts first once, and last once.
TEST_F(PieceOrder, Restart_KeepsTheFileFirst_WhicheverClaimIsRecoveredFirst) {
  const std::size_t digits = first.find("/dives") - first.find('/') - 1;
  for (const char digit : {'0', 'f'}) {
    commit_pieces(2);
    stop();
    disk.plant(fmt::format(".holdfast/{}/{}", std::string(digits, digit), kVideo), as_bytes(noise(5)));
    finish();
    EXPECT_EQ(std::exchange(destination.sizes, {}), (FileSizes{video.size(), 5}));
    expect_all_gone();
    disk.plant(kVideo, as_bytes(video));
  }
}

TEST_F(PieceOrder, RemovedFile_HoldsNothing) {
  is_unreadable = true;
  drop(kVideo, 5);
  finish(5);
  EXPECT_EQ(destination.sizes, FileSizes{});
  disk.erase(first);
  finish(5);
  EXPECT_EQ(destination.sizes, FileSizes{5});
}

// --- P6

class PieceReport : public PieceSource {
 protected:
  // Each queued record counts as new, so only a file can hold the time back.
  DeviceHealth make_report(const std::string& target = "hub") {
    ApplianceStatus status;
    status.spool = world.spool->status();
    status.large_files[target] = load_large_files(transfers());
    DeviceHealth report;
    report.backlog_records = world.spool->status().in_custody;
    if (report.backlog_records > 0) report.oldest_age = 0s;
    report.totals =
        SpoolTotals{.made_at = now(), .knows_time = knows_time, .knows_oldest_age = report.backlog_records > 0};
    if (has_unread_input) note_undated_input(*report.totals);
    report.totals->confirmed.emplace();
    add_large_files(*world.spool, status, target, report);
    return report;
  }
  // The time that a report proves at a hub.
  std::chrono::seconds proven(const std::string& target = "hub") {
    return std::chrono::floor<std::chrono::seconds>(bound_of({make_report(target), now()}, nullptr, {}, {}).until);
  }
  // Returns the second before the file began.
  std::chrono::seconds begin_file() {
    for (int round = 0; round < 10 && saved().empty(); ++round) rounds(1);
    return now() - 1s;
  }
  void leave_only_the_closing_piece() {
    rounds(20);
    deliver(world.spool->status().in_custody - 1);
    rounds(3);
    ASSERT_TRUE(uncommitted_bytes(saved()) == 0 && destination.joined().empty());
  }

  bool has_unread_input = false;
};

TEST_F(PieceReport, Report_IsPartial_OnlyWhilePartOfTheFileIsAtTheSource) {
  begin_file();
  EXPECT_TRUE(omits_only_large_files(make_report().totals.value_or(SpoolTotals())));
  leave_only_the_closing_piece();
  EXPECT_FALSE(make_report().totals.value_or(SpoolTotals()).is_partial);
}

TEST_F(PieceReport, CatchUp_IsDated_OnlyIfNothingButLargeFilesIsLeft) {
  start();
  EXPECT_TRUE(catch_up().is_dated);
  leave_only_the_closing_piece();
  EXPECT_TRUE(catch_up().is_dated);
  options.ready = Ready::quiet;
  disk.plant("photo", as_bytes(std::string_view("small")));
  start();
  const CatchUp answer = catch_up();
  EXPECT_TRUE(answer.state == CatchUp::State::not_ready && !answer.is_dated);
}

TEST_F(PieceReport, File_DoesNotDateOtherUnreadInput) {
  begin_file();
  deliver();
  has_unread_input = true;
  EXPECT_EQ(proven(), 0s);
}

TEST_F(PieceReport, ClosingPiece_HoldsTheTime_OnlyForTargetsThatLackIt_AlsoAfterARequeue) {
  world.two_targets = true;
  const auto before = begin_file();
  leave_only_the_closing_piece();
  EXPECT_EQ(proven(), before);
  deliver();
  rounds(3);
  EXPECT_EQ(proven(), now() - 1s);
  EXPECT_EQ(proven("shore"), before);

  const std::vector<Settlement> rejection{{world.spool->next_sequence() - 1, Fate::rejected, Reason::rejected, ""}};
  ASSERT_TRUE(world.spool->settle(world.shore, rejection) && world.spool->sync_settlements());
  ASSERT_TRUE(world.put(1, 1));
  rounds(3);
  ASSERT_EQ(world.spool->status().quarantined, 1U);
  RecordFilter everything;
  everything.everything = true;
  ASSERT_TRUE(
      world.spool->requeue(everything, [&](const Envelope&) { return std::optional(NewWay(world.route)); }).ok());
  EXPECT_EQ(proven(), now() - 1s);
  EXPECT_EQ(proven("shore"), before);
}

TEST_F(PieceReport, File_HoldsTheTimeAtItsStart_UntilItsClosingPieceIsDelivered_AlsoAcrossRestarts) {
  const auto before = begin_file();
  finish(3);
  ASSERT_EQ(world.spool->status().in_custody, 0U);
  EXPECT_EQ(proven(), before);
  start();
  leave_only_the_closing_piece();
  EXPECT_EQ(proven(), before);
  stop();
  ASSERT_TRUE(world.close() && world.open());
  state.lose_power(Loss::drop_all);
  EXPECT_EQ(proven(), before);
  rounds(3);
  EXPECT_EQ(proven(), before);

  stop();
  deliver();
  EXPECT_EQ(destination.last_began, std::to_string(before.count() + 1));
  EXPECT_EQ(proven(), now());
  ASSERT_TRUE(world.put(1, 1));
  EXPECT_EQ(proven(), now() - 1s) << "although the stopped source still lists the file";
  rounds(3);
  expect_all_gone();
}

TEST_F(PieceReport, FilesThatAlwaysOverlap_AdvanceTheTime_ToTheStartOfTheOldest) {
  std::vector<std::chrono::seconds> before{begin_file()};
  rounds(2);  // so that some pieces are always queued
  for (std::size_t round = 0; round < 60; ++round) {
    if (round % 8 == 0) {
      disk.plant(std::to_string(round), as_bytes(video));
      before.push_back(now());
    }
    rounds(1);
    if (world.spool->status().in_custody > 2) deliver(1);
    const auto oldest = before.at(destination.joined().size());
    ASSERT_GE(proven(), oldest) << round;
    ASSERT_LE(proven(), oldest + 1s) << round;  // a piece may precede the new file
    ASSERT_LE(saved().size(), before.size() - destination.joined().size() + 1);
  }
  EXPECT_GE(destination.joined().size(), 5U);
}

TEST_F(PieceReport, FileThatStartsAgain_KeepsItsFirstTime) {
  const auto before = begin_file();
  commit_pieces(3);
  stop();
  write(video.size(), "more");
  leave_only_the_closing_piece();
  EXPECT_EQ(destination.cancelled(), 1U);
  EXPECT_EQ(proven(), before);
}

TEST_F(PieceReport, TimeThatIsLearnedInTheSameRun_DatesTheFile) {
  knows_time = false;
  const auto before = begin_file();
  finish(2);
  knows_time = true;
  EXPECT_EQ(proven(), 0s);
  rounds(1);
  EXPECT_EQ(proven(), before);
}

TEST_F(PieceReport, FileOfARunWithoutTheTime_ProvesNoTime_UntilItIsDelivered) {
  knows_time = false;
  begin_file();
  start();
  knows_time = true;
  leave_only_the_closing_piece();
  EXPECT_EQ(proven(), 0s);
  deliver();
  EXPECT_EQ(destination.last_began, "");
  EXPECT_EQ(proven(), now());
}

TEST_F(PieceReport, RequeuedClosingPiece_HoldsTheTimeAgain) {
  const auto before = begin_file();
  leave_only_the_closing_piece();
  const std::vector<Settlement> rejection{
      {world.spool->list(0, 1)->at(0).sequence, Fate::rejected, Reason::rejected, ""}};
  ASSERT_TRUE(world.spool->settle(world.hub, rejection) && world.spool->sync_settlements());
  rounds(3);
  ASSERT_EQ(world.spool->status().quarantined, 1U);
  RecordFilter everything;
  everything.everything = true;
  ASSERT_TRUE(
      world.spool->requeue(everything, [&](const Envelope&) { return std::optional(NewWay(world.route)); }).ok());
  EXPECT_EQ(proven(), before);
}

TEST_F(PieceReport, ClosingPieceThatTheLedgerHasForgotten_StillHoldsTheTime) {
  world.options.ledger_max = 1;
  const auto before = begin_file();
  leave_only_the_closing_piece();
  const RecordId id = saved().at(0).closing.value_or(ClosingRecord()).id;
  for (int day = 0; day < 10 && world.spool->fate(id)->has_value(); ++day) {
    stop();
    ASSERT_TRUE(world.close() && world.open() && world.pass(24h));
    for (int photo = 0; photo < 20; ++photo) disk.plant(std::to_string(photo), as_bytes(std::string_view("small")));
    rounds(3);
  }
  ASSERT_FALSE(world.spool->fate(id)->has_value());
  EXPECT_EQ(proven(), before);
  deliver(1);
  EXPECT_EQ(proven(), now() - 1s);
}

// --- P4

class PieceSpace : public testing::Test, public PieceDevice {
 protected:
  void SetUp() override {
    options.piece_bytes = 512 * kKiB;
    world.options.limits.max_bytes = 24 * kMiB;  // the index reserves 8 MiB of it
    world.options.evict = {kNormalPriority};
  }
  void drop(std::size_t bytes) {
    video = noise(bytes);
    disk.plant(kVideo, as_bytes(video));
  }
  void expect_delivery() {
    finish(40);
    EXPECT_TRUE(destination.joined() == Contents{video});
    EXPECT_EQ(world.spool->status().totals.evicted, 0U);
    expect_all_gone();
  }
  std::uint64_t queued_bytes() const { return world.spool->status().targets.at(0).waiting_bytes; }

  std::string video;
};

TEST_F(PieceSpace, Pieces_StopAtHalfOfTheSpool_AndSmallFilesPass) {
  drop(6 * kMiB);
  rounds(15);
  EXPECT_GE(queued_bytes(), kMiB);
  EXPECT_LE(world.spool->status().disk_bytes, 12 * kMiB);
  const CatchUp answer = catch_up();
  EXPECT_EQ(answer.state, CatchUp::State::spool_full);
  EXPECT_PRED_FORMAT2(IsSubstring, "iB of large files is not in the spool yet", answer.text);
  const std::uint64_t before = world.spool->taken();
  disk.plant("photo", as_bytes(std::string_view("small")));
  rounds(2);
  EXPECT_EQ(world.spool->taken(), before + 1);
  expect_delivery();
}

TEST_F(PieceSpace, SmallDisk_CountsInPlaceOfMaxBytes) {
  world.options.limits.max_bytes = kGiB;
  world.fs.set_capacity(28 * kMiB, 100'000);
  drop(7 * kMiB);
  rounds(16);
  EXPECT_GE(queued_bytes(), kMiB);
  EXPECT_LE(world.spool->status().disk_bytes, 14 * kMiB);
  expect_delivery();
}

TEST_F(PieceSpace, RecordLimit_IsSharedLikewise) {
  options.piece_bytes = kTestPiece;
  world.options.limits.max_records = 10;
  drop(20 * kTestPiece);
  rounds(22);
  EXPECT_EQ(world.spool->status().in_custody, 4U);
  expect_delivery();
}

TEST_F(PieceSpace, SpoolThatOthersHaveFilled_GetsNoPiece) {
  start();
  world.noise_bytes = 200 * kKiB;
  for (std::uint64_t number = 1; world.spool->status().disk_bytes < 19 * kMiB; ++number) {
    ASSERT_TRUE(world.put(number, 1) && world.maintain());
  }
  const std::uint64_t before = world.spool->taken();
  drop(2 * kMiB);
  rounds(100);
  EXPECT_EQ(world.spool->taken(), before);
  EXPECT_EQ(alerts(), "");
  expect_delivery();
}

TEST_F(PieceSpace, DiskBelowItsFloor_TakesOnePieceAtATime_UnlessThatWouldEvict) {
  world.fs.set_capacity(20 * kMiB, 100'000);
  world.options.limits.min_free_bytes = 20 * kMiB;
  world.options.limits.min_free_is_default = true;
  drop(2 * kMiB);
  rounds(70);
  EXPECT_EQ(world.spool->taken(), 0U);
  EXPECT_PRED_FORMAT2(IsSubstring, "source_file_blocked: even the empty spool has no space", alerts());
  EXPECT_EQ(catch_up().state, CatchUp::State::blocked);
  stop();
  ASSERT_TRUE(world.close());
  world.options.evict.clear();
  rounds(5);
  EXPECT_EQ(world.spool->taken(), 1U);
  expect_delivery();
}

// --- P2

// Stops the directory's disk, the state directory and the spool at their n-th step together, for n = 1, 2, 3, ...
// With `loses_piece`, it begins when the destination has lost a piece, and the closing piece has been queued for long.
void crash_at_every_step(const std::function<void(SimulatedFileSystem&, std::uint64_t step)>& end_run,
                         bool loses_piece = false, const std::function<void(DirectoryOptions&)>& configure = {}) {
  const std::string video = noise((2 * kTestPiece) + 1);
  for (std::uint64_t step = 1; !testing::Test::HasFailure(); ++step) {
    SCOPED_TRACE(step);
    PieceDevice device;
    device.disk.plant(kVideo, as_bytes(video));
    if (configure) configure(device.options);
    device.start();
    if (loses_piece) {
      device.rounds(8);
      device.clock.advance(kClaimLingers);
      device.rounds(2);
      device.deliver(3);
      device.destination.lose({2});
    }
    const std::array disks{&device.disk, &device.state, &device.world.fs};
    std::uint64_t steps = 0;
    std::vector<std::unique_ptr<SimulatedFileSystem>> stopped;
    JoiningDestination received;
    for (SimulatedFileSystem* disk : disks) {
      disk->observe([&, disk](std::uint64_t, std::string_view verb, std::string_view) {
        // The spool has its own tests, so its syncs are enough.
        if ((disk == &device.world.fs && verb.find("sync") == std::string_view::npos) || ++steps != step) return;
        for (const SimulatedFileSystem* each : disks) stopped.push_back(each->copy());
        received = device.destination;
      });
    }
    device.finish(8);
    for (SimulatedFileSystem* disk : disks) disk->observe({});
    device.stop();
    device.world.forget();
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
    // The simulated disk, unlike a real one, can leave a file under both names of a rename that was not synced.
    const std::size_t copies = std::max<std::size_t>(device.left().size(), 1);
    device.finish(16);
    EXPECT_TRUE(device.destination.joined() == Contents(copies, video));
    EXPECT_EQ(device.destination.keys(), loses_piece ? 5 : 4 * copies) << "it must continue with the same keys";
    if (device.options.ready == Ready::quiet) {
      device.clock.advance(kClaimLingers);
      device.rounds(3);
    }
    device.expect_all_gone();
  }
}

TEST(PieceCrash, PowerLossAtEveryStep_ContinuesWithTheSameKeys) {
  crash_at_every_step([](SimulatedFileSystem& disk, std::uint64_t) { disk.lose_power(Loss::drop_all); });
}

TEST(PieceCrash, PowerLossAtEveryStepOfARepair_LosesNothing) {
  crash_at_every_step([](SimulatedFileSystem& disk, std::uint64_t) { disk.lose_power(Loss::drop_all); }, true);
  crash_at_every_step([](SimulatedFileSystem& disk, std::uint64_t step) { disk.lose_power(step); }, true);
}

TEST(PieceCrash, PowerLossAfterTheTenMinutesOfAQuietFile_LosesNothing) {
  const auto lose_power = [](SimulatedFileSystem& disk, std::uint64_t step) { disk.lose_power(step); };
  crash_at_every_step(lose_power, true, [](DirectoryOptions& options) {
    options.ready = Ready::quiet;
    options.quiet = 1s;
  });
}

TEST(PieceCrash, PowerLossWhileTheFileMakesWay_LosesNothing) {
  const auto lose_power = [](SimulatedFileSystem& disk, std::uint64_t step) { disk.lose_power(step); };
  crash_at_every_step(lose_power, false, [](DirectoryOptions& options) { options.keep_free = UINT64_MAX; });
}

TEST(PieceCrash, RandomLossAtEveryStep_ContinuesWithTheSameKeys) {
  crash_at_every_step([](SimulatedFileSystem& disk, std::uint64_t step) { disk.lose_power(step); });
}

TEST(PieceCrash, PowerLossAfterTheLastStep_RepeatsNothing) {
  const std::string video = noise((2 * kTestPiece) + 1);
  PieceDevice device;
  device.disk.plant(kVideo, as_bytes(video));
  device.commit_pieces(1);
  for (int round = 0; round < 30 && !device.saved().empty(); ++round) device.finish(1);
  ASSERT_TRUE(device.saved().empty());
  device.stop();
  device.disk.lose_power(Loss::drop_all);
  device.finish(16);
  EXPECT_TRUE(device.destination.joined() == Contents{video});
  device.expect_all_gone();
}

TEST(PieceCrash, KillAtEveryStep_ContinuesWithTheSameKeys) {
  crash_at_every_step([](SimulatedFileSystem& disk, std::uint64_t) { disk.restart_without_power_loss(); });
}

// --- Configuration

constexpr const char* kJoiningTarget = "[[target]]\nname = 'out'\ntype = 'file'\ndirectory = '/srv/out'\n";

std::string errors_of_pieces(const std::string& keys, const std::string& tables = "layout = 'path'",
                             const std::string& spool = "") {
  const LoadedConfig loaded = parse_config(
      fmt::format("[appliance]\nsite = 'truck-07'\n[spool]\ncredential = 'spool.key'\n{}\n[[source]]\nname = 'camera'\n"
                  "type = 'directory'\ndirectory = '/srv/drop'\n{}\n{}{}\n",
                  spool, keys, kJoiningTarget, tables));
  std::string text;
  for (const Finding& finding : loaded.errors) text += finding.key + ' ' + finding.text + '\n';
  for (const Finding& finding : loaded.warnings) {
    if (finding.key == "source.pieces_above") text += "warning: " + finding.text + '\n';
  }
  return text;
}

TEST(PieceConfig, Key_IsRefusedWhereItCannotWork) {
  const std::string key = "pieces_above = '64MiB'\n", path = "layout = 'path'\n";
  EXPECT_EQ(errors_of_pieces(key, path, "max_record_bytes = '9MiB'"), "");
  EXPECT_EQ(errors_of_pieces("pieces_above = 'never'\nsplit = 'lines'", ""), "");
  EXPECT_PRED_FORMAT2(IsSubstring, "source.pieces_above", errors_of_pieces("pieces_above = '1MiB'"));
  EXPECT_PRED_FORMAT2(IsSubstring, "warning: has no effect", errors_of_pieces(key + "split = 'lines'"));
  EXPECT_EQ(errors_of_pieces(key + "split = 'csv'\nfollow = true", ""), "");
  EXPECT_PRED_FORMAT2(IsSubstring, "raise spool.max_record_bytes",
                      errors_of_pieces(key, path, "max_record_bytes = '8MiB'"));
  EXPECT_PRED_FORMAT2(IsSubstring, "source.identity must be", errors_of_pieces(key + "identity = 'payload_hash'"));
  EXPECT_PRED_FORMAT2(
      IsSubstring, "route.identity must be",
      errors_of_pieces(key, path + "[[route]]\nsubjects = ['>']\ntargets = ['out']\nidentity = 'payload_hash'"));
}

TEST(PieceConfig, KeepFree_IsASize_ForASourceThatDeletes) {
  for (const std::string value : {"'20GiB'", "0"}) EXPECT_EQ(errors_of_pieces("keep_free = " + value), "");
  for (const std::string rest : {"'all'", "true", "0\nkeep_files = true"})
    EXPECT_PRED_FORMAT2(IsSubstring, "source.keep_free", errors_of_pieces("keep_free = " + rest));
}

TEST(RowsAreUniqueKey, NeedsSplit) {
  EXPECT_EQ(errors_of_pieces("split = 'csv'\nfollow = true\nrows_are_unique = true", ""), "");
  EXPECT_EQ(errors_of_pieces("split = 'csv'\nrows_are_unique = true", ""), "");
  EXPECT_PRED_FORMAT2(IsSubstring, "source.rows_are_unique needs `split`",
                      errors_of_pieces("rows_are_unique = true", ""));
}

TEST(LoggersKey, AppliesToFollowedAndDroppedFiles) {
  EXPECT_EQ(errors_of_pieces("split = 'csv'\nfollow = true\nloggers = 'several'", ""), "");
  EXPECT_EQ(errors_of_pieces("loggers = 'one'", ""), "");
}

TEST(PieceConfig, OptionalTarget_GetsAWarning) {
  EXPECT_PRED_FORMAT2(IsSubstring, "warning: sends pieces to the optional target \"copy\"",
                      errors_of_pieces("pieces_above = '64MiB'",
                                       "layout = 'path'\n[[target]]\nname = 'copy'\ntype = 'file'\n"
                                       "directory = '/srv/copy'\nlayout = 'path'\nrequired = false"));
}

TEST(PieceConfig, TargetThatCannotJoin_IsRefusedOnlyIfTheSourceReachesIt) {
  const std::string key = "pieces_above = '64MiB'";
  EXPECT_PRED_FORMAT2(IsSubstring, "target \"out\", which cannot join", errors_of_pieces(key, "layout = 'flat'"));
  const std::string two = "layout = 'path'\n[[target]]\nname = 'api'\ntype = 'http'\nurl = 'https://example.org/'\n";
  EXPECT_PRED_FORMAT2(IsSubstring, "target \"api\", which cannot join", errors_of_pieces(key, two));
  EXPECT_EQ(errors_of_pieces(key, two + "[[route]]\nsubjects = ['files.>']\ntargets = ['out']\n"
                                        "[[route]]\nsubjects = ['>']\ntargets = ['api']"),
            "");
}

}  // namespace
}  // namespace holdfast

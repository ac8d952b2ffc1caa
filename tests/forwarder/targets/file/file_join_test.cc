// The join of large files in a directory (forwarder/clients/pieces/RULES.md), on real and simulated disks.
#include "forwarder/targets/file/file_join.h"

#include <algorithm>
#include <atomic>
#include <filesystem>
#include <fstream>
#include <map>
#include <semaphore>
#include <thread>

#include "forwarder/clients/pieces/missing_pieces.h"
#include "spool/fs/file_times.h"
#include "tests/forwarder/clients/pieces/pieced_records.h"
#include "tests/forwarder/targets/dropped_record.h"
#include "tests/support/program.h"
#include "tests/support/temporary_directory.h"

namespace holdfast {
namespace {

using JoinedFiles = std::map<std::string, std::string>;

FileTargetOptions joining_options(const std::string& writer = "w") {
  FileTargetOptions options;
  options.writer = writer;
  options.layout = FileLayout::path;
  options.keeps_both = true;
  options.site = "boat";
  return options;
}

std::unique_ptr<Target> joining_target(const OpenDirectory& open,
                                       const FileTargetOptions& options = joining_options()) {
  return with_file_joins(
      std::make_unique<FileTarget>(open, options), [open](const std::string&) { return open; }, options);
}

std::vector<DueRecord> as_copies(std::vector<DueRecord> records, RefillId refill) {
  for (DueRecord& record : records) record.refill = refill;
  return records;
}

class FileJoin : public testing::Test {
 protected:
  // All but the markers.
  JoinedFiles files() const {
    JoinedFiles found;
    for (const auto& entry : std::filesystem::recursive_directory_iterator(out_.path())) {
      const std::string path = entry.path().string().substr(out_.path().size() + 1);
      if (entry.is_regular_file() && !path.ends_with(".done")) found[path] = file_text(entry.path());
      if (entry.is_directory() && path.ends_with(std::string(32, 'a')) && std::filesystem::is_empty(entry)) found[path];
    }
    return found;
  }
  std::unique_ptr<Target> with_policy(OnExisting policy) const {
    FileTargetOptions options = joining_options();
    options.keeps_both = false;
    options.on_existing = policy;
    return joining_target(directory_at(out_.path()), options);
  }
  std::string piece_path(const char* number) const {
    return out_ / (".holdfast-pieces/boat/" + std::string(32, 'a') + '/' + number);
  }

  const TemporaryDirectory out_;
  const std::string content_ = varied_content(2500);
  const std::vector<DueRecord> pieces_ = pieced_records("day/a.mp4", content_, 1000);
  const JoinedFiles whole_{{"boat/day/a.mp4", content_}};
  const std::unique_ptr<Target> target_ = joining_target(directory_at(out_.path()));
};

TEST_F(FileJoin, File_AppearsOnlyWhole_WithItsTime) {
  ASSERT_TRUE(accepts_all(*target_, data_pieces(pieces_)));
  EXPECT_FALSE(std::filesystem::exists(out_ / "boat"));
  EXPECT_EQ(outcome_of_piece(*target_, pieces_.back()).kind, OutcomeKind::delivered);
  EXPECT_EQ(files(), whole_);
  const auto directory = open_posix_file_system(out_.path());
  EXPECT_EQ(times_of(**directory).stamp("boat/day/a.mp4")->modified_ns, kPiecedFileTime);
}

TEST_F(FileJoin, ClosingPieceFirstInItsWindow_WaitsForTheOthers) {
  const Delivered delivered = deliver(*target_, {pieces_[3], pieces_[2], pieces_[0], pieces_[1]});
  EXPECT_STRNE(delivered.outcomes[0].value_or(retry("pieces_missing")).state, "pieces_missing");
  ASSERT_TRUE(accepts_all(*target_, {pieces_[3]}));
  EXPECT_EQ(files(), whole_);
}

TEST_F(FileJoin, MissingPiece_HoldsTheClosingOne_AndIsNamed) {
  ASSERT_TRUE(accepts_all(*target_, data_pieces(pieces_)));
  std::filesystem::remove(piece_path("00002"));
  const Outcome outcome = outcome_of_piece(*target_, pieces_.back());
  EXPECT_STREQ(outcome.state, "pieces_missing");
  EXPECT_TRUE(outcome.detail.starts_with("cannot join boat/day/a.mp4, because piece 2 of 3 is missing"))
      << outcome.detail;
  EXPECT_EQ(files().size(), 2U);
  ASSERT_TRUE(accepts_all(*target_, as_copies({pieces_[1]}, 7)));
  ASSERT_TRUE(accepts_all(*target_, {pieces_.back()}));
  EXPECT_EQ(files(), whole_);
}

TEST_F(FileJoin, DamagedPiece_IsNeverJoined_AndARepeatRepairsIt) {
  ASSERT_TRUE(accepts_all(*target_, data_pieces(pieces_)));
  std::ofstream(piece_path("00002")) << varied_content(1000, 2);
  EXPECT_STREQ(outcome_of_piece(*target_, pieces_.back()).state, "pieces_damaged");
  EXPECT_EQ(files().size(), 3U);
  EXPECT_FALSE(std::filesystem::exists(out_ / "boat"));
  ASSERT_TRUE(accepts_all(*target_, {pieces_[1], pieces_.back()}));
  EXPECT_EQ(files(), whole_);
}

TEST_F(FileJoin, RepeatsAfterTheJoin_LeaveNothing_AlsoOnceTheFileIsMovedAway) {
  ASSERT_TRUE(accepts_all(*target_, pieces_));
  for (const JoinedFiles& expected : {whole_, JoinedFiles()}) {
    for (const DueRecord& piece : pieces_) {
      const Outcome outcome = outcome_of_piece(*target_, piece);
      EXPECT_TRUE(outcome.kind == OutcomeKind::duplicate && outcome.harmless);
      EXPECT_EQ(files(), expected);
    }
    std::filesystem::remove(out_ / "boat/day/a.mp4");
  }
}

TEST_F(FileJoin, Refill_RestoresAMissingFile_AndLeavesAnIntactOne) {
  ASSERT_TRUE(accepts_all(*target_, pieces_));
  ASSERT_TRUE(accepts_all(*target_, as_copies(data_pieces(pieces_), 1)));
  EXPECT_EQ(outcome_of_piece(*target_, as_copies(pieces_, 1).back()).kind, OutcomeKind::duplicate);
  EXPECT_EQ(files(), whole_);
  std::filesystem::remove(out_ / "boat/day/a.mp4");
  EXPECT_STREQ(outcome_of_piece(*target_, as_copies(pieces_, 2).back()).state, "pieces_missing");
  ASSERT_TRUE(accepts_all(*target_, as_copies(pieces_, 2)));
  EXPECT_EQ(files(), whole_);
}

TEST_F(FileJoin, CancelledFile_LeavesNothing_AndDoesNotMixWithItsSuccessor) {
  const auto changed = pieced_records("day/a.mp4", varied_content(2500, 2), 1000, 'b', PieceKind::cancel);
  ASSERT_TRUE(accepts_all(*target_, {pieces_[0], changed[0], changed[1], pieces_[2], changed.back(), changed[2]}));
  ASSERT_TRUE(accepts_all(*target_, {pieces_[1], pieces_.back()}));
  EXPECT_EQ(files(), whole_);
}

TEST_F(FileJoin, CancelledFileThatIsContinued_IsNotTakenForJoined) {
  const DueRecord cancel = pieced_records("day/a.mp4", content_, 1000, 'a', PieceKind::cancel).back();
  ASSERT_TRUE(accepts_all(*target_, {pieces_[0], cancel, pieces_[1], pieces_[2]}));
  EXPECT_EQ(parse_missing_pieces(outcome_of_piece(*target_, pieces_.back()).detail, 3), (PieceNumbers{1, 2, 3}));
  ASSERT_TRUE(accepts_all(*target_, pieces_));
  EXPECT_EQ(files(), whole_);
  std::filesystem::remove(out_ / "boat/day/a.mp4");
  ASSERT_TRUE(accepts_all(*target_, {cancel, pieces_[0], pieces_.back()}));
  EXPECT_EQ(files(), JoinedFiles());
}

TEST_F(FileJoin, KeepFileNames_JoinsFiles_AndLeavesOtherRecordsToTheLayout) {
  FileTargetOptions options = joining_options();
  options.layout = FileLayout::subject;
  options.keep_file_names = true;
  const auto target = joining_target(directory_at(out_.path()), options);
  DueRecord request = made_record(1, "request", "pump.7");
  request.envelope.headers = {{std::string(kPathHeader), "/pump/7"}};
  DueRecord line = dropped_record(2, "log.csv", "line");
  line.envelope.subject = "pump.8";
  line.envelope.headers.push_back({std::string(kLineHeader), "1"});
  ASSERT_TRUE(accepts_all(*target, pieces_));
  ASSERT_TRUE(accepts_all(*target, {request, line, dropped_record(3, "day/b.jpg", "photo")}));
  EXPECT_EQ(files(), (JoinedFiles{{"boat/day/a.mp4", content_},
                                  {"boat/day/b.jpg", "photo"},
                                  {"pump/7/" + record_file_name(wire_key(request.key), ""), "request"},
                                  {"pump/8/" + record_file_name(wire_key(line.key), ""), "line"}}));
}

TEST_F(FileJoin, AnotherSite_CannotTouchTheFile_OrReserveSpace) {
  ASSERT_TRUE(accepts_all(*target_, data_pieces(pieces_)));
  const auto forged = pieced_records("day/a.mp4", varied_content(2500, 2), 1000, 'a', PieceKind::cancel);
  ASSERT_TRUE(accepts_all(*target_, {relayed_from("other", forged[0]), relayed_from("other", forged.back())}));
  const std::string hidden = "../.holdfast-pieces/boat/" + std::string(32, 'a') + "/00001";
  for (const DueRecord& piece : pieced_records(hidden, "0123456789", 4))
    EXPECT_EQ(outcome_of_piece(*target_, relayed_from("other", piece)).reason, Reason::unencodable);
  ASSERT_TRUE(accepts_all(*target_, {pieces_.back()}));
  EXPECT_EQ(files(), whole_);

  const PiecedFile huge{std::string(32, 'c'), "huge", ((kMaxPieces - 1) * kPieceBytes) + 1};
  ASSERT_TRUE(accepts_all(*target_, {piece_record({huge, PieceKind::data, kMaxPieces}, "x")}));
  EXPECT_STREQ(outcome_of_piece(*target_, piece_record({huge, PieceKind::end}, "")).state, "pieces_missing");
  EXPECT_EQ(files().begin()->second, "x");
  EXPECT_EQ(files().size(), 2U);
}

TEST_F(FileJoin, TakenName_GivesASecondOne_AsForASmallFile) {
  ASSERT_TRUE(accepts_all(*target_, {dropped_record(1, "day/a.mp4", varied_content(2500, 2), kPiecedFileTime)}));
  ASSERT_TRUE(accepts_all(*target_, pieces_));
  ASSERT_TRUE(accepts_all(*target_, as_copies(pieces_, 1)));
  const std::string tag = to_hex(sha256(as_bytes(wire_key(pieces_.back().key)))).substr(0, 16);
  EXPECT_EQ(files(),
            (JoinedFiles{{"boat/day/a.mp4", varied_content(2500, 2)}, {"boat/day/a~" + tag + ".mp4", content_}}));
}

TEST_F(FileJoin, FileInPlaceOfTheSitesDirectory_HoldsTheJoin) {
  std::ofstream(out_ / "boat") << "in the way";
  ASSERT_TRUE(accepts_all(*target_, data_pieces(pieces_)));
  EXPECT_STREQ(outcome_of_piece(*target_, pieces_.back()).state, "directory_taken");
  std::filesystem::remove(out_ / "boat");
  ASSERT_TRUE(accepts_all(*target_, {pieces_.back()}));
  EXPECT_EQ(files(), whole_);
}

TEST_F(FileJoin, OnExisting_AppliesAsUsual) {
  ASSERT_TRUE(accepts_all(*target_, {dropped_record(1, "day/a.mp4", "earlier")}));
  ASSERT_TRUE(accepts_all(*target_, data_pieces(pieces_)));
  EXPECT_EQ(outcome_of_piece(*with_policy(OnExisting::fail), pieces_.back()).reason, Reason::exists_otherwise);
  EXPECT_EQ(files().size(), 4U);  // for a requeue

  const Outcome skipped = outcome_of_piece(*with_policy(OnExisting::skip), pieces_.back());
  EXPECT_TRUE(skipped.kind == OutcomeKind::duplicate && !skipped.harmless);
  EXPECT_EQ(files(), (JoinedFiles{{"boat/day/a.mp4", "earlier"}}));

  ASSERT_TRUE(accepts_all(*with_policy(OnExisting::replace), pieced_records("day/a.mp4", content_, 1000, 'b')));
  EXPECT_EQ(files(), whole_);
}

TEST_F(FileJoin, TwoGatewaysAtOnce_LeaveOneFile) {
  JoinedFiles expected;
  for (const char digit : std::string_view("0123456789abcdef")) {
    const auto pieces = pieced_records(std::string(1, digit), content_, 250, digit);
    expected[std::string("boat/") + digit] = content_;
    const auto send = [&](const std::string& writer) {
      const auto target = joining_target(directory_at(out_.path()), joining_options(writer));
      for (const DueRecord& piece : pieces)
        EXPECT_TRUE(eventually([&] { return bool(accepts_all(*target, {piece})); }));
    };
    const std::jthread other(send, "one");
    send("two");
  }
  EXPECT_EQ(files(), expected);
}

OpenDirectory gated_disk(
    SimulatedFileSystem& disk, const Gate& gate = [](auto, auto) { return std::optional<Error>(); }) {
  return [&disk, gate]() -> Result<std::unique_ptr<FileSystem>> {
    return std::unique_ptr<FileSystem>(std::make_unique<TimedDisk>(disk, gate));
  };
}

TEST(LongJoin, DelaysNoOtherRecord_AndOutlastsItsCall) {
  SimulatedFileSystem disk;
  std::binary_semaphore may_finish(0);
  std::atomic<int> joins = 0;
  const auto target = joining_target(gated_disk(disk, [&](std::string_view verb, std::string_view) {
    if (verb == "set_modified" && !disk.there("boat/a.mp4") && disk.files().size() == 4 && ++joins == 1)
      (void)may_finish.try_acquire_for(kPatience);
    return std::optional<Error>();
  }));
  const auto pieces = pieced_records("a.mp4", "0123456789", 4);
  ASSERT_TRUE(accepts_all(*target, data_pieces(pieces)));

  const DueRecord alarm = made_record(1, "fire");
  const std::vector<Delivery> window{{&pieces.back(), "end"}, {&alarm, "alarm"}};
  target->let_grow([&] { return std::span(window).first(joins > 0 ? 2 : 1); });
  std::vector<std::string> events;
  target->on_unsent([&](std::size_t place) { events.push_back(window[place].wire_key + " unsent"); });
  const auto note = [&](std::size_t place, const Outcome& outcome) {
    events.push_back(window[place].wire_key + ' ' + (is_accepted(outcome) ? "accepted" : outcome.state));
  };
  ASSERT_TRUE(target->deliver(std::span(window).first(1), note).ok());
  EXPECT_EQ(events, (std::vector<std::string>{"alarm accepted", "end unsent", "end join_in_progress"}));

  target->let_grow({});
  target->on_unsent({});
  may_finish.release();
  EXPECT_EQ(outcome_of_piece(*target, pieces.back()).kind, OutcomeKind::delivered);
  EXPECT_EQ(as_text(disk.bytes("boat/a.mp4")), "0123456789");
}

TEST(LongJoin, ThatKeepsFailing_IsPaused_UntilAPieceArrives) {
  SimulatedFileSystem disk;
  std::counting_semaphore may_fail(0);
  std::atomic<int> joins = 0;
  std::atomic<bool> is_broken = false;
  const auto target = joining_target(gated_disk(disk, [&](std::string_view verb, std::string_view) {
    if (verb != "set_modified" || !is_broken) return std::optional<Error>();
    ++joins;
    (void)may_fail.try_acquire_for(kPatience);
    return std::optional(Error{ErrorKind::io, "input/output error"});
  }));
  const auto pieces = pieced_records("a.mp4", "0123456789", 4);
  ASSERT_TRUE(accepts_all(*target, data_pieces(pieces)));
  const auto attempt = [&] {
    const std::vector<Delivery> window{{&pieces.back(), "end"}};
    std::string code;
    EXPECT_TRUE(target->deliver(window, [&](std::size_t, const Outcome& outcome) { code = outcome.state; }).ok());
    return code;
  };
  is_broken = true;
  std::string failure;
  for (int join = 1; join <= 2; ++join) {
    ASSERT_EQ(attempt(), "join_in_progress");
    may_fail.release();
    failure = outcome_of_piece(*target, pieces.back()).state;
    ASSERT_EQ(joins, join);
  }
  EXPECT_EQ(attempt(), failure);
  EXPECT_EQ(joins, 2);
  is_broken = false;
  EXPECT_TRUE(accepts_all(*target, {pieces.front(), pieces.back()}));
}

TEST(LongJoin, ThatIsRejected_IsPaused_UntilItsClosingPieceIsRequeued) {
  SimulatedFileSystem disk;
  disk.plant("boat/a.mp4", as_bytes(std::string_view("earlier")));
  std::counting_semaphore may_end(0);
  std::atomic<int> joins = 0;
  std::atomic<bool> is_slow = false;
  const auto gate = [&](std::string_view verb, std::string_view) {
    if (verb == "set_modified" && is_slow) {
      ++joins;
      (void)may_end.try_acquire_for(kPatience);
    }
    return std::optional<Error>();
  };
  FileTargetOptions options = joining_options();
  options.keeps_both = false;
  options.on_existing = OnExisting::fail;
  const auto target = joining_target(gated_disk(disk, gate), options);
  auto pieces = pieced_records("a.mp4", "0123456789", 4);
  ASSERT_TRUE(accepts_all(*target, data_pieces(pieces)));
  is_slow = true;
  for (int join = 1; join <= 2; ++join) {
    ASSERT_STREQ(deliver(*target, {pieces.back()}).outcomes[0].value_or(accepted()).state, "join_in_progress");
    may_end.release();
    ASSERT_EQ(outcome_of_piece(*target, pieces.back()).reason, Reason::exists_otherwise);
  }
  EXPECT_EQ(outcome_of_piece(*target, pieces.back()).reason, Reason::exists_otherwise);
  EXPECT_EQ(joins, 2);

  is_slow = false;
  disk.erase("boat/a.mp4");
  ++pieces.back().sequence;
  ASSERT_TRUE(accepts_all(*target, {pieces.back()}));
  EXPECT_EQ(as_text(disk.bytes("boat/a.mp4")), "0123456789");
}

TEST(LongJoin, DiskWithoutSpaceForTheFile_IsNotFilled) {
  SimulatedFileSystem disk;
  const auto target = joining_target(gated_disk(disk));
  const auto pieces = pieced_records("a.mp4", varied_content(400'000), 100'000);
  ASSERT_TRUE(accepts_all(*target, data_pieces(pieces)));
  disk.set_capacity(600'000, 1000);
  const std::uint64_t written = disk.counts().bytes_written;
  EXPECT_STREQ(outcome_of_piece(*target, pieces.back()).state, "disk_full");
  EXPECT_EQ(disk.counts().bytes_written, written);
  disk.set_capacity(900'000, 1000);
  EXPECT_TRUE(accepts_all(*target, {pieces.back()}));
}

// Each round offers all that is unconfirmed in one window, and then a consumer removes one visible file.
TEST(JoinSpace, LaterPieces_LeaveSpaceForTheJoin_SoEveryFileArrives) {
  constexpr std::size_t kUnit = 4096;
  for (const bool restarts : {false, true}) {
    SimulatedFileSystem disk;
    disk.set_capacity(100 * kUnit, 1000);
    disk.plant("boat/earlier", Bytes(50 * kUnit));
    std::vector<DueRecord> pending;
    for (const char id : std::string_view("abcd"))
      std::ranges::copy(pieced_records({id}, varied_content(35 * kUnit), 8 * kUnit, id), std::back_inserter(pending));
    auto target = joining_target(gated_disk(disk));
    std::size_t consumed = 0;
    for (int round = 0; round < 30 && consumed < 5; ++round) {
      if (restarts) target = joining_target(gated_disk(disk));
      const Delivered delivered = deliver(*target, pending);
      for (std::size_t place = pending.size(); place-- > 0;) {
        if (is_accepted(delivered.outcomes[place])) pending.erase(pending.begin() + static_cast<std::ptrdiff_t>(place));
      }
      if (const auto visible = disk.files("boat/"); !visible.empty()) {
        ASSERT_TRUE(disk.remove(visible.front()) && disk.sync_directory("boat"));
        ++consumed;
      }
    }
    EXPECT_EQ(consumed, 5U) << restarts;
  }
}

TEST(JoinSpace, ClaimedSize_OrAFileThatCanNeverBeJoined_ReservesNothing) {
  SimulatedFileSystem disk;
  disk.set_capacity(1'000'000, 1000);
  const auto target = joining_target(gated_disk(disk));
  const PiecedFile claimed{std::string(32, 'c'), "claimed", 450'001, 50'000};
  ASSERT_TRUE(accepts_all(*target, {piece_record({claimed, PieceKind::data, 10}, "x")}));
  ASSERT_TRUE(accepts_all(*target, data_pieces(pieced_records("huge", varied_content(600'000), 100'000))));
  EXPECT_TRUE(accepts_all(*target, pieced_records("small", varied_content(100'000), 50'000, 'b')));
}

// Sends what is unconfirmed, like a device. The last record repeats a piece after the join.
class JoinCrash : public testing::Test {
 protected:
  void send(Target& target) {
    while (confirmed_ < records_.size() && is_accepted(outcome_of_piece(target, records_[confirmed_]))) ++confirmed_;
  }
  // P1 and P6.
  void expect_whole_or_absent(const SimulatedFileSystem& disk) const {
    for (const std::string& path : disk.files("boat/")) {
      EXPECT_EQ(path, "boat/day/a.mp4");
      EXPECT_TRUE(as_text(disk.bytes(path)) == content_);
    }
    EXPECT_TRUE(confirmed_ < 4 || disk.there("boat/day/a.mp4"));
  }
  void expect_completion(SimulatedFileSystem& disk) {
    send(*joining_target(gated_disk(disk)));
    EXPECT_EQ(confirmed_, records_.size());
    disk.lose_power(Loss::drop_all);
    expect_whole_or_absent(disk);
    EXPECT_EQ(disk.files(".holdfast-pieces/"),
              std::vector<std::string>{".holdfast-pieces/boat/" + std::string(32, 'a') + ".done"});
  }

  const std::string content_ = varied_content(11'000);
  const std::vector<DueRecord> pieces_ = pieced_records("day/a.mp4", content_, 5000);
  const std::vector<DueRecord> records_{pieces_[1], pieces_[0], pieces_[2], pieces_[3], pieces_[1]};
  std::size_t confirmed_ = 0;
};

TEST_F(JoinCrash, PowerCutAtEveryStep_LeavesTheWholeFileOrNone) {
  for (std::uint64_t step = 1; !HasFailure(); ++step) {
    for (const Loss loss : {Loss::random, Loss::drop_all, Loss::keep_all, Loss::keep_names, Loss::keep_names_and_sizes,
                            Loss::keep_bytes}) {
      SCOPED_TRACE(fmt::format("step {}, loss {}", step, static_cast<int>(loss)));
      SimulatedFileSystem disk(step);
      confirmed_ = 0;
      disk.fail_at(step, {.kind = FaultKind::power_cut});
      send(*joining_target(gated_disk(disk)));
      if (!disk.power_is_off()) {
        EXPECT_EQ(confirmed_, records_.size());
        return;
      }
      disk.lose_power(loss);
      expect_whole_or_absent(disk);
      expect_completion(disk);
    }
  }
}

// The next run sees what is only in the page cache, and the power fails after it.
TEST_F(JoinCrash, EveryCallFailsOnce_ThenTheFileIsJoinedForGood) {
  for (const FaultKind kind : {FaultKind::io, FaultKind::full, FaultKind::unavailable, FaultKind::short_write}) {
    for (std::uint64_t step = 1; !HasFailure(); ++step) {
      SCOPED_TRACE(fmt::format("step {}, fault {}", step, static_cast<int>(kind)));
      SimulatedFileSystem disk(step);
      disk.count_reads(true);
      confirmed_ = 0;
      disk.fail_at(step, {.kind = kind});
      send(*joining_target(gated_disk(disk)));
      if (disk.counts().struck == 0) break;
      expect_whole_or_absent(disk);
      expect_completion(disk);
    }
  }
}

}  // namespace
}  // namespace holdfast

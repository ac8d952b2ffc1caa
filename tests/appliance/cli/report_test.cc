#include "appliance/cli/client/report.h"

#include <gtest/gtest.h>

#include <filesystem>

#include <sstream>

#include "appliance/cli/client/session.h"
#include "appliance/service/status/status_answer.h"
#include "appliance/service/status/uplink_text.h"
#include "appliance/service/terminal/progress_bar.h"
#include "appliance/service/terminal/terminal_text.h"
#include "forwarder/code.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

constexpr std::int64_t kNow = 1'790'000'000'000'000'000;  // 2026-09-21 14:13:20Z
constexpr std::int64_t kHour = 3'600'000'000'000;

SourceView good_source() {
  SourceView source;
  source.status.name = "local";
  source.status.state = SourceState::flowing;
  source.status.pulled = source.status.acknowledged = 1234567;
  source.per_second = 1204.4;
  return source;
}

TargetStatus spool_target(std::uint32_t number, std::string name) {
  TargetStatus target;
  target.number = TargetNumber{number};
  target.name = std::move(name);
  target.active = true;
  return target;
}

ApplianceStatus good_status() {
  ApplianceStatus status;
  status.running = true;
  status.version = "0.1.0";
  status.site = status.configured_site = "truck-07";
  status.wall = {Nanoseconds(kNow), true};
  status.monotonic = 5000s;
  status.uptime = 4000s;
  status.max_bytes = 10ull << 30;
  status.max_records = 10'000'000;
  status.spool.boot = 3;
  status.spool.disk_bytes = 70ull << 20;
  status.spool.free_bytes = 12ull << 30;
  status.spool.slowest_sync = 8ms;
  status.sources.push_back(good_source());
  TargetStatus hub = spool_target(1, "hub");
  hub.delivered = 1234567;
  status.spool.targets.push_back(hub);
  TargetView view;
  view.status.target = "hub";
  view.status.state = ForwarderState::flowing;
  view.status.since = 1000s;
  view.status.last_delivered = 4999s;
  view.per_second = 1203.9;
  status.targets.push_back(view);
  return status;
}

// A night on which everything is wrong at once.
ApplianceStatus bad_status() {
  ApplianceStatus status = good_status();
  status.sources[0].status.state = SourceState::held;
  status.sources[0].status.why =
      "the consumer holdfast of TELEMETRY was made by somebody else and filters other subjects";
  status.sources[0].per_second = 0;
  status.sources[0].in_hand = 256;
  status.sources[0].status.pending = 987654;
  status.spool.in_custody = 1'234'567;
  status.spool.in_files = 1'234'000;
  status.spool.in_journal = 567;
  status.spool.pressure.kind = PressureKind::max_bytes;
  status.spool.quarantined = 3;
  status.spool.quarantine_bytes = 12'345;
  status.spool.totals.lost = 1;
  status.spool.slow_disk = true;
  status.spool.slowest_sync = 2400ms;
  status.spool.notices = {"4096 bytes in journal segment 7 were damaged; they are in quarantine as damaged-1.bin"};
  TargetStatus& hub = status.spool.targets[0];
  hub.waiting_records = 1'234'560;
  hub.waiting_bytes = 1'400'000'000;
  hub.oldest_accepted_wall_ns = kNow - 52 * kHour;
  hub.duplicates = 12;
  hub.rejected = 2;
  TargetStatus gone = spool_target(2, "old-hub");
  gone.active = false;
  gone.waiting_records = 7;
  status.spool.targets.push_back(gone);
  ForwarderStatus& forwarder = status.targets[0].status;
  forwarder.state = ForwarderState::holding;
  forwarder.window.code = "no_connection";
  forwarder.window.failed_flights = 12;
  forwarder.last_delivered = forwarder.since;
  forwarder.next_attempt = 5023s;
  forwarder.last_error = "cannot connect to hub.example:4222: no route to host";
  forwarder.last_error_at = 4960s;
  status.targets[0].per_second = 0;
  return status;
}

std::string status_text(const ApplianceStatus& status) {
  return report_text("status", status_answer(status));
}

void expect_fits(const std::string& text) {
  std::istringstream lines(text);
  for (std::string line; std::getline(lines, line);) EXPECT_LE(line.size(), kColumns) << line;
}

TEST(Report, AGoodNight_FitsOneGlance) {
  EXPECT_EQ(status_text(good_status()),
            "holdfast at truck-07: OK\n"
            "\n"
            "sources     local          flowing    1,204/s, 0 waiting in the stream\n"
            "backlog     empty\n"
            "targets     hub            flowing    1,204/s, 0 queued\n"
            "              since startup: delivered 1,234,567; last 1 s ago\n"
            "quarantine  empty\n"
            "disk        70.0 MiB used of 10.0 GiB, 12.0 GiB free; slowest sync 0.008 s\n"
            "clock       2026-09-21 14:13:20Z, synchronised\n"
            "process     running for 1 h 6 min, start 3, version 0.1.0\n");
}

TEST(Report, EveryIdentityStrategyInTheJson_IsShown) {
  const auto answer = parse_json(R"({"running": true, "sources": [{"name": "local", "verdicts": {
      "request": {"duplicates_in_ledger": 2}, "of_a_later_release": {"conflicts": 1}}},
      {"name": "drop", "directory": "/drop", "verdicts": {"request": {"duplicates_in_ledger": 3}}}]})");
  const std::string text = report_text("status", answer.value_or(Json()));
  EXPECT_NE(text.find("  messages identified by Idempotency-Key: duplicates 2\n"), std::string::npos) << text;
  EXPECT_NE(text.find("  messages identified by their file: duplicates 3\n"), std::string::npos) << text;
  EXPECT_NE(text.find("by of_a_later_release: conflicts 1\n"), std::string::npos) << text;
}

TEST(Report, PauseWithoutABacklog_NamesWhatTakesTheSpace) {
  ApplianceStatus status = good_status();
  status.spool.pressure.kind = PressureKind::disk_bytes;
  EXPECT_TRUE(attentions(status).at(0).text().ends_with(". Remove other files from the disk, or lower that limit."));
  status.spool.pressure.kind = PressureKind::max_bytes;
  EXPECT_TRUE(attentions(status).at(0).text().ends_with("affected. Raise the limit."));
  status.spool.quarantine_bytes = 50U << 20;
  EXPECT_TRUE(
      attentions(status).at(0).text().ends_with("quarantined records, which take 50.0 MiB, or raise the limit."));
}

TEST(Report, SmallDisk_ShowsItsOwnCapacityInsteadOfMaxBytes) {
  ApplianceStatus status = good_status();
  status.spool.disk_bytes = 14U << 20;
  status.spool.free_bytes = 40U << 20;
  status.min_free_bytes = 5U << 20;
  EXPECT_NE(status_text(status).find("14.0 MiB used of 49.0 MiB, 40.0 MiB free"), std::string::npos);
  EXPECT_EQ(status_answer(status)["disk"]["max_bytes"].count(), status.max_bytes);
}

TEST(Report, StoppedService_IsNotGood) {
  ApplianceStatus status = good_status();
  status.running = false;
  EXPECT_FALSE(status_answer(status)["good"].flag());
}

TEST(Report, ShortenedLedger_SaysHowLongDuplicatesAreRecognised) {
  ApplianceStatus status = good_status();
  status.spool.slowest_sync = 0s;
  status.spool.ledger_shortened_to = 5h;
  const std::string text = status_text(status);
  expect_fits(text);
  EXPECT_NE(text.find("duplicates are recognised for only 5 h"), std::string::npos) << text;
}

TEST(Report, PausedIntakeWithSeveralSources_SaysWhatWaitsWhere) {
  ApplianceStatus status = good_status();
  status.spool.pressure.kind = PressureKind::max_bytes;
  status.sources.push_back(good_source());
  SourceStatus& camera = status.sources.back().status;
  camera.name = "camera";
  camera.labels["directory"] = "/srv/drop";
  camera.pending = 3;
  EXPECT_EQ(attentions(status).at(0).problem,
            "intake is paused, with 3 files waiting at source camera: spool.max_bytes is reached");
}

TEST(Report, SourceRemedy_IsGivenOnce) {
  ApplianceStatus status = good_status();
  SourceStatus& source = status.sources[0].status;
  source.state = SourceState::connecting;
  source.why = "refused; check password_file";
  EXPECT_EQ(attentions(status).at(0).problem, "source local is not connected: refused; check password_file");
  source.why = "refused";
  EXPECT_NE(attentions(status).at(0).action, "");

  source.refused_requests = {{"too_large", 0, 1, 4999s, "too large", "shrink", {{"", "192.0.2.7", 1, 4999s}}}};
  EXPECT_NE(status_text(status).find("shrink"), std::string::npos);
  source.alerts = {{"source_requests_refused", "", "requests were refused", "shrink"}};
  const std::string text = status_text(status);
  EXPECT_NE(text.find("Shrink"), std::string::npos) << text;
  EXPECT_EQ(text.find("hrink"), text.rfind("hrink")) << text;
}

TEST(Report, SourceThatHasLostMessages_FailsTheStatus_ButStillFlows) {
  for (const AlertCode code : {AlertCode("mqtt_session_lost"), AlertCode("mqtt_messages_dropped")}) {
    ApplianceStatus status = good_status();
    status.sources[0].status.alerts = {{code, "", "messages were lost", "", Health::attention, true}};
    EXPECT_TRUE(status_answer(status)["on_hold"].flag());
    EXPECT_NE(status_text(status).find("local          flowing"), std::string::npos) << code;
  }
}

TEST(Report, ABadNight_SaysWhatToLookAtFirst) {
  const std::string text = status_text(bad_status());
  expect_fits(text);
  EXPECT_EQ(text,
            "holdfast at truck-07: NEEDS ATTENTION\n"
            "  - intake is paused, with 987,654 messages waiting at the source:\n"
            "    spool.max_bytes is reached. Stored records are not affected. Restore\n"
            "    delivery or raise the limit.\n"
            "  - the disk is slow: a sync took 2.4 s. Stored records are not affected. Check\n"
            "    the disk's health and load.\n"
            "  - source local is on hold: the consumer holdfast of TELEMETRY was made by\n"
            "    somebody else and filters other subjects. Stored records are not affected,\n"
            "    but this source accepts no new messages. Correct the cause, and the source\n"
            "    resumes by itself.\n"
            "  - target hub: unrecognised failure (no_connection). It has accepted nothing\n"
            "    for 1 h 6 min. 1,234,560 records are safe in the spool. Fix the cause.\n"
            "    Delivery then resumes by itself. The next retry is in 23 s, or at once after\n"
            "    `holdfast target kick hub`.\n"
            "  - acknowledged records are missing from the disk or corrupt. 1 record is lost.\n"
            "    Check the disk, and run `holdfast audit`.\n"
            "  - target old-hub is no longer configured but has 7 records queued. Its records\n"
            "    stay in the spool. Restore the target, or run\n"
            "    `holdfast spool retarget old-hub NEW`.\n"
            "  - 3 records in quarantine. Such records are kept, but not delivered. See\n"
            "    `holdfast quarantine list`.\n"
            "\n"
            "sources     local          needs attention 0/s, 987,654 waiting in the stream,\n"
            "            256 unacknowledged\n"
            "backlog     1,234,567 records, 1.3 GiB; the oldest is 2 d 4 h old\n"
            "targets     hub            needs attention 0/s, 1,234,560 queued, retry in 23 s\n"
            "              since startup: delivered 1,234,567, duplicates 12, rejected 2;\n"
            "            last 1 h 6 min ago\n"
            "              last error, 40 s ago: cannot connect to hub.example:4222: no route\n"
            "            to host\n"
            "            old-hub        gone       7 queued\n"
            "quarantine  3 records, 12.1 KiB\n"
            "disk        70.0 MiB used of 10.0 GiB, 12.0 GiB free; slowest sync 2.400 s\n"
            "clock       2026-09-21 14:13:20Z, synchronised\n"
            "process     running for 1 h 6 min, start 3, version 0.1.0\n"
            "notices     4096 bytes in journal segment 7 were damaged; they are in quarantine\n"
            "            as damaged-1.bin\n");
}

TEST(Report, AnAge_IsNotToldByAClockThatNobodyTrusts) {
  ApplianceStatus status = bad_status();
  status.wall = {Nanoseconds(200'000'000'000), false};
  const std::string text = status_text(status);
  expect_fits(text);
  EXPECT_NE(text.find("the oldest arrived 2026-09-19 10:13:20Z,"), std::string::npos) << text;
  EXPECT_NE(text.find("but the clock is not synchronised"), std::string::npos) << text;
  EXPECT_NE(text.find("1970-01-01 00:03:20Z, not synchronised"), std::string::npos) << text;
  EXPECT_EQ(text.find(" old\n"), std::string::npos) << text;
}

TEST(Report, OfAnOptionalTarget_WhatWaitsForItAloneAndWhatLeftWithoutIt) {
  ApplianceStatus status = good_status();
  EXPECT_EQ(status_text(status).find("optional"), std::string::npos);
  TargetStatus& hub = status.spool.targets[0];
  hub.optional = true;
  hub.may_lag = 8192;
  hub.lagging_records = 8000;
  EXPECT_TRUE(status_answer(status)["good"].flag());
  hub.left_without = 5000;
  hub.left_without_now = 4000;
  const std::string text = status_text(status);
  expect_fits(text);
  EXPECT_NE(text.find("  - optional target hub fell too far behind. 5,000 records reached the required"),
            std::string::npos)
      << text;
  EXPECT_NE(text.find("optional: 8,000 queued only for this target; 5,000 skipped"), std::string::npos) << text;
  const Json json = status_answer(status)["targets"].list()[0];
  EXPECT_EQ(json["lagging_records"].count(), 8000u);
  EXPECT_EQ(json["may_lag_records"].count(), 8192u);
  EXPECT_EQ(json["left_without"].count(), 5000u);
  EXPECT_FALSE(json["required"].flag());
  EXPECT_TRUE(status_answer(status)["on_hold"].flag());

  hub.may_lag = 0;
  EXPECT_TRUE(status_answer(status)["good"].flag()) << "as it was asked for";
}

TEST(Report, ATargetThatOnlyFails_IsTold_WithSinceWhenAndItsCode) {
  ApplianceStatus status = good_status();
  ForwarderStatus& hub = status.targets[0].status;
  hub.state = ForwarderState::retrying;
  hub.last_delivered = hub.since = 1400s;
  hub.next_attempt = 5023s;
  hub.window.standing = StandingKind::doubted;
  hub.window.code = "server_error";
  hub.window.refused = 500;
  hub.window.apart = 400;
  status.spool.targets[0].waiting_records = 900;
  std::string text = status_text(status);
  expect_fits(text);
  EXPECT_EQ(attentions(status).at(0).text(),
            "target hub: server error (server_error). It has accepted nothing for 1 h 0 min. 900 records are safe in "
            "the spool. See the server's log. No action is needed if the outage is expected. The next retry is in "
            "23 s, or at once after `holdfast target kick hub`.");
  EXPECT_EQ(text.find("rejected"), std::string::npos) << text;

  hub.state = ForwarderState::holding;
  hub.window.code = "rejected_unproven";
  text = status_text(status);
  expect_fits(text);
  ASSERT_EQ(attentions(status).size(), 1U) << text;
  EXPECT_EQ(attentions(status)[0].cause, "rejected_unproven");
  EXPECT_TRUE(attentions(status)[0].safety.ends_with("quarantined once the target accepts another")) << text;

  hub.state = ForwarderState::retrying;
  hub.window = {};
  hub.window.code = "no_answer";
  hub.window.refused = 1;
  text = status_text(status);
  expect_fits(text);
  EXPECT_TRUE(attentions(status).at(0).problem.ends_with(
      "(no_answer). It has not accepted 1 record for 1 h 0 min"))
      << text;
}

TEST(Report, ARecordThatIsStuck_IsTold_ThoughItsTargetFlows) {
  ApplianceStatus status = good_status();
  ForwarderStatus& hub = status.targets[0].status;
  hub.window.refused = 2;
  hub.window.code = "raised";
  EXPECT_TRUE(status_answer(status)["good"].flag()) << "it may be over in a moment";
  hub.window.stuck = 1;
  hub.next_attempt = 5023s;
  const std::string text = status_text(status);
  expect_fits(text);
  EXPECT_TRUE(attentions(status).at(0).problem.ends_with("(raised). It keeps failing on 1 record"))
      << text;
  EXPECT_TRUE(status_answer(status)["on_hold"].flag());
}

TEST(Report, TargetThatFailsBetweenDeliveries_IsNotSaidToAcceptNothing) {
  ApplianceStatus status = good_status();
  ForwarderStatus& hub = status.targets[0].status;
  hub.state = ForwarderState::retrying;
  hub.since = status.monotonic - 1h;
  hub.last_delivered = status.monotonic - 5s;
  hub.window.standing = StandingKind::doubted;
  hub.window.code = "server_error";
  hub.window.refused = 100;
  EXPECT_NE(attentions(status).at(0).problem.find("accepted nothing for 5 s"), std::string::npos);
  hub.window.stuck = 100;
  EXPECT_NE(attentions(status).at(0).problem.find("keeps failing on 100 records"), std::string::npos);
}

TEST(Report, WhereNothingRuns_ItSaysSo) {
  ApplianceStatus status = good_status();
  status.running = false;
  status.sources.clear();
  status.targets.clear();
  const std::string text = status_text(status);
  EXPECT_TRUE(text.starts_with("holdfast at truck-07: NOT RUNNING\n")) << text;
  EXPECT_NE(text.find("targets     hub            stopped    0 queued\n"), std::string::npos) << text;
  EXPECT_NE(text.find("process     start 2, version 0.1.0\n"), std::string::npos) << text;
  EXPECT_EQ(status_answer(status)["life"].count(), 3U);
  status.spool.boot = 1;
  EXPECT_NE(status_text(status).find("process     not started yet, version 0.1.0\n"), std::string::npos);
}

TEST(Report, QuotedCommand_StaysOnOneLine_WhereverItBegins) {
  for (const std::string& server : {std::string("edge"), std::string(90, 'e')}) {
    const std::string command = "`nats --server " + server + " consumer rm TELEMETRY holdfast`";
    for (std::size_t before = 1; before < 100; ++before) {
      ApplianceStatus status = bad_status();
      status.sources[0].status.why = std::string(before, 'x') + " (" + command + "), and then " + command;
      const std::string text = status_text(status);
      ASSERT_NE(text.find('(' + command + "),"), std::string::npos) << text;
      ASSERT_NE(text.find(' ' + command + '.'), std::string::npos) << text;
    }
  }
}

TEST(Report, LongNames_StillFit) {
  ApplianceStatus status = bad_status();
  status.sources[0].status.name = std::string(64, 's');
  status.spool.targets[0].name = status.targets[0].status.target = std::string(64, 't');
  expect_fits(status_text(status));
}

// JetStream's names may have 255 characters.
TEST(Report, WhatWasFound_FitsWhateverTheNames) {
  ApplianceStatus status = good_status();
  status.sources[0].status.last_find =
      "stream EDGE went back (its last sequence is 1234); consumer holdfast was made again and hands out from sequence "
      "1201 on";
  EXPECT_NE(
      status_text(status).find("              detected: stream EDGE went back (its last sequence is 1234);\n"
                               "            consumer holdfast was made again and hands out from sequence 1201 on\n"),
      std::string::npos)
      << status_text(status);
  for (const std::size_t length : {60u, 66u, 67u, 68u, 69u, 255u}) {
    const std::string name(length, 'n');
    status.sources[0].status.last_find = name + " went back; consumer " + name + " was made again";
    const std::string text = status_text(status);
    expect_fits(text);
    std::string letters;
    for (const char c : text)
      if (c != ' ' && c != '\n') letters += c;
    EXPECT_NE(letters.find("detected:" + name + "wentback;consumer" + name + "wasmadeagain"), std::string::npos)
        << text;
    status.sources[0].status.state = SourceState::held;
    status.sources[0].status.why = name;
    expect_fits(status_text(status));
    status.sources[0].status.state = SourceState::flowing;
    status.sources[0].status.why.clear();
  }
}

TEST(Report, DeadLettersThatWereNotStored_AreToldWithTheReason) {
  ApplianceStatus status = good_status();
  status.sources[0].dead_letters = {1200, 7, "no_stream"};
  const std::string text = status_text(status);
  expect_fits(text);
  EXPECT_NE(text.find("              dead letters published: 1,200\n"
                      "              dead letters failed and quarantined: 7; last error no_stream: no\n"
                      "            stream matches the subject; add the subject to a stream, or enable\n"
                      "            JetStream and create one\n"),
            std::string::npos)
      << text;
  const Json letters = status_answer(status)["sources"].list()[0]["dead_letters"];
  EXPECT_EQ(letters["last_reason"].text(), "no_stream");
}

// Nor had the quarantine room for them.
TEST(Report, DeadLettersThatAreNowhereYet_AreToldWithTheReason) {
  ApplianceStatus status = good_status();
  status.sources[0].dead_letters = {0, 0, "no_stream"};
  EXPECT_NE(status_text(status).find("dead letters failed and quarantined: 0; last error no_stream"), std::string::npos)
      << status_text(status);
}

TEST(StatusAnswer, OnHold_IsWhatWaitsForSomebody) {
  EXPECT_FALSE(status_answer(good_status())["on_hold"].flag());
  EXPECT_TRUE(status_answer(good_status())["good"].flag());
  EXPECT_TRUE(status_answer(bad_status())["on_hold"].flag());

  ApplianceStatus quarantine = good_status();
  quarantine.spool.quarantined = 1;
  EXPECT_FALSE(status_answer(quarantine)["on_hold"].flag());
  EXPECT_FALSE(status_answer(quarantine)["good"].flag());

  ApplianceStatus lane = good_status();
  lane.targets[0].status.window.lanes_held = 1;
  EXPECT_TRUE(status_answer(lane)["on_hold"].flag());

  ApplianceStatus held = good_status();
  held.targets[0].status.state = ForwarderState::held_by_operator;
  EXPECT_TRUE(status_answer(held)["on_hold"].flag());

  ApplianceStatus retrying = good_status();
  retrying.targets[0].status.state = ForwarderState::retrying;
  retrying.targets[0].status.since = 4980s;
  EXPECT_TRUE(status_answer(retrying)["good"].flag()) << "for 20 s";
  retrying.targets[0].status.since = 4900s;
  EXPECT_TRUE(status_answer(retrying)["on_hold"].flag());

  ApplianceStatus lost = good_status();
  lost.spool.totals.lost = 1;
  EXPECT_TRUE(status_answer(lost)["on_hold"].flag());
}

TEST(StatusAnswer, EveryAttention_HasACodeOfItsOwn) {
  ApplianceStatus status = bad_status();
  status.sources.push_back(good_source());
  status.sources.back().status.state = SourceState::connecting;
  status.sources.push_back(good_source());
  status.sources.back().status.state = SourceState::no_stream;
  status.sources.back().hung = true;
  status.sources.push_back(good_source());
  status.sources.back().status.why = "consumer theirs: max_deliver is 2";
  status.sources.back().shut_out = 1;
  status.targets[0].hung = true;
  status.targets[0].status.window.lanes_held = 2;
  status.targets[0].status.window.apart = 1;
  status.targets[0].status.window.code = "rejected_unproven";
  status.spool.targets[0].duplicates_unexpected = 1;
  status.spool.site_changed = true;
  status.spool.unsafe_file_system = true;
  std::string codes;
  for (const Alert& one : attentions(status)) codes += std::string(one.code) + ' ';
  EXPECT_EQ(
      codes,
      "intake_paused slow_disk unsafe_file_system source_on_hold source_not_connected source_hung source_on_hold "
      "quarantine_full source_differs target_hung lane_on_hold "
      "lost duplicate_unexpected target_gone "
      "quarantine "
      "site_changed ");
}

TEST(Report, AFullQuarantine_IsSaidOfTheSourceThatFillsIt) {
  ApplianceStatus status = good_status();
  status.sources.push_back(good_source());
  status.sources[1].status.name = "noisy";
  status.sources[1].in_hand = status.sources[1].shut_out = 1300;
  status.sources[1].held_by_quarantine = true;
  const Json answer = status_answer(status);
  EXPECT_EQ(answer["sources"].list()[0]["state"].text(), "flowing");
  EXPECT_EQ(answer["sources"].list()[1]["state"].text(), "held");
  EXPECT_EQ(answer["sources"].list()[1]["shut_out"].count(), 1300u);
  ASSERT_EQ(answer["attention"].list().size(), 1u);
  EXPECT_EQ(answer["attention"].list()[0]["text"].text(),
            "source noisy is on hold: the quarantine is full, which blocks 1,300 messages. Blocked messages stay at "
            "the source. Requeue or drop quarantined records, or raise spool.quarantine_max_bytes.");
  EXPECT_TRUE(answer["on_hold"].flag());
  status.spool.pressure.kind = PressureKind::max_bytes;
  EXPECT_EQ(status_answer(status)["sources"].list()[1]["state"].text(), "paused");
}

TEST(Report, Audit_MentionsDroppedRecords) {
  AuditReport report;
  report.taken = report.expired = 5;
  EXPECT_TRUE(report_text("audit", audit_answer(report)).ends_with("including those that were dropped.\n"));
}

TEST(Report, Audit_IsASum) {
  AuditReport report;
  report.era = "1";
  report.taken = 1'000'000;
  report.delivered = 999'990;
  report.in_custody = 10;
  EXPECT_EQ(report_text("audit", audit_answer(report)),
            "accepted                           1,000,000\n"
            "  delivered                          999,990\n"
            "  queued                                  10\n"
            "  quarantined                              0\n"
            "  expired                                  0\n"
            "  discarded                                0\n"
            "  lost                                     0\n"
            "files missing from the index               0\n"
            "index entries with no file                 0\n"
            "accounting epoch: 1\n"
            "Audit passed: the counts balance and no record is lost.\n");
  report.left_without["archive"] = 1234;
  EXPECT_NE(report_text("audit", audit_answer(report))
                .find("delivered records that skipped optional target archive: 1,234\n"),
            std::string::npos);
  EXPECT_EQ(audit_answer(report)["left_without"]["archive"].count(), 1234u);
  EXPECT_TRUE(report.balanced());
  report.in_custody = 9;
  report.lost = 1;
  EXPECT_NE(report_text("audit", audit_answer(report)).find("Audit FAILED: 1 of 1,000,000 records lost."),
            std::string::npos);
  report.lost = 0;
  EXPECT_NE(report_text("audit", audit_answer(report)).find("Audit FAILED: the counts do not balance."),
            std::string::npos);
}

std::string target_name(TargetNumber number) {
  return number == TargetNumber{1} ? "hub" : "shelf";
}

TEST(Report, Lists_AreRowsThatFit) {
  RecordSummary record;
  record.sequence = 17;
  record.id.bytes[0] = 0xab;
  record.priority = kNormalPriority;
  record.size = 1500;
  record.accepted_wall_ns = kNow;
  record.waiting = {TargetNumber{1}, TargetNumber{2}};
  Json answer;
  answer.set("records", Json::List{summary_answer(record, target_name)});
  answer.set("next", 17);
  const std::string text = report_text("spool list", answer);
  expect_fits(text);
  EXPECT_EQ(text,
            "id                            accepted  priority       size  queued for\n"
            "ab00000000000000  2026-09-21 14:13:20Z  normal      1.5 KiB  hub, shelf\n"
            "next page: --after 17\n");

  QuarantinedRecord aside;
  aside.id = record.id;
  aside.reason = Reason::rejected;
  aside.target = TargetNumber{1};
  aside.priority = 0;
  aside.size = 100;
  aside.accepted_wall_ns = kNow;
  answer.set("records", Json::List{quarantined_answer(aside, target_name)});
  answer.set("next", 0);
  EXPECT_EQ(report_text("quarantine list", answer),
            "id                            accepted  priority       size  reason\n"
            "ab00000000000000  2026-09-21 14:13:20Z  flash         100 B  rejected by hub\n");
  aside.reason = Reason::exists_otherwise;
  answer.set("records", Json::List{quarantined_answer(aside, target_name)});
  EXPECT_EQ(report_text("quarantine list", answer),
            "id                            accepted  priority       size  reason\n"
            "ab00000000000000  2026-09-21 14:13:20Z  flash         100 B\n"
            "            exists_otherwise by hub\n");
  Json decrypted = quarantined_answer(aside, target_name);
  decrypted.set("subject", "pump.\x1b");
  decrypted.set("target_said", "no such\ncolumn");
  answer.set("records", Json::List{decrypted});
  const std::string with_cause = report_text("quarantine list", answer);
  EXPECT_NE(with_cause.find("            subject: pump.\\x1b\n            target_said: no such\\"), std::string::npos)
      << with_cause;
  // Every reason, the largest of sizes and the longest of names.
  const auto long_name = [](TargetNumber) { return std::string(64, 't'); };
  aside.size = (1024ull << 30) - 1;
  aside.priority = *priority_from_text("immediate");
  record.size = aside.size;
  for (unsigned number = 1; number < 100; ++number) {
    aside.reason = static_cast<Reason>(number);
    for (const std::uint32_t by : {0u, 1u}) {
      aside.target = TargetNumber{by};
      answer.set("records", Json::List{quarantined_answer(aside, long_name)});
      expect_fits(report_text("quarantine list", answer));
    }
  }
  answer.set("records", Json::List{summary_answer(record, long_name)});
  expect_fits(report_text("spool list", answer));
  answer.set("records", Json::List());
  EXPECT_EQ(report_text("spool list", answer), "no records\n");
}

TEST(Report, AnOpenedRecord_CannotWriteToTheTerminal) {
  OpenedRecord record;
  record.summary.accepted_wall_ns = kNow;
  record.body.key = "msg:x";
  record.body.envelope.subject = "a\x1b[2Jb";
  record.body.envelope.headers = {{"Evil\r", "\x07"}};
  const std::string payload = "line\nnext\x1b]0;x\x07";
  record.body.envelope.payload.assign(payload.begin(), payload.end());
  const std::string text = report_text("spool show", opened_answer(record, target_name));
  for (const char c : text) EXPECT_TRUE(c == '\n' || (c >= 0x20 && c != 0x7f)) << static_cast<int>(c);
  EXPECT_NE(text.find("subject         a\\x1b[2Jb\n"), std::string::npos) << text;
}

TEST(OpenedAnswer, APayloadThatIsNoText_IsBase64) {
  OpenedRecord record;
  record.body.envelope.payload = {0xff, 0x00, 0x01};
  const Json answer = opened_answer(record, target_name);
  EXPECT_EQ(answer["payload_base64"].text(), "/wAB");
  EXPECT_TRUE(answer["payload_text"].is_null());
  EXPECT_EQ(answer["payload_bytes"].count(), 3u);
}

TEST(Report, Changes_AreCounted) {
  Json answer;
  answer.set("changed", 1);
  EXPECT_EQ(report_text("spool retarget", answer), "1 record retargeted\n");
  answer.set("changed", 1234);
  answer.set("dry_run", true);
  EXPECT_EQ(report_text("spool discard", answer), "1,234 records would be discarded\n");
  EXPECT_EQ(report_text("quarantine drop", answer), "1,234 records would be dropped\n");
  Json requeued;
  requeued.set("changed", 2);
  requeued.set("stayed", 0);
  EXPECT_EQ(report_text("quarantine requeue", requeued), "2 records requeued\n");
  requeued.set("stayed", 3);
  requeued.set("stayed_by_cause", Json::Fields{{"no_route", 1}, {"duplicate_identity", 2}});
  expect_fits(report_text("quarantine requeue", requeued));
  EXPECT_EQ(report_text("quarantine requeue", requeued).find("2 records requeued\n1 record not requeued: no route"),
            0u);
  EXPECT_NE(report_text("quarantine requeue", requeued).find("\n2 records not requeued: another record"),
            std::string::npos);
}

TEST(Report, Status_ShowsForecastsAndQuarantineReasons) {
  ApplianceStatus status = bad_status();
  EXPECT_TRUE(status_answer(status)["backlog"]["drained_in_s"].is_null());
  status.spool.quarantined_by_reason = {{Reason::no_route, 2}, {Reason::conflict, 1}};
  status.drained_in = 303s;
  EXPECT_EQ(status_answer(status)["backlog"]["drained_in_s"].number(), 303);
  EXPECT_NE(status_text(status).find("  time remaining: about 5 min 3 s\n"), std::string::npos) << status_text(status);
  EXPECT_NE(status_text(status).find("3 records, 12.1 KiB: 2 no_route, 1 conflict\n"), std::string::npos);
  status.drained_in.reset();
  status.full_in = 26h;
  EXPECT_NE(status_text(status).find("will be full in about 26 h\n"), std::string::npos) << status_text(status);
  EXPECT_EQ(status_text(status).find("remaining"), std::string::npos);
}

TEST(Report, EmptyBacklog_IsNotSaidToGrow) {
  ApplianceStatus status = good_status();
  status.spool.in_custody = 0;
  status.full_in = 26h;
  EXPECT_EQ(status_text(status).find("growing"), std::string::npos) << status_text(status);
}

TEST(Report, FlowingTarget_IsNotSaidToBeRetrying) {
  ApplianceStatus status = good_status();
  status.targets[0].status.next_attempt = status.monotonic;
  EXPECT_EQ(status_text(status), status_text(good_status()));
  status.targets[0].status.state = ForwarderState::retrying;
  EXPECT_NE(status_text(status).find(", retrying now\n"), std::string::npos);
}

TEST(Report, LastError_IsNotRepeatedBelowItsAlert) {
  ApplianceStatus status = bad_status();
  status.targets[0].status.last_error = "no_connection: connection refused";
  status.targets[0].status.last_error_code = "no_connection";
  EXPECT_EQ(status_text(status).find("last error"), std::string::npos) << status_text(status);
  status.targets[0].status.last_error = "no_stream: no stream matches the subject";
  status.targets[0].status.last_error_code = "no_stream";
  EXPECT_NE(status_text(status).find("last error"), std::string::npos);
}

TEST(Report, SourceThatListens_HasAnAddressAndNoStream) {
  ApplianceStatus status = good_status();
  status.sources[0].status.labels["listen"] = "127.0.0.1:8080";
  EXPECT_NE(status_text(status).find("1,204/s, at 127.0.0.1:8080\n"), std::string::npos) << status_text(status);
  OpenedRecord record;
  record.body.envelope.payload = {0xff, 0x00, 0x01};
  const std::string shown = report_text("spool show", opened_answer(record, target_name));
  EXPECT_EQ(shown.find("stream"), std::string::npos) << shown;
  EXPECT_TRUE(shown.ends_with("shown as base64 (--raw prints the bytes)\n\n/wAB\n")) << shown;
}

// A target that was never contacted has records for an uplink that opens at 22:00 in Berlin.
ApplianceStatus closed_uplink_status() {
  ::setenv("TZ", "CET-1CEST,M3.5.0,M10.5.0/3", 1);
  ::tzset();
  ApplianceStatus status = good_status();
  ForwarderStatus& target = status.targets[0].status;
  target.state = ForwarderState::waiting;
  target.reached = false;
  target.next_attempt = status.monotonic;
  target.link.uplinks = {"satellite"};
  target.link.wait = LinkWait::closed;
  status.spool.in_custody = status.spool.targets[0].waiting_records = 5000;
  UplinkStatus& uplink = status.uplinks.emplace_back();
  uplink.name = "satellite";
  uplink.state = UplinkState::closed;
  uplink.reason = UplinkReason::outside_hours;
  uplink.changes_in = target.link.waits_for = 5h + 46min + 40s - 3ms;
  uplink.rate = 8000;
  uplink.budget = BudgetStatus{300'000'000, 120'500'000, 179'500'000, 60'000'000, {}, 9 * 24h + 7h + 46min + 40s};
  uplink.clock_trusted = true;
  uplink.backlog_records = 5000;
  uplink.drained_in = 6h;
  return status;
}

std::string alert_codes(const ApplianceStatus& status) {
  std::string codes;
  for (const Alert& alert : attentions(status)) codes += std::string(alert.code) + ' ';
  return codes;
}

TEST(UplinkReport, ClosedUplink_IsShownInLocalTime_AndIsNoAlert) {
  ApplianceStatus status = closed_uplink_status();
  const Json answer = status_answer(status);
  EXPECT_TRUE(answer["good"].flag());
  EXPECT_EQ(answer["uplinks"].list().at(0)["changes_at"].text(), "2026-09-21 20:00:00Z");
  EXPECT_EQ(answer["uplinks"].list().at(0)["budget"]["left_bytes"].count(), 179'500'000u);
  EXPECT_EQ(answer["targets"].list().at(0)["link"]["wait"].text(), "closed");
  const std::string text = report_text("status", answer);
  EXPECT_EQ(text.substr(text.find("targets"), text.find("quarantine") - text.find("targets")),
            "targets     hub            waiting    1,204/s, 5,000 queued\n"
            "              waits for uplink satellite to open, for at most 5 h 46 min\n"
            "              since startup: delivered 1,234,567; last 1 s ago\n"
            "uplinks     satellite      closed until 2026-09-21 22:00 CEST (5 h 46 min):\n"
            "            outside its hours\n"
            "              120 MB spent of 300 MB a month; 180 MB left (60 MB urgent only)\n"
            "              budget renews 2026-10-01 00:00 CEST (in 9 d 7 h)\n"
            "              limited to 8 kB/s\n"
            "              5,000 queued; delivered in about 6 h 0 min (2026-09-21 22:13 CEST)\n");

  status.uplinks[0].clock_trusted = false;
  const std::string undated = report_text("uplink list", status_answer(status));
  EXPECT_TRUE(undated.starts_with("uplink satellite is closed for 5 h 46 min: outside its hours\n")) << undated;
  EXPECT_EQ(undated.find("2026"), std::string::npos) << undated;
}

TEST(UplinkReport, TargetWithUplinks_RaisesAnAlertOnlyIfItFailsWhileItMaySend) {
  ApplianceStatus status = closed_uplink_status();
  ForwarderStatus& target = status.targets[0].status;
  target.contact_code = "unreachable";
  for (const LinkWait wait : {LinkWait::closed, LinkWait::no_route, LinkWait::gathering, LinkWait::budget}) {
    target.link.wait = wait;
    EXPECT_EQ(alert_codes(status), "");
  }
  target.state = ForwarderState::idle;
  EXPECT_EQ(alert_codes(status), "");
  target.link.wait = LinkWait::none;
  target.link.uplink = "satellite";
  EXPECT_EQ(alert_codes(status), "target_not_reached ");
  target.contact_code = "";
  EXPECT_EQ(alert_codes(status), "");
  target.state = ForwarderState::holding;
  EXPECT_EQ(alert_codes(status), "target_on_hold ");
}

TEST(FirstContactReport, MissingTableOrStream_IsAWarningThatNamesIt_UnlikeAFailedConnection) {
  ApplianceStatus status = good_status();
  ForwarderStatus& target = status.targets[0].status;
  target.state = ForwarderState::idle;
  target.reached = false;
  target.detail = "readings is missing";
  for (const char* code : {"no_table", "no_privilege", "no_column", "no_stream"}) {
    target.contact_code = code;
    EXPECT_EQ(alert_codes(status), "target_not_ready ");
    const Json answer = status_answer(status);
    EXPECT_FALSE(answer["on_hold"].flag());
    const std::string text = report_text("status", answer);
    EXPECT_NE(text.find("NEEDS ATTENTION"), std::string::npos) << text;
    const std::string problem = answer["attention"].list().at(0)["problem"].text();
    EXPECT_NE(problem.find("readings is missing"), std::string::npos) << problem;
    EXPECT_EQ(problem.find("not been reached"), std::string::npos) << problem;
  }
  target.contact_code = "credentials_refused";
  EXPECT_EQ(alert_codes(status), "target_not_reached ");
  EXPECT_TRUE(status_answer(status)["on_hold"].flag());
}

TEST(UplinkReport, Faults_AreAlerts) {
  ApplianceStatus status = closed_uplink_status();
  status.targets[0].status.link.record_exceeds_budget = status.uplinks[0].needs_clock = true;
  status.uplinks[0].state_error = "cannot save its spending; check the disk";
  EXPECT_EQ(alert_codes(status), "record_exceeds_budget uplink_clock_untrusted uplink_state ");
  EXPECT_TRUE(status_answer(status)["on_hold"].flag());
}

TEST(UplinkReport, OpenedUplinkThatCannotSend_SaysWhatHelps) {
  ApplianceStatus status = closed_uplink_status();
  const auto opened = [&](UplinkState state, UplinkReason reason) {
    status.uplinks[0].state = state;
    status.uplinks[0].reason = reason;
    const std::string text = report_text("uplink open", status_answer(status)["uplinks"].list().at(0));
    return text.substr(text.rfind('\n', text.size() - 2) + 1);
  };
  EXPECT_EQ(opened(UplinkState::closed, UplinkReason::budget_spent),
            "It still cannot send; run `holdfast uplink open satellite --bytes SIZE`.\n");
  EXPECT_EQ(opened(UplinkState::closed, UplinkReason::link_down),
            "It still cannot send; check the modem or the network.\n");
  EXPECT_TRUE(opened(UplinkState::urgent_only, UplinkReason::budget_spent).starts_with("Other records still wait"));
  EXPECT_TRUE(opened(UplinkState::open, UplinkReason::operator_opened).starts_with("With --bytes"));
}

TEST(UplinkReport, OpenedUplink_SaysThatItSpendsTheBudgetAndTheReserve) {
  ApplianceStatus status = closed_uplink_status();
  UplinkStatus& uplink = status.uplinks[0];
  uplink.state = UplinkState::open;
  uplink.reason = UplinkReason::operator_opened;
  const auto opened = [&] { return report_text("uplink open", status_answer(status)["uplinks"].list().at(0)); };
  const std::string budget = "\nTraffic during the opening counts against the budget.\n";
  const std::string reserve = "With --bytes it can also use up the reserve, so that urgent records wait.\n";
  EXPECT_TRUE(opened().ends_with(budget + reserve)) << opened();
  uplink.budget->reserve = 0;
  EXPECT_TRUE(opened().ends_with(budget)) << opened();
  uplink.budget.reset();
  EXPECT_EQ(opened().find("budget"), std::string::npos) << opened();
}

// The budget and its reserve are spent, and an urgent record is queued.
ApplianceStatus urgent_wait_status() {
  ApplianceStatus status = closed_uplink_status();
  status.targets[0].status.link.urgent_waits = true;
  status.uplinks[0].reason = UplinkReason::budget_spent;
  status.uplinks[0].budget = BudgetStatus{1'000'000, 1'460'000, 0, 200'000, {}, 23h + 58min};
  return status;
}

TEST(UplinkReport, UrgentRecordBehindASpentBudget_IsAWarning) {
  ApplianceStatus status = urgent_wait_status();
  ASSERT_EQ(alert_codes(status), "urgent_waits_for_budget ");
  const std::string text = attentions(status).at(0).text();
  for (const char* part : {"budget of uplink satellite", "renews in 23 h 58 min",
                           "`holdfast uplink open satellite --bytes SIZE`", "keep_for_urgent"})
    EXPECT_NE(text.find(part), std::string::npos) << text;
  EXPECT_EQ(status_answer(status)["health"].text(), "attention");
  EXPECT_FALSE(status_answer(status)["on_hold"].flag());
  status.targets[0].status.link.urgent_waits = false;
  EXPECT_EQ(alert_codes(status), "");
}

TEST(UplinkReport, SpoolThatFillsBeforeItsBudgetRenews_IsAWarning) {
  ApplianceStatus status = urgent_wait_status();
  status.targets[0].status.link.urgent_waits = false;
  TargetStatus& queue = status.spool.targets[0];
  queue.oldest_accepted_wall_ns = status.wall.since_1970.count();
  queue.oldest_age_in_this_boot = 10s;
  status.full_in = 10h;
  EXPECT_EQ(alert_codes(status), "") << "a burst";
  queue.oldest_age_in_this_boot = 10min;
  ASSERT_EQ(alert_codes(status), "spool_nearly_full ");
  const std::string text = attentions(status).at(0).text();
  EXPECT_NE(text.find("in about 10 h, but the budget of uplink satellite renews only in"), std::string::npos) << text;
  EXPECT_FALSE(status_answer(status)["on_hold"].flag());

  status.full_in = 30h;
  EXPECT_EQ(alert_codes(status), "") << "the budget renews in time";
  status.full_in = 10h;
  queue.optional = true;
  EXPECT_EQ(alert_codes(status), "") << "an optional target's backlog is bounded";
  queue.optional = false;
  status.targets[0].status.link.uplinks.emplace_back("night");
  status.uplinks.push_back(status.uplinks[0]);
  status.uplinks[1].name = "night";
  status.uplinks[1].reason = UplinkReason::outside_hours;
  status.uplinks[1].changes_in = 5h;
  EXPECT_EQ(alert_codes(status), "") << "another uplink opens in time";
}

TEST(UplinkReport, UrgentRecordThatWaitsForAnotherReason_RaisesNoBudgetAlert) {
  ApplianceStatus status = urgent_wait_status();
  for (const auto reason : {UplinkReason::outside_hours, UplinkReason::operator_closed, UplinkReason::link_down}) {
    status.uplinks[0].reason = reason;
    EXPECT_EQ(alert_codes(status), "");
  }
  status.uplinks[0].reason = UplinkReason::budget_spent;
  status.uplinks[0].state = UplinkState::urgent_only;
  status.targets[0].status.link.wait = LinkWait::no_route;
  EXPECT_EQ(alert_codes(status), "");
}

TEST(UplinkReport, UrgentRecordOnAnOpenUplink_IsAWarningOnlyIfTooLittleIsLeft) {
  ApplianceStatus status = urgent_wait_status();
  LinkStatus& link = status.targets[0].status.link;
  link.uplink = "satellite";
  link.wait = LinkWait::budget;
  link.needed_bytes = 80'000;
  status.uplinks[0].state = UplinkState::urgent_only;
  status.uplinks[0].budget->left = 50'000;
  EXPECT_EQ(alert_codes(status), "urgent_waits_for_budget ");
  status.uplinks[0].budget->left = 100'000;
  EXPECT_EQ(alert_codes(status), "");
}

TEST(UplinkReport, UrgentWait_IsNotRaisedBesideAnotherBudgetAlert) {
  ApplianceStatus status = urgent_wait_status();
  status.uplinks[0].budget->wasted = 600'000;
  EXPECT_EQ(alert_codes(status), "budget_wasted ");
  status.uplinks[0].budget->wasted = 0;
  status.targets[0].status.link.record_exceeds_budget = true;
  EXPECT_EQ(alert_codes(status), "record_exceeds_budget ");
}

TEST(UplinkReport, Bytes_AreDecimal) {
  EXPECT_EQ(billed_bytes_text(0), "0 B");
  EXPECT_EQ(billed_bytes_text(999), "999 B");
  EXPECT_EQ(billed_bytes_text(999'600), "1 MB");
  EXPECT_EQ(billed_bytes_text(1'250'000'000), "1.25 GB");
  EXPECT_EQ(billed_bytes_text(UINT64_MAX), "18.4 EB");
}

TEST(TerminalText, ControlsAreEscaped_AndOtherTextIsKept) {
  // Written as bytes, because compilers warn about bidirectional controls in a literal.
  const std::string controls =
      "\xc2\x80\xc2\x9b\xd8\x9c\xe2\x80\x8f\xe2\x80\xae\xe2\x80\xac\xe2\x81\xa6\xe2\x81\xa9\xef\xbb\xbf";
  EXPECT_EQ(escape_text(controls), R"(\u0080\u009b\u061c\u200f\u202e\u202c\u2066\u2069\ufeff)");
  EXPECT_EQ(escape_text("a\x9b\x7f\r\xe2\x80"), R"(a\x9b\x7f\x0d\xe2\x80)");
  const std::string plain = "21.5\u00a0\u00b0C\t\u05d0 \u6e29\u5ea6 \U0001f69a\n";
  EXPECT_EQ(escape_text(plain), plain);
  EXPECT_EQ(escape_line("a\nid"), R"(a\x0aid)");
  const std::string text = controls + plain + "\\\x7f\x1b";
  const std::string json = escape_json(json_text(text));
  EXPECT_EQ(escape_line(json), json);
  EXPECT_EQ(parse_json(json).value_or(Json()).text(), text);
}

TEST(ProgressText, ShowsShareAndTimeLeft) {
  EXPECT_EQ(progress_text("Verifying", 250, 1000, 3s), "Verifying [#####---------------]  25%  250 of 1,000, 9 s left");
  EXPECT_EQ(progress_text("Verifying", 0, 1000, 3s), "Verifying [--------------------]   0%  0 of 1,000");
  EXPECT_EQ(progress_text("Verifying", 12, 10, 3s), "Verifying [####################] 100%  12 of 12");
}

TEST(ControlSocket, IsFoundInAFileWithMistakes_UnlessThatIsAGuess) {
  const auto found = [](const std::string& text) {
    return find_control_socket("[appliance]\nsite = truck-07\n" + text, "/srv/box/holdfast.toml").value_or("none");
  };
  for (const char* text :
       {"[control]\nsocket = \"/run/a.sock\" # x = 1\n", "[control]\r\nsocket = /run/a.sock\r\n",
        "[control\nsocket = \"/run/a.sock\n[[target]]\nname = \"b\"\n", "[Control]\nsokcet = '/run/a.sock'",
        "control = { socket = \"/run/a.sock\" }", "[kontrol]\nsocket=\"/run/a.sock\""})
    EXPECT_EQ(found(text), "/run/a.sock") << text;
  EXPECT_EQ(found("[control]\nsocket = \"a.sock\""), "/srv/box/a.sock");
  EXPECT_EQ(found("[control]\n#socket = \"/run/a.sock\""), ControlConfig().socket);
  for (const char* text : {"[control]\nsocket \"/run/a.sock\"", "[control]\nsocket =", "[control]\nsocket = \"/run/\"",
                           "[control]\nsocket = \"/a\"\nsocket = \"/b\""})
    EXPECT_EQ(found(text), "none") << text;
  EXPECT_EQ(find_control_socket("site = a\n[control]\nsocket = \"c.sock\"", "box/holdfast.toml"),
            std::filesystem::absolute("box/c.sock").string());
  EXPECT_FALSE(find_control_socket("not a configuration", "/etc/motd"));
}

}  // namespace
}  // namespace holdfast

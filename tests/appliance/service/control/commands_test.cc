#include "appliance/service/control/commands.h"

#include <gtest/gtest.h>

#include "appliance/cli/client/report.h"
#include "appliance/service/control/command_progress.h"
#include "appliance/service/control/record_queries.h"
#include "crypto/text.h"
#include "spool/files/record_files.h"
#include "tests/support/sim/spool_world.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

class Commands : public ::testing::Test {
 protected:
  void SetUp() override {
    world_.two_targets = true;
    ASSERT_TRUE(world_.open()) << world_.last_error;
    router_.emplace(std::vector<RouteRule>{{{"telemetry.>"}, world_.route, kNormalPriority}});
  }

  Result<Json> ask(const std::string& command, const std::string& arguments = "{}") {
    const Premises premises{*world_.spool, *router_, sources_, [this] { return status(); },
                            [this](const std::string& target, TargetOrder order) -> Result<void> {
                              if (target != "hub") return Error{ErrorKind::not_found, "no such target"};
                              orders_.push_back(order);
                              return {};
                            }};
    const auto parsed = parse_json(arguments);
    EXPECT_TRUE(parsed) << arguments;
    return run_command(premises, command, parsed.value_or(Json()));
  }

  Json good(const std::string& command, const std::string& arguments = "{}") {
    const auto answer = ask(command, arguments);
    EXPECT_TRUE(answer.ok()) << command << ' ' << arguments << ": " << answer.error().text;
    return answer.ok() ? *answer : Json();
  }

  Error bad(const std::string& command, const std::string& arguments = "{}") {
    const auto answer = ask(command, arguments);
    EXPECT_FALSE(answer.ok()) << command << ' ' << arguments;
    return answer.ok() ? Error{ErrorKind::io, ""} : answer.error();
  }

  ApplianceStatus status() {
    ApplianceStatus status;
    status.running = true;
    status.spool = world_.spool->status();
    return status;
  }

  void refuse(std::uint64_t number, Reason reason) {
    Arrival arrival = world_.message(number);
    arrival.refused = reason;
    arrival.identity.key = refused_key("truck-07", arrival.envelope);
    ASSERT_TRUE(world_.spool->put_batch({&arrival, 1}).ok());
    ASSERT_TRUE(world_.maintain(3));
  }

  void put_payload(std::uint64_t number, const std::string& payload) {
    Arrival arrival = world_.message(number);
    arrival.envelope.payload.assign(payload.begin(), payload.end());
    ASSERT_TRUE(world_.spool->put_batch({&arrival, 1}).ok());
  }

  void move_to_files() {
    ASSERT_TRUE(world_.close());
    world_.forget();
    ASSERT_TRUE(world_.open()) << world_.last_error;
    ASSERT_TRUE(world_.settle_down());
  }

  // Every page of a list or an export.
  Json::List all_pages(const std::string& command, const std::string& arguments) {
    Json::List pages;
    Json next = parse_json(arguments).value_or(Json());
    do {
      pages.push_back(good(command, json_text(next)));
      next.set("after", pages.back()["next"]);
      next.set("through", pages.back()["through"]);
    } while (next["after"].count() != 0 && pages.size() < 100);
    return pages;
  }

  std::vector<std::string> ids_of(const std::string& command, const std::string& arguments = "{}") {
    std::vector<std::string> ids;
    for (const Json& page : all_pages(command, arguments)) {
      for (const Json& record : page["records"].list()) ids.push_back(record["id"].text().substr(0, 16));
    }
    return ids;
  }

  SpoolWorld world_;
  std::optional<Router> router_;
  std::vector<SourceConfig> sources_;
  std::vector<TargetOrder> orders_;
};

TEST_F(Commands, Rights_AreReadOrChange) {
  for (const char* name : {"status", "audit", "spool list", "quarantine list", "progress"})
    EXPECT_EQ(right_of(name), Right::read) << name;
  for (const char* name : {"spool show", "spool verify", "spool retarget", "spool discard", "quarantine show",
                           "quarantine requeue", "quarantine drop", "target hold", "target resume", "target kick"})
    EXPECT_EQ(right_of(name), Right::change) << name;
  for (const char* name : {"spool search", "spool export", "quarantine search", "quarantine export"})
    EXPECT_EQ(right_of(name), Right::change) << name;
  EXPECT_FALSE(right_of("spool"));
  EXPECT_FALSE(right_of(""));
  EXPECT_EQ(bad("spool bogus").kind, ErrorKind::not_found);
}

TEST_F(Commands, ReadingIsForAll_ChangingForRootAndTheService) {
  EXPECT_TRUE(may(Right::read, 1000, 997));
  EXPECT_FALSE(may(Right::change, 1000, 997));
  EXPECT_TRUE(may(Right::change, 997, 997));
  EXPECT_TRUE(may(Right::change, 0, 997));
}

TEST_F(Commands, List_GoesPageByPage_AndOpensNothing) {
  ASSERT_TRUE(world_.put(1, 25));
  std::size_t seen = 0;
  std::uint64_t after = 0;
  do {
    const Json page = good("spool list", R"({"limit":10,"after":)" + std::to_string(after) + "}");
    for (const Json& record : page["records"].list()) {
      EXPECT_GT(record["sequence"].count(), after);
      EXPECT_EQ(record["id"].text().size(), 16u);
      EXPECT_EQ(record["waits_for"].list().size(), 2u);
      ++seen;
    }
    EXPECT_EQ(json_text(page).find(kMarker), std::string::npos);
    after = page["next"].count();
  } while (after != 0);
  EXPECT_EQ(seen, 25u);
  EXPECT_EQ(good("spool list", R"({"limit":100000})")["records"].list().size(), 25u);
}

TEST_F(Commands, Status_TellsNoSubject) {
  ASSERT_TRUE(world_.put(1, 5));
  const std::string text = json_text(good("status"));
  EXPECT_EQ(text.find(kMarker), std::string::npos);
  EXPECT_EQ(text.find("seq:"), std::string::npos);
}

TEST_F(Commands, Show_OpensOneRecord) {
  ASSERT_TRUE(world_.put(1, 3));
  const std::string id = good("spool list")["records"].list()[1]["id"].text();
  const Json record = good("spool show", R"({"id":")" + id + "\"}");
  EXPECT_EQ(record["key"].text(), world_.message(2).identity.key);
  EXPECT_EQ(record["subject"].text(), world_.message(2).envelope.subject);
  EXPECT_EQ(record["stream_sequence"].count(), 2u);
  EXPECT_EQ(record["headers"].list()[0]["value"].text(), "test");
  EXPECT_EQ(bad("spool show", R"({"id":"ffffffffffffffff"})").kind, ErrorKind::not_found);
  for (const char* odd : {"", "abc", "ABCG", "xyz0", "../../etc"})
    EXPECT_EQ(bad("spool show", std::string(R"({"id":")") + odd + "\"}").kind, ErrorKind::invalid) << odd;
}

TEST_F(Commands, Verify_GoesPieceByPiece) {
  ASSERT_TRUE(world_.put(1, 30));
  std::uint64_t after = 0;
  int pieces = 0;
  do {
    const Json piece = good("spool verify", R"({"limit":7,"after":)" + std::to_string(after) + "}");
    EXPECT_TRUE(piece["bad"].list().empty());
    EXPECT_TRUE(piece["next"].count() == 0 || piece["next"].count() > after);
    after = piece["next"].count();
    ASSERT_LT(++pieces, 100);
  } while (after != 0);
  EXPECT_GE(pieces, 5);
}

TEST_F(Commands, Audit_Balances) {
  ASSERT_TRUE(world_.put(1, 10));
  EXPECT_TRUE(good("audit")["balanced"].flag());
}

TEST_F(Commands, Discard_NeedsAFilterAndAReason) {
  ASSERT_TRUE(world_.put(1, 10));
  EXPECT_EQ(bad("spool discard", R"({"filter":["all"]})").kind, ErrorKind::invalid);
  EXPECT_EQ(bad("spool discard", R"({"reason":"x"})").kind, ErrorKind::invalid);
  EXPECT_EQ(bad("spool discard", R"({"reason":"x","filter":["all","id=abcd"]})").kind, ErrorKind::invalid);
  EXPECT_EQ(good("spool discard", R"({"reason":"x","filter":["all"],"dry_run":true})")["changed"].count(), 10u);
  EXPECT_EQ(world_.spool->status().in_custody, 10u);
}

TEST_F(Commands, Discard_TakesWhatTheFilterNames_AndCountsIt) {
  ASSERT_TRUE(world_.put(1, 14));
  const std::string sequence = std::to_string(good("spool list")["records"].list()[0]["sequence"].count());
  EXPECT_EQ(good("spool discard", R"({"reason":"x","filter":["sequence=)" + sequence + "\"]}")["changed"].count(), 1u);
  EXPECT_EQ(good("spool discard", R"({"reason":"x","filter":["subject=telemetry.*.3"]})")["changed"].count(), 2u);
  EXPECT_EQ(good("spool discard", R"({"reason":"x","filter":["all"]})")["changed"].count(), 11u);
  ASSERT_TRUE(world_.maintain(3));
  const Json audit = good("audit");
  EXPECT_TRUE(audit["balanced"].flag()) << json_text(audit);
  EXPECT_EQ(audit["discarded"].count(), 14u);
}

TEST_F(Commands, DeletionByAnIdOfSeveralRecords_IsRefused) {
  // Among 65,536 prefixes, 2,000 ids without a collision have a chance of 1 in 10^13.
  ASSERT_TRUE(world_.put(1, 2000));
  std::vector<std::string> ids = ids_of("spool list", R"({"limit":1000})");
  std::ranges::sort(ids);
  const auto twin = std::ranges::adjacent_find(ids, {}, [](const std::string& id) { return id.substr(0, 4); });
  ASSERT_NE(twin, ids.end());
  const auto arguments = [](const std::string& id) { return R"({"reason":"x","filter":["id=)" + id + "\"]}"; };
  EXPECT_NE(bad("spool discard", arguments(twin->substr(0, 4))).text.find("use a longer id"), std::string::npos);
  EXPECT_EQ(good("spool discard", arguments(*twin))["changed"].count(), 1u);
  EXPECT_EQ(world_.spool->status().in_custody, 1999u);
}

TEST_F(Commands, Filters_ThatSayNothing_AreRefused) {
  for (const char* words : {R"([])", R"(["id=xyz"])", R"(["sequence=1x"])", R"(["sequence="])", R"(["subject=a..b"])",
                            R"(["colour=red"])", R"(["hub"])", R"([""])", R"([7])", R"("all")"})
    EXPECT_EQ(bad("spool discard", std::string(R"({"reason":"x","filter":)") + words + "}").kind, ErrorKind::invalid)
        << words;
  EXPECT_EQ(bad("spool discard", R"({"reason":"x","filter":["target=nobody"]})").kind, ErrorKind::not_found);
}

TEST_F(Commands, Retarget_MovesWhatWaitsForANameThatIsGone) {
  ASSERT_TRUE(world_.put(1, 10));
  world_.spool->set_active_targets({world_.hub});
  EXPECT_EQ(bad("spool retarget", R"({"from":"nobody","to":"hub"})").kind, ErrorKind::not_found);
  EXPECT_EQ(bad("spool retarget", R"({"from":"hub","to":"nobody"})").kind, ErrorKind::not_found);
  EXPECT_EQ(bad("spool retarget", R"({"from":"hub","to":"shore"})").kind, ErrorKind::invalid);
  EXPECT_EQ(bad("spool retarget", R"({"from":"hub","to":"hub"})").kind, ErrorKind::invalid);
  EXPECT_EQ(good("spool retarget", R"({"from":"shore","to":"hub"})")["changed"].count(), 10u);
  EXPECT_EQ(world_.spool->status().targets.size(), 2u) << "a command made a target";
}

TEST_F(Commands, Quarantine_IsListedShownRequeuedAndDropped) {
  refuse(1, Reason::no_route);
  refuse(2, Reason::no_identity);
  const Json list = good("quarantine list");
  ASSERT_EQ(list["records"].list().size(), 2u);
  EXPECT_EQ(list["records"].list()[0]["reason"].text(), "no_route");
  const std::string id = list["records"].list()[0]["id"].text();
  EXPECT_EQ(good("quarantine show", R"({"id":")" + id + "\"}")["subject"].text(), world_.message(1).envelope.subject);
  EXPECT_EQ(good("quarantine requeue", R"({"filter":["id=)" + id + "\"]}")["changed"].count(), 1u);
  EXPECT_EQ(good("quarantine drop", R"({"filter":["all"]})")["changed"].count(), 1u);
  ASSERT_TRUE(world_.maintain(3));
  EXPECT_TRUE(good("quarantine list")["records"].list().empty());
  EXPECT_EQ(good("spool list")["records"].list().size(), 1u);
  EXPECT_TRUE(good("audit")["balanced"].flag());
}

TEST_F(Commands, ARecordThatIsNamedAndNotThere_IsAnError) {
  refuse(1, Reason::no_route);
  ASSERT_TRUE(world_.put(2, 1));
  for (const char* filter : {"[\"id=ffffffff\"]", "[\"sequence=4711\"]", "[\"sequence=4711\",\"reason=no_route\"]"}) {
    const std::string arguments = std::string(R"({"reason":"x","filter":)") + filter + "}";
    EXPECT_EQ(bad("quarantine requeue", arguments).kind, ErrorKind::not_found) << filter;
    EXPECT_EQ(bad("quarantine drop", arguments).kind, ErrorKind::not_found) << filter;
    if (std::string_view(filter).find("reason") != std::string_view::npos) continue;
    EXPECT_EQ(bad("spool discard", arguments).kind, ErrorKind::not_found) << filter;
  }
  EXPECT_EQ(bad("quarantine show", R"({"id":"ffffffff"})").kind, ErrorKind::not_found);
  // What is not named may well be nothing.
  EXPECT_EQ(good("quarantine drop", R"({"filter":["reason=conflict"]})")["changed"].count(), 0u);
  EXPECT_EQ(good("quarantine drop", R"({"filter":["subject=none.such"]})")["changed"].count(), 0u);
  EXPECT_EQ(world_.spool->status().quarantined, 1u);
  EXPECT_EQ(world_.spool->status().in_custody, 1u);
}

TEST_F(Commands, Drop_IsByReason_AndTriedBeforeItIsDone) {
  refuse(1, Reason::no_route);
  refuse(2, Reason::no_identity);
  refuse(3, Reason::no_identity);
  EXPECT_EQ(bad("quarantine drop", R"({"filter":["reason=nonsense"]})").kind, ErrorKind::invalid);
  EXPECT_EQ(bad("quarantine drop", R"({"filter":["all"],"reason":""})").kind, ErrorKind::invalid);
  EXPECT_EQ(bad("quarantine drop", R"({"filter":["all"],"dry_run":1})").kind, ErrorKind::invalid);
  EXPECT_EQ(bad("spool discard", R"({"reason":"x","filter":["reason=no_route"]})").kind, ErrorKind::invalid);
  const Json tried = good("quarantine drop", R"({"filter":["reason=no_identity"],"dry_run":true})");
  EXPECT_EQ(tried["changed"].count(), 2u);
  EXPECT_EQ(report_text("quarantine drop", tried), "2 records would be dropped\n");
  EXPECT_EQ(world_.spool->status().quarantined, 3u);
  EXPECT_EQ(good("quarantine drop", R"({"filter":["reason=no_identity"],"reason":"seen"})")["changed"].count(), 2u);
  EXPECT_EQ(world_.spool->status().quarantined, 1u);
  EXPECT_EQ(good("quarantine requeue", R"({"filter":["reason=no_route"]})")["changed"].count(), 1u);
  EXPECT_TRUE(good("audit")["balanced"].flag());
}

// The rules as they are now: the route's, or the source's while there is one.
TEST_F(Commands, Requeue_NamesWhatWasRefusedByTheRulesAsTheyAre) {
  const auto key_of_requeued = [&](std::uint64_t number) {
    refuse(number, Reason::no_route);
    EXPECT_EQ(good("quarantine requeue", R"({"filter":["all"]})")["changed"].count(), 1u);
    const Json list = good("spool list");
    const std::string id = list["records"].list().back()["id"].text();
    return good("spool show", R"({"id":")" + id + "\"}")["key"].text();
  };
  EXPECT_EQ(key_of_requeued(1).find("refused:truck-07:"), 0u) << "its source is not configured any more";
  sources_.emplace_back().name = world_.message(2).envelope.source;
  EXPECT_EQ(key_of_requeued(2), world_.message(2).identity.key);
  sources_.front().identity.strategy = Strategy::payload_hash;
  EXPECT_EQ(key_of_requeued(3).find("hash:"), 0u);
  router_.emplace(std::vector<RouteRule>{
      {{"telemetry.>"}, world_.route, kNormalPriority, IdentityRule{Strategy::stream_sequence, {}, {}}}});
  EXPECT_EQ(key_of_requeued(4), world_.message(4).identity.key);
  sources_.front().identity.strategy = Strategy::message_id;
  router_.emplace(std::vector<RouteRule>{{{"telemetry.>"}, world_.route, kNormalPriority}});
  EXPECT_EQ(key_of_requeued(5).find("refused:truck-07:"), 0u) << "it has no id";
}

TEST_F(Commands, WhatNoRouteTakes_StaysInQuarantine) {
  refuse(1, Reason::no_route);
  router_.emplace(std::vector<RouteRule>{{{"elsewhere"}, world_.route, kNormalPriority}});
  const Json answer = good("quarantine requeue", R"({"filter":["all"]})");
  EXPECT_EQ(answer["changed"].count(), 0u);
  EXPECT_EQ(answer["stayed"].count(), 1u);
  EXPECT_EQ(good("quarantine list")["records"].list().size(), 1u);
}

TEST_F(Commands, RecordId_IsAcceptedInUpperCaseAndWithoutItsKey) {
  refuse(1, Reason::no_route);
  refuse(2, Reason::no_route);
  std::string id = ids_of("quarantine list").at(0);
  std::ranges::transform(id, id.begin(), [](unsigned char c) { return std::toupper(c); });
  for (const std::string& word : {id, "id=" + id}) {
    EXPECT_EQ(good("quarantine show", R"({"id":")" + word + "\"}")["stream_sequence"].count(), 1u);
    EXPECT_EQ(ids_of("quarantine list", R"({"filter":[")" + word + "\"]}").size(), 1u);
  }
  EXPECT_EQ(bad("quarantine drop", R"({"filter":["abcd","id=abcd"]})").kind, ErrorKind::invalid);
  EXPECT_EQ(bad("quarantine drop", R"({"filter":["4711"]})").text, "invalid filter: write id=4711 or sequence=4711");
  EXPECT_EQ(bad("quarantine drop", R"({"filter":["47110815"]})").kind, ErrorKind::not_found);
  EXPECT_EQ(about(Json::Fields{{"filter", Json::List{id}}}), "id=" + id);
  EXPECT_EQ(good("quarantine requeue", R"({"filter":[")" + id + "\"]}")["changed"].count(), 1u);
  EXPECT_EQ(world_.spool->status().quarantined, 1u);
}

TEST_F(Commands, Show_OfARecordElsewhere_NamesTheRightCommand) {
  refuse(1, Reason::no_route);
  ASSERT_TRUE(world_.put(2, 1));
  const std::string aside = ids_of("quarantine list").at(0), queued = ids_of("spool list").at(0);
  const Error error = bad("spool show", R"({"id":")" + aside + "\"}");
  EXPECT_EQ(error.kind, ErrorKind::not_found);
  EXPECT_TRUE(error.text.ends_with("`holdfast quarantine show " + aside + "`")) << error.text;
  EXPECT_TRUE(bad("quarantine show", R"({"id":")" + queued + "\"}").text.ends_with("spool show " + queued + "`"));
}

TEST_F(Commands, QuarantineShow_ExplainsAMissingIdentityField) {
  Arrival arrival = world_.message(1);
  const std::string payload = R"([{"id":"g"}])";
  arrival.envelope.payload.assign(payload.begin(), payload.end());
  arrival.refused = Reason::field_missing;
  arrival.identity.key = refused_key("truck-07", arrival.envelope);
  ASSERT_TRUE(world_.spool->put_batch({&arrival, 1}).ok());
  ASSERT_TRUE(world_.maintain(3));
  sources_.emplace_back().name = arrival.envelope.source;
  sources_.front().identity = {Strategy::payload_field, {}, *parse_field_path("id")};
  const Json shown = good("quarantine show", R"({"id":")" + ids_of("quarantine list").at(0) + "\"}");
  EXPECT_NE(report_text("quarantine show", shown).find("explanation     the payload is an array"), std::string::npos)
      << json_text(shown);
}

TEST_F(Commands, FilteredList_FindsEveryMatchAcrossPages) {
  ASSERT_TRUE(world_.put(1, 1400));
  const std::vector<std::string> all = ids_of("spool list", R"({"limit":1000})");
  ASSERT_EQ(all.size(), 1400u);
  std::vector<std::string> expected;
  for (std::size_t at = 0; at < all.size(); ++at) {
    if (world_.message(at + 1).envelope.subject.ends_with(".3")) expected.push_back(all[at]);
  }
  ASSERT_GT(expected.size(), 100u);
  EXPECT_EQ(ids_of("spool search", R"({"limit":70,"filter":["subject=telemetry.*.3"]})"), expected);
  EXPECT_EQ(ids_of("spool export", R"({"filter":["subject=telemetry.*.3","target=hub"]})"), expected);
  EXPECT_EQ(good("spool list", R"({"filter":["id=)" + all.back() + "\"]}")["records"].list().size(), 1u);
  ASSERT_EQ(world_.deliver(world_.hub, 10), 10);
  ASSERT_TRUE(world_.maintain(3));
  EXPECT_EQ(ids_of("spool list", R"({"filter":["target=hub"]})"), std::vector(all.begin() + 10, all.end()));
  EXPECT_EQ(bad("spool list", R"({"filter":["id=ffffffffffff"]})").kind, ErrorKind::not_found);
  EXPECT_EQ(bad("spool list", R"({"filter":"all"})").kind, ErrorKind::invalid);
}

TEST_F(Commands, RecordsOfOtherDevices_AreListedAndSelectedBySite) {
  for (std::uint64_t number = 1; number <= 4; ++number) {
    Arrival arrival = world_.message(number);
    arrival.envelope.provenance = Provenance{number % 2 == 1 ? "boat-1" : "boat-2", {77, 88, true}};
    if (number > 2) arrival.refused = Reason::no_route;
    ASSERT_TRUE(world_.spool->put_batch({&arrival, 1}).ok());
  }
  const std::string second = R"({"filter":["site=boat-2"]})";
  for (const std::string group : {"spool", "quarantine"}) {
    const Json listed = good(group + " list");
    EXPECT_EQ(listed["records"].list().at(1)["site"].text(), "boat-2");
    EXPECT_EQ(json_text(listed).find(kMarker), std::string::npos);
    EXPECT_EQ(ids_of(group + " search", second).size(), 1u);
    EXPECT_EQ(bad(group + " list", second).kind, ErrorKind::invalid);
    const Json::List exported = good(group + " export", second)["records"].list();
    ASSERT_EQ(exported.size(), 1u);
    EXPECT_EQ(exported[0]["site"].text(), "boat-2");
    EXPECT_EQ(exported[0]["provenance"]["sequence"].count(), 77u);
    EXPECT_EQ(json_text(exported[0]["provenance"]["accepted_ns"]), "88");
  }
  EXPECT_EQ(good("quarantine requeue", second)["changed"].count(), 1u);
  EXPECT_EQ(good("spool discard", R"({"reason":"x","filter":["site=boat-2"]})")["changed"].count(), 2u);
  ASSERT_TRUE(world_.put(5, 1));
  EXPECT_EQ(ids_of("spool search", R"({"filter":["site=truck-07"]})").size(), 1u);
  EXPECT_EQ(bad("spool search", R"({"filter":["site="]})").kind, ErrorKind::invalid);
}

TEST_F(Commands, OnlySearch_ShowsSubjects) {
  ASSERT_TRUE(world_.put(1, 1));
  refuse(2, Reason::no_route);
  for (const auto& [group, number] : {std::pair("spool", 1U), std::pair("quarantine", 2U)}) {
    const std::string list = std::string(group) + " list", subject = world_.message(number).envelope.subject;
    EXPECT_EQ(json_text(good(list)).find(subject), std::string::npos);
    const std::string text = report_text(list, good(std::string(group) + " search"));
    EXPECT_NE(text.find("subject: " + subject + '\n'), std::string::npos) << text;
  }
}

TEST_F(Commands, ListsThatAnyReaderMayCall_RefuseASubjectFilter) {
  for (const char* command : {"spool list", "quarantine list"})
    EXPECT_EQ(bad(command, R"({"filter":["subject=telemetry.>"]})").kind, ErrorKind::invalid) << command;
}

TEST_F(Commands, Quarantine_IsCountedAndFilteredByReason_AlsoAfterARestart) {
  refuse(1, Reason::no_route);
  refuse(2, Reason::not_json);
  refuse(3, Reason::not_json);
  const auto counts = [&] { return json_text(good("status")["quarantine"]["by_reason"]); };
  EXPECT_EQ(counts(), R"({"no_route":1,"not_json":2})");
  move_to_files();
  EXPECT_EQ(counts(), R"({"no_route":1,"not_json":2})");
  EXPECT_EQ(ids_of("quarantine list", R"({"limit":1,"filter":["reason=not_json"]})").size(), 2u);
  EXPECT_EQ(good("quarantine export", R"({"filter":["reason=NO_ROUTE"]})")["records"].list().at(0)["reason"].text(),
            "no_route");
  good("quarantine requeue", R"({"filter":["reason=no_route"]})");
  EXPECT_EQ(counts(), R"({"not_json":2})");
  good("quarantine drop", R"({"filter":["all"]})");
  EXPECT_EQ(counts(), "{}");
}

TEST_F(Commands, Export_KeepsEveryByte) {
  const std::vector<std::string> payloads = {"", "21.5 \xc2\xb0\r\n", std::string("a\0b", 3), "\xff\xfe"};
  for (std::size_t at = 0; at < payloads.size(); ++at) put_payload(at + 1, payloads[at]);
  Arrival odd = world_.message(9);
  odd.envelope.headers = {{"Unit", "\xb0"}};
  ASSERT_TRUE(world_.spool->put_batch({&odd, 1}).ok());
  const Json page = parse_json(json_text(good("spool export"))).value_or(Json());
  const Json::List& records = page["records"].list();
  ASSERT_EQ(records.size(), 5u);
  EXPECT_FALSE(records[0]["payload_text"].is_null());
  EXPECT_EQ(records[1]["payload_text"].text(), payloads[1]);
  EXPECT_EQ(records[2]["payload_base64"].text(), "YQBi");
  EXPECT_EQ(records[3]["payload_base64"].text(), "//4=");
  EXPECT_EQ(records[4]["headers"].list().at(0)["value_base64"].text(), "sA==");
  EXPECT_EQ(world_.spool->status().in_custody, 5u);
}

TEST_F(Commands, Export_HasBoundedPages_AndLeavesOutLaterRecords) {
  for (std::uint64_t number = 1; number <= 12; ++number) put_payload(number, std::string(kExportPageBytes / 10, 'x'));
  const Json first = good("spool export");
  EXPECT_EQ(first["records"].list().size(), 10u);
  ASSERT_TRUE(world_.put(13, 5));
  const Json second =
      good("spool export", json_text(Json::Fields{{"after", first["next"]}, {"through", first["through"]}}));
  EXPECT_EQ(second["records"].list().size(), 2u);
  EXPECT_EQ(second["next"].count(), 0u);
}

TEST_F(Commands, VerifyAndExport_TellAMissingFileFromADamagedOne) {
  world_.options.pack = false;  // a pack would survive both faults
  ASSERT_TRUE(world_.close() && world_.open()) << world_.last_error;
  ASSERT_TRUE(world_.put(1, 4));
  move_to_files();
  const auto records = *world_.spool->list(0, 4);
  ASSERT_TRUE(world_.fs.remove(record_path(records[0].id, records[0].sequence)).ok());
  world_.fs.flip(record_path(records[2].id, records[2].sequence), 180);
  for (const char* command : {"spool verify", "spool export"}) {
    const Json page = good(command);
    EXPECT_EQ(page["examined"].count(), 4u) << command;
    ASSERT_EQ(page["bad"].list().size(), 2u) << command;
    EXPECT_EQ(page["bad"].list()[0]["reason"].text(), "missing");
    EXPECT_EQ(page["bad"].list()[1]["reason"].text(), "damaged");
  }
  EXPECT_EQ(ids_of("spool export"), (std::vector{records[1].id.short_hex(), records[3].id.short_hex()}));
}

TEST_F(Commands, Drop_RefusesANoteThatLooksLikeAFilter) {
  refuse(1, Reason::no_route);
  refuse(2, Reason::no_route);
  refuse(3, Reason::no_identity);
  for (const std::string note : {"conflict", "No_Route", "reason=conflict"}) {
    for (const std::string filter : {"all", "subject=>"})
      EXPECT_EQ(bad("quarantine drop", R"({"filter":[")" + filter + R"("],"reason":")" + note + "\"}").kind,
                ErrorKind::invalid);
  }
  EXPECT_EQ(world_.spool->status().quarantined, 3u);
  const std::string id = ids_of("quarantine list").at(0);
  EXPECT_EQ(good("quarantine drop", R"({"reason":"no_route","filter":[")" + id + "\"]}")["changed"].count(), 1u);
  EXPECT_EQ(good("quarantine drop", R"({"filter":["reason=no_route"],"reason":"no_route"})")["changed"].count(), 1u);
  EXPECT_EQ(good("quarantine drop", R"({"filter":["all"],"reason":"old conflict"})")["changed"].count(), 1u);
}

TEST_F(Commands, Discard_AfterADryRun_SparesLaterRecords) {
  ASSERT_TRUE(world_.put(1, 3));
  Json arguments = Json::Fields{{"filter", Json::List{"all"}}, {"reason", "x"}, {"dry_run", true}};
  arguments.set("through", good("spool discard", json_text(arguments))["through"]);
  arguments.set("dry_run", false);
  ASSERT_TRUE(world_.put(4, 2));
  EXPECT_EQ(good("spool discard", json_text(arguments))["changed"].count(), 3u);
  EXPECT_EQ(world_.spool->status().in_custody, 2u);
}

TEST_F(Commands, Drop_OfMoreThanWasConfirmed_DeletesNothing) {
  ASSERT_TRUE(world_.put(1, 2));
  ASSERT_EQ(world_.deliver(world_.hub, 2, Fate::rejected), 2);
  ASSERT_EQ(world_.deliver(world_.shore, 2), 2);
  ASSERT_TRUE(world_.settle_down());
  EXPECT_EQ(bad("quarantine drop", R"({"filter":["all"],"at_most":1})").kind, ErrorKind::unavailable);
  EXPECT_EQ(good("quarantine drop", R"({"filter":["all"],"at_most":2})")["changed"].count(), 2u);
}

TEST_F(Commands, Requeue_CountsEachCause) {
  ASSERT_TRUE(world_.put(1, 1));
  for (std::uint64_t number = 1; number <= 5; ++number) refuse(number, Reason::no_route);
  sources_.emplace_back().name = world_.message(1).envelope.source;
  router_.emplace(std::vector<RouteRule>{
      {{world_.message(1).envelope.subject, world_.message(2).envelope.subject}, world_.route, kNormalPriority}});
  const QuarantinedRecord last = world_.spool->list_quarantine(0, 5)->back();
  world_.fs.flip(quarantine_path(last.id, last.sequence), 180);
  EXPECT_TRUE(good("quarantine show", R"({"id":")" + last.id.hex() + "\"}")["unreadable"].flag());
  EXPECT_EQ(good("quarantine export")["bad"].list().size(), 1u);
  const Json answer = good("quarantine requeue", R"({"filter":["all"]})");
  EXPECT_EQ(answer["changed"].count(), 1u);
  EXPECT_EQ(json_text(answer["stayed_by_cause"]), R"({"no_route":2,"unreadable":1,"duplicate_identity":1})");
}

TEST_F(Commands, Progress_IsVisibleWhileItsCommandRuns) {
  ASSERT_TRUE(world_.put(1, 30));
  move_to_files();
  refuse(31, Reason::no_route);
  const auto examined = [&](int token) {
    return good("progress", json_text(Json::Fields{{"progress", token}}))["examined"].count();
  };
  {
    CommandProgress progress(Json::Fields{{"progress", 7}});
    RecordFilter all;
    all.everything = true;
    ASSERT_TRUE(world_.spool->audit(progress.callback()).ok());
    EXPECT_EQ(examined(7), 30u);
    ASSERT_TRUE(world_.spool->discard(all, true, progress.callback()).ok());
    ASSERT_TRUE(world_.spool->drop_quarantined(all, true, progress.callback()).ok());
    EXPECT_EQ(examined(7), 61u);
    EXPECT_EQ(examined(8), 0u);
  }
  EXPECT_EQ(examined(7), 0u);
}

TEST_F(Commands, Orders_GoToTheTarget) {
  good("target hold", R"({"target":"hub"})");
  good("target resume", R"({"target":"hub"})");
  good("target kick", R"({"target":"hub"})");
  EXPECT_EQ(orders_, (std::vector<TargetOrder>{TargetOrder::hold, TargetOrder::resume, TargetOrder::kick}));
  EXPECT_EQ(bad("target hold", R"({"target":"nobody"})").kind, ErrorKind::not_found);
  EXPECT_EQ(bad("target hold").kind, ErrorKind::not_found);
}

TEST_F(Commands, UplinkChanges_NeedTheRightToChange_AndAnUplink) {
  EXPECT_EQ(right_of("uplink list"), Right::read);
  EXPECT_TRUE(good("uplink list")["uplinks"].list().empty());
  for (const char* command : {"uplink open", "uplink close", "uplink set-spent"}) {
    EXPECT_EQ(right_of(command), Right::change) << command;
    EXPECT_EQ(bad(command, R"({"uplink": "sat"})").kind, ErrorKind::not_found) << command;
  }
  EXPECT_EQ(about(Json::Fields{{"uplink", "sat"}, {"for", "1h"}, {"bytes", 50000}}), "uplink=sat for=1h bytes=50000");
}

TEST_F(Commands, Verify_CountsRepairedPacks) {
  ASSERT_TRUE(world_.put(1, 40));
  move_to_files();
  EXPECT_EQ(good("spool verify")["repaired_packs"].count(), 0U);
  world_.fs.flip(world_.fs.files("records/").at(0), 100);
  const Json page = good("spool verify");
  EXPECT_TRUE(page["bad"].list().empty());
  EXPECT_EQ(page["repaired_packs"].count(), 1U);
  EXPECT_EQ(good("spool verify")["repaired_packs"].count(), 1U) << "also if an earlier read found the damage";
}

TEST_F(Commands, Backlog_TellsUnreadableRecordsFromSettledOnes) {
  ASSERT_TRUE(world_.put(1, 40));
  move_to_files();
  EXPECT_FALSE(good("backlog")["unreadable"]["hub"].flag());
  ASSERT_EQ(world_.deliver(world_.hub, 5, Fate::rejected), 5);
  ASSERT_EQ(world_.deliver(world_.hub), 35);
  EXPECT_FALSE(good("backlog")["unreadable"]["hub"].flag());

  ASSERT_TRUE(world_.put(41, 40));
  move_to_files();
  for (const std::string& name : world_.fs.files("records/")) world_.fs.set_out_of_reach(name);
  ASSERT_EQ(world_.due_count(world_.hub), 0U);
  EXPECT_TRUE(good("backlog")["unreadable"]["hub"].flag());
}

TEST_F(Commands, UnreadableRecords_RaiseAnAlert_UntilTheyAreDiscarded) {
  const auto problem = [&]() -> std::string {
    const Json status = good("status");
    for (const Json& alert : status["attention"].list()) {
      if (alert["code"].text() == "records_unreadable" && alert["on_hold"].flag()) return alert["problem"].text();
    }
    return "";
  };
  ASSERT_TRUE(world_.put(1, 5000));  // more than wait for maintenance at once
  move_to_files();
  for (const std::string& name : world_.fs.files("records/")) world_.fs.set_out_of_reach(name);
  ASSERT_TRUE(world_.put(5001, 3));
  EXPECT_EQ(problem(), "");
  for (int round = 0; round < 3; ++round) {
    ASSERT_GE(world_.deliver(world_.hub, 10'000), 0);
    ASSERT_TRUE(world_.settle_down());
  }
  EXPECT_EQ(world_.spool->status().targets.at(0).delivered, 3U);
  EXPECT_EQ(problem(), "the spool cannot read 5,000 queued records for target hub");

  for (const std::string& name : world_.fs.files("records/")) world_.fs.set_out_of_reach(name, false);
  good("spool discard", R"({"reason":"damaged","filter":["all"]})");
  EXPECT_EQ(problem(), "");
}

}  // namespace
}  // namespace holdfast

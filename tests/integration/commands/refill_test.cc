// `holdfast refill` on a device without a gateway, judged by what arrives at its targets.
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <gtest/gtest.h>

#include "forwarder/encoding/utc_time.h"
#include "tests/integration/shell.h"
#include "tests/integration/sync_device.h"
#include "tests/support/document.h"
#include "tests/support/net/http_connection.h"
#include "tests/support/servers/database_server.h"
#include "tests/support/servers/jetstream_client.h"
#include "tests/support/servers/nats_server.h"
#include "tests/support/status_alerts.h"
#include "tests/support/web_client.h"

namespace holdfast {
namespace {

// It has the HTTP target "api" and the file target "files".
class RefillCommands : public testing::Test {
 protected:
  // `rest` continues the table of "api".
  void configure(const std::string& rest = "", const std::string& keep = "30d") {
    ApplianceSetup setup{fmt::format("[web]\nlisten = '127.0.0.1:{}'\n[[source]]\nname = 'in'\ntype = 'http'\n"
                                     "listen = '127.0.0.1:{}'\nsplit = 'lines'\n{}{}{}\n",
                                     web_port_, port_, file_target("files", out_.path()), api_.table(), rest),
                         fmt::format("journal_bytes = '4MiB'\nkeep_delivered = '{}'", keep)};
    setup.appliance = "trust_clock = true";  // an untrusted time lies in every period (K9)
    box_.configure(setup);
  }
  void deliver(const std::string& path, int count) {
    std::string body;
    for (int line = 0; line < count; ++line) body += fmt::format("reading {}\n", ++posted_);
    ASSERT_TRUE(eventually([&] { return HttpConnection(port_).exchange(post_request(path, body)).status == 201; }));
    ASSERT_TRUE(exits_saying(box_.command({"sync"}), 0, ""));
  }
  ProgramAnswer start(const std::string& target, Lines options = {"--since", "1h"}) const {
    options.insert(options.begin(), {"refill", "start", "--target", target});
    return box_.command(options);
  }
  Json::List list() const {
    return parse_json(box_.command({"refill", "list", "--json"}).out).value()["refills"].list();
  }
  void empty_files() const {
    for (const auto& entry : fs::directory_iterator(out_.path())) fs::remove_all(entry);
  }

  const int port_ = free_port(), web_port_ = free_port();
  const TemporaryDirectory out_;
  SyncEndpoint api_;
  Appliance box_{holdfast_binary(), {}};
  int posted_ = 0;
};

TEST_F(RefillCommands, EmptiedTarget_GetsTheSameFiles_AndTheOtherTargetNothing) {
  configure();
  box_.start();
  deliver("/pump", 20);
  const Texts first = files_below(out_.path());
  const int requests = api_.requests();
  empty_files();
  for (const std::uint64_t already_there : {0U, 20U}) {
    ASSERT_TRUE(exits_saying(start("files"), 0, "20 records"));
    ASSERT_TRUE(exits_saying(box_.command({"sync"}), 0, ""));
    EXPECT_EQ(files_below(out_.path()), first);
    EXPECT_EQ(list().back()["state"].text(), "done");
    EXPECT_EQ(list().back()["already_there"].count(), already_there);
  }
  EXPECT_EQ(api_.requests(), requests);
  EXPECT_EQ(json_text(alerts_except_slow_disk(box_.status())), "[]");
  const Json audit = box_.audit();
  EXPECT_TRUE(audit["balanced"].flag());
  EXPECT_EQ(audit["taken"].count(), 20U);
  EXPECT_EQ(audit["copies"]["delivered"].count(), 40U);
  EXPECT_TRUE(eventually([&] { return web_request(web_port_, "/").body.find("20 of 20 sent") != std::string::npos; }));
}

TEST_F(RefillCommands, EmptiedTargetWithBatches_GetsItsLatestObjectAgain) {
  const TemporaryDirectory objects;
  configure(file_target("lake", objects.path(), "format = 'batches'"));
  box_.start();
  deliver("/pump", 5);
  const Texts first = files_below(objects.path());
  ASSERT_FALSE(first.empty());
  for (const auto& entry : fs::directory_iterator(objects.path())) fs::remove_all(entry);
  ASSERT_EQ(start("lake", {"--since", "1h", "--allow-repeats"}).code, 0);
  ASSERT_TRUE(exits_saying(box_.command({"sync"}), 0, ""));
  EXPECT_EQ(files_below(objects.path()), first);
}

TEST_F(RefillCommands, OnlyThePeriodAndThePresentRoutes_AreSent) {
  const auto now = [] { return format_time(system_clock().wall().since_1970.count()); };
  configure();
  box_.start();
  deliver("/pump", 1);
  const std::string since = now();
  deliver("/pump", 2);
  deliver("/debug", 4);
  const std::string until = now();
  deliver("/pump", 8);
  ASSERT_EQ(box_.terminate(), 0);
  configure(route({"pump"}, {"api", "files"}) + route({">"}, {"api"}));
  empty_files();
  ASSERT_TRUE(exits_saying(start("files", {"--since", since, "--until", until}), 0, "2 records"));
  EXPECT_TRUE(exits_saying(box_.command({"status"}), 75, "waiting, 0 of 2 sent"));
  ASSERT_TRUE(exits_saying(box_.command({"sync"}), 0, "2 records"));
  EXPECT_EQ(files_below(out_.path()).size(), 2U);
  EXPECT_EQ(list().back()["state"].text(), "done");

  configure(route({"pump"}, {"api", "files"}));
  ASSERT_TRUE(exits_saying(start("files"), 0, "match no route"));
  EXPECT_TRUE(exits_saying(box_.command({"sync"}), 1, "refill_incomplete"));
  EXPECT_TRUE(exits_saying(box_.command({"sync"}), 0, "refill_incomplete"));
}

TEST_F(RefillCommands, RecordThatAnotherTargetRejected_IsRequeuedOnlyAfterTheRefill) {
  configure();
  box_.start();
  deliver("/pump", 1);
  ASSERT_EQ(HttpConnection(port_).exchange(post_request("/pump", "bad")).status, 201);
  ASSERT_TRUE(eventually([&] { return box_.target("api")["code"].text() == "rejected_unproven"; }));
  ASSERT_EQ(HttpConnection(port_).exchange(post_request("/pump", "good")).status, 201);
  const ProgramAnswer synced = box_.command({"sync"});  // the service may have quarantined the record already
  ASSERT_TRUE(synced.code == 0 || exits_saying(synced, 1, "quarantine")) << synced.out << synced.err;
  ASSERT_EQ(box_.terminate(), 0);
  empty_files();
  ASSERT_EQ(start("files").code, 0);
  EXPECT_TRUE(exits_saying(box_.command({"quarantine", "requeue", "all"}), 75, "left 1"));
  ASSERT_TRUE(exits_saying(box_.command({"sync"}), 0, ""));
  EXPECT_EQ(files_below(out_.path()).size(), 3U);
  EXPECT_TRUE(exits_saying(box_.command({"quarantine", "requeue", "all"}), 0, "1 record"));
}

TEST_F(RefillCommands, Budget_SyncExitsWith75UntilTheCopiesAreSent) {
  configure("uplinks = ['sat']\n[[uplink]]\nname = 'sat'\nbudget = '300kB/month'");
  box_.start();
  deliver("/pump", 100);
  ASSERT_EQ(box_.terminate(), 0);
  const int requests = api_.requests();
  ASSERT_EQ(box_.command({"uplink", "set-spent", "sat", "130kB"}).code, 0);
  ASSERT_EQ(start("api", {"--since", "1h", "--allow-repeats"}).code, 0);
  EXPECT_TRUE(exits_saying(box_.command({"sync"}), 75, "kept for new records"));
  EXPECT_GT(api_.requests(), requests);
  ASSERT_EQ(box_.command({"uplink", "set-spent", "sat", "0B"}).code, 0);
  EXPECT_TRUE(exits_saying(box_.command({"sync"}), 0, ""));
  EXPECT_EQ(api_.requests(), requests + 100);
}

TEST_F(RefillCommands, BeforeTheFirstStart_TheErrorAsksForTheKeyOnlyIfItIsMissing) {
  configure("", "0s");
  EXPECT_TRUE(exits_saying(start("files"), 1, "set keep_delivered"));
  configure();
  EXPECT_TRUE(exits_saying(start("files"), 1, "there is no spool yet"));
}

TEST_F(RefillCommands, PeriodBeforeTheKey_IsIncompleteWithoutAnAlert) {
  configure("", "0s");
  box_.start();
  deliver("/pump", 2);
  EXPECT_TRUE(exits_saying(start("files"), 1, "keep_delivered"));
  configure();
  ASSERT_EQ(box_.command({"reload"}).code, 0);
  deliver("/pump", 3);
  ASSERT_TRUE(exits_saying(start("files"), 0, "begins before the kept records"));
  ASSERT_TRUE(exits_saying(box_.command({"sync"}), 0, ""));
  EXPECT_EQ(list().at(0)["state"].text(), "incomplete");
  EXPECT_CONTAINS(list().at(0)["detail"].text(), "begins before the kept records");
  EXPECT_TRUE(list().at(0)["only_too_early"].flag());
  EXPECT_EQ(json_text(alerts_except_slow_disk(box_.status())), "[]");
}

TEST_F(RefillCommands, RecordWithoutARoute_RaisesAnAlertUntilCleared) {
  configure();
  box_.start();
  deliver("/debug", 2);
  configure(route({"pump"}, {"api", "files"}));
  ASSERT_EQ(box_.command({"reload"}).code, 0);
  ASSERT_TRUE(exits_saying(start("files"), 0, "will end as incomplete"));
  ASSERT_TRUE(exits_saying(box_.command({"sync"}), 1, "refill_incomplete"));
  ASSERT_TRUE(exits_saying(box_.command({"sync"}), 0, "refill_incomplete"));
  box_.kill9();
  EXPECT_TRUE(exits_saying(box_.command({"status", "--json"}), 75, "refill_incomplete"));
  ASSERT_EQ(box_.command({"alert", "clear"}).code, 0);
  EXPECT_FALSE(exits_saying(box_.command({"status", "--json"}), 75, "refill_incomplete"));
  EXPECT_EQ(list().at(0)["state"].text(), "incomplete");
}

TEST_F(RefillCommands, ReceiverThatDroppedABacklog_GetsItByItsDeliveryTime) {
  configure();
  box_.start();
  deliver("/pump", 3);
  ASSERT_EQ(box_.command({"target", "hold", "api"}).code, 0);
  ASSERT_EQ(HttpConnection(port_).exchange(post_request("/pump", "late 1\nlate 2\n")).status, 201);
  ASSERT_EQ(box_.terminate(), 0);
  const std::string since = format_time(system_clock().wall().since_1970.count());
  box_.start();
  ASSERT_EQ(box_.command({"target", "resume", "api"}).code, 0);
  ASSERT_TRUE(exits_saying(box_.command({"sync"}), 0, ""));
  const int requests = api_.requests();
  EXPECT_TRUE(exits_saying(start("api", {"--since", since, "--allow-repeats"}), 0, "0 records"));
  EXPECT_TRUE(exits_saying(start("api", {"--delivered-since", since, "--allow-repeats"}), 0, "2 records"));
  ASSERT_TRUE(exits_saying(box_.command({"sync"}), 0, ""));
  EXPECT_EQ(api_.requests(), requests + 2);
  EXPECT_TRUE(list().back()["by_delivery"].flag());
}

TEST_F(RefillCommands, ArchiveThatKnowsOnlyTheKeys_SaysSo_AndItsAdviceRestoresTheLines) {
  const TemporaryDirectory archive;
  configure(file_target("archive", archive.path(), "format = 'ndjson'\nrotate_bytes = '1MiB'"));
  box_.start();
  const std::string request = post_request("/pump", std::string(270'000, 'x'));  // four fill a segment
  for (int posted = 0; posted < 4; ++posted)
    ASSERT_TRUE(eventually([&] { return HttpConnection(port_).exchange(request).status == 201; }));
  ASSERT_TRUE(exits_saying(box_.command({"sync"}), 0, ""));
  fs::path first_segment;
  for (const auto& entry : fs::directory_iterator(archive.path())) {
    if (entry.is_regular_file() && entry.file_size() > 1'000'000) first_segment = entry.path();
  }
  ASSERT_EQ(start("archive").code, 0);
  ASSERT_TRUE(exits_saying(box_.command({"sync"}), 0, ""));
  EXPECT_EQ(list().at(0)["state"].text(), "done");
  EXPECT_EQ(list().at(0)["detail"].text(), "");
  ASSERT_EQ(box_.terminate(), 0);
  ASSERT_TRUE(fs::remove(first_segment));
  ASSERT_EQ(start("archive").code, 0);
  (void)box_.command({"sync"});
  EXPECT_EQ(list().at(1)["state"].text(), "incomplete");
  EXPECT_CONTAINS(list().at(1)["detail"].text(), "took 4 of the copies as already there");
  EXPECT_CONTAINS(list().at(1)["detail"].text(), ".keys");
  for (const auto& entry : fs::directory_iterator(archive.path())) fs::remove_all(entry);
  ASSERT_EQ(start("archive").code, 0);
  ASSERT_TRUE(exits_saying(box_.command({"sync"}), 0, ""));
  EXPECT_EQ(list().at(2)["already_there"].count(), 0U);
}

TEST_F(RefillCommands, PurgedStream_IsIncompleteWithinItsDuplicateWindow_AndRefilledAfterIt) {
  NatsServer server;
  JetStreamClient client(server.url());
  StreamRequest stream{"HUB", {"pump"}};
  stream.duplicate_window = std::chrono::hours(1);
  client.make_stream(stream);
  configure(nats_target("hub", server.url()));
  box_.start();
  deliver("/pump", 4);
  client.delete_messages("HUB", "pump");
  const auto refill = [&](int code) {
    EXPECT_EQ(start("hub", {"--since", "1h", "--allow-repeats"}).code, 0);
    EXPECT_TRUE(exits_saying(box_.command({"sync"}), code, ""));
    return list().back();
  };
  const Json within = refill(1);
  EXPECT_EQ(client.stream("HUB").messages, 0U);
  EXPECT_EQ(within["state"].text(), "incomplete");
  EXPECT_CONTAINS(within["detail"].text(), "4 records went to the quarantine");

  client.delete_stream("HUB");  // it forgets the ids, as after the window
  client.make_stream(stream);
  const Json after = refill(0);
  EXPECT_EQ(client.stream("HUB").messages, 4U);
  EXPECT_FALSE(after["unchecked"].flag());
  EXPECT_EQ(after["state"].text(), "done");
  EXPECT_EQ(after["detail"].text(), "");
}

TEST_F(RefillCommands, DamagedFiles_AreOverwrittenOnlyWithReplace) {
  configure();
  box_.start();
  deliver("/pump", 3);
  const Texts first = files_below(out_.path());
  for (const auto& entry : fs::directory_iterator(out_.path())) std::ofstream(entry.path()) << "damaged";
  std::ofstream(out_ / "foreign") << "foreign";
  const ProgramAnswer plain = start("files");
  ASSERT_EQ(plain.code, 0);
  EXPECT_EQ(plain.err.find("refill cancel"), std::string::npos);
  ASSERT_TRUE(eventually([&] { return box_.log_has("exists_otherwise"); }));
  const std::string stuck = list().back()["id"].text();

  const ProgramAnswer replacing = start("files", {"--since", "1h", "--replace"});
  EXPECT_TRUE(exits_saying(replacing, 0, "overwrites, in " + out_.path()));
  EXPECT_CONTAINS(replacing.err, "holdfast refill cancel " + stuck);
  EXPECT_EQ(files_below(out_.path()).count("damaged"), 3U);
  ASSERT_EQ(box_.command({"refill", "cancel", stuck}).code, 0);
  ASSERT_TRUE(exits_saying(box_.command({"sync"}), 0, ""));
  EXPECT_EQ(list().back()["state"].text(), "done");
  EXPECT_EQ(file_text(out_ / "foreign"), "foreign");
  fs::remove(out_ / "foreign");
  EXPECT_EQ(files_below(out_.path()), first);
}

TEST_F(RefillCommands, Replace_IsRefusedByNameWhereItCouldOverwriteAnotherRecord) {
  const TemporaryDirectory other;
  std::ofstream(other / "credentials") << "[default]\naws_access_key_id = a\naws_secret_access_key = b\n";
  const std::string bucket = fmt::format(
      "[[target]]\nname = 'other'\ntype = 's3'\nendpoint = 'http://127.0.0.1:{}'\nbucket = 'records'\n"
      "credentials_file = '{}'\n",
      free_port(), other / "credentials");
  const std::string files = file_target("other", other.path());
  for (const auto& [table, why] : Replacements{{files + "format = 'ndjson'", "append-only"},
                                               {files + "format = 'batches'", "holds other records"},
                                               {files + "layout = 'path'", "layout"},
                                               {files + "on_existing = 'replace'", "a later record"},
                                               {bucket + "format = 'batches'", "holds other records"},
                                               {bucket + "compare = false", "compare = false"},
                                               {bucket + "on_existing = 'replace'", "a later record"}}) {
    configure(table);
    EXPECT_TRUE(exits_saying(start("other", {"--since", "1h", "--replace", "--allow-repeats"}), 1, why));
  }
}

TEST_F(RefillCommands, Replace_IsStoredWhileTheDatabaseIsAway) {
  configure(fmt::format(
      "[[target]]\nname = 'db'\ntype = 'postgres'\nhost = '127.0.0.1'\nport = {}\ndatabase = 'd'\nuser = 'u'\n"
      "[[target.table]]\ntable = 'refunds'\neffect_key = 'key'\ncolumns = {{ body = 'payload' }}",
      free_port()));
  box_.start();
  const ProgramAnswer answer = start("db", {"--since", "1h", "--replace"});
  EXPECT_TRUE(exits_saying(answer, 0, "permissions were not checked"));
  EXPECT_CONTAINS(answer.err, "restores no row of table refunds");
  EXPECT_EQ(list().size(), 1U);
}

TEST_F(RefillCommands, BadRequest_StoresNothing_AndACancelledOneSendsNothing) {
  configure();
  box_.start();
  deliver("/pump", 2);
  EXPECT_TRUE(exits_saying(start("filez"), 1, "not found"));
  EXPECT_TRUE(exits_saying(start("api"), 1, "--allow-repeats"));
  EXPECT_TRUE(exits_saying(start("files", {"--since", "1h", "--until", "2h"}), 1, "after its end"));
  EXPECT_TRUE(exits_saying(start("files", {"--since", "soon"}), 2, "not a time"));
  EXPECT_TRUE(exits_saying(start("files", {"--since", "1h", "--site", "*"}), 1, "gateway"));
  EXPECT_TRUE(exits_saying(start("api", {"--since", "1h", "--replace"}), 1, "cannot honour --replace"));
  for (const Lines& period :
       {Lines(), Lines{"--since", "1h", "--delivered-since", "1h"}, Lines{"--since", "1h", "--delivered-until", "1m"}})
    EXPECT_TRUE(exits_saying(start("files", period), 2, "either --since"));
  EXPECT_TRUE(exits_saying(box_.command({"refill", "cancel", "1234"}), 1, "not found"));
  EXPECT_TRUE(list().empty());

  ASSERT_EQ(box_.terminate(), 0);
  ASSERT_EQ(start("files").code, 0);
  EXPECT_EQ(box_.command({"refill", "cancel", list().at(0)["id"].text()}).code, 0);
  EXPECT_TRUE(exits_saying(box_.command({"sync"}), 0, "nothing to deliver"));
}

class RefillGuide : public testing::TestWithParam<DatabaseKind> {};
INSTANTIATE_TEST_SUITE_P(Databases, RefillGuide, testing::Values(DatabaseKind::postgres, DatabaseKind::mysql),
                         [](const auto& kind) {
                           return kind.param == DatabaseKind::postgres ? "Postgres" : "Mariadb";
                         });

TEST_P(RefillGuide, WrongMappingAndLostRows_TakeOneCommandEach) {
  if (const std::string why = DatabaseServer::why_none(GetParam()); !why.empty()) GTEST_SKIP() << why;
  if (GetParam() == DatabaseKind::mysql && DatabaseServer::is_oracle_mysql()) GTEST_SKIP() << "it needs further grants";
  const bool is_postgres = GetParam() == DatabaseKind::postgres;
  const std::string guide = "docs/guides/replay.md", config = "box/holdfast.toml";
  const DatabaseServer database({GetParam()});
  Shell shell;
  const auto run = [&](const std::string& line) { return shell.ok("export HOLDFAST_CONFIG=box; " + line); };
  shell.init(
      fmt::format("box --site pump-7 --keep-delivered 30d --table readings --column temp:real=field:humidity "
                  "--column noon:{}=field:noon --column number=spool_sequence --column accepted=accepted_at "
                  "--time-zone UTC --to {}://holdfast:secret@127.0.0.1:{}/upstream",
                  is_postgres ? "timestamptz" : "datetime", is_postgres ? "postgres" : "mysql", database.port()));
  const std::string schema = run("holdfast target schema db");
  database.query(
      fmt::format("CREATE USER holdfast {} 'secret';\n{}", is_postgres ? "PASSWORD" : "IDENTIFIED BY", schema));
  run("sed -i '/^\\[appliance]/a trust_clock = true' " + config);
  shell.start();
  run(R"(seq 50 | sed 's/.*/{"temp":&,"humidity":99,"noon":"2026-01-02 12:00:00"}/' | holdfast send --lines pump)");
  run("holdfast sync");
  const std::string others = "SELECT record_key, site, recorded_at, number, accepted FROM readings ORDER BY number";
  const std::string before = database.query(others);
  const auto expect_every_row_once_and_right = [&] {
    EXPECT_EQ(database.query("SELECT temp FROM readings ORDER BY number"), run("seq 50"));
    EXPECT_EQ(database.query("SELECT count(*) FROM readings WHERE noon = '2026-01-02 11:00:00" +
                             std::string(is_postgres ? "Z'" : "'")),
              "50\n");
    EXPECT_EQ(database.query(others), before);
  };

  run("sed -i 's/field:humidity/field:temp/; /^time_zone/s,UTC,Europe/Berlin,' " + config + " && holdfast reload");
  EXPECT_TRUE(exits_saying(shell.run("holdfast refill start -c box --target db --since 1d --replace"), 1,
                           "lacks UPDATE on table readings"));
  database.query(fmt::format("{}", fmt::join(document_lines(guide, "sql"), "\n")));
  std::string output;
  for (const std::string& line : page_commands(guide))
    output = run(replaced(line, {{"sudo ", ""}, {"warehouse", "db"}}));
  EXPECT_CONTAINS(output, "done   50 of 50 sent\n");
  expect_every_row_once_and_right();

  const std::size_t table = schema.find(is_postgres ? "CREATE TABLE \"readings\"" : "CREATE TABLE `readings`");
  for (const std::string& mistake : {std::string("TRUNCATE readings"), std::string("DELETE FROM inbox"),
                                     "DROP TABLE readings;\n" + schema.substr(table)}) {
    database.query(mistake);
    run("holdfast refill start --target db --since 1d && holdfast sync");
    expect_every_row_once_and_right();
  }
  EXPECT_EQ(run("holdfast refill list | grep -c 'done '"), "4\n");

  // A backlog arrives after the backup, to which the database is then restored.
  run(R"(holdfast target hold db && seq 51 60 | sed 's/.*/{"temp":&}/' | holdfast send --lines pump)");
  database.query("CREATE TABLE old_inbox AS SELECT * FROM inbox");
  const std::string backup = format_time(system_clock().wall().since_1970.count());
  run("holdfast target resume db && holdfast sync");
  database.query("DELETE FROM readings WHERE temp > 50; DELETE FROM inbox; INSERT INTO inbox SELECT * FROM old_inbox");
  run("holdfast refill start --target db --since " + backup + " && holdfast sync");
  expect_every_row_once_and_right();
  run("holdfast refill start --target db --delivered-since " + backup + " && holdfast sync");
  EXPECT_EQ(database.query("SELECT temp FROM readings ORDER BY number"), run("seq 60"));

  // Release 0.6.0 did not print this grant.
  database.query("REVOKE SELECT (record_key) ON readings FROM holdfast; TRUNCATE readings");
  const std::string request = "holdfast refill start --target db --since 1d 2>&1 | sed -n 's/.*refill again: //p'";
  const std::string grant = run(request);
  EXPECT_EQ(shell.run("holdfast refill start -c box --target db --since 1d").code, 1);
  ASSERT_TRUE(grant.starts_with("GRANT SELECT")) << grant;
  database.query(grant);
  EXPECT_EQ(run(request), "");
  run("holdfast sync");
  EXPECT_EQ(database.query("SELECT temp FROM readings ORDER BY number"), run("seq 60"));

  // A replay looks for its rows like a refill. Neither succeeds if a row without a key could be the record's.
  run(R"(holdfast target hold db && echo '{"temp":61}' | holdfast send --lines pump && holdfast spool export >saved)");
  run("holdfast target resume db && holdfast sync");
  database.query("DELETE FROM readings WHERE temp = 61");
  EXPECT_CONTAINS(run("holdfast replay saved --target db"), "sent 1 record");
  EXPECT_CONTAINS(run("holdfast replay saved --target db"), "1 already there");
  database.query("DELETE FROM readings WHERE temp = 61; INSERT INTO readings (temp) VALUES (0)");
  EXPECT_TRUE(exits_saying(shell.run("holdfast replay saved -c box --target db"), 1, "could not check"));
  run("holdfast refill start --target db --since 1d; holdfast sync || true");
  EXPECT_CONTAINS(run("holdfast refill list"), "incomplete");
  EXPECT_CONTAINS(run("holdfast status --json || true"), "refill_incomplete");
}

}  // namespace
}  // namespace holdfast

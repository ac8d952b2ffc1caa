// Files that travel in pieces between real processes, judged by what a file target has.
#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>

#include "forwarder/encoding/file_piece.h"
#include "forwarder/settings/quantity.h"
#include "tests/integration/camera_scene.h"
#include "tests/integration/commands/pseudo_terminal.h"
#include "tests/integration/gateway/balance_site.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;
namespace stdfs = std::filesystem;

constexpr const char* kFilm = "dives/film 1.mp4";
// Half of it has space for only one piece, beside the journal and the index.
constexpr const char* kSmallSpool = "max_bytes = '48MiB'\njournal_bytes = '4MiB'\n";

// A drop directory with one film, and the directory where it must arrive.
struct FilmRoute {
  FilmRoute(std::size_t bytes, std::string site_name) : film(random_photo(bytes)), site(std::move(site_name)) {}

  std::string source_table(const char* keep_free = "0") const {
    return fmt::format(
        "[[source]]\nname = 'camera'\ntype = 'directory'\ndirectory = '{}'\nsubject = 'photo.film'\n"
        "ready = 'renamed'\npieces_above = '8MiB'\nkeep_free = {}\n",
        drop.path(), keep_free);
  }
  std::string target_table() const { return file_target("films", out.path(), "layout = 'path'"); }
  void put(const std::string& path, const std::string& content) const {
    stdfs::create_directories(stdfs::path(drop / path).parent_path());
    std::ofstream(drop / ".new", std::ios::binary) << content;
    stdfs::last_write_time(drop / ".new", modified);
    stdfs::rename(drop / ".new", drop / path);
  }
  void put_film() const { put(kFilm, film); }
  std::string arrived_path(const std::string& path = kFilm) const { return out / (site + '/' + path); }
  bool has_arrived(const std::string& path = kFilm) const { return stdfs::exists(arrived_path(path)); }
  // Of all files but the claims' lock, also hidden ones. Nothing may be changing.
  static std::uint64_t bytes_below(const std::string& directory) {
    std::uint64_t bytes = 0;
    for (const auto& entry : stdfs::recursive_directory_iterator(directory))
      bytes += entry.is_regular_file() && entry.path().filename() != "lock" ? entry.file_size() : 0;
    return bytes;
  }
  void expect_only_the_film(std::uint64_t other_bytes = 0) const {
    ASSERT_TRUE(has_arrived());
    EXPECT_TRUE(file_text(arrived_path()) == film);
    EXPECT_TRUE(stdfs::last_write_time(arrived_path()) == modified);
    EXPECT_EQ(bytes_below(out.path()), film.size() + other_bytes);
    EXPECT_EQ(bytes_below(drop.path()), 0U);
  }

  const std::string film, site;
  const stdfs::file_time_type modified = stdfs::file_time_type::clock::now() - 1000h;
  const TemporaryDirectory drop, out;
};

class LargeFileDirect : public testing::Test {
 protected:
  void configure(const std::string& spool) {
    ApplianceSetup setup{
        fmt::format("[web]\nlisten = '127.0.0.1:{}'\n{}{}", web_port, route.source_table(), route.target_table()),
        spool};
    setup.appliance = "trust_clock = true";
    box.configure(setup);
  }
  std::uint64_t total(const char* field) { return box.status()["accounting"][field].count(); }
  std::string last_refill() const {
    const Json refills = parse_json(box.command({"refill", "list", "--json"}).out).value_or(Json());
    return refills["refills"].list().empty() ? "" : refills["refills"].list().back()["state"].text();
  }
  void refill(std::vector<std::string> period) const {
    stdfs::remove(route.arrived_path());
    period.insert(period.begin(), {"refill", "start", "--target", "films"});
    ASSERT_TRUE(exits_saying(box.command(period), 0, ""));
    const ProgramAnswer synced = box.command({"sync"});
    ASSERT_TRUE(exits_saying(synced, route.has_arrived() ? 0 : 1, ""));
  }

  const FilmRoute route{50 * kMiB, "test"};
  const int web_port = free_port();
  Appliance box{holdfast_binary(), {}};
};

TEST_F(LargeFileDirect, Sync_CarriesAFileLargerThanTheSpool_AndShowsItsBytes) {
  configure(kSmallSpool);
  route.put_film();
  PseudoTerminal sync({holdfast_binary(), "sync", "--config", box.config_file()});
  EXPECT_EQ(sync.end(), 0);
  for (const char* text : {" MiB of 50", "backlog delivered"})
    EXPECT_TRUE(has(sync.output(), text)) << text << sync.output();
  route.expect_only_the_film();
}

TEST_F(LargeFileDirect, PausedTarget_LeavesTheRestInTheFile_AndKillsRepeatNoRecord) {
  configure(std::string(kSmallSpool) + "evict = ['normal']");
  box.start();
  ASSERT_EQ(box.command({"target", "hold", "films"}).code, 0);
  route.put_film();
  ASSERT_TRUE(eventually([&] { return box.status()["backlog"]["source_bytes"].count() == 42 * kMiB; })) << box.log();
  EXPECT_TRUE(exits_saying(box.command({"sync"}), 75, "of large files is not in the spool yet"));
  EXPECT_TRUE(has(box.command({"status"}).out, "large files: 42"));
  EXPECT_TRUE(eventually([&] { return has(web_request(web_port, "/").body, "MiB in files"); }));
  route.put("photo.jpg", "small");
  EXPECT_TRUE(eventually([&] { return total("taken") == 2; }));
  box.kill9();
  EXPECT_TRUE(has(box.command({"status"}).out, "large files: 42")) << "without the service";
  box.start();
  (void)box.command({"target", "resume", "films"});
  for (const std::uint64_t records : {3, 5}) {
    ASSERT_TRUE(eventually([&] { return total("taken") >= records; })) << box.log();
    box.kill9();
    box.start();
  }
  ASSERT_TRUE(exits_saying(box.command({"sync"}), 0, ""));
  route.expect_only_the_film(5);
  EXPECT_EQ(total("taken"), 7U + 1U + 1U);
  EXPECT_EQ(total("evicted"), 0U);
}

TEST_F(LargeFileDirect, LostPieces_AreSentAgainInOneSync_AlsoWithKeepOrder) {
  box.configure({route.source_table() + file_target("films", route.out.path(), "layout = 'path'\nkeep_order = true")});
  std::ofstream(route.out / "test") << "in the way";
  route.put_film();
  EXPECT_TRUE(exits_saying(box.command({"sync"}), 75, "large files stay in the directory"));
  EXPECT_EQ(FilmRoute::bytes_below(route.drop.path()), route.film.size());
  EXPECT_TRUE(has(box.command({"spool", "list"}).out, std::string("file: ") + kFilm));
  const stdfs::path pieces = stdfs::directory_iterator(route.out / ".holdfast-pieces/test")->path();
  for (const stdfs::path& path : {pieces / "00001", pieces / "00002", stdfs::path(route.out / "test")})
    ASSERT_TRUE(stdfs::remove(path));
  ASSERT_TRUE(exits_saying(box.command({"sync"}), 0, ""));
  route.expect_only_the_film();
  EXPECT_EQ(parse_json(box.command({"audit", "--json"}).out).value_or(Json())["taken"].count(), 7U + 2U + 3U);
}

TEST_F(LargeFileDirect, KeepFreeAboveTheDisksSize_DeletesTheFileOnceItIsInTheSpool) {
  box.configure({route.source_table("'1024TiB'") + route.target_table()});
  std::ofstream(route.out / "test") << "in the way";
  route.put_film();
  EXPECT_EQ(box.command({"sync"}).code, 75);
  EXPECT_EQ(FilmRoute::bytes_below(route.drop.path()), 0U);
  ASSERT_TRUE(stdfs::remove(route.out / "test"));
  ASSERT_TRUE(exits_saying(box.command({"sync"}), 0, ""));
  route.expect_only_the_film();
}

TEST_F(LargeFileDirect, SyncOfOneTarget_DoesNotWaitForTheJoinOfAnother) {
  const TemporaryDirectory other;
  box.configure({route.source_table() + route.target_table() + file_target("copy", other.path(), "layout = 'path'")});
  route.put_film();
  for (int run = 0; run < 2; ++run) EXPECT_TRUE(exits_saying(box.command({"sync", "--target", "films"}), 0, ""));
  EXPECT_TRUE(route.has_arrived());
  EXPECT_EQ(FilmRoute::bytes_below(route.drop.path()), route.film.size());
  ASSERT_TRUE(exits_saying(box.command({"sync", "--target", "copy"}), 0, ""));
  route.expect_only_the_film();
}

TEST_F(LargeFileDirect, Refill_GivesTheWholeFile_OrIsIncomplete) {
  configure(std::string(kSmallSpool) + "keep_delivered = '30d'");
  box.start();
  ASSERT_EQ(box.command({"target", "hold", "films"}).code, 0);
  route.put_film();
  ASSERT_TRUE(eventually([&] { return total("taken") == 1; }));
  ASSERT_EQ(box.terminate(), 0);
  const std::string between = BalanceSite::next_second();
  (void)BalanceSite::next_second();
  configure("journal_bytes = '4MiB'\nkeep_delivered = '30d'");
  ASSERT_TRUE(exits_saying(box.command({"sync"}), 0, ""));
  route.expect_only_the_film();

  refill({"--since", "1h"});
  EXPECT_EQ(last_refill(), "done");
  route.expect_only_the_film();
  for (const std::vector<std::string>& half :
       {std::vector<std::string>{"--since", between}, {"--since", "1h", "--until", between}}) {
    refill(half);
    EXPECT_EQ(last_refill(), route.has_arrived() ? "done" : "incomplete") << half.back();
    EXPECT_TRUE(!route.has_arrived() || file_text(route.arrived_path()) == route.film);
  }
}

TEST_F(LargeFileDirect, RefillBeyondTheHorizon_IsIncomplete_AndGivesNoFragment) {
  configure(std::string(kSmallSpool) + "keep_delivered = '30d'");
  route.put_film();
  ASSERT_TRUE(exits_saying(box.command({"sync"}), 0, ""));
  refill({"--since", "1h"});
  EXPECT_EQ(last_refill(), "incomplete");
  EXPECT_FALSE(route.has_arrived());
}

class LargeFileByGateway : public testing::TestWithParam<HubMode> {
 protected:
  void SetUp() override {
    const std::string tables =
        fmt::format("[appliance]\ntrust_clock = true\nstate_dir = '{}'\n{}{}{}{}", site.hub_state, film.target_table(),
                    site.warehouse.table(), route({"photo.>"}, {"films"}), route({">"}, {"warehouse"}));
    GetParam() == HubMode::with_spool ? site.configure(tables) : site.configure_stateless(tables);
    site.gateway.start();
  }
  void configure_device(const std::string& url_key, const char* spool = kSmallSpool) {
    ApplianceSetup setup{
        fmt::format("{}[[source]]\nname = 'in'\ntype = 'http'\nlisten = '127.0.0.1:{}'\n"
                    "[[target]]\nname = 'office'\ntype = 'gateway'\norder = 'priority'\ngateway_key = '{}'\n"
                    "key_file = '{}/device.key'\n{}\n"
                    "[[route]]\nsubjects = ['reading']\ntargets = ['office']\npriority = 'urgent'\n{}",
                    film.source_table(), site.port, site.office.directory / "office.key.pub", site.box.directory(),
                    url_key, route({">"}, {"office"})),
        spool};
    setup.site = site.identity.site;
    setup.appliance = "trust_clock = true";
    site.box.configure(setup);
  }
  void use_link() { configure_device(fmt::format("url = 'http://127.0.0.1:{}'", link.port())); }
  bool carries(std::uint64_t bytes) {
    const auto has_carried = [&] {
      site.box.ask("target kick", Json::Fields{{"target", "office"}});
      return link.bytes() >= bytes;
    };
    return eventually(has_carried, kPatience, 20ms);
  }
  void expect_complete(const std::string& time) {
    EXPECT_TRUE(site.becomes_complete(time));
    film.expect_only_the_film();
  }

  BalanceSite site{HubMode::stateless};
  const FilmRoute film{20 * kMiB, site.identity.site};
  FlakyLink link{port_of(site.url), 10'000'000, 0};
};
INSTANTIATE_TEST_SUITE_P(Modes, LargeFileByGateway, testing::Values(HubMode::stateless, HubMode::with_spool));

TEST_P(LargeFileByGateway, KillOfEachSide_CostsLittle_AndTheSiteIsCompleteOnlyWithTheFile) {
  use_link();
  film.put_film();
  site.box.start();
  ASSERT_TRUE(carries(4 * kMiB)) << site.box.log();
  site.box.kill9();
  const std::string time = BalanceSite::next_second();
  site.box.start();
  ASSERT_TRUE(carries(12 * kMiB)) << site.box.log();
  site.gateway.program.kill();
  site.gateway.start();
  EXPECT_FALSE(film.has_arrived());
  EXPECT_EQ(site.complete(time).code, 1);
  ASSERT_TRUE(exits_saying(site.box.command({"sync"}), 0, "")) << site.gateway.log();
  expect_complete(time);
  EXPECT_LT(link.bytes(), film.film.size() * 14 / 10);
}

// A rate needs some seconds of progress, which only a slow link guarantees.
TEST_P(LargeFileByGateway, Sync_ShowsTheRateAndTheTimeLeft) {
  use_link();
  link.set_rate(1'000'000);
  film.put_film();
  PseudoTerminal sync({holdfast_binary(), "sync", "--config", site.box.config_file()});
  for (const char* text : {"iB/s, ", " left"}) ASSERT_TRUE(sync.shows(text)) << text << sync.output();
  link.set_rate(10'000'000);
  EXPECT_EQ(sync.end(), 0) << sync.output();
}

TEST_P(LargeFileByGateway, Alarm_PassesATransfer_WhoseRateIsShown) {
  use_link();
  link.set_rate(1'000'000);
  film.put_film();
  site.box.start();
  ASSERT_TRUE(eventually([&] { return has(site.box.command({"status"}).out, "iB/s"); }, kPatience, 200ms))
      << site.box.command({"status"}).out;
  const Json backlog = site.box.status()["backlog"];
  EXPECT_NEAR(backlog["bytes_per_second"].number(), 1e6, 0.9e6);
  EXPECT_GT(backlog["drained_in_s"].number(), 5);
  const std::uint64_t before = link.bytes();
  site.post(1);
  ASSERT_TRUE(site.warehouse.gets(1));
  EXPECT_LT(link.bytes() - before, kPieceBytes / 2) << "it has waited for a whole piece";
  EXPECT_FALSE(film.has_arrived());
}

// Between two trips the spool is empty, and only the source has the rest.
TEST_P(LargeFileByGateway, Sticks_CarryItInSeveralTrips_AndNoReportCallsTheSiteCompleteBefore) {
  configure_device("");
  const TemporaryDirectory stick;
  ASSERT_EQ(run_program({holdfast_binary(), "carry", "prepare", stick.path()}).code, 0);
  const auto trip = [&](bool has_rest) {
    const ProgramAnswer loaded = site.box.command({"carry", "load", stick.path()});
    EXPECT_TRUE(exits_saying(loaded, 0, ""));
    EXPECT_EQ(has(loaded.out + loaded.err, "Not in the spool yet"), has_rest) << loaded.out << loaded.err;
    EXPECT_TRUE(exits_saying(site.command({"carry", "unload", stick.path()}), 0, ""));
  };
  film.put_film();
  std::string time;
  for (int number = 1; number <= 3; ++number) {
    SCOPED_TRACE(number);
    EXPECT_FALSE(film.has_arrived());
    EXPECT_TRUE(exits_saying(site.box.command({"sync"}), 75, ""));
    if (number == 1) time = BalanceSite::next_second();
    trip(number < 3);
    trip(number < 3);  // with the receipts, and a report of the empty spool
    if (number < 3) {
      EXPECT_TRUE(stays([&] { return site.complete(time).code == 1; }, 1s));
    }
  }
  (void)BalanceSite::next_second();
  EXPECT_TRUE(exits_saying(site.box.command({"sync"}), 0, ""));  // the last receipt lets the source delete the film
  trip(false);
  expect_complete(time);
}

TEST_P(LargeFileByGateway, Sticks_BringALostPieceAgain) {
  if (GetParam() == HubMode::with_spool) GTEST_SKIP() << "not applicable: this hub confirms before the join";
  configure_device("", "");
  const TemporaryDirectory stick;
  ASSERT_EQ(run_program({holdfast_binary(), "carry", "prepare", stick.path()}).code, 0);
  const auto trip = [&](const char* size) {
    (void)site.box.command({"carry", "load", stick.path(), "--max-size", size});
    (void)site.command({"carry", "unload", stick.path()});
  };
  film.put_film();
  site.box.start();
  ASSERT_TRUE(eventually([&] { return site.box.status()["backlog"]["records"].count() == 4; }));
  trip("9MiB");
  ASSERT_GT(stdfs::remove_all(film.out / ".holdfast-pieces"), 0U);
  for (int trips = 0; trips < 6 && !film.has_arrived(); ++trips) trip("1GiB");
  trip("1GiB");
  ASSERT_TRUE(exits_saying(site.box.command({"sync"}), 0, ""));
  film.expect_only_the_film();
  EXPECT_EQ(site.box.status()["accounting"]["taken"].count(), 3U + 1U + 3U) << "one piece again, and three ends";
}

TEST_P(LargeFileByGateway, Sticks_AreNeverEmptyWhileTheServiceRuns) {
  configure_device("");
  const TemporaryDirectory stick;
  ASSERT_EQ(run_program({holdfast_binary(), "carry", "prepare", stick.path()}).code, 0);
  film.put_film();
  site.box.start();
  ASSERT_TRUE(eventually([&] { return site.box.status()["backlog"]["records"].count() == 1; }));
  for (int trip = 1; trip <= 3; ++trip) {
    EXPECT_TRUE(exits_saying(site.box.command({"carry", "load", stick.path()}), 0, " MiB).")) << trip;
    EXPECT_TRUE(exits_saying(site.command({"carry", "unload", stick.path()}), 0, ""));
  }
  EXPECT_TRUE(eventually([&] { return film.has_arrived(); }));
}

TEST_P(LargeFileByGateway, SmallSticks_GetTheClosingPieceLast) {
  configure_device("", "");
  const TemporaryDirectory stick;
  ASSERT_EQ(run_program({holdfast_binary(), "carry", "prepare", stick.path()}).code, 0);
  film.put_film();
  site.box.start();
  ASSERT_TRUE(eventually([&] { return site.box.status()["backlog"]["records"].count() == 4; }));
  for (const std::uint64_t expected : {1U, 1U, 2U}) {
    const ProgramAnswer loaded = site.box.command({"carry", "load", stick.path(), "--max-size", "9MiB"});
    EXPECT_TRUE(has(loaded.out + loaded.err, fmt::format("Loaded {} record", expected))) << loaded.out << loaded.err;
    EXPECT_TRUE(exits_saying(site.command({"carry", "unload", stick.path()}), 0, ""));
  }
  EXPECT_TRUE(eventually([&] { return film.has_arrived(); }));
}

TEST(LargeFileInit, GatewayWithADirectory_KeepsTheNamesOfFiles) {
  const TemporaryDirectory base;
  ASSERT_TRUE(
      exits_saying(run_program({holdfast_binary(), "gateway", "init", base / "hub", "--to", base / "out"}), 0, ""));
  const std::string config = base / "hub/gateway.toml";
  EXPECT_TRUE(has(file_text(config), "\nkeep_file_names = true") && has(file_text(config), "\nlayout = \"subject\""));
  EXPECT_TRUE(exits_saying(run_program({holdfast_binary(), "check", "--config", config}), 0, ""));
}

TEST(LargeFileInit, GatewayWithABucket_KeepsTheNamesOfFiles_AndOfOtherRecords) {
  const TemporaryDirectory base;
  ASSERT_TRUE(exits_saying(run_program({holdfast_binary(), "gateway", "init", base / "hub", "--to", "s3://films",
                                        "--endpoint", "http://127.0.0.1:1"}),
                           0, ""));
  const std::string config = base / "hub/gateway.toml";
  EXPECT_TRUE(has(file_text(config), "\nkeep_file_names = true") && !has(file_text(config), "\nlayout"));
  EXPECT_FALSE(has(run_program({holdfast_binary(), "check", "--config", config}).err, "keep_file_names"));
}

TEST(LargeFileInit, DirectorySource_GetsTheKeyIfItsTargetCanJoin) {
  const TemporaryDirectory base;
  int number = 0;
  const auto has_key = [&](std::vector<std::string> options) {
    const std::string directory = base / std::to_string(++number);
    options.insert(options.begin(), {holdfast_binary(), "init", directory, "--from", base / "drop"});
    EXPECT_TRUE(exits_saying(run_program(options), 0, ""));
    const std::string config = directory + "/holdfast.toml";
    EXPECT_FALSE(has(run_program({holdfast_binary(), "check", "--config", config}).err, "pieces_above"));
    return has(file_text(config), "\npieces_above = \"64MiB\"");
  };
  const Office office;
  EXPECT_TRUE(has_key({"--to", base / "out"}));
  EXPECT_TRUE(has_key({"--to", "s3://films", "--endpoint", "http://127.0.0.1:1"}));
  EXPECT_TRUE(has_key({"--gateway", "http://127.0.0.1:1", "--gateway-key", office.directory / "office.key.pub"}));
  EXPECT_FALSE(has_key({"--to", "http://127.0.0.1:1/"}));
  EXPECT_FALSE(has_key({"--to", base / "out", "--split", "lines"}));
  EXPECT_FALSE(has_key({"--to", base / "out", "--listen", "127.0.0.1:1"}));
}

}  // namespace
}  // namespace holdfast

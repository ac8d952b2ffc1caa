// Runs each row of the command table in a service, on a stopped spool and at a gateway.

#include <filesystem>
#include <map>

#include "appliance/cli/client/respondent.h"
#include "appliance/service/config/config_file.h"
#include "appliance/service/control/commands.h"
#include "appliance/service/control/control_wire.h"
#include "spool/base/error_code.h"
#include "tests/integration/gateway/custody_scene.h"
#include "tests/support/pattern.h"

namespace holdfast {
namespace {

// Enough for each row that has no example.
Json request_arguments(const Command& row) {
  const char* time = "2026-01-01T00:00:00Z";
  if (row.name == "subjects forget") return Json::Fields{{"subject", "telemetry.other"}};
  if (row.name == "refill start")
    return Json::Fields{{"target", "hub"}, {"since", time}, {"until", time}, {"allow_repeats", true}};
  return Json::Fields{{"target", "office"}, {"step", "withdraw"}, {"file", std::string(32, '0')}};
}

ProgramAnswer run_first_example(const Command& row, const std::string& config, const std::string& id) {
  const std::string examples = replace_matches(row.examples, "1f2e3d4c", id);
  EXPECT_TRUE(examples.starts_with(fmt::format("  holdfast {}", row.name)));
  const TemporaryDirectory directory;
  const std::string script = R"(program=$1; holdfast() { "$program" "$@"; }; export HOLDFAST_CONFIG="$2"; cd "$3";)";
  return run_program({"/bin/sh", "-c", script + examples.substr(0, examples.find('\n')) + " </dev/null", "sh",
                      holdfast_binary(), config, directory.path()});
}

// A stopped device with queued and quarantined records, and the names that the examples use.
class CommandTable : public testing::Test {
 protected:
  void SetUp() override {
    route_only("telemetry.routed");
    truck_.publish(1, 2, "telemetry.routed");
    truck_.publish(3, 3, "telemetry.other");
    box_.start();
    ASSERT_TRUE(eventually([&] { return truck_.count("quarantined") == 3; }, kPatience));
    ASSERT_EQ(box_.terminate(), 0);
    route_only("telemetry.>");
    ASSERT_EQ(box_.command({"uplink", "close", "satellite"}).code, 0);
  }

  void route_only(const std::string& subject) {
    const std::string link = "uplinks = [\"satellite\"]\n";
    const std::string nobody = fmt::format("nats://127.0.0.1:{}", free_port());
    ApplianceSetup setup = truck_.setup(url_, "truck",
                                        link + nats_target("hub", nobody, link) + nats_target("old-hub", nobody, link) +
                                            "[[uplink]]\nname = \"satellite\"\nbudget = \"300MB/month\"\n" +
                                            route({subject}, {"office", "old-hub"}));
    setup.spool += "\nkeep_delivered = \"1d\"";
    box_.configure(setup);
  }

  Result<Json> request(std::string_view name, const Json& arguments) const {
    const LoadedConfig loaded = load_config(box_.config_file());
    return (*Respondent::find(loaded.config, ""))->ask(std::string(name), arguments);
  }

  void expect_to_run(const Command& row, bool succeeds) const {
    if (row.help == nullptr) {
      const auto answer = request(row.name, request_arguments(row));
      ASSERT_EQ(answer.ok(), succeeds) << (answer ? "" : answer.error().text);
      EXPECT_TRUE(answer || answer.error().kind == ErrorKind::unavailable);
      return;
    }
    std::string id;
    if (has(row.examples, "1f2e3d4c")) {
      const auto list = request(row.area == SpoolArea::custody ? "spool list" : "quarantine list", Json());
      id = (*list)["records"].list().at(0)["id"].text();
    }
    const ProgramAnswer answer = run_first_example(row, box_.config_file(), id);
    EXPECT_EQ(answer.code, succeeds ? 0 : 75) << answer.out << answer.err;
    EXPECT_TRUE(succeeds ? has(answer.out, row.done) : has(answer.err, "not running")) << answer.out << answer.err;
    EXPECT_FALSE(answer.out.starts_with('{')) << "its form has no printer";
  }

  auto modification_times() const {
    std::map<std::string, std::int64_t> times;
    for (const auto& entry : std::filesystem::recursive_directory_iterator(box_.state()))
      times[entry.path()] = entry.last_write_time().time_since_epoch().count();
    return times;
  }

  Office office_;
  const std::string url_ = new_gateway_url();
  Truck truck_{office_, url_, "truck"};
  Appliance& box_ = truck_.box;
};

TEST_F(CommandTable, Service_RunsEachRow) {
  box_.start();
  ASSERT_TRUE(eventually([&] { return box_.status()["sources"].list().at(0)["state"].text() == "flowing"; }));
  for (const Command& row : command_table()) {
    SCOPED_TRACE(row.name);
    EXPECT_EQ(&find_command(row.name), &row) << "two rows have this name";
    if (row.needs_gateway) {
      const auto answer = request(row.name, request_arguments(row));
      EXPECT_TRUE(!answer && has_code(answer.error(), kUnknownCommand));
      continue;
    }
    expect_to_run(row, true);
  }
}

TEST_F(CommandTable, StoppedSpool_RunsEachRowThatNeedsNoService_AndReadersWriteNothing) {
  for (const Command& row : command_table()) {
    SCOPED_TRACE(row.name);
    const auto before = modification_times();
    expect_to_run(row, !row.needs_service && row.form != AnswerForm::status);  // which reports "not running"
    const bool may_write = row.effect >= CommandEffect::changes && !row.needs_service;
    EXPECT_TRUE(may_write || modification_times() == before);
  }
}

TEST(CommandTableAtGateway, RunsOnlyTheRowsThatNeedNoSpool) {
  const Office office;
  const TemporaryDirectory files;
  const std::string socket = office.directory / "control.sock";
  GatewayProgram gateway(office, new_gateway_url(),
                         fmt::format("[control]\nsocket = \"{}\"\n", socket) + file_target("hub", files.path()));
  gateway.start();
  ASSERT_TRUE(eventually([&] { return ask_service(socket, "status", Json()).ok(); }, kPatience));
  for (const Command& row : command_table()) {
    SCOPED_TRACE(row.name);
    if (row.help != nullptr) {
      const ProgramAnswer answer = run_first_example(row, gateway.config_file(), "1f2e3d4c");
      const bool is_refused = row.needs_spool && row.form != AnswerForm::cleared;  // which clears the fleet view
      EXPECT_EQ(answer.code != 0, is_refused) << answer.out << answer.err;
      if (!is_refused) continue;
      EXPECT_TRUE(answer.code == 2 && has(answer.err, "[spool]")) << answer.err;
    }
    const auto answer = ask_service(socket, std::string(row.name), request_arguments(row));
    EXPECT_TRUE(row.needs_spool ? !answer && has_code(answer.error(), kUnknownCommand) : answer.ok());
  }
}

// A gateway has no uplinks, and loads no sticks.
void expect_each_row_at_hub(bool is_running) {
  CustodyScene hub;
  const std::string nobody = fmt::format("nats://127.0.0.1:{}", free_port());
  const std::string targets = nats_target("hub", nobody) + nats_target("old-hub", nobody);
  hub.start(targets + route({"routed"}, {"old-hub"}));
  ASSERT_TRUE(hub.takes(hub.truck, 2, "routed") && hub.takes(hub.truck, 3, "other"));
  hub.configure(targets);
  ASSERT_EQ(is_running ? hub.command({"reload"}).code : hub.stop(), 0);
  for (const Command& row : command_table()) {
    if (row.help == nullptr || has(row.examples, "satellite")) continue;
    SCOPED_TRACE(row.name);
    std::string id;
    if (has(row.examples, "1f2e3d4c")) {
      const ProgramAnswer list =
          hub.command({row.area == SpoolArea::custody ? "spool" : "quarantine", "list", "--json"});
      id = parse_json(list.out).value_or(Json())["records"].list().at(0)["id"].text();
    }
    const bool is_status = row.form == AnswerForm::status;
    if (is_running && is_status) {
      ASSERT_TRUE(eventually([&] { return hub.status()["on_hold"].flag(); }));
    }
    const ProgramAnswer answer = run_first_example(row, hub.gateway.config_file(), id);
    const int if_running = is_status ? 1 : 0, if_stopped = is_status || row.needs_service ? 75 : 0;
    EXPECT_EQ(answer.code, is_running ? if_running : if_stopped) << answer.out << answer.err;
  }
}

TEST(CommandTableAtGateway, WithASpool_RunsTheRowsOfADevice) {
  expect_each_row_at_hub(true);
  expect_each_row_at_hub(false);
}

}  // namespace
}  // namespace holdfast

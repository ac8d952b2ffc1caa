// `holdfast preview` in the built program. No server runs, and nothing listens on the targets' ports.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include "appliance/base/json.h"
#include "tests/integration/shell.h"

namespace holdfast {
namespace {

const std::string kCsvSource = "[[source]]\nname = 'gauge'\ntype = 'directory'\ndirectory = 'drop'\nsplit = 'csv'\n";
const std::string kFiles = "[[target]]\nname = 'out'\ntype = 'file'\ndirectory = 'out'\n";

std::string listener(const char* type = "http") {
  return fmt::format("[[source]]\nname = 'in'\ntype = '{}'\nlisten = '{}'\n", type, free_address());
}

std::string database(const std::string& table) {
  return fmt::format(
      "[[target]]\nname = 'db'\ntype = 'postgres'\nhost = '127.0.0.1'\nport = {}\ndatabase = 'd'\n"
      "user = 'u'\n[[target.table]]\ntable = 't'\n{}\n",
      free_port(), table);
}

class PreviewCommand : public testing::Test {
 protected:
  void write(const std::string& name, const std::string& text) const { std::ofstream(shell / name) << text; }
  void configure(const std::string& tables) const {
    write("holdfast.toml", "[appliance]\nsite = 'mill'\nstate_dir = 'state'\n[spool]\nkey_file = 'key'\n" + tables);
  }

  std::string text(const std::string& arguments, const std::string& input, int code = 0) const {
    write("input.csv", input);
    const ProgramAnswer answer = shell.run("HIDDEN=hush-1 holdfast preview " + arguments + " input.csv -c .");
    EXPECT_EQ(answer.code, code) << answer.out << answer.err;
    return answer.out;
  }
  Json report(const std::string& arguments, const std::string& input, int code = 0) const {
    return parse_json(text(arguments + " --json", input, code)).value_or(Json());
  }
  Json message(const std::string& arguments, const std::string& input, int code = 0) const {
    return report(arguments, input, code)["messages"].list().at(0);
  }

  Shell shell;
};

TEST_F(PreviewCommand, CsvFile_ShowsItsSettingsRowsAndNulls_AndCreatesNothing) {
  configure(kCsvSource + "follow = true\n" +
            database("columns = { at = ['field:Date', 'field:Time'], level = 'field:Level', temp = 'field:temp' }\n"
                     "time_formats = { at = '%d.%m.%Y %H:%M' }\ntime_zone = 'Europe/Berlin'"));
  const std::string file = "Mill\nDate;Time;Level;Temp\n09.07.2026;00:15;1,52;17\n";
  EXPECT_EQ(json_text(message("files.gauge", file)["targets"].list().at(0)["rows"]),
            R"([{"at":"2026-07-08 22:15:00Z","level":"1.52","temp":null}])");
  const std::string shown = text("files.gauge", file);
  for (const char* part : {"delimiter = \";\"", "decimal = \",\"", "header_line = 2", "line 3", "found `Temp`"})
    EXPECT_CONTAINS(shown, part);
  EXPECT_EQ(shell.ok("ls -A"), "holdfast.toml\ninput.csv\n");
}

TEST_F(PreviewCommand, RowsOwnTime_IsShown) {
  const std::string file = "Time,Level\n2026-03-02 10:00,1\nsoon,2\n";
  configure(kCsvSource + "csv = { time = 'Time', time_zone = '+01:00' }\n" + kFiles);
  EXPECT_CONTAINS(text("files.gauge", file, 1), "  time     2026-03-02T09:00:00");
  EXPECT_TRUE(report("files.gauge", file, 1)["messages"].list().at(1)["time"].is_null());
  configure(kCsvSource + kFiles);
  EXPECT_TRUE(message("files.gauge", file, 1)["time"].is_null());
}

TEST_F(PreviewCommand, CsvLinesThatAreNotRows_AreShown) {
  configure(kCsvSource + kFiles);
  const std::string shown = text("files.gauge", "a,b,c\ns,m,V\n1,2,3\na,c\n4,5\nEND\n");
  for (const char* part :
       {"data_line = 3", "(2 skipped)", "line 2, units: s,m,V", "line 4, header: a,c", "line 6, remark: END"})
    EXPECT_CONTAINS(shown, part);
}

TEST_F(PreviewCommand, SubjectOfOneDirectorySource_SelectsThatSource) {
  configure(listener() + kCsvSource + kFiles);
  const std::string file = "a,b\n1,2\n3,4\n";
  EXPECT_EQ(report("files.gauge", file)["total"].count(), 2U);
  EXPECT_EQ(report("files.gauge --source in", file)["total"].count(), 1U);
  EXPECT_EQ(text("pump.7", file, 2), "");
  configure(kCsvSource + "[[source]]\nname = 'b'\ntype = 'directory'\ndirectory = 'b'\nsubject = 'files.gauge'\n" +
            kFiles);
  EXPECT_EQ(text("files.gauge", file, 2), "");
}

TEST_F(PreviewCommand, MqttTopicAsSubject_WarningNamesTheSubjectThatIsShown) {
  configure(listener("mqtt") + kFiles);
  EXPECT_EQ(message("van/rear/door", "1")["subject"].text(), "van.rear.door");
  EXPECT_CONTAINS(shell.run("holdfast preview van/rear/door input.csv -c .").err,
                  "instead of van/rear/door, write van.rear.door");
  EXPECT_EQ(shell.run("holdfast preview sensors.v1//2 input.csv -c .").err.find("instead of"), std::string::npos);
}

TEST_F(PreviewCommand, ProblemBeyondTheLimit_IsFound) {
  configure(kCsvSource + database("columns = { b = 'field:b' }\ntypes = { b = 'INTEGER' }"));
  const Json found = report("files.gauge --limit 1", "a,b\n1,2\n3,4,5\n6,7.5\n8,n/a\n9,10\n", 1);
  EXPECT_EQ(found["total"].count(), 5U);
  EXPECT_EQ(found["problems"].count(), 3U);
  EXPECT_EQ(found["messages"].list().size(), 1U);
  EXPECT_EQ(found["first_problem"]["reason"].text(), "bad_row");
  EXPECT_EQ(found["first_problem"]["payload_text"].text(), "3,4,5");
  EXPECT_CONTAINS(text("files.gauge", "1,2\n3,4\n", 1), "header_line");
  const std::string with_units = text("files.gauge", "a,b\nfoo,baz\n1,2\n", 1);
  EXPECT_CONTAINS(with_units, "data_line");
  EXPECT_EQ(with_units.find("0 would be"), std::string::npos) << with_units;
}

TEST_F(PreviewCommand, Routes_AreNumbered_AndMayIgnoreOrHold) {
  configure(listener() + kFiles + database("subjects = ['b.known']\ncolumns = { p = 'payload' }") +
            "[[route]]\nsubjects = ['a']\nignore = true\n[[route]]\nsubjects = ['b.*']\ntargets = ['db']\n"
            "[[route]]\nsubjects = ['c']\ntargets = ['out']\nidentity = { payload_field = 'id' }\n");
  EXPECT_TRUE(message("a", "1")["ignored"].flag());
  const Json routed = message("b.known", "1");
  EXPECT_EQ(routed["route"].count(), 2U);
  EXPECT_EQ(routed["targets"].list().size(), 1U);
  EXPECT_CONTAINS(text("b.other", "1", 1), "no_table_for_subject");
  EXPECT_CONTAINS(text("c --lines", "{\"id\":1}\n{\"id\":1,\"v\":2}\n", 1), "quarantined as conflict");
  EXPECT_EQ(message("d", "1", 1)["reason"].text(), "no_route");
  EXPECT_EQ(text("a", "\x1b[2J").find('\x1b'), std::string::npos);
  EXPECT_EQ(text("a --source other", "1", 2), "");
}

TEST_F(PreviewCommand, Request_HasItsSecretsMasked) {
  const std::string origin = "https://" + free_address();
  write("token", "hush-2");
  configure(listener() + "[[target]]\nname = 'api'\ntype = 'http'\nurl = '" + origin +
            "/${HIDDEN}/{2}?db=mill&api_key=hush-3'\nbearer_file = 'token'\ncompression = 'gzip'\n"
            "headers = { X-Tenant = 'north', X-Own = '${HIDDEN}', X-Api-Key = 'hush-4' }\n");
  const Json shown = message("pump.7", "21.5");
  const Json& request = shown["targets"].list().at(0)["request"];
  EXPECT_EQ(request["url"].text(), origin + "/***/7?db=mill&api_key=***");
  EXPECT_EQ(request["body"].text(), "21.5");
  EXPECT_EQ(request["headers"]["Authorization"].text(), "Bearer ***");
  EXPECT_EQ(request["headers"]["X-Tenant"].text(), "north");
  EXPECT_EQ(request["headers"]["Idempotency-Key"].text(), shown["key"].text());
  EXPECT_EQ(json_text(shown).find("hush"), std::string::npos);
}

TEST_F(PreviewCommand, TokenInThePath_IsMasked) {
  const std::string origin = "https://" + free_address();
  configure(listener() + "[[target]]\nname = 'api'\ntype = 'http'\nurl = '" + origin +
            "/api/v1/A1b2C3d4E5f6G7h8I9j0/telemetry/{2}'\n");
  const Json shown = message("pump.a-subject-as-long-as-a-token", "21.5");
  EXPECT_EQ(shown["targets"].list().at(0)["request"]["url"].text(),
            origin + "/api/v1/***/telemetry/a-subject-as-long-as-a-token");
}

TEST_F(PreviewCommand, Brokers_ShowTheirTopicOrSubject) {
  const std::string targets = fmt::format(
      "[[target]]\nname = 'm'\ntype = 'mqtt'\nurl = 'mqtt://{}'\n"
      "[[target]]\nname = 'n'\ntype = 'nats'\nurl = 'nats://{}'\nsubject = 'up.{{subject}}'\n",
      free_address(), free_address());
  const std::string stream =
      "[[source]]\nname = 'in'\ntype = 'nats'\nstream = 'S'\nurl = 'nats://" + free_address() + "'\n";
  for (const std::string& source : {listener("mqtt"), stream}) {
    configure(source + targets);
    const Json shown = message("pump.7", "21.5");
    EXPECT_EQ(shown["targets"].list().at(0)["destination"].text(), "pump/7");
    EXPECT_EQ(shown["targets"].list().at(1)["destination"].text(), "up.pump.7");
  }
}

TEST_F(PreviewCommand, GatewayFile_NeedsNoSourceOrKey) {
  write("gateway.toml", "[gateway]\nkey_files = ['key']\ndevices = 'devices'\n" +
                            database("rows = '.'\ncolumns = { site = 'site', v = 'item' }"));
  EXPECT_EQ(json_text(message("a", "[1,2]")["targets"].list().at(0)["rows"]),
            R"([{"site":"device","v":"1"},{"site":"device","v":"2"}])");
}

TEST_F(PreviewCommand, KeyAndObject_AreThoseOfARealDelivery) {
  shell.init("box --to ./out");
  shell.start();
  const Json found =
      parse_json(shell.ok("printf 21.5 | holdfast preview pump.7 --id a -c box --json")).value_or(Json());
  const Json& shown = found["messages"].list().at(0);
  EXPECT_EQ(shell.ok("printf 21.5 | holdfast send pump.7 --id a -c box"), "stored as " + shown["key"].text() + '\n');
  shell.expect_delivered({"21.5"});
  EXPECT_EQ(file_text(shell / ("out/" + shown["targets"].list().at(0)["object"].text())), "21.5");
}

}  // namespace
}  // namespace holdfast

// Runs packaging/examples/river-gauge, and compares the table with what the logger measured.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include "tests/integration/sync_device.h"
#include "tests/support/example_deployment.h"
#include "tests/support/net/certificates.h"
#include "tests/support/servers/database_server.h"

namespace holdfast {
namespace {

constexpr const char* kGaugeHeading = "Water level at the mill weir\r\nDate;Time;Level;Temperature\r\n";

struct ExampleGauge {
  ExampleGauge() {
    database.query("CREATE USER gauge PASSWORD 'high water';\n" + example.text("schema.sql"));
    example.write("/etc/holdfast/database.password", "high water\n");
    example.write("/etc/holdfast/database-ca.pem", file_text(authority.ca()));
    example.write("/srv/gauge/level.csv", kGaugeHeading);
  }

  // A row a minute from 2026-10-25 00:00 UTC, which is 02:00 there. The clocks go back an hour later.
  std::string measure(int count) {
    std::string text;
    for (const int end = rows + count; rows < end; ++rows) {
      const bool is_missing = rows % 7 == 3;
      text += fmt::format("25.10.2026;{:02}:{:02};1,{:03};{}\r\n", rows / 60 + (rows < 60 ? 2 : 1), rows % 60, rows,
                          is_missing ? "-9999" : "6,5");
      expected += fmt::format("mill-weir|2026-10-25 {:02}:{:02}|1.{:03}|{}\n", rows / 60, rows % 60, rows,
                              is_missing ? "NULL" : "6.5");
    }
    return text;
  }
  void append(const std::string& text) const { std::ofstream(file, std::ios::app) << text; }
  std::string table() const {
    return database.query(
        "SELECT gauge, to_char(measured_at AT TIME ZONE 'UTC', 'YYYY-MM-DD HH24:MI'), level_m, water_c FROM levels "
        "ORDER BY measured_at");
  }
  // Without a sync, which would save the position.
  bool delivers() const {
    return eventually([this] { return table() == expected; }, kPatience, std::chrono::milliseconds(100));
  }

  CertificateAuthority authority;
  const CertificateAuthority::Pair tls = authority.issue("database", "IP:127.0.0.1");
  DatabaseServer database{{.tls_cert = tls.certificate, .tls_key = tls.key}};
  ExampleDeployment example{"river-gauge",
                            {{"db.example", "127.0.0.1"},
                             {"port = 5432", fmt::format("port = {}", database.port())},
                             {"database = \"rivers\"", fmt::format("database = '{}'", DatabaseServer::kDatabase)}}};
  const std::string file = example.path("/srv/gauge/level.csv");
  int rows = 0;
  std::string expected;
};

TEST(RiverGauge, RotationSecondUploadAndFiveKills_LeaveEachRowOnceAtItsTrueTime) {
  if (const std::string why = DatabaseServer::why_none(DatabaseKind::postgres); !why.empty()) GTEST_SKIP() << why;
  ExampleGauge gauge;
  Appliance& box = gauge.example.box();
  gauge.append(gauge.measure(50));
  ASSERT_TRUE(exits_saying(box.command({"check"}), 0, "valid"));
  EXPECT_TRUE(exits_saying(box.command({"preview", "files.gauge", gauge.file}), 0, "level_m"));

  box.start();
  ASSERT_TRUE(gauge.delivers()) << gauge.table();
  gauge.append(gauge.measure(30) + "25.10.2026;02:20;1,0");
  ASSERT_TRUE(gauge.delivers()) << gauge.table();
  box.kill9();

  gauge.append(gauge.measure(600).substr(std::string_view("25.10.2026;02:20;1,0").size()));
  box.start();
  box.kill9();

  gauge.append(gauge.measure(10));
  std::filesystem::rename(gauge.file, gauge.file + ".1");
  gauge.append(kGaugeHeading + gauge.measure(40));
  box.start();
  ASSERT_TRUE(gauge.delivers()) << gauge.table();
  gauge.append(gauge.measure(10));
  ASSERT_TRUE(gauge.delivers()) << gauge.table();
  box.kill9();

  // The first attempt of the upload is cut in the middle of a row.
  const std::string whole = file_text(gauge.file);
  std::ofstream(gauge.file) << whole.substr(0, whole.find(',', whole.size() / 2));
  box.start();
  EXPECT_TRUE(exits_saying(box.command({"sync"}), 0, ""));
  box.kill9();

  box.start();
  std::ofstream(gauge.file) << whole + gauge.measure(20);
  ASSERT_TRUE(gauge.delivers()) << gauge.table();
  box.kill9();

  gauge.append(gauge.measure(5));
  box.start();
  EXPECT_TRUE(exits_saying(box.command({"sync"}), 0, ""));
  EXPECT_EQ(gauge.table(), gauge.expected);
  const Json status = box.status();
  EXPECT_EQ(status["accounting"]["quarantined"].count(), 0U);
  EXPECT_EQ(json_text(status["attention"]).find("source_"), std::string::npos) << json_text(status["attention"]);
  EXPECT_EQ(gauge.example.files("/srv/gauge").size(), 2U);

  gauge.database.query("DELETE FROM levels WHERE level_m > 1.3");
  EXPECT_TRUE(exits_saying(box.command({"refill", "start", "--target", "database", "--delivered-since", "7d"}), 0, ""));
  EXPECT_TRUE(exits_saying(box.command({"sync"}), 0, ""));
  EXPECT_EQ(gauge.table(), gauge.expected);
  EXPECT_TRUE(exits_saying(box.command({"refill", "list"}), 0, "done"));
}

}  // namespace
}  // namespace holdfast

// A real hub in either mode, and one real device whose balance it keeps.
#pragma once

#include <filesystem>

#include "forwarder/encoding/utc_time.h"
#include "tests/integration/gateway/custody_scene.h"
#include "tests/integration/sync_device.h"
#include "tests/support/net/http_connection.h"

namespace holdfast {

enum class HubMode : std::uint8_t { stateless, with_spool };

inline void copy_tree(const std::string& from, const std::string& to) {
  std::filesystem::remove_all(to);
  ASSERT_EQ(run_program({"cp", "-a", from, to}).code, 0);
}

// A hub, and the device "truck-9" with an HTTP source. Neither is started.
struct BalanceSite : CustodyScene {
  explicit BalanceSite(HubMode mode = HubMode::with_spool, bool trusts_clock = true) {
    const std::string tables =
        fmt::format("[appliance]\ntrust_clock = {}\nstate_dir = '{}'\n", trusts_clock, hub_state) + warehouse.table();
    mode == HubMode::with_spool ? configure(tables) : configure_stateless(tables);
    write_key_pair(box.directory() + "/device.key", identity.key);
    office.enroll(identity.line());
    configure_device(fmt::format("url = '{}'", url));
  }

  // `tables` follow the gateway target's keys.
  void configure_device(const std::string& tables, const std::string& appliance = "", const std::string& spool = "") {
    ApplianceSetup setup{
        fmt::format("[[source]]\nname = 'in'\ntype = 'http'\nlisten = '127.0.0.1:{}'\n{}\n[[target]]\n"
                    "name = 'office'\ntype = 'gateway'\ngateway_key = '{}'\nkey_file = '{}/device.key'\n{}\n",
                    port, source_keys, office.directory / "office.key.pub", box.directory(), tables),
        "journal_bytes = '4MiB'\n" + spool};
    setup.site = identity.site;
    setup.appliance = "clock_wait = '0s'\n" + appliance;
    box.configure(setup);
  }
  void post(int records, const std::string& prefix = "") {
    ASSERT_TRUE(eventually([&] { return HttpConnection(port).exchange("GET / HTTP/1.0\r\n\r\n").status != 0; }));
    HttpConnection connection(port);
    for (; records > 0; --records)
      ASSERT_EQ(connection.exchange(post_request("/reading", prefix + std::to_string(++posted))).status, 201);
  }
  void deliver(int records) {
    post(records);
    ASSERT_TRUE(exits_saying(box.command({"sync"}), 0, ""));
  }

  Json row() const {
    const Json fleet = parse_json(command({"fleet", "--json"}).out).value_or(Json());
    return fleet["devices"].list().empty() ? Json() : fleet["devices"].list().front();
  }
  testing::AssertionResult shows(const char* field, std::uint64_t records) const {
    const auto has_them = [&] {
      const Json now = row();
      return !now[field].is_null() && now[field].count() == records;
    };
    if (eventually(has_them, kPatience, std::chrono::milliseconds(100))) return testing::AssertionSuccess();
    return testing::AssertionFailure() << pretty_json_text(row());
  }
  ProgramAnswer complete(const std::string& time) const { return command({"fleet", "--complete", time}); }
  // With a report that is made after this call has begun.
  testing::AssertionResult becomes_complete() const {
    const std::string time = now();
    if (const auto synced = exits_saying(box.command({"sync"}), 0, ""); !synced) return synced;
    return becomes_complete(time);
  }
  testing::AssertionResult becomes_complete(const std::string& time) const {
    (void)eventually([&] { return complete(time).code == 0; }, kPatience, std::chrono::milliseconds(100));
    return exits_saying(complete(time), 0, "1 of 1 device complete");
  }
  static std::string now() {
    return format_time(Nanoseconds(std::chrono::floor<std::chrono::seconds>(system_clock().wall().since_1970)).count());
  }
  // Returns when the clock shows a later second.
  static std::string next_second() {
    const std::string before = now();
    EXPECT_TRUE(eventually([&] { return now() != before; }));
    return now();
  }

  const std::string hub_state = office.directory / "state", backup = office.directory / "backup";
  const TestDevice identity{"truck-9"};
  const int port = free_port();
  int posted = 0;
  std::string source_keys;  // for the next configure_device()
  Appliance box{holdfast_binary(), {}};
};

}  // namespace holdfast

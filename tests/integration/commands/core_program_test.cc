// holdfast-core: the core linked without any feature (cmake/features.cmake).
#include "tests/integration/sync_device.h"
#include "tests/support/net/free_port.h"
#include "tests/support/net/http_connection.h"

namespace holdfast {
namespace {

std::string core_program() {
  return build_dir() + "/tests/holdfast-core";
}

std::string listening_source(int port) {
  return fmt::format("[[source]]\nname = \"in\"\ntype = \"http\"\nlisten = \"127.0.0.1:{}\"\n", port);
}

TEST(CoreProgram, DeliversAMessageAcrossAKill) {
  SyncEndpoint endpoint;
  endpoint.refuses_all_with = 503;
  const int port = free_port();
  Appliance box(core_program(), {listening_source(port) + endpoint.table()});
  box.start();
  ASSERT_EQ(HttpConnection(port).exchange(post_request("/telemetry/a", "reading 1", "")).status, 201);
  box.kill9();
  EXPECT_TRUE(exits_saying(box.command({"spool", "list"}), 0, "telemetry.a"));
  endpoint.refuses_all_with = 0;
  box.start();
  EXPECT_TRUE(eventually([&] { return endpoint.count("reading 1") == 1; }));
  EXPECT_TRUE(exits_saying(box.command({"sync"}), 0, ""));
  EXPECT_TRUE(exits_saying(box.command({"audit"}), 0, ""));
  EXPECT_EQ(box.terminate(), 0);
}

TEST(CoreProgram, NamesTheFeatureThatAConfigurationNeeds) {
  const SyncEndpoint endpoint;
  const std::string source = listening_source(free_port());
  Appliance box(core_program(), {source + endpoint.table()});
  ASSERT_TRUE(exits_saying(box.command({"check"}), 0, "valid"));
  box.configure({source + "[[target]]\nname = \"db\"\ntype = \"postgres\"\nurl = \"postgresql://localhost/ops\"\n"});
  EXPECT_TRUE(exits_saying(box.command({"check"}), 2, "needs the feature \"sql\""));
  box.configure({nats_source("nats://localhost", "IN") + endpoint.table()});
  EXPECT_TRUE(exits_saying(box.command({"run"}), 2, "nats"));
  EXPECT_TRUE(exits_saying(box.command({"check"}), 2, "needs the feature \"nats\""));
  box.configure({"[gateway]\n" + endpoint.table()});
  for (const char* command : {"check", "status"})
    EXPECT_TRUE(exits_saying(box.command({command}), 2, "needs the feature \"gateway\""));
}

TEST(CoreProgram, LoadsNoLibraryOfAFeature) {
  const std::string full = run_program({"/usr/bin/ldd", holdfast_binary()}).out;
  const std::string core = run_program({"/usr/bin/ldd", core_program()}).out;
  EXPECT_NE(core.find("libcurl"), std::string::npos) << core;
  for (const char* library : {"libnats", "libpq", "libmariadb"}) {
    EXPECT_NE(full.find(library), std::string::npos) << full;
    EXPECT_EQ(core.find(library), std::string::npos) << core;
  }
}

}  // namespace
}  // namespace holdfast

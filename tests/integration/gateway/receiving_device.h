// A real device that takes messages from the gateway of a CustodyScene.
#pragma once

#include "tests/integration/gateway/custody_scene.h"
#include "tests/support/net/http_connection.h"
#include "tests/support/net/tcp_relay.h"

namespace holdfast {

// Its application is an HTTP endpoint, and its link passes through a relay.
struct ReceivingDevice {
  ReceivingDevice(const CustodyScene& its_hub, const TestDevice& enrolled)
      : hub(its_hub), identity(enrolled), link(port_of(hub.url)) {
    write_key_pair(box.directory() + "/device.key", identity.key);
    configure();
  }

  // Without `source`, it takes no messages.
  void configure(const std::string& budget = "", const std::optional<std::string>& source = "") {
    std::string tables = fmt::format(
        "[[source]]\nname = 'in'\ntype = 'http'\nlisten = '127.0.0.1:{}'\n[[target]]\nname = 'office'\ntype = "
        "'gateway'\n"
        "gateway_key = '{}'\nkey_file = 'device.key'\nurl = '{}:{}'\n",
        port, hub.office.directory / "office.key.pub", hub.url.substr(0, hub.url.rfind(':')), link.port());
    if (!budget.empty())
      tables += fmt::format("uplinks = ['modem']\n[[uplink]]\nname = 'modem'\nbudget = '{}'\n", budget);
    if (source)
      tables += application.table("keep_order = true\nkeep_headers = ['Content-Type']") +
                "[[source]]\nname = 'hub'\ntype = 'gateway'\ntarget = 'office'\n" + *source +
                "\n[[route]]\nsources = ['hub']\nsubjects = ['cmd.>']\ntargets = ['plc']\n";
    ApplianceSetup setup{tables + route({">"}, {"office"}), "journal_bytes = '4MiB'"};
    setup.site = identity.site;
    setup.appliance = "trust_clock = true";
    box.configure(setup);
  }
  void post(const std::string& path) const {
    EXPECT_TRUE(eventually([&] { return HttpConnection(port).exchange(post_request(path, "21.5")).status == 201; }));
  }
  ProgramAnswer sync(const char* timeout = "2m") const { return box.command({"sync", "--timeout", timeout}); }
  std::string received() const {
    std::string payloads;
    for (const StubRequest& request : application.stored()) payloads += (payloads.empty() ? "" : " ") + request.body;
    return payloads;
  }
  bool raises(const std::string& code) {
    return eventually([&] { return has(json_text(box.status()["attention"]), '"' + code + '"'); });
  }

  const CustodyScene& hub;
  const TestDevice& identity;
  const int port = free_port();
  TcpRelay link;
  HubEndpoint application{"plc"};
  Appliance box{holdfast_binary(), {}};
};

}  // namespace holdfast

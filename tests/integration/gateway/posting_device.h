// A real device with an HTTP source in front of a CustodyScene. It uses only what release 0.2.0 has, because
// HOLDFAST_DEVICE_PROGRAM can name a released program for it (docs/development/testing.md).
#pragma once

#include <cstdlib>
#include <future>
#include <set>

#include "tests/integration/gateway/custody_scene.h"
#include "tests/support/net/http_connection.h"

namespace holdfast {

class PostingDevice {
 public:
  // It becomes the only enrolled device. Without a link, it uses sticks.
  PostingDevice(const CustodyScene& hub, bool has_link) {
    write_key_pair(box.directory() + "/device.key", identity.key);
    hub.office.enroll(identity.line());
    ApplianceSetup setup{
        fmt::format("[[source]]\nname = 'in'\ntype = 'http'\nlisten = '127.0.0.1:{}'\n[[target]]\nname = 'office'\n"
                    "type = 'gateway'\ngateway_key = '{}'\nkey_file = '{}/device.key'\ncompress = false\n{}\n",
                    port_, hub.office.directory / "office.key.pub", box.directory(),
                    has_link ? fmt::format("url = '{}'", hub.url) : ""),
        "journal_bytes = '4MiB'"};
    setup.site = identity.site;
    box.configure(setup);
    box.start();
    EXPECT_TRUE(eventually([&] { return HttpConnection(port_).exchange("GET / HTTP/1.0\r\n\r\n").status != 0; }));
    EXPECT_EQ(run_program({box.program(), "carry", "prepare", stick.path()}).code, 0);
  }

  void post(int records, const std::string& path = "/reading", std::size_t padding = 0) {
    HttpConnection connection(port_);
    for (; records > 0; --records) {
      const std::string payload = std::to_string(posted_.size()) + std::string(padding, 'x');
      EXPECT_EQ(connection.exchange(post_request(path, payload)).status, 201);
      posted_.insert(payload);
    }
  }
  // Returns when a receipt has arrived, while the posting continues.
  std::future<void> begin_traffic(int records) {
    const std::uint64_t earlier = posted_.size();
    auto posting = std::async(std::launch::async, [this, records] { post(records); });
    EXPECT_TRUE(has_receipts_for(earlier + 1));
    return posting;
  }
  void load(std::vector<std::string> options = {}) const {
    options.insert(options.begin(), {"carry", "load", stick.path()});
    const ProgramAnswer answer = box.command(options);
    EXPECT_TRUE(has(answer.out, "safe to remove")) << answer.out << answer.err;
  }

  std::uint64_t confirmed() { return box.status()["accounting"]["delivered"].count(); }
  bool drains() { return has_receipts_for(posted_.size()); }
  // Each payload must arrive under one key, and with this site.
  void expect_all_at(const HubEndpoint& target) const {
    EXPECT_TRUE(target.gets(posted_.size())) << target.distinct() << " of " << posted_.size();
    std::set<std::string> payloads;
    for (const StubRequest& request : target.stored()) {
      payloads.insert(request.body);
      EXPECT_EQ(request.header("holdfast-site"), identity.site);
    }
    EXPECT_TRUE(payloads == posted_);
  }

  const TestDevice identity{"truck-9"};
  const TemporaryDirectory stick;
  Appliance box{program(), {}};

 private:
  static std::string program() {
    const char* released = std::getenv("HOLDFAST_DEVICE_PROGRAM");
    return released != nullptr ? std::string(released) : holdfast_binary();
  }
  // Skips the backoff.
  bool has_receipts_for(std::uint64_t records) {
    Nanoseconds kick_at{0};
    return eventually([&] {
      if (const Nanoseconds now = system_clock().monotonic(); now >= kick_at) {
        box.ask("target kick", Json::Fields{{"target", "office"}});
        kick_at = now + std::chrono::milliseconds(100);
      }
      return confirmed() >= records;
    });
  }

  const int port_ = free_port();
  std::set<std::string> posted_;
};

}  // namespace holdfast

// The box is killed when its upstream has stored records and before that is written down here, with every kind of
// target: it sends them again, under the same keys, and the upstream has each once.
#include <gtest/gtest.h>

#include <fmt/format.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <set>

#include "tests/forwarder/targets/s3/worlds_s3.h"
#include "tests/integration/scene.h"
#include "tests/support/net/tcp_relay.h"
#include "tests/support/paths.h"
#include "tests/support/servers/database_server.h"
#include "tests/support/servers/http_inbox.h"

namespace holdfast {
namespace {

namespace fs = std::filesystem;

constexpr std::uint64_t kCount = 20;  // so few are settled only when all of a window have landed
constexpr const char* kLast = "the last of them";

using Payloads = std::multiset<std::string>;

Payloads payloads_of(const std::multimap<std::string, std::string>& copies) {
  Payloads payloads;
  for (const auto& [key, payload] : copies) payloads.insert(payload);
  return payloads;
}

class Upstream {
 public:
  virtual ~Upstream() = default;
  virtual int port() = 0;  // 0: there is no connection to it
  virtual std::string tables(int port) = 0;
  virtual void prepare(Appliance&) {}
  virtual std::string last_word() { return kLast; }  // that the box says before the upstream has them all
  virtual Payloads held() = 0;
};

class Hub : public Upstream {
 public:
  Hub() { JetStreamClient(server_.url()).make_stream(kHubStream, {"telemetry.>"}); }
  int port() override { return server_.port(); }
  std::string tables(int port) override { return nats_target("up", fmt::format("nats://127.0.0.1:{}", port)); }
  Payloads held() override {
    Payloads payloads;
    for (const SeenMessage& message : JetStreamClient(server_.url()).read_all(kHubStream))
      payloads.insert(message.payload);
    return payloads;
  }

 private:
  NatsServer server_;
};

class Endpoint : public Upstream {
 public:
  int port() override { return inbox_.stub().port(); }
  std::string tables(int port) override {
    return fmt::format("[[target]]\nname = \"up\"\ntype = \"http\"\nurl = \"http://127.0.0.1:{}/in\"\n", port);
  }
  Payloads held() override { return payloads_of(inbox_.held()); }

 private:
  HttpInbox inbox_{HttpInbox::Takes::raw};
};

template <typename World>
class Bucket : public Upstream {
 public:
  template <typename... Arguments>
  explicit Bucket(Arguments... arguments) : world_(arguments...) {}
  int port() override {
    const std::string url = world_.options().place.endpoint;
    return std::stoi(url.substr(url.rfind(':') + 1));
  }
  std::string tables(int port) override {
    const S3TargetOptions options = world_.options();
    const bool required = options.conditional == S3Conditional::required;
    return fmt::format(
        "[[target]]\nname = \"up\"\ntype = \"s3\"\nendpoint = \"http://127.0.0.1:{}\"\nbucket = \"{}\"\n"
        "credentials_file = \"{}\"\nconditional = \"{}\"\n",
        port, options.place.bucket, options.credentials_file, required ? "required" : "if_supported");
  }
  Payloads held() override { return payloads_of(world_.upstream()); }

 private:
  World world_;
};

class Database : public Upstream {
 public:
  explicit Database(DatabaseKind dialect) : server_(shared_server(dialect)) {}
  int port() override { return server_.port(); }
  std::string tables(int port) override {
    const bool postgres = server_.dialect() == DatabaseKind::postgres;
    return fmt::format(
        "[[target]]\nname = \"up\"\ntype = \"{}\"\nhost = \"127.0.0.1\"\nport = {}\ndatabase = \"{}\"\n"
        "user = \"{}\"\npassword_file = \"{}\"\n[[target.table]]\ntable = \"unsettled\"\n"
        "columns = {{ body = \"payload:text\" }}\n",
        postgres ? "postgres" : "mysql", port, DatabaseServer::kDatabase, DatabaseServer::kUser,
        server_.password_file());
  }
  void prepare(Appliance& box) override { server_.query(box.command({"target", "schema", "up"}).out); }
  // MariaDB nearby is asked step by step.
  std::string last_word() override { return server_.dialect() == DatabaseKind::mysql ? "COMMIT" : kLast; }
  Payloads held() override {
    std::istringstream lines(server_.query("SELECT body FROM unsettled"));
    Payloads payloads;
    for (std::string line; std::getline(lines, line);) payloads.insert(line);
    return payloads;
  }

 private:
  DatabaseServer& server_;
};

class Directory : public Upstream {
 public:
  int port() override { return 0; }
  std::string tables(int) override { return file_target("up", directory_.path(), "format = \"raw\""); }
  Payloads held() override {
    Payloads payloads;
    for (const auto& file : fs::directory_iterator(directory_.path())) {
      if (!file.path().filename().string().starts_with('.')) payloads.insert(file_text(file.path()));
    }
    return payloads;
  }

 private:
  const TemporaryDirectory directory_;
};

struct Kind {
  std::string name;
  std::function<std::unique_ptr<Upstream>()> make;
  std::function<std::string()> why_not = [] { return ""; };
};

std::ostream& operator<<(std::ostream& out, const Kind& kind) {
  return out << kind.name;
}

class Unsettled : public testing::TestWithParam<Kind> {
 protected:
  void SetUp() override {
    if (const std::string why = GetParam().why_not(); !why.empty()) GTEST_SKIP() << why;
    upstream = GetParam().make();
    JetStreamClient(edge.url()).make_stream(kEdgeStream, {"telemetry.>"});
  }
  void publish(const std::string& payload) {
    JetStreamClient(edge.url()).publish(kSubject, payload);
    sent.insert(payload);
  }

  NatsServer edge;
  std::unique_ptr<Upstream> upstream;
  Payloads sent;
};

TEST_P(Unsettled, KilledBetweenTheUpstreamsStoreAndItsOwnNote_SendsAgain_AndEachIsThereOnce) {
  std::unique_ptr<TcpRelay> relay;
  if (upstream->port() != 0) relay = std::make_unique<TcpRelay>(upstream->port());
  Appliance box(holdfast_binary(),
                {nats_source(edge.url(), kEdgeStream) + upstream->tables(relay ? relay->port() : 0), ""});
  upstream->prepare(box);
  publish("the first of them");
  box.start();
  ASSERT_TRUE(delivered(box, 1)) << pretty_json_text(box.status());
  ASSERT_EQ(box.command({"target", "hold", "up"}).code, 0);
  for (std::uint64_t n = 2; n < kCount; ++n) publish("number " + std::to_string(n));
  publish(kLast);
  ASSERT_TRUE(taken(box, kCount));
  if (relay) {
    // If MariaDB responds slowly, COMMIT is prepared before the records are sent.
    relay->hold_answer_to(upstream->last_word(), kLast);
    ASSERT_EQ(box.command({"target", "resume", "up"}).code, 0);
    ASSERT_TRUE(eventually([&] { return relay->holding(); }, kPatience)) << pretty_json_text(box.status());
  } else {
    // A name in the directory counts for delivered only when the directory was synced.
    box.kill9();
    box.launch({"LD_PRELOAD=" + slow_sync_library(), "SLOW_SYNC_MS=1000"});
  }
  ASSERT_TRUE(eventually([&] { return upstream->held().size() > 1; }, kPatience));
  box.kill9();
  if (relay) relay->cut();
  box.start();
  ASSERT_TRUE(delivered(box, kCount)) << pretty_json_text(box.status());
  EXPECT_EQ(upstream->held(), sent);
  const Json target = box.target("up");
  EXPECT_GE(target["duplicates"].count(), 1u);
  EXPECT_EQ(target["duplicates_unexpected"].count(), 0u);
  const Json audit = box.audit();
  EXPECT_TRUE(audit["balanced"].flag()) << pretty_json_text(audit);
  EXPECT_EQ(audit["quarantined"].count(), 0u);
}

using Condition = S3Stub::Condition;

INSTANTIATE_TEST_SUITE_P(
    Kinds, Unsettled,
    testing::Values(Kind{"Nats", [] { return std::make_unique<Hub>(); }},
                    Kind{"Http", [] { return std::make_unique<Endpoint>(); }},
                    Kind{"S3", [] { return std::make_unique<Bucket<S3StubWorld>>(Condition::kept); }},
                    Kind{"S3WithoutTheCondition",
                         [] { return std::make_unique<Bucket<S3StubWorld>>(Condition::ignored); }},
                    Kind{"Swift", [] { return std::make_unique<Bucket<SwiftWorld>>(); }, why_no_swift},
                    Kind{"Postgres", [] { return std::make_unique<Database>(DatabaseKind::postgres); },
                         [] { return DatabaseServer::why_none(DatabaseKind::postgres); }},
                    Kind{"Mariadb", [] { return std::make_unique<Database>(DatabaseKind::mysql); },
                         [] { return DatabaseServer::why_none(DatabaseKind::mysql); }},
                    Kind{"File", [] { return std::make_unique<Directory>(); }}),
    [](const auto& chosen) { return chosen.param.name; });

}  // namespace
}  // namespace holdfast

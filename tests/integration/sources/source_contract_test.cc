// The rules of appliance/intake/sources/RULES.md, for every type of source, with real servers.
#include <sys/mount.h>
#include <unistd.h>

#include <future>
#include <memory>
#include <thread>

#include "appliance/intake/sources/registry.h"
#include "appliance/intake/state/source_state.h"
#include "appliance/service/config/config_file.h"
#include "tests/integration/sync_device.h"
#include "tests/support/mosquitto.h"
#include "tests/support/net/free_port.h"
#include "tests/support/net/http_connection.h"
#include "tests/support/net/mqtt_socket.h"
#include "tests/support/net/nats_socket.h"
#include "tests/support/servers/jetstream_client.h"
#include "tests/support/servers/nats_server.h"

namespace holdfast {
namespace {

// A directory that can hang like a network share.
class Share {
 public:
  Share() {
    std::filesystem::create_directory(parent_ / "disk");
    std::filesystem::create_directory(path);
    std::ofstream(parent_ / "disk/secret") << "secret\n";
    if (::geteuid() != 0 || run_program({"sh", "-c", "command -v bindfs"}).code != 0) return;
    server.start({"bindfs", "-f", parent_ / "disk", path}, {parent_ / "log", parent_ / "log"});
    EXPECT_TRUE(eventually([&] { return !server.running() || is_mounted(); }));
  }
  ~Share() {
    server.kill();
    ::umount2(path.c_str(), MNT_DETACH);
  }
  bool is_mounted() const { return std::filesystem::exists(path + "/secret"); }

 private:
  TemporaryDirectory parent_;

 public:
  const std::string path = parent_ / "share";
  Program server;
};

constexpr const char* kNeedsShare = "needs root, FUSE and bindfs";

bool has_alert(Appliance& box, std::string_view code) {
  const Json status = box.status();
  return std::ranges::any_of(status["attention"].list(), [&](const Json& one) { return one["code"].text() == code; });
}

// The other side of a source.
class Producer {
 public:
  virtual ~Producer() = default;
  virtual std::string keys() const = 0;
  // The messages wait at the source, or are acknowledged, when it returns.
  virtual void send(const std::vector<std::string>& payloads) = 0;
  virtual void disappear() {}
  virtual void freeze(bool /*frozen*/) {}
  // Makes the source need that directory, which has the file "secret". Returns further keys.
  virtual std::string depend_on(const std::string& directory) {
    return fmt::format("token_file = \"{}/secret\"\n", directory);
  }
};

class FileProducer : public Producer {
 public:
  FileProducer() { std::filesystem::create_directory(drop_); }
  std::string keys() const override { return fmt::format("directory = \"{}\"\n", drop_); }
  void send(const std::vector<std::string>& payloads) override {
    for (const std::string& payload : payloads) {
      std::ofstream(drop_ + "/.new") << payload;
      std::filesystem::rename(drop_ + "/.new", std::filesystem::path(drop_) / payload);
    }
  }
  void disappear() override { std::filesystem::rename(drop_, parent_ / "gone"); }
  std::string depend_on(const std::string& directory) override {
    drop_ = directory + "/drop";
    std::filesystem::create_directory(drop_);
    return "";
  }

 protected:
  TemporaryDirectory parent_;
  std::string drop_ = parent_ / "drop";
};

class LogProducer : public FileProducer {
 public:
  void send(const std::vector<std::string>& payloads) override {
    std::ofstream log(drop_ + "/log", std::ios::app);
    for (const std::string& payload : payloads) log << payload << '\n';
  }
};

class StreamProducer : public Producer {
 public:
  StreamProducer() { client_.make_stream("EDGE", {"a.>"}); }
  std::string keys() const override { return fmt::format("url = \"{}\"\nstream = \"EDGE\"\n", server_.url()); }
  void send(const std::vector<std::string>& payloads) override {
    for (const std::string& payload : payloads) client_.publish("a.b", payload);
  }
  void disappear() override { server_.stop(); }
  void freeze(bool frozen) override { frozen ? server_.freeze() : server_.thaw(); }

 private:
  NatsServer server_;
  JetStreamClient client_{server_.url()};
};

void publish_payloads(int port, const std::vector<std::string>& payloads) {
  std::string lines;
  for (const std::string& payload : payloads) lines.append(payload).push_back('\n');
  if (payloads.size() == 1) lines.pop_back();
  EXPECT_EQ(mosquitto_pub(
                port, {"-u", "any", "-P", "secret", "-q", "1", "-t", "a/b", payloads.size() == 1 ? "-s" : "-l"}, lines),
            0);
}

class BrokerProducer : public Producer {
 public:
  std::string keys() const override { return fmt::format("url = \"{}\"\ntopics = [\"a/#\"]\n", broker_.url()); }
  void send(const std::vector<std::string>& payloads) override { publish_payloads(broker_.port(), payloads); }
  void disappear() override { broker_.stop(); }
  void freeze(bool frozen) override { frozen ? broker_.freeze() : broker_.thaw(); }
  std::string depend_on(const std::string& directory) override {
    return fmt::format("user = \"any\"\npassword_file = \"{}/secret\"\n", directory);
  }

 private:
  Mosquitto broker_;
};

class MqttProducer : public Producer {
 public:
  std::string keys() const override { return fmt::format("listen = \"127.0.0.1:{}\"\n", port_); }
  void send(const std::vector<std::string>& payloads) override { publish_payloads(port_, payloads); }
  int port() const { return port_; }

 protected:
  const int port_ = free_port();
};

class HttpProducer : public MqttProducer {
 public:
  void send(const std::vector<std::string>& payloads) override {
    HttpConnection client(port_);
    for (const std::string& payload : payloads)
      EXPECT_EQ(client.exchange(post_request("/a/b", payload, "Authorization: Bearer secret\r\n")).status, 201);
  }
};

class NatsProducer : public MqttProducer {
 public:
  void send(const std::vector<std::string>& payloads) override {
    NatsSocket client(port_);
    EXPECT_EQ(client.log_in(R"("auth_token":"secret")"), "PONG");
    for (const std::string& payload : payloads) EXPECT_TRUE(client.request("a.b", payload).starts_with(R"({"stream")"));
  }
};

template <typename Type>
std::unique_ptr<Producer> make_producer() {
  return std::make_unique<Type>();
}

struct SourceVariant {
  const char* name;
  std::string_view type;
  std::unique_ptr<Producer> (*make)();
  const char* keys = "";
};

std::ostream& operator<<(std::ostream& out, const SourceVariant& variant) {
  return out << variant.name;
}

constexpr SourceVariant kFetchingSources[] = {
    {"quiet_files", "directory", make_producer<FileProducer>, "quiet = \"1s\""},
    {"renamed_files", "directory", make_producer<FileProducer>, "ready = \"renamed\""},
    {"nats", "nats", make_producer<StreamProducer>},
    {"mqtt_5", "mqtt", make_producer<BrokerProducer>, "protocol = \"5\""},
    {"mqtt_3", "mqtt", make_producer<BrokerProducer>, "protocol = \"3.1.1\""},
    {"followed_files", "directory", make_producer<LogProducer>, "follow = true\nsplit = \"lines\""},
};
constexpr SourceVariant kListeningSources[] = {
    {"http", "http", make_producer<HttpProducer>},
    {"mqtt", "mqtt", make_producer<MqttProducer>},
    {"nats_listener", "nats", make_producer<NatsProducer>, "stream = \"EDGE\""},
};

TEST(SourceTypes, EachIsInTheContractSuite) {
  for (const SourceType& type : source_types()) {
    // It needs a hub and routes of its own, and S1 differs. RealDownlink.SourceRules_* checks it.
    if (type.name == "gateway") continue;
    const auto count_in = [&](const auto& variants) {
      return std::ranges::count(variants, type.name, &SourceVariant::type);
    };
    EXPECT_GT(count_in(kFetchingSources) + count_in(kListeningSources), 0) << type.name;
  }
}

struct SourceDevice : SyncDevice {
  explicit SourceDevice(const SourceVariant& of) : variant(of) { configure(keys()); }

  std::string keys() const {
    return fmt::format("type = \"{}\"\n{}{}\n", variant.type, producer->keys(), variant.keys);
  }
  std::string table(const char* name) const { return fmt::format("[[source]]\nname = \"{}\"\n{}", name, keys()); }
  void configure_tables(const std::string& tables) {
    box.configure({tables + endpoint.table(), "journal_bytes = \"8MiB\""});
  }
  Json source() { return box.status()["sources"].list().at(0); }
  bool flows() {
    return eventually([&] { return source()["state"].text() == "flowing"; });
  }
  bool delivers(int count) {
    return eventually([&] { return endpoint.count() >= count; });
  }
  testing::AssertionResult reloads() const { return exits_saying(box.command({"reload"}), 0, "reloaded"); }
  void send(const char* prefix, std::size_t count) {
    std::vector<std::string> payloads(count);
    for (std::string& payload : payloads) payload = prefix + std::to_string(++sent);
    producer->send(payloads);
  }

  const SourceVariant variant;
  const std::unique_ptr<Producer> producer = variant.make();
  int sent = 0;
};

class SourceContract : public testing::TestWithParam<SourceVariant>, protected SourceDevice {
 protected:
  SourceContract() : SourceDevice(GetParam()) {}
};

// For a case that mostly waits.
void for_all_variants_at_once(void (*test)(const SourceVariant&)) {
  std::vector<std::jthread> threads;
  const auto start = [&](const SourceVariant& variant) {
    threads.emplace_back([test, variant] {
      SCOPED_TRACE(variant.name);
      test(variant);
    });
  };
  std::ranges::for_each(kFetchingSources, start);
  std::ranges::for_each(kListeningSources, start);
}

class FetchingSourceContract : public SourceContract {
 protected:
  // A broker keeps messages only for a session that exists.
  void SetUp() override { ASSERT_TRUE(exits_saying(sync(), 0, "nothing to deliver")); }
};

TEST_P(SourceContract, S1_EachSyncDeliversWhatWasWaiting_WhileMessagesKeepComing) {
  box.start();
  ASSERT_TRUE(exits_saying(sync(), 0, "nothing to deliver"));
  send("early", 30);
  const std::jthread traffic([this](const std::stop_token& stop) {
    const auto send_until_stopped = [&] {
      send("late", 1);
      return stop.stop_requested();
    };
    EXPECT_TRUE(eventually(send_until_stopped, kPatience, std::chrono::milliseconds(40)));
  });
  EXPECT_TRUE(exits_saying(sync(), 0, ""));
  EXPECT_EQ(endpoint.count("early"), 30);
}

TEST_P(FetchingSourceContract, S1_BacklogThatExceedsTheSpool_IsDeliveredWithAndWithoutTheService) {
  configure(keys() + "batch = 5", "", "max_records = 10");
  send("alone", 60);
  EXPECT_TRUE(exits_saying(sync(), 0, "sent 60 records to api"));
  EXPECT_EQ(endpoint.count(), 60);
  send("service", 60);
  box.start();
  EXPECT_TRUE(exits_saying(sync(), 0, ""));
  EXPECT_EQ(endpoint.count(), 120);
  EXPECT_EQ(box.audit()["taken"].count(), 120U);
}

TEST_P(FetchingSourceContract, S1_UnreachableSource_IsNamed_AndTheSpoolIsDelivered) {
  endpoint.refuses_all_with = 503;
  send("stored", 3);
  box.start();
  ASSERT_TRUE(eventually([&] { return box.status()["backlog"]["records"].count() == 3; }));
  ASSERT_EQ(box.terminate(), 0);
  producer->disappear();
  endpoint.refuses_all_with = 0;
  EXPECT_TRUE(exits_saying(sync(), GetParam().type == "directory" ? 0 : 75, "source in cannot be reached: "));
  EXPECT_EQ(endpoint.count(), 3);
}

TEST_P(FetchingSourceContract, S2_StoppedStatusReportsWhatWaits_AndTakesNothing) {
  send("first", 1);
  ASSERT_TRUE(exits_saying(sync(), 0, "sent 1 record to api"));
  send("second", 3);
  EXPECT_TRUE(exits_saying(sync({"--spool-only"}), 0, "nothing to deliver"));
  EXPECT_TRUE(exits_saying(box.command({"status"}), 75, "waiting at"));
  const Json status = parse_json(box.command({"status", "--json"}).out).value_or(Json());
  const Json& waiting = status["left_at_sources"].list().at(0)["waiting"];
  EXPECT_EQ(json_text(waiting), GetParam().type == "mqtt" ? "null" : "3");
  EXPECT_TRUE(exits_saying(sync(), 0, "sent 3 records to api"));
}

TEST(SourceTypes, S1_SlowHandshake_IsWaitedFor) {
  for_all_variants_at_once([](const SourceVariant& variant) {
    SourceDevice device(variant);
    if (!device.producer->keys().starts_with("url")) return;
    if (variant.type == "mqtt") device.configure(device.keys() + "connect_timeout = \"1m\"");
    ASSERT_TRUE(exits_saying(device.sync(), 0, "nothing to deliver"));
    device.box.start();  // creates the spool
    ASSERT_EQ(device.box.terminate(), 0);
    device.send("waiting", 3);
    device.producer->freeze(true);
    auto synced = std::async(std::launch::async, [&] { return device.sync(); });
    // Limit: longer than a sync waits for a source that cannot be reached, and shorter than a connect may take.
    EXPECT_EQ(synced.wait_for(std::chrono::seconds(7)), std::future_status::timeout);
    device.producer->freeze(false);
    EXPECT_TRUE(exits_saying(synced.get(), 0, "sent 3 records"));
  });
}

TEST(SourceTypes, S1_ServerThatStaysFrozen_IsNamed_AndFailsTheSync) {
  for_all_variants_at_once([](const SourceVariant& variant) {
    SourceDevice device(variant);
    if (!device.producer->keys().starts_with("url")) return;
    device.box.start();  // creates the spool
    ASSERT_EQ(device.box.terminate(), 0);
    device.producer->freeze(true);
    EXPECT_TRUE(exits_saying(device.sync(), 75, "source in cannot be reached: "));
    device.producer->freeze(false);
  });
}

TEST(SourceTypes, S1_LongMqttQueue_IsDrained_WhateverTheBrokersLimit) {
  for (const int limit : {1, 20}) {
    const Mosquitto broker({.extra = fmt::format("max_inflight_messages {}\nmax_queued_messages 0\n", limit)});
    SyncDevice device;
    device.configure(
        fmt::format("type = \"mqtt\"\nprotocol = \"3.1.1\"\nurl = \"{}\"\ntopics = \"a/#\"", broker.url()));
    ASSERT_TRUE(exits_saying(device.sync(), 0, "nothing to deliver"));
    publish_payloads(broker.port(), std::vector<std::string>(2000, "reading"));
    EXPECT_TRUE(exits_saying(device.sync(), 0, "sent 2,000 records")) << limit;
  }
}

TEST(SourceTypes, S3_EachHangsAlone_AndContinuesAfterwards) {
  if (!Share().is_mounted()) GTEST_SKIP() << kNeedsShare;
  for_all_variants_at_once([](const SourceVariant& variant) {
    SourceDevice device(variant);
    Share share;
    Appliance& box = device.box;
    HttpProducer other;
    const int web = free_port();
    const std::string files = device.producer->depend_on(share.path);
    device.configure_tables(fmt::format("{}{}[[source]]\nname = \"other\"\ntype = \"http\"\n{}[web]\nlisten = \"{}\"\n",
                                        device.table("in"), files, other.keys(), web));
    share.server.freeze();
    const std::jthread check([&] { EXPECT_TRUE(exits_saying(box.command({"check"}), 0, "do not respond")); });
    box.start();
    other.send({"first"});
    EXPECT_TRUE(device.reloads());
    other.send({"second"});
    // Messages may wait at a server or in a directory that the source cannot ask.
    const int sync_code = device.producer->keys().starts_with("listen") ? 0 : 75;
    EXPECT_TRUE(exits_saying(device.sync(), sync_code, ""));
    EXPECT_EQ(device.endpoint.count(), 2);
    EXPECT_TRUE(eventually([&] { return has_alert(box, "source_hung"); }, kPatience, std::chrono::milliseconds(500)));
    EXPECT_TRUE(exits_saying(box.command({"status"}), 1, "source in "));
    const std::string live = fmt::format("GET /live HTTP/1.1\r\nHost: 127.0.0.1:{}\r\n\r\n", web);
    EXPECT_EQ(HttpConnection(web).exchange(live).status, 200);
    EXPECT_EQ(box.terminate(), 0);
    EXPECT_TRUE(exits_saying(box.command({"status"}), 75, ""));
    EXPECT_TRUE(exits_saying(device.sync(), sync_code, ""));

    box.start();
    share.server.thaw();
    ASSERT_TRUE(device.flows());
    device.send("after", 3);
    EXPECT_TRUE(device.delivers(5));
    EXPECT_FALSE(has_alert(box, "source_hung"));
  });
}

TEST(SourceTypes, S3_OverlapThatAHungShareHides_IsFoundBeforeAFileIsTaken) {
  SourceDevice device(kFetchingSources[1]);
  Share share;
  if (!share.is_mounted()) GTEST_SKIP() << kNeedsShare;
  const TemporaryDirectory local;
  std::filesystem::create_directory_symlink(local.path(), share.path + "/link");
  device.producer->depend_on(share.path + "/link");
  device.send("delivered", 1);
  device.configure_tables(device.table("in") + file_target("shelf", local / "drop"));
  share.server.freeze();
  device.box.start();
  share.server.thaw();
  EXPECT_TRUE(eventually([&] { return has_alert(device.box, "source_on_hold"); }));
  EXPECT_TRUE(exits_saying(device.box.command({"reload"}), 2, "overlaps the directory of target"));
  ASSERT_EQ(device.box.terminate(), 0);
  EXPECT_TRUE(exits_saying(device.sync(), 75, "overlaps the directory of target"));
  EXPECT_EQ(device.box.run_to_the_end(), 2);
  EXPECT_TRUE(std::filesystem::exists(local / "drop/delivered1"));
}

TEST_P(FetchingSourceContract, S4_Rename_LosesAndRepeatsNothing_AlsoWithTheStateOfAnEarlierRelease) {
  for (const char* name : {"in", "second", "third"}) {
    send(name, 5);
    configure_tables(table(name));
    EXPECT_TRUE(exits_saying(sync(), 0, "sent 5 records to api")) << name;
    if (sent > 5) continue;
    ASSERT_TRUE(std::filesystem::remove(box.state() + "/source-all+ids.state"));
    std::filesystem::remove(box.state() + "/source-in+subjects.state");
  }
  box.start();
  EXPECT_EQ(box.audit()["taken"].count(), 15U);
  EXPECT_EQ(json_text(box.status()["quarantine"]["records"]), "0");
  EXPECT_FALSE(has_alert(box, "mqtt_session_lost"));
}

TEST(SourceTypes, S4_SwappedListeners_KeepTheirSessionsAndKeys) {
  SourceDevice device(kListeningSources[0]);
  const HttpProducer http;
  const MqttProducer mqtt, other;
  const auto name_them = [&](const char* first, const char* second, const char* third) {
    const auto table = [](const char* name, const char* type, const Producer& producer) {
      return fmt::format("[[source]]\nname = \"{}\"\ntype = \"{}\"\n{}", name, type, producer.keys());
    };
    device.configure_tables(table(first, "http", http) + table(second, "mqtt", mqtt) + table(third, "mqtt", other));
  };
  const auto has_session = [](const MqttProducer& at) {
    return MqttSocket(at.port())
        .log_in({.clean_start = false, .client_id = "pump", .session_expiry_seconds = 3600})
        .session_present;
  };
  const std::string request = post_request("/a/b", "reading", "Idempotency-Key: 1\r\n");
  name_them("a", "b", "c");
  device.box.start();
  EXPECT_EQ(HttpConnection(http.port()).exchange(request).status, 201);
  EXPECT_FALSE(has_session(mqtt));
  name_them("c", "a", "b");
  ASSERT_TRUE(device.reloads());
  EXPECT_EQ(HttpConnection(http.port()).exchange(request).status, 200);
  EXPECT_TRUE(has_session(mqtt));
  ASSERT_EQ(device.box.terminate(), 0);
  device.box.start();
  EXPECT_TRUE(has_session(mqtt));
  EXPECT_FALSE(has_session(other));
}

TEST(SourceTypes, S4_StateThatARemovedListenerLeftInAnEarlierRelease_GoesToNoOther) {
  SourceDevice device(kListeningSources[1]);
  const auto configured = [&] { return load_config(device.box.config_file()).config.sources.at(0); };
  std::filesystem::create_directories(device.box.state());
  ASSERT_TRUE(SourceStateFile(device.box.state(), "removed", configured().factory->input().kind).save({"pump"}).ok());
  EXPECT_EQ(configured().id, "in");
}

TEST(SourceTypes, S4_TargetWithTheClientIdOfARenamedSubscriber_IsRefused) {
  SourceDevice device(kFetchingSources[3]);
  device.box.start();
  ASSERT_TRUE(device.flows());
  const std::string keys = device.producer->keys(), url = keys.substr(0, keys.find('\n') + 1);
  device.configure_tables(device.table("renamed") + "[[target]]\nname = \"in\"\ntype = \"mqtt\"\n" + url);
  EXPECT_TRUE(exits_saying(device.box.command({"reload"}), 2, "is also that of source \"renamed\""));
}

TEST(SourceTypes, S4_SubscriberThatCannotBeRecognised_ReportsALostSession) {
  SourceDevice device(kFetchingSources[3]);
  device.box.start();
  ASSERT_TRUE(device.flows());
  device.configure_tables(device.table("renamed") + "client_id = \"other\"\n");
  ASSERT_TRUE(device.reloads());
  EXPECT_TRUE(eventually([&] { return has_alert(device.box, "mqtt_session_lost"); }));
}

// A source's counters last as long as the source.
TEST_P(SourceContract, S5_Reload_KeepsTheSource_UnlessItsSettingsOrItsLoginHaveChanged) {
  const TemporaryDirectory files;
  std::ofstream(files / "secret") << "secret\n";
  const std::string login = producer->depend_on(files.path());
  configure(keys() + login);
  box.start();
  ASSERT_TRUE(flows());
  send("before", 3);
  ASSERT_TRUE(delivers(3));
  configure(keys() + "# a comment\n" + login, route({">"}, {"api"}));
  ASSERT_TRUE(reloads());
  send("after", 3);
  ASSERT_TRUE(delivers(6));
  EXPECT_EQ(source()["pulled"].count(), 6U);
  EXPECT_LE(source()["connections"].count(), 1U);
  EXPECT_EQ(source()["reconnects"].count(), 0U);
  if (!producer->keys().starts_with("url")) return;
  std::ofstream(files / "secret") << "renewed\n";
  ASSERT_TRUE(reloads());
  EXPECT_EQ(json_text(source()["pulled"]), "0");
}

TEST(SourceTypes, S5_RenamedMqttSource_KeepsRunning) {
  for (const auto& type : {kListeningSources[1], kFetchingSources[3]}) {
    SourceDevice device(type);
    device.box.start();
    ASSERT_TRUE(device.flows());
    device.send("before", 3);
    ASSERT_TRUE(device.delivers(3));
    device.configure_tables(device.table("renamed"));
    ASSERT_TRUE(device.reloads());
    device.send("after", 3);
    ASSERT_TRUE(device.delivers(6));
    EXPECT_EQ(device.source()["name"].text(), "renamed");
    EXPECT_EQ(device.source()["pulled"].count(), 6U);
  }
}

TEST(SourceTypes, S5_Clients_StayConnectedThroughReloads_AndAlertsStay) {
  SyncDevice device;
  const TemporaryDirectory files;
  std::ofstream(files / "secret") << "secret\n";
  HttpProducer http;
  const MqttProducer mqtt;
  device.configure(
      fmt::format("type = \"mqtt\"\n{}[[source]]\nname = \"web\"\ntype = \"http\"\nsplit = \"lines\"\n{}{}",
                  mqtt.keys(), http.keys(), http.depend_on(files.path())));
  device.box.start();
  MqttSocket sensor(mqtt.port());
  ASSERT_EQ(sensor.log_in().reason, MqttReason::success);
  HttpConnection client(http.port());
  const auto post = [&](const std::string& body) {
    return client.exchange(post_request("/a/b", body, "Authorization: Bearer secret\r\n")).status;
  };
  EXPECT_EQ(post("odd\rending"), 201);
  std::atomic<int> reloads = 0;
  const std::jthread reloader([&] {
    for (; reloads < 3; ++reloads) EXPECT_EQ(device.box.command({"reload"}).code, 0);
  });
  int sent = 0;
  EXPECT_TRUE(eventually([&] {
    EXPECT_TRUE(sensor.publish({.topic = "a/b"}, fmt::format("reading {}", ++sent)));
    EXPECT_EQ(post(fmt::format("reading {}", ++sent)), 201);
    return reloads == 3;
  }));
  EXPECT_TRUE(eventually([&] { return device.endpoint.count("reading") == sent; }));
  EXPECT_TRUE(has_alert(device.box, "source_line_endings"));
  std::ofstream(files / "secret") << "renewed\n";
  EXPECT_EQ(post("revoked"), 401);
}

INSTANTIATE_TEST_SUITE_P(Listening, SourceContract, testing::ValuesIn(kListeningSources),
                         testing::PrintToStringParamName());
INSTANTIATE_TEST_SUITE_P(Fetching, SourceContract, testing::ValuesIn(kFetchingSources),
                         testing::PrintToStringParamName());
INSTANTIATE_TEST_SUITE_P(Fetching, FetchingSourceContract, testing::ValuesIn(kFetchingSources),
                         testing::PrintToStringParamName());

}  // namespace
}  // namespace holdfast

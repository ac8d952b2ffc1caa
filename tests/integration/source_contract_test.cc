// The rules of appliance/sources/RULES.md, for every type of source, with real servers.
#include <memory>
#include <thread>

#include "appliance/sources/registry.h"
#include "tests/integration/sync_device.h"
#include "tests/support/mosquitto.h"
#include "tests/support/net/free_port.h"
#include "tests/support/net/http_connection.h"
#include "tests/support/servers/jetstream_client.h"
#include "tests/support/servers/nats_server.h"

namespace holdfast {
namespace {

// The other side of a source.
class Producer {
 public:
  virtual ~Producer() = default;
  virtual std::string keys() const = 0;
  // The messages wait at the source, or are acknowledged, when it returns.
  virtual void send(const std::vector<std::string>& payloads) = 0;
  virtual void disappear() {}
};

class FileProducer : public Producer {
 public:
  FileProducer() { std::filesystem::create_directory(drop_); }
  std::string keys() const override { return fmt::format("directory = \"{}\"\n", drop_); }
  void send(const std::vector<std::string>& payloads) override {
    for (const std::string& payload : payloads) {
      std::ofstream(parent_ / "new") << payload;
      std::filesystem::rename(parent_ / "new", std::filesystem::path(drop_) / payload);
    }
  }
  void disappear() override { std::filesystem::rename(drop_, parent_ / "gone"); }

 private:
  TemporaryDirectory parent_;
  const std::string drop_ = parent_ / "drop";
};

class StreamProducer : public Producer {
 public:
  StreamProducer() { client_.make_stream("EDGE", {"a.>"}); }
  std::string keys() const override { return fmt::format("url = \"{}\"\nstream = \"EDGE\"\n", server_.url()); }
  void send(const std::vector<std::string>& payloads) override {
    for (const std::string& payload : payloads) client_.publish("a.b", payload);
  }
  void disappear() override { server_.stop(); }

 private:
  NatsServer server_;
  JetStreamClient client_{server_.url()};
};

void publish_payloads(int port, const std::vector<std::string>& payloads) {
  std::string lines;
  for (const std::string& payload : payloads) lines.append(payload).push_back('\n');
  if (payloads.size() == 1) lines.pop_back();
  EXPECT_EQ(mosquitto_pub(port, {"-q", "1", "-t", "a/b", payloads.size() == 1 ? "-s" : "-l"}, lines), 0);
}

class BrokerProducer : public Producer {
 public:
  std::string keys() const override { return fmt::format("url = \"{}\"\ntopics = [\"a/#\"]\n", broker_.url()); }
  void send(const std::vector<std::string>& payloads) override { publish_payloads(broker_.port(), payloads); }
  void disappear() override { broker_.stop(); }

 private:
  Mosquitto broker_;
};

class MqttProducer : public Producer {
 public:
  std::string keys() const override { return fmt::format("listen = \"127.0.0.1:{}\"\n", port_); }
  void send(const std::vector<std::string>& payloads) override { publish_payloads(port_, payloads); }

 protected:
  const int port_ = free_port();
};

class HttpProducer : public MqttProducer {
 public:
  void send(const std::vector<std::string>& payloads) override {
    HttpConnection client(port_);
    for (const std::string& payload : payloads) EXPECT_EQ(client.exchange(post_request("/a/b", payload)).status, 201);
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
};
constexpr SourceVariant kListeningSources[] = {
    {"http", "http", make_producer<HttpProducer>},
    {"mqtt", "mqtt", make_producer<MqttProducer>},
};

TEST(SourceTypes, EachIsInTheContractSuite) {
  for (const SourceType& type : source_types()) {
    const auto count_in = [&](const auto& variants) {
      return std::ranges::count(variants, type.name, &SourceVariant::type);
    };
    EXPECT_GT(count_in(kFetchingSources) + count_in(kListeningSources), 0) << type.name;
  }
}

class SourceContract : public testing::TestWithParam<SourceVariant>, protected SyncDevice {
 protected:
  SourceContract() { configure(keys()); }

  std::string keys() const {
    return fmt::format("type = \"{}\"\n{}{}\n", GetParam().type, producer->keys(), GetParam().keys);
  }
  void send(const char* prefix, std::size_t count) {
    std::vector<std::string> payloads(count);
    for (std::string& payload : payloads) payload = prefix + std::to_string(++sent);
    producer->send(payloads);
  }

  const std::unique_ptr<Producer> producer = GetParam().make();
  int sent = 0;
};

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
  EXPECT_TRUE(exits_saying(sync(), 0, "source in cannot be reached: "));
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

INSTANTIATE_TEST_SUITE_P(Listening, SourceContract, testing::ValuesIn(kListeningSources),
                         testing::PrintToStringParamName());
INSTANTIATE_TEST_SUITE_P(Fetching, SourceContract, testing::ValuesIn(kFetchingSources),
                         testing::PrintToStringParamName());
INSTANTIATE_TEST_SUITE_P(Fetching, FetchingSourceContract, testing::ValuesIn(kFetchingSources),
                         testing::PrintToStringParamName());

}  // namespace
}  // namespace holdfast

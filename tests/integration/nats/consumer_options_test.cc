// What a source's configuration says of its consumer, on a real server: where it begins, for how much it waits at once,
// when and how often it hands something out again. And that this holds when the consumer is lost.
#include <gtest/gtest.h>

#include "forwarder/encoding/utc_time.h"
#include "tests/integration/scene.h"
#include "tests/support/servers/source_consumer.h"

namespace holdfast {
namespace {

constexpr std::uint64_t kBefore = 100;  // messages that are there before the consumer is

struct Option {
  const char* name;
  const char* lines;  // of the source; TIME is that of message 51
  std::uint64_t first = 1;
};

std::ostream& operator<<(std::ostream& out, const Option& option) {
  return out << option.name;
}

class ConsumerOption : public testing::TestWithParam<Option> {
 protected:
  void SetUp() override {
    scene_.publish(1, kBefore);
    std::string lines = GetParam().lines;
    if (const std::size_t at = lines.find("TIME"); at != std::string::npos) {
      const auto messages = JetStreamClient(scene_.edge.url()).read_all(kEdgeStream);
      lines.replace(at, 4, format_time(messages.at(50).timestamp_ns));
    }
    scene_.box.configure({nats_source(scene_.edge.url(), kEdgeStream, lines) + nats_target("hub", scene_.hub.url())});
  }
  Json source() { return scene_.box.status()["sources"].list()[0]; }
  void start() {
    scene_.box.start();
    ASSERT_TRUE(eventually([&] { return source()["state"].text() == "flowing"; }, kPatience))
        << pretty_json_text(scene_.box.status());
    EXPECT_EQ(source()["why"].text(), "") << "it is as it was asked for";
  }
  void expect_from_first_to(std::uint64_t last) {
    const std::uint64_t left_out = GetParam().first - 1;
    EXPECT_TRUE(delivered(scene_.box, last - left_out)) << pretty_json_text(scene_.box.status());
    EXPECT_EQ(arrivals(scene_.hub, kHubStream, last), (Arrivals{left_out, 0, 0}));
  }
  Scene scene_;
};

TEST_P(ConsumerOption, Holds_AlsoWhenTheConsumerIsLost) {
  start();
  scene_.publish(kBefore + 1, 100);
  expect_from_first_to(200);
  scene_.box.kill9();
  scene_.publish(201, 100);
  start();
  expect_from_first_to(300);
  ASSERT_EQ(scene_.box.terminate(), 0);
  delete_source_consumer(scene_.edge.url(), kEdgeStream);
  scene_.publish(301, 100);
  start();
  expect_from_first_to(400);
  EXPECT_NE(source()["last_find"].text().find(" no longer existed; created consumer holdfast-test-"),
            std::string::npos);
}

INSTANTIATE_TEST_SUITE_P(
    Each, ConsumerOption,
    testing::Values(Option{"last", "deliver_policy = \"last\"", kBefore},
                    Option{"new", "deliver_policy = \"new\"", kBefore + 1},
                    Option{"by_start_sequence", "deliver_policy = \"by_start_sequence\"\nstart_sequence = 51", 51},
                    Option{"by_start_time", "deliver_policy = \"by_start_time\"\nstart_time = \"TIME\"", 51},
                    Option{"few_at_once", "max_ack_pending = 10"},
                    Option{"backoff", "max_deliver = 5\nbackoff = [\"1s\", \"2s\"]"}),
    [](const auto& option) { return std::string(option.param.name); });

}  // namespace
}  // namespace holdfast

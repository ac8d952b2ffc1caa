#include "appliance/intake/sources/mqtt/common/queue_probe.h"

#include <gtest/gtest.h>

namespace holdfast {
namespace {

struct ProbedBroker {
  void sample(std::uint64_t arrived, std::uint64_t in_flight) {
    received += arrived;
    probe.note_ping(received - in_flight, Nanoseconds(0));
    probe.note_response(received);
  }

  QueueProbe probe;
  std::uint64_t received = 0;
};

TEST(MqttQueueProbe, ScatteredLateRefills_DoNotEndALongBacklog) {
  for (const std::uint64_t limit : {1U, 5U, 20U}) {
    ProbedBroker broker;
    broker.sample(100, 100);  // one burst beyond the limit
    for (int round = 1; round <= 5000; ++round) {
      broker.sample(50, round % 6 == 0 ? limit - 1 : limit);
      ASSERT_FALSE(broker.probe.is_drained()) << limit << ' ' << round;
    }
    for (int round = 0; round < 4; ++round) broker.sample(0, 0);
    EXPECT_TRUE(broker.probe.is_drained() && broker.probe.is_silent());
  }
}

TEST(MqttQueueProbe, NewMessages_DoNotPreventTheEnd_ButAreNoSilence) {
  ProbedBroker broker;
  for (int round = 1; round <= 60; ++round) broker.sample(3, round % 3 == 0 ? 0 : 1);
  EXPECT_TRUE(broker.probe.is_drained());
  EXPECT_FALSE(broker.probe.is_silent());
}

}  // namespace
}  // namespace holdfast

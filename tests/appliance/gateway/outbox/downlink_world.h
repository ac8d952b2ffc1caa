// A hub's outbox and a device, each on a simulated disk, joined by the real codec. The test carries each message.
#pragma once

#include <gtest/gtest.h>

#include "appliance/gateway/outbox/outbox.h"
#include "appliance/intake/intake.h"
#include "appliance/intake/sources/gateway/gateway_source.h"
#include "forwarder/delivery/forwarder.h"
#include "tests/appliance/gateway/enrolled.h"
#include "tests/support/sim/scripted_target.h"
#include "tests/support/sim/spool_world.h"

namespace holdfast {

inline NewMessage hub_message(const std::string& id, const std::string& subject = "cmd.valve",
                              Nanoseconds expire_after = std::chrono::hours(1)) {
  const std::string payload = "payload of " + id;
  return {id, subject, {}, Bytes(payload.begin(), payload.end()), expire_after};
}

// Such as "a:queued b:sent".
inline std::string listed_states(const Outbox& outbox, const std::string& site = "pump") {
  const auto messages = outbox.read(site);
  if (!messages) return messages.error().text;
  std::string text;
  for (const OutboxEntry& entry : messages->entries)
    text += fmt::format("{}{}:{}", text.empty() ? "" : " ", entry.id, message_state_name(entry.state));
  return text;
}

class DownlinkWorld {
 public:
  struct Request {
    Bytes message;
    DownlinkRequest downlink;
    Nanoseconds sent_at{0};
  };

  // The second target takes nothing until the test delivers for it.
  explicit DownlinkWorld(bool has_two_targets = false) {
    device.two_targets = has_two_targets;
    device.clock.set_wall(Nanoseconds(0), false);
    EXPECT_TRUE(start()) << device.last_error;
  }

  // The process starts again. The spool and the source's state share a disk.
  bool start() {
    stop();
    if (!device.open() || !device.settle_down()) return false;
    inbox = std::make_shared<MessageInbox>(SourceStateFile(device.fs, "hub", kInboxStateKind), "office", Nanoseconds(0),
                                           device.clock, std::to_string(boots_));
    source = make_gateway_source(inbox);
    router_.emplace(std::vector<RouteRule>{{.subjects = {"cmd.>"}, .route = device.route, .sources = {false, {"hub"}}},
                                           {.subjects = {">"}, .route = device.route, .sources = {true, {"hub"}}}});
    IntakeRules rules{
        .site = "pump", .identity = {}, .max_record_bytes = 4096, .source_name = "hub", .is_from_hub = true};
    intake_.emplace(*source, *device.spool, *router_, dead_letters_, rules, progress_);
    ForwarderOptions options{device.hub, "plc", {.keep_order = true}};
    options.downlink = inbox;
    forwarder.emplace(*device.spool, plc, device.clock, options, 1);
    return true;
  }
  void stop() {
    forwarder.reset();
    intake_.reset();
    source.reset();
    device.forget();
  }
  bool reboot(std::uint64_t seed) {
    stop();
    device.fs.clear_faults();
    device.fs.lose_power(seed);
    device.clock.reboot();
    device.clock.set_wall(Nanoseconds(0), false);
    ++boots_;
    return start();
  }
  void pass(Nanoseconds time) {
    hub_clock.advance(time);
    device.clock.advance(time);
  }

  bool send(NewMessage message) { return outbox.send(std::vector<std::string>{"pump"}, std::move(message)).ok(); }
  std::string states() const { return listed_states(outbox); }

  Request request(std::size_t bytes = 16'000) const {
    const DownlinkRequest downlink{inbox->state().takes_more ? bytes : 0, inbox->receipt()};
    DeviceHealth health;
    health.totals.emplace();
    health.takes_messages = true;
    return {identity.seal(gateway_key, {}, {"", "", health, true, downlink}), downlink, device.clock.monotonic()};
  }
  Bytes answer(const Request& request) {
    const Bundle bundle = std::get<Bundle>(open_bundle(gateway_channel, request.message));
    const auto exchanged = outbox.exchange("pump", bundle.origin.downlink);
    OutboxAnswer answer = exchanged ? *exchanged : OutboxAnswer();
    answer.hub_time = hub_clock.wall().since_1970;
    return seal_reply(gateway_channel, MessageKind::receipt, encode_receipt({short_digest(request.message), {}, {}}),
                      encode_outbox_answer(answer, "pump"));
  }
  // Returns whether the device has used the reply.
  bool receive(const Request& request, const Bytes& reply) const {
    GatewayReply opened = open_reply(identity.channel(gateway_key), reply, short_digest(request.message), 0);
    if (!opened.outbox) return false;
    inbox->note_reply(request.downlink, request.sent_at, *std::move(opened.outbox));
    return true;
  }
  bool commit() { return intake_->step(device.clock.monotonic(), Nanoseconds(0)).ok(); }
  bool exchange(std::size_t bytes = 16'000) {
    const Request asked = request(bytes);
    return receive(asked, answer(asked)) && commit();
  }
  // Runs the local target's forwarder for so long.
  bool forward(Nanoseconds time) {
    const Nanoseconds end = device.clock.monotonic() + time;
    for (int steps = 0; device.clock.monotonic() < end; ++steps) {
      const auto sleep = forwarder->step();
      if (!sleep || steps > 100'000) return false;
      pass(std::min(*sleep, end - device.clock.monotonic()));
    }
    return true;
  }
  // The ids that the local target has, in their order.
  std::string delivered() const {
    std::string ids;
    for (const std::string& key : plc.order()) ids += (ids.empty() ? "" : " ") + key.substr(4, key.rfind(':') - 4);
    return ids;
  }

  SpoolWorld device;
  SimulatedFileSystem hub_disk;
  SimulatedClock hub_clock;
  Outbox outbox{hub_disk, hub_clock, Nanoseconds(0)};
  const TestDevice identity{"pump"};
  const KeyPair gateway_key = new_key_pair();
  const Channel gateway_channel{ChannelSide::gateway, gateway_key, identity.key.public_key()};
  ScriptedTarget plc;
  std::shared_ptr<MessageInbox> inbox;
  std::unique_ptr<Source> source;
  std::optional<Forwarder> forwarder;

 private:
  int boots_ = 0;
  Progress progress_;
  DeadLetters dead_letters_{nullptr, ""};
  std::optional<Router> router_;
  std::optional<Intake> intake_;
};

}  // namespace holdfast

// A small responder that opens bundles and writes receipts, behind a real NATS server or over HTTP, for tests of the
// gateway target.
#pragma once

#include <algorithm>
#include <fstream>
#include <functional>
#include <map>
#include <mutex>

#include "forwarder/bundle/bundle.h"
#include "forwarder/bundle/receipt.h"
#include "forwarder/targets/gateway/gateway_target.h"
#include "spool/record/identity.h"
#include "tests/forwarder/targets/target_worlds.h"
#include "tests/support/gateway_transport.h"
#include "tests/support/servers/http_stub.h"
#include "tests/support/servers/nats_server.h"

namespace holdfast {

inline KeyPair random_key_pair() {
  CHECK(init_crypto());
  return KeyPair::random();
}

inline void write_private_key(const std::string& path, const KeyPair& pair) {
  Bytes text;
  pair.render(text);
  std::ofstream(path) << as_text(text);
}

class GatewayWorld : public TargetWorld {
 public:
  struct Request {
    std::string reply_to;
    std::size_t bytes = 0;
    bool has_headers = false;
    ShortDigest digest{};
    Bundle bundle;
  };
  // Returns the reply, or nothing to send none. Called on the client library's thread.
  using Script = std::function<std::optional<Bytes>(const Request&)>;

  explicit GatewayWorld(NatsServerOptions server_options = {.jetstream = false})
      : GatewayWorld(Transport::nats, std::move(server_options)) {}
  explicit GatewayWorld(Transport transport, NatsServerOptions server_options = {.jetstream = false}) {
    write_private_key(key_file(), device_);
    std::ofstream(gateway_key()) << gateway_.public_key().text() << '\n';
    if (transport == Transport::http) {
      http_ = std::make_unique<HttpStub>([this](const StubRequest& request) { return answer_post(request); });
      return;
    }
    server_ = std::make_unique<NatsServer>(std::move(server_options));
    listen();
  }

  std::unique_ptr<Target> target() override { return std::make_unique<GatewayTarget>(options()); }
  std::multimap<std::string, std::string> upstream() override {
    const std::lock_guard lock(mutex_);
    return {stored_.begin(), stored_.end()};
  }
  void break_upstream() override { http_ ? http_->stop() : server_->stop(); }
  void repair_upstream() override {
    if (http_) return http_->start();
    server_->start();
    listen();
  }
  bool hang(Target&) override {
    script([](const Request&) { return std::nullopt; });
    return true;
  }
  bool hang_on_subject() override {
    script([this](const Request& request) -> std::optional<Bytes> {
      const auto hangs = [](const DueRecord& record) { return record.envelope.subject == kHangingSubject; };
      if (std::ranges::any_of(request.bundle.records, hangs)) return std::nullopt;
      return store(request);
    });
    return true;
  }

  GatewayTargetOptions options() const {
    GatewayTargetOptions options;
    options.site = "truck-07";
    if (http_) {
      options.http = HttpGatewayOptions{url()};
      options.http->client.deadline = timeout();
    } else {
      options.nats.url = url();
    }
    options.bundles.key_file = key_file();
    options.bundles.gateway_key = gateway_key();
    options.silence_limit = timeout();
    return options;
  }
  std::string url() const { return http_ ? http_->url("/hub") : server_->url(); }
  NatsServer& server() { return *server_; }
  HttpStub& http() { return *http_; }
  std::string key_file() const { return directory_ / "device.key"; }
  std::string gateway_key() const { return directory_ / "gateway.pub"; }
  const KeyPair& device() const { return device_; }
  const KeyPair& gateway() const { return gateway_; }
  const Channel& channel() const { return channel_; }

  void listen() {
    NatsOptions nats;
    nats.url = url();
    connection_.reset();
    auto connection = NatsConnection::connect(nats);
    CHECK(connection.ok());
    connection_ = *std::move(connection);
    CHECK(connection_->subscribe("holdfast.gateway", [this](const NatsMessage& message) { respond(message); }).ok());
    CHECK(connection_->flush(std::chrono::seconds(20)).ok());
  }
  void stop_listening() { connection_.reset(); }
  // An empty script stores the records and confirms them.
  void script(Script script) {
    const std::lock_guard lock(mutex_);
    script_ = std::move(script);
  }
  void reply(const Request& request, ByteView message) {
    (void)connection_->publish(request.reply_to, "", {}, message);
  }
  // Stores the records, and returns their receipt.
  Bytes store(const Request& request) {
    Receipt receipt{request.digest, std::nullopt, {}};
    const std::lock_guard lock(mutex_);
    for (const DueRecord& record : request.bundle.records) {
      const std::string_view payload = as_text(record.envelope.payload);
      const auto [entry, is_new] = stored_.try_emplace(wire_key(record.key), payload);
      receipt.outcomes.push_back(is_new                     ? accepted()
                                 : entry->second == payload ? accepted(OutcomeKind::duplicate)
                                                            : rejected(Reason::exists_otherwise));
    }
    return seal_receipt(channel_, receipt);
  }
  // Those that could be opened.
  std::vector<Request> requests() {
    const std::lock_guard lock(mutex_);
    return requests_;
  }
  // What it does over HTTP, unless a test gives http() another function.
  StubAnswer answer_post(const StubRequest& post) {
    Request request;
    const std::optional<Bytes> reply = reply_to(request, as_bytes(post.body));
    if (!reply) return {200, {}, "", Nanoseconds(0), Manner::hang};
    return {200, {}, std::string(as_text(*reply))};
  }

 private:
  void respond(const NatsMessage& message) {
    Request request{std::string(message.reply()), 0, !message.head_bytes().empty(), {}, {}};
    if (const std::optional<Bytes> answer = reply_to(request, message.payload())) reply(request, *answer);
  }
  std::optional<Bytes> reply_to(Request& request, ByteView payload) {
    request.bytes = payload.size();
    request.digest = short_digest(payload);
    // Like a gateway that cannot keep parts, so that large records come in bundles.
    if (const auto part = open_offer_or_part(channel_, payload); std::holds_alternative<Part>(part)) {
      const Offer& offer = std::get<Part>(part).offer;
      return seal_part_answer(
          channel_,
          {request.digest, transfer_id(channel_.device(), offer), {}, {{0, offer.size}}, hold_lane(kPartsCacheFailed)});
    }
    auto opened = open_bundle(channel_, payload);
    if (const auto* refusal = std::get_if<Refusal>(&opened)) return clear_refusal(*refusal);
    request.bundle = std::get<Bundle>(std::move(opened));
    std::unique_lock lock(mutex_);
    requests_.push_back(request);
    const Script script = script_;
    lock.unlock();
    return script ? script(request) : store(request);
  }

  std::unique_ptr<NatsServer> server_;
  const TemporaryDirectory directory_;
  const KeyPair device_ = random_key_pair(), gateway_ = random_key_pair();
  const Channel channel_{ChannelSide::gateway, gateway_, device_.public_key()};

  std::mutex mutex_;
  Script script_;
  std::map<std::string, std::string> stored_;
  std::vector<Request> requests_;
  // Last, so that their callbacks end first.
  std::unique_ptr<NatsConnection> connection_;
  std::unique_ptr<HttpStub> http_;
};

}  // namespace holdfast

// Requests to a gateway by HTTP POST (docs/guides/fleet/gateway.md). No HTTP status says anything about a record.
//
// Messages wait in the link until a connection is free, urgent ones first. On a metered uplink there is one connection,
// and a further one only for an urgent message that finds it silent. Nothing moves between the caller's calls.
//
// Some firewalls refuse a large body with 403. So a small probe follows that status, and if it passes, 403 counts as
// 413.
#pragma once

#include <atomic>
#include <deque>
#include <map>
#include <string>

#include "forwarder/clients/http/http_client.h"
#include "forwarder/net/secret_file.h"
#include "forwarder/outcome.h"
#include "forwarder/targets/gateway/gateway_link.h"
#include "forwarder/targets/gateway/http_gateway_options.h"

namespace holdfast {

class HttpGatewayLink final : public GatewayLink {
 public:
  // `key_file` is the device's private key. `patience` must outlive the link.
  HttpGatewayLink(HttpGatewayOptions options, std::string key_file, GatewayPatience& patience);

  // Opens no connection: the first request does.
  Result<void> connect(const std::stop_token& stop) override;
  void set_probe(const std::function<Bytes()>& make) override { make_probe_ = make; }
  bool alive() const override { return !failure_ && !aborted_ && !outdated_; }
  std::size_t max_payload() const override;
  bool max_payload_is_known() const override { return false; }
  bool is_busy() const override { return !waiting_.empty() || !forbidden_.empty() || !may_start(false); }
  Result<std::uint64_t> send(ByteView message, bool urgent) override;
  Result<std::vector<Response>> receive(const std::function<void()>& meanwhile) override;
  std::vector<Response> take_responses() override;
  void abort() override;

 private:
  struct Message {
    std::uint64_t number = 0;
    Bytes body;
    std::string url;
    bool urgent = false;
    bool within_limit = true;  // of max_payload(), when it was sent; otherwise the caller cannot make it smaller
    std::uint64_t replies_before = 0;  // to any request, when this one began
  };

  void advance(Nanoseconds wait);
  bool may_start(bool urgent) const;
  void start_waiting();
  void start(Message& message);
  void on_probe_end(bool has_passed);
  void on_end(std::size_t tag, const HttpResponse& response);
  void on_no_status(Message message, const HttpResponse& response);
  void on_too_large(const Message& message);
  // Ends this request and those that wait, which would fail likewise.
  void hold(const Message& message, const Outcome& outcome);
  std::vector<Response> hand_over();
  void end_waiting(Response response);

  const HttpGatewayOptions options_;
  const std::string key_file_;
  GatewayPatience& patience_;
  SecretFile proxy_login_;

  std::deque<Message> waiting_;
  std::map<std::size_t, Message> open_;  // by the client's tag
  std::function<Bytes()> make_probe_;
  std::vector<std::pair<Message, Outcome>> forbidden_;  // they await the probe's result, and nothing else starts
  std::vector<Response> responses_;
  std::optional<Response> hold_;  // among them. Until the caller has seen it, new messages end likewise
  std::uint64_t last_number_ = 0, replies_ = 0;
  std::size_t most_open_;         // falls when a further connection fails, until all requests have ended
  std::optional<Error> failure_;  // of a connection
  bool outdated_ = false;         // the patience has grown since the client was made
  std::atomic<bool> aborted_ = false;
  HttpClient client_;  // last, because it refers to the bodies
};

}  // namespace holdfast

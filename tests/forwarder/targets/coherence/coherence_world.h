// The coherence target's fixture for the contract suite.
#pragma once

#include <boost/json.hpp>

#include "crypto/text.h"
#include "forwarder/targets/coherence/coherence_target.h"
#include "tests/forwarder/targets/target_worlds.h"
#include "tests/support/servers/coherence_server.h"

namespace holdfast {

// A real server takes seconds to start, so the tests of a program share one.
inline CoherenceServer& shared_coherence() {
  static CoherenceServer server;
  return server;
}

// With a new cache.
inline CoherenceOptions coherence_options(CoherenceServer& server) {
  CoherenceOptions options;
  options.url = "http://" + server.address();
  options.cache = server.new_cache();
  options.persistence = CoherencePersistence::active;
  return options;
}

inline std::string stored_payload(const std::string& value) {
  const auto payload = from_base64(boost::json::parse(value).at("payload").as_string());
  return payload ? std::string(as_text(*payload)) : "not base64";
}

class CoherenceWorld final : public TargetWorld {
 public:
  ~CoherenceWorld() override { server_.thaw(); }

  std::unique_ptr<Target> target() override {
    CoherenceOptions options = options_;
    options.client.deadline = timeout();
    options.client.window = request_window(options.client.window);
    return std::make_unique<CoherenceTarget>(options);
  }
  std::multimap<std::string, std::string> upstream() override {
    std::multimap<std::string, std::string> copies;
    for (const auto& [key, value] : server_.entries(options_.cache)) copies.emplace(key, stored_payload(value));
    return copies;
  }
  void break_upstream() override { server_.kill(); }
  void repair_upstream() override { server_.start(); }
  bool hang(Target& /*target*/) override {
    server_.freeze();
    return true;
  }
  bool hang_on_subject() override { return !coherence_is_real(); }  // the fake always does

 private:
  CoherenceServer& server_ = shared_coherence();
  const CoherenceOptions options_ = coherence_options(server_);
};

}  // namespace holdfast

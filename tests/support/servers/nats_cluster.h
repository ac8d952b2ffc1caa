// Three real nats-servers that are one JetStream cluster, on free ports of the loopback: any of them can be killed and
// started again. Goes with the test.
#pragma once

#include <array>
#include <memory>
#include <optional>
#include <string>

#include "forwarder/clients/nats/nats_stream.h"
#include "tests/support/servers/nats_server.h"

namespace holdfast {

class NatsCluster {
 public:
  static constexpr std::size_t kMembers = 3;

  // With `leaf_nodes` it is the JetStream domain "hub", and each member accepts leaf nodes.
  explicit NatsCluster(bool leaf_nodes = false);

  NatsServer& member(std::size_t number) { return *members_[number]; }
  int leaf_port(std::size_t number) const { return leaf_ports_[number]; }
  std::string url() const;  // of all of them, with commas between
  // With a replica on each; tries until the cluster is ready for it, and restarts a cluster that does not get ready.
  void make_stream(StreamRequest request);
  // The number of the member that leads the stream's replicas, as one that runs says; nothing: none does.
  std::optional<std::size_t> leader(const std::string& stream);

 private:
  NatsServer& one_that_runs();

  std::array<std::unique_ptr<NatsServer>, kMembers> members_;
  std::array<int, kMembers> leaf_ports_{};
};

}  // namespace holdfast

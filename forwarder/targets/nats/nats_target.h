// A JetStream stream or key-value bucket of another NATS server as a target (nats_wire.h has the wire contract,
// nats_bucket.h what a value in a bucket is).
//
// `delivered` means that the intended stream (nats_upstream.h) has acknowledged that very record (a single server may
// acknowledge before its disk has it: the manual says so). Connects when first needed, and keeps the connection until
// it fails or nothing moves on it for the progress limit. Of several URLs, it tries the next after a batch that no
// stream answered, because a server that is cut off from its cluster still accepts connections and answers pings.
//
// In a bucket a record is created: put on the condition that its key has no value. Where it has one the server says so,
// the last message on the key is read (STREAM.MSG.GET, which asks the leader and no lagging replica), and what is done
// is decided by what it is. So no value is replaced that was not looked at, whoever else writes to the bucket, and
// however often the record comes.
//
// Errors of deliver and probe are `unavailable`; a refusal of the credentials has the code "credentials_refused".
#pragma once

#include <memory>
#include <mutex>
#include <stop_token>
#include <string>

#include "forwarder/clients/nats/nats_connection.h"
#include "forwarder/target.h"
#include "forwarder/targets/nats/nats_source_streams.h"
#include "forwarder/targets/nats/nats_wire.h"

namespace holdfast {

struct NatsTargetOptions {
  std::string site;  // for Holdfast-Site
  NatsDestination to;
  NatsOptions nats;
  // Neither an answer nor a byte that reached the peer's machine for so long: the connection is given up. The wait
  // starts anew with each.
  Nanoseconds progress_limit = std::chrono::seconds(8);
  std::vector<SourceStream> sources = {};  // their confirmations never count
  bool via_edge = false;  // the URL is known to be an edge server's, so the stream may be in another domain
};

class NatsUpstream;

class NatsTarget : public Target {
 public:
  explicit NatsTarget(NatsTargetOptions options);
  ~NatsTarget() override;

  Result<void> deliver(std::span<const Delivery> window, const Report& report) override;
  Result<void> probe() override;
  // Until a delivery has been answered, it also fails if the server shows that no stream could take a record.
  Result<void> contact() override;
  // When no call is in progress, the next one returns at once.
  void set_device(const DeviceContext& device) override { spool_ = device.storage.spool; }
  void interrupt() override;
  void disconnect() override;

 private:
  struct Link;       // a connection, and what it brings
  struct Round;      // one deliver
  class Publishing;  // while it is there, an interruption ends the connection
  Result<void> connect();
  void leave_server();
  Result<void> publish(Round& round);
  Result<void> put(Round& round, std::size_t place, Wire wire, bool again);
  Result<void> go_on(Round& round);
  Result<void> drain(Round& round);
  Result<void> collect(Round& round);
  Result<void> give_up(Round& round);
  bool take_interruption();

  const NatsTargetOptions options_;
  const Spool* spool_ = nullptr;  // may stay null
  const std::unique_ptr<NatsUpstream> upstream_;
  // The most progress limits that bytes in flight add to a wait. Doubles when that was too short.
  std::size_t max_allowance_ = 32;
  int connect_slowdown_ = 1;    // multiplies the connect limit
  std::shared_ptr<Link> link_;  // replaced by the calling thread only, under the mutex; read by interrupt
  bool delivery_answered_ = false;
  std::string urls_ = options_.nats.url;  // in the order in which the next connect tries them

  std::mutex mutex_;
  bool interrupted_ = false;
  bool publishing_ = false;
  std::stop_source stop_;  // of a connect in progress
};

}  // namespace holdfast

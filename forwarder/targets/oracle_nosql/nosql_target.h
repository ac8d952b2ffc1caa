// A table of Oracle NoSQL Database as a target, through the on-premises HTTP proxy: one row per record, and one put per
// row, several at a time. The proxy's batch operation needs a common shard key, which these rows do not have.
//
// `delivered` means that the store has returned the row's new version, after a sync on the master and the
// acknowledgement of a majority. The table's definition is checked before the first put and then about once a minute.
//
// Errors are `unavailable`. Threads: as Target.
#pragma once

#include <memory>

#include "forwarder/clients/http/request_loop.h"
#include "forwarder/readback.h"
#include "forwarder/targets/oracle_nosql/nosql_session.h"

namespace holdfast {

class NosqlTarget : public RequestTarget {
 public:
  explicit NosqlTarget(NosqlOptions options) : options_(std::move(options)), session_(options_) {}

  Result<void> deliver(std::span<const Delivery> window, const Report& report) override;
  // Logs in and checks the table.
  Result<void> contact() override;
  std::size_t wire_bytes(const DueRecord& record) const override { return record.bytes + record.bytes / 3; }  // base64
  // Ends the call in progress, or the next one if there is none.
  void interrupt() override { session_.client().interrupt(); }
  // Keeps the session token, which does not depend on a connection.
  void disconnect() override;

 private:
  class Batch;  // one call of deliver()

  Result<NosqlHold> prepare();
  Result<std::vector<RetentionFinding>> check_table(NosqlHold& hold);

  const NosqlOptions options_;
  NosqlSession session_;
  bool table_has_ttl_ = false;  // at the last check
};

// Needs the privileges to read and delete rows.
std::unique_ptr<Readback> make_nosql_readback(NosqlOptions options);

}  // namespace holdfast

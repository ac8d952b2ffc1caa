// Writes batches of values to the fleet bucket over one connection. Threads: one at a time.
#pragma once

#include <condition_variable>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "appliance/gateway/fleet/bucket_session.h"
#include "appliance/gateway/fleet/contact_queue.h"

namespace holdfast {

class BucketWriter {
 public:
  static Result<std::unique_ptr<BucketWriter>> open(const NatsOptions& server, const std::string& bucket,
                                                    const std::stop_token& stop);

  Result<void> ensure_bucket() { return session_->ensure_bucket(); }
  bool alive() const { return session_->connection().alive(); }
  // Returns when the server has stored all of them. After an error, open another writer.
  Result<void> write(const std::vector<BucketWrite>& writes);

 private:
  BucketWriter() = default;
  void note_response(const std::string& failure);

  std::mutex mutex_;  // guards the next two members
  std::size_t unconfirmed_ = 0;
  std::string failure_;
  std::condition_variable changed_;
  std::string inbox_;
  std::unique_ptr<BucketSession> session_;  // last, because its callbacks use the other members
};

}  // namespace holdfast

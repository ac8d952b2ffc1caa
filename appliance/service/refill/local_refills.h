// The queue of one spool's refills, from its operator and from its hubs. The oldest open one runs, on the thread of its
// target's forwarder. A request, and each change of its state, is durable before anyone can see it.
//
// Threads: any.
#pragma once

#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <vector>

#include "appliance/intake/router.h"
#include "appliance/service/config/config.h"
#include "appliance/service/control/refill_service.h"
#include "appliance/service/refill/refill_sender.h"

namespace holdfast {

// The references outlive the refills.
struct RefillEnvironment {
  Config config;
  Spool& spool;
  FileSystem& state_files;
  const Clock& clock;
  Router router;
  std::vector<TargetNumber> targets;  // as config.targets
  std::vector<RouteNumber> routes;    // as config.routes
};

class LocalRefills final : public RefillService {
 public:
  // Null if the spool keeps nothing and has no refills.
  static Result<std::unique_ptr<RefillService>> open(RefillEnvironment environment);

  Result<Json> start(const Json& arguments) override;
  Result<Json> cancel(const Json& arguments) override;
  Result<KeptSearchPage> find_kept(const RecordFilter& filter, Sequence after, std::size_t max_records,
                                   std::size_t max_bytes) const override;
  std::shared_ptr<TargetRefills> of_target(const std::string& name) override;
  void on_work(std::function<void()> wake) override;
  bool has_yet_to_read(const QuarantinedRecord& record, std::span<const TargetNumber> targets) const override;
  // Never waits for the disk.
  void add_to_status(ApplianceStatus& status) override;

 private:
  class OfTarget;
  using Refills = std::vector<StoredRefill>;

  explicit LocalRefills(RefillEnvironment environment)
      : environment_(std::move(environment)), file_(environment_.state_files) {}

  bool keeps() const { return environment_.config.spool.keep_delivered > Nanoseconds(0); }
  Result<void> load();
  TargetNumber target_of(const StoredRefill& refill) const;  // of an open one
  void skip_earlier_deliveries(StoredRefill& refill) const;
  RefillSender sender_for(const StoredRefill& refill) const;
  std::vector<RefillStatus> list() const;
  Json answer_for(RefillId id) const;
  // These need `change_mutex_`.
  Result<void> end_as(StoredRefill& refill, RefillState outcome);
  Result<void> store(Refills changed);
  Result<void> store_progress(Refills changed);
  void hold_kept_records();

  const RefillEnvironment environment_;

  std::mutex change_mutex_;  // guards the next three, and is held across disk accesses
  RefillFile file_;
  std::optional<RefillSender> sender_;  // of the oldest open refill
  std::optional<Nanoseconds> synced_at_;

  mutable std::mutex mutex_;  // guards the rest; taken second
  Refills refills_;           // changed under both mutexes, so either allows reading
  RefillWait wait_ = RefillWait::none;
  std::string load_error_;
  std::function<void()> wake_;
};

}  // namespace holdfast

#include "appliance/gateway/fleet/fleet_store.h"

#include <fmt/format.h>

#include <atomic>
#include <utility>

#include "appliance/gateway/fleet/file_store.h"
#include "appliance/gateway/fleet/fleet_monitor.h"
#include "appliance/gateway/fleet/fleet_recorder.h"

namespace holdfast {
namespace {

class FleetBucketStore final : public FleetStore {
 public:
  FleetBucketStore(const NatsOptions& server, const std::string& bucket, bool shown, Log* log)
      : recorder_(server, bucket, log), monitor_(server, bucket, shown, log) {}

  void put(BucketWrite write) override { recorder_.add(std::move(write)); }
  bool is_read() const override { return !monitor_.failures_before_first_read(); }
  // If reading keeps failing while writing works, the user may only write.
  bool is_loading() override {
    constexpr unsigned kFailuresOfAWriter = 4;
    const std::optional<unsigned> failures = monitor_.failures_before_first_read();
    if (failures && recorder_.alert()) failures_with_writes_ = *failures;
    return failures && *failures < failures_with_writes_ + kFailuresOfAWriter;
  }
  FleetEntry find(const std::string& fingerprint) const override { return monitor_.find(fingerprint); }
  void wait_until_read(Nanoseconds limit) override { monitor_.wait_for_attempt(limit); }
  FleetView view(std::span<const FleetMember> members, Nanoseconds now) const override {
    return monitor_.view(members, now);
  }
  std::optional<Alert> alert() const override {
    std::optional<Alert> writing = recorder_.alert();
    return writing ? writing : monitor_.alert();
  }

 private:
  FleetRecorder recorder_;
  FleetMonitor monitor_;
  std::atomic<unsigned> failures_with_writes_{0};
};

Result<FleetView> read_fleet_bucket(const NatsOptions& server, const std::string& bucket,
                                    std::span<const FleetMember> members) {
  const auto reader = FleetReader::open(server, bucket);
  if (reader) return (*reader)->view(members, system_clock().wall().since_1970);
  if (reader.error().kind == ErrorKind::not_found)
    return Error{ErrorKind::not_found,
                 fmt::format("the fleet bucket {} does not exist yet; `holdfast gateway` creates it", bucket)};
  return Error{ErrorKind::unavailable,
               fmt::format("cannot read the fleet bucket {} ({}); check gateway.url, and that the user has the "
                           "permissions in docs/reference/fleet-reference.md",
                           bucket, reader.error().text)};
}

Result<FleetView> read_fleet_file(const std::string& path, std::span<const FleetMember> members) {
  FleetFile file(path);
  const Result<void> read = file.read();
  if (read) return file.view(members, system_clock().wall().since_1970);
  if (read.error().kind == ErrorKind::not_found)
    return Error{ErrorKind::not_found,
                 fmt::format("the fleet file {} does not exist yet; `holdfast gateway` and `holdfast carry unload` "
                             "create it",
                             path)};
  return Error{ErrorKind::unavailable,
               fmt::format("cannot read the fleet file {} ({}); check gateway.fleet_file, and run this as the "
                           "gateway's user or with sudo",
                           path, read.error().text)};
}

}  // namespace

std::unique_ptr<FleetStore> open_fleet_store(const FleetPlace& place, bool shown, Log* log) {
  if (place.server) return std::make_unique<FleetBucketStore>(*place.server, place.bucket, shown, log);
  return std::make_unique<FleetFileStore>(place.file, log);
}

Result<FleetView> read_fleet_store(const FleetPlace& place, std::span<const FleetMember> members) {
  return place.server ? read_fleet_bucket(*place.server, place.bucket, members) : read_fleet_file(place.file, members);
}

}  // namespace holdfast

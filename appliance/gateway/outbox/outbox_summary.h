// What waits in the outbox for each site, and the outbox's alerts. It reads only the files that have changed.
//
// Threads: one at a time. The clock outlives it.
#pragma once

#include <functional>
#include <map>
#include <string>
#include <vector>

#include "appliance/base/alert.h"
#include "appliance/gateway/fleet/fleet_view.h"
#include "forwarder/net/file_stamp.h"

namespace holdfast {

inline constexpr AlertCode kOutboxUndelivered = "outbox_undelivered", kOutboxDamaged = "outbox_damaged";

class OutboxSummary {
 public:
  OutboxSummary(std::string state_dir, const Clock& clock) : state_dir_(std::move(state_dir)), clock_(clock) {}

  // Returns whether anything has changed. With `only_site`, it ignores the others.
  bool refresh(const std::string& only_site = {});
  bool is_empty() const { return sites_.empty(); }
  using IsEnrolled = std::function<bool(std::string_view site)>;
  // With `is_enrolled`, they also name the messages that wait for other sites.
  std::vector<Alert> alerts(const IsEnrolled& is_enrolled = {}) const;
  void add_to(FleetView& view) const;

 private:
  struct Site {
    FileStamp stamp;
    Nanoseconds next_change{0};
    std::uint32_t waiting = 0, undelivered = 0, damaged = 0, on_device = 0;
  };

  Result<bool> read(const std::string& only_site);
  std::string sites_text(std::uint32_t Site::* count, const IsEnrolled& is_left_out = {}) const;

  const std::string state_dir_;
  const Clock& clock_;
  std::map<std::string, Site, std::less<>> sites_;
  std::string error_;
};

// For `alert clear`. `code` and `site` may be empty. Returns the alerts that it has ended.
Result<std::vector<Alert>> clear_outbox_alerts(const std::string& state_dir, std::string_view code,
                                               const std::string& site);

}  // namespace holdfast

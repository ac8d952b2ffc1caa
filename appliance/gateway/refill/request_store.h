// The directory <state_dir>/refills, with a file of requests for each site. Commands and the gateway change it under
// one lock, and read it without. Only the first request creates it. Threads: any.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "appliance/gateway/refill/site_requests.h"
#include "forwarder/net/file_stamp.h"
#include "spool/fs/file_system.h"

namespace holdfast {

inline constexpr const char* kRequestsDirectory = "refills";

using RequestChange = std::function<Result<void>(const std::string& site, SiteRequests& requests)>;

Result<SiteRequests> read_site_requests(FileSystem& files, const std::string& site);
// Durable on success. After an error, it restores the files as far as the disk allows. A power loss leaves each site
// with its old or its new requests. `unavailable` if another process has the lock for longer than `lock_limit`.
Result<void> change_site_requests(FileSystem& files, std::span<const std::string> sites, const RequestChange& change,
                                  Nanoseconds lock_limit);

struct StoredRequests {
  FileStamp stamp;
  SiteRequests site;
};
using RequestsBySite = std::map<std::string, StoredRequests>;

class RequestStore {
 public:
  explicit RequestStore(const std::string& state_dir, Nanoseconds lock_limit = std::chrono::minutes(1))
      : path_(state_dir + '/' + kRequestsDirectory), lock_limit_(lock_limit) {}

  const std::string& path() const { return path_; }
  Result<SiteRequests> read(const std::string& site) const;
  // Reads only the files that have changed.
  Result<void> refresh(RequestsBySite& all) const;
  Result<void> change(std::span<const std::string> sites, const RequestChange& change) const;

 private:
  Result<std::unique_ptr<FileSystem>> open() const;  // null if there is no directory

  std::string path_;
  Nanoseconds lock_limit_;
};

}  // namespace holdfast

#include "appliance/gateway/refill/request_store.h"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <set>
#include <thread>
#include <utility>

#include "appliance/base/locked_file.h"
#include "appliance/gateway/refill/request_file.h"
#include "spool/fs/state_file.h"

namespace holdfast {
namespace {

constexpr const char* kRequestsLock = "lock";
constexpr std::string_view kRequestsSuffix = ".requests";
constexpr std::size_t kLargestRequestsFile = std::size_t{4} << 20;
constexpr auto kRequestsLockPoll = std::chrono::milliseconds(2);

std::string requests_file_name(std::string site) {
  return site.append(kRequestsSuffix);
}

Result<std::unique_ptr<File>> lock_requests(FileSystem& files, Nanoseconds limit) {
  const auto deadline = std::chrono::steady_clock::now() + limit;
  for (;; std::this_thread::sleep_for(kRequestsLockPoll)) {
    auto held = files.lock(kRequestsLock);
    if (held || held.error().kind != ErrorKind::unavailable) return held;
    if (std::chrono::steady_clock::now() >= deadline)
      return Error{ErrorKind::unavailable, "another process has locked the refill requests; try again"};
  }
}

}  // namespace

Result<SiteRequests> read_site_requests(FileSystem& files, const std::string& site) {
  const Result<Bytes> bytes = read_file(files, requests_file_name(site), kLargestRequestsFile);
  if (bytes) return decode_site_requests(*bytes);
  if (bytes.error().kind == ErrorKind::not_found) return SiteRequests();
  if (bytes.error().kind == ErrorKind::corrupt) return decode_site_requests({});
  return bytes.error();
}

Result<void> change_site_requests(FileSystem& files, std::span<const std::string> sites, const RequestChange& change,
                                  Nanoseconds lock_limit) {
  struct Replacement {
    std::string name;
    Bytes before, after;
  };
  const auto lock = lock_requests(files, lock_limit);
  if (!lock) return lock.error();
  std::vector<Replacement> changed;
  for (const std::string& site : sites) {
    const Result<SiteRequests> before = read_site_requests(files, site);
    if (!before) return before.error();
    SiteRequests after = *before;
    HOLDFAST_TRY(change(site, after));
    if (after != *before)
      changed.push_back({requests_file_name(site), encode_site_requests(*before), encode_site_requests(after)});
  }
  for (std::size_t at = 0; at < changed.size(); ++at) {
    const FileSync sync = at + 1 == changed.size() ? FileSync::content_and_name : FileSync::content;
    Result<void> written = replace_file(files, changed[at].name, changed[at].after, sync);
    if (written) continue;
    for (const Replacement& undone : std::span(changed).first(at + 1))
      (void)replace_file(files, undone.name, undone.before, FileSync::content_and_name);
    return written;
  }
  return {};
}

Result<std::unique_ptr<FileSystem>> RequestStore::open() const {
  if (::faccessat(AT_FDCWD, path_.c_str(), F_OK, AT_EACCESS) != 0 && (errno == ENOENT || errno == ENOTDIR))
    return std::unique_ptr<FileSystem>();
  return open_state_directory(path_);
}

Result<SiteRequests> RequestStore::read(const std::string& site) const {
  const auto files = open();
  if (!files) return files.error();
  return *files ? read_site_requests(**files, site) : SiteRequests();
}

Result<void> RequestStore::refresh(RequestsBySite& all) const {
  const auto files = open();
  if (!files) return files.error();
  std::set<std::string> sites;
  const auto add = [&](std::string_view name, NameType type) {
    if (type == NameType::file && name.ends_with(kRequestsSuffix))
      sites.emplace(name.substr(0, name.size() - kRequestsSuffix.size()));
    return true;
  };
  if (*files) HOLDFAST_TRY((*files)->list("", add));
  std::erase_if(all, [&](const auto& entry) { return !sites.contains(entry.first); });
  for (const std::string& site : sites) {
    const FileStamp stamp = file_stamp(path_ + '/' + requests_file_name(site));
    StoredRequests& known = all[site];
    // Two replacements within one tick of the file system's clock can leave the same stamp.
    const auto is_moving = [](const SiteRequest& request) { return request.state == RefillState::sending; };
    if (stamp == known.stamp && std::ranges::none_of(known.site.requests, is_moving)) continue;
    Result<SiteRequests> requests = read_site_requests(**files, site);
    if (!requests) return requests.error();
    known = {stamp, *std::move(requests)};
  }
  return {};
}

Result<void> RequestStore::change(std::span<const std::string> sites, const RequestChange& change) const {
  if (sites.empty()) return {};
  if (const std::string lock = path_ + '/' + kRequestsLock; ::access(lock.c_str(), F_OK) != 0) {
    if (const auto created = LockedFile::open(lock, FileKind::state); !created) return created.error();
  }
  const auto files = open_state_directory(path_);
  return files ? change_site_requests(**files, sites, change, lock_limit_) : files.error();
}

}  // namespace holdfast

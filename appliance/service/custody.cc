#include "appliance/service/custody.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>

#include "appliance/base/locked_file.h"
#include "appliance/intake/state/serial_loss.h"
#include "appliance/service/config/feature_registry.h"
#include "appliance/service/config/route_reach.h"
#include "appliance/service/status/loss_alerts.h"
#include "forwarder/net/secret_file.h"
#include "forwarder/uplink/uplink_renames.h"
#include "spool/base/text_encoding.h"
#include "spool/fs/overlay_file_system.h"
#include "spool/fs/posix_path.h"
#include "spool/spool_view.h"
#include "spool/with_spare.h"

namespace holdfast {
namespace {

// What was made for a spool that does not come to be is taken back.
class NewDirectories {
 public:
  ~NewDirectories() {
    for (auto path = made_.rbegin(); path != made_.rend(); ++path) ::rmdir(path->c_str());  // if nothing is in it
  }
  // A directory of mode 0700, and its name on the medium. Whether one that is there may be used is the spool's to say.
  Result<void> make(const std::string& path);
  void keep() { made_.clear(); }

 private:
  std::vector<std::string> made_;
};

Result<void> NewDirectories::make(const std::string& path) {
  if (::mkdir(path.c_str(), 0700) != 0) {
    if (errno == EEXIST) return {};
    return Error{ErrorKind::invalid, "cannot create " + path + ": " + std::strerror(errno)};
  }
  made_.push_back(path);
  if (sync_directory_of_file(path)) return {};
  return Error{ErrorKind::io, "cannot sync " + directory_of_file(path) + ": " + std::strerror(errno)};
}

// The targets that a route names, or all of them.
std::vector<RouteTarget> ends_of(const Config& config, const std::vector<TargetNumber>& numbers,
                                 const RouteConfig* route) {
  std::vector<RouteTarget> ends;
  for (std::size_t place = 0; place < config.targets.size(); ++place) {
    const TargetConfig& target = config.targets[place];
    const bool named = route == nullptr || std::ranges::count(route->targets, target.name) > 0;
    if (named) ends.push_back({numbers[place], target.required});
  }
  return ends;
}

Result<void> number_routes(const Config& config, Custody& custody) {
  Spool& spool = *custody.spool;
  std::vector<RouteRule> rules;
  for (const RouteConfig& route : config.routes) {
    if (route.ignore) {
      rules.push_back({.subjects = route.subjects, .ignore = true, .sources = source_filter(config, route)});
      continue;
    }
    const auto number = spool.route_number(ends_of(config, custody.targets, &route), route.expire_after);
    if (!number) return number.error();
    rules.push_back({route.subjects, *number, route.priority, route.identity, false, source_filter(config, route)});
  }
  if (config.routes.empty()) {
    const auto number = spool.route_number(ends_of(config, custody.targets, nullptr));
    if (!number) return number.error();
    rules.push_back({{">"}, *number, kNormalPriority});
  }
  for (const RouteRule& rule : rules) custody.routes.push_back(rule.route);
  custody.router = Router(std::move(rules));
  std::vector<RouteNumber> storing = custody.routes;
  std::erase(storing, RouteNumber{});  // those that ignore have no number
  spool.set_configured_routes(storing, [router = custody.router](const Envelope& envelope) {
    const auto routed = router.route(envelope);
    const Routed* way = std::get_if<Routed>(&routed);
    return way == nullptr ? std::nullopt : std::optional(way->route);
  });
  return {};
}

std::vector<std::string> gateway_target_names(const Config& config) {
  std::vector<std::string> gateways;
  for (const TargetConfig& target : config.targets) {
    if (target.traits().gateway) gateways.push_back(target.name);
  }
  return gateways;
}

bool has_same_gateway_key(const TargetConfig& one, const TargetConfig& other) {
  const auto& own = one.traits().gateway;
  const auto& theirs = other.traits().gateway;
  if (!own || !theirs) return false;
  if (own->gateway_key == theirs->gateway_key) return true;
  constexpr std::size_t kLongestPublicKeyFile = 4096;
  const auto key = read_secret_text(own->gateway_key, kLongestPublicKeyFile);
  const auto other_key = read_secret_text(theirs->gateway_key, kLongestPublicKeyFile);
  return key && other_key && trim_blanks(first_filled_line(*key)) == trim_blanks(first_filled_line(*other_key));
}

// B11 in appliance/gateway/balance/RULES.md. `routes` are the numbers of the configured ones.
HubScope hub_scope_of(const Config& config, const std::vector<RouteNumber>& routes, const TargetConfig& target) {
  const auto names = [](const RouteConfig& route, const std::string& name) {
    return std::ranges::count(route.targets, name) > 0;
  };
  HubScope scope;
  for (const TargetConfig& other : config.targets) {
    const auto has_own = [&](const RouteConfig& route) {
      return names(route, other.name) && !names(route, target.name);
    };
    if (std::ranges::any_of(config.routes, has_own) && has_same_gateway_key(target, other)) {
      scope.siblings.push_back(other.name);
    } else if (other.name != target.name) {
      scope.local_targets.insert(other.name);
    }
  }
  const auto is_local = [&](const std::string& name) { return scope.local_targets.contains(name); };
  for (std::size_t place = 0; place < config.routes.size(); ++place) {
    const RouteConfig& route = config.routes[place];
    if (!route.ignore && std::ranges::all_of(route.targets, is_local)) scope.local_routes.insert(routes.at(place));
  }
  for (const SourceConfig& source : config.sources) {
    const auto feeds_hub = [&](const TargetConfig& one) { return !is_local(one.name) && reaches(config, source, one); };
    if (std::ranges::none_of(config.targets, feeds_hub)) scope.local_sources.insert(source.name);
  }
  return scope;
}

std::unique_ptr<ReportMemo> open_report_memo(const Config& config, const Custody& custody) {
  std::map<std::string, HubScope> scopes;
  for (const TargetConfig& target : config.targets) {
    if (target.traits().gateway) scopes[target.name] = hub_scope_of(config, custody.routes, target);
  }
  return std::make_unique<ReportMemo>(*custody.spool, gateway_target_names(config), std::move(scopes));
}

std::unique_ptr<LossStore> open_losses(const Config& config, const Custody& custody) {
  ApplianceStatus status;
  status.spool = custody.spool->status();
  for (const auto& feature : custody.features) feature->add_to_status(status);
  std::map<std::string, std::string> ids;
  for (const SourceConfig& source : config.sources) {
    SourceStatus& stored = status.sources.emplace_back().status;
    stored.name = source.name;
    ids[source.name] = source.id;
    if (source.type->report_stored_losses)
      source.type->report_stored_losses(config.appliance.state_dir, source.id, stored);
  }
  const Clock& clock = system_clock(config.appliance.trust_clock);
  return std::make_unique<LossStore>(*custody.state_files, clock, gateway_target_names(config), counted_losses(status),
                                     ids);
}

void note_serial_losses(const Config& config, LossStore& losses) {
  for (const SourceConfig& source : config.sources) {
    std::optional<Alert> alert = serial_loss_alert(config.appliance.state_dir, source.id);
    if (!alert) continue;
    alert->about = source.name;
    losses.update({*alert}, system_clock().monotonic());
  }
}

Result<void> open_features(const FeatureContext& context, bool those_with_losses) {
  for (const FeatureType& type : feature_types()) {
    if (type.open == nullptr || type.counts_losses != those_with_losses) continue;
    auto feature = type.open(context);
    if (!feature) return within(context.config.appliance.state_dir, feature.error());
    if (*feature != nullptr) context.custody.features.push_back(std::move(*feature));
  }
  return {};
}

// Opens the state directory unless the custody has it already.
Result<void> load_state(const Config& config, const SecretKey& key, FileSystem& spool_files, Custody& custody) {
  const bool carries = std::ranges::any_of(
      config.targets, [](const TargetConfig& target) { return target.traits().gateway.has_value(); });
  if (!custody.state_files) {
    auto files = open_state_directory(config.appliance.state_dir);
    if (!files) return config.uplinks.empty() && !carries ? Result<void>() : files.error();
    custody.state_files = std::move(*files);
  }
  const Clock& clock = system_clock(config.appliance.trust_clock);
  auto times = Timekeeper::open(*custody.state_files, clock, custody.spool->run(), system_boot_id());
  if (!times) return within(config.appliance.state_dir, times.error());
  custody.times = std::move(*times);
  custody.spool->set_time_source(custody.times);
  custody.rejections = std::make_unique<Rejections>(*custody.spool, *custody.state_files, key);
  HOLDFAST_TRY(open_features({config, key, spool_files, custody}, /*those_with_losses=*/true));
  custody.losses = open_losses(config, custody);
  const BootTime now{system_boot_id(), clock.monotonic(), clock.wall()};
  custody.silences = std::make_unique<SourceSilences>(*custody.state_files, config.sources, now);
  const auto next_sequence = [&spool = *custody.spool] { return spool.next_sequence(); };
  for (const TargetConfig& target : config.targets) {
    custody.sent.push_back(std::make_shared<SentRecords>(*custody.state_files, target.name, system_clock(),
                                                         next_sequence, !custody.spool->former_sites().empty()));
  }
  if (carries) custody.reports = open_report_memo(config, custody);
  if (custody.spool->status().index_was_damaged) {
    for (const std::string& gateway : gateway_target_names(config))
      custody.reports->carry_over(gateway, custody.losses->missing_from_totals(gateway));
  }
  if (config.uplinks.empty()) {
    find_renamed_uplinks({}, *custody.state_files);  // marks the last one as removed
    return {};
  }
  const UplinkEnvironment environment{*custody.state_files, clock, system_network(),
                                      stagger_of(config.appliance.site), custody.times.get(),
                                      custody.spool->run().number};
  custody.uplinks = std::make_unique<Uplinks>(config.uplinks, config.targets, environment);
  return {};
}

// Since Linux 6.15, an ext4 that has stopped writing after an error is no longer flagged as read-only.
Result<void> check_writable(const std::string& directory) {
  struct statvfs about {};
  const bool flagged = ::statvfs(directory.c_str(), &about) == 0 && (about.f_flag & ST_RDONLY) != 0;
  const Descriptor probe(::open((directory + "/LOCK").c_str(), O_WRONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC));
  if (!flagged && (probe || errno != EROFS)) return {};
  return Error{ErrorKind::io,
               directory + ": Read-only file system, so the spool cannot be changed; save its records to another disk "
                           "with `holdfast spool export -o FILE`, then repair or replace this one"};
}

// Shared, and without write access. If the file is missing and cannot be created, no writer can lock it either.
Result<Descriptor> lock_for_reading(const std::string& directory) {
  const std::string path = directory + "/LOCK";
  constexpr int kFlags = O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC;
  Descriptor lock(::open(path.c_str(), kFlags));
  if (!lock && errno == ENOENT) {
    lock = Descriptor(::open(path.c_str(), kFlags | O_CREAT, 0600));
    if (!lock) return lock;
  }
  if (lock && ::flock(lock.get(), LOCK_SH | LOCK_NB) == 0) return lock;
  if (errno != EWOULDBLOCK) return Error{ErrorKind::invalid, "cannot lock " + path + ": " + std::strerror(errno)};
  return Error{ErrorKind::unavailable,
               directory + ": the spool is locked by another process (LOCK); is holdfast already running?"};
}

Result<void> load_spool(const Config& config, const SecretKey& key, FileSystem& files, Custody& custody,
                        bool is_view = false) {
  SpoolOptions options = config.spool;
  options.removes_dead_names = !is_view;
  options.helpers = helpers_of_this_machine();
  options.removers = kRemovers;
  for (const TargetConfig& target : config.targets) {
    if (!target.required) options.optional_targets.emplace(target.name, target.backlog);
  }
  for (const SourceConfig& source : config.sources) {
    if (!source.stream.empty()) options.source_streams.push_back(source.stream);
  }
  auto spool =
      open_spool_with_spare(files, custody.state_files.get(), system_clock(config.appliance.trust_clock), options, key);
  if (!spool) return within(spool_directory(config), spool.error());
  custody.spool = std::move(*spool);
  return {};
}

Result<void> apply_config(const Config& config, const SecretKey& key, FileSystem& spool_files, Custody& custody) {
  for (const TargetConfig& target : config.targets) {
    const auto number = custody.spool->target_number(target.name);
    if (!number) return number.error();
    custody.targets.push_back(*number);
  }
  custody.spool->set_active_targets(custody.targets);
  HOLDFAST_TRY(number_routes(config, custody));
  HOLDFAST_TRY(load_state(config, key, spool_files, custody));
  return open_features({config, key, spool_files, custody}, /*those_with_losses=*/false);
}

}  // namespace

Result<Custody> open_custody(const Config& config, const SecretKey& key) {
  NewDirectories directories;
  if (config.takes_custody) HOLDFAST_TRY(directories.make(directory_of_file(config.appliance.state_dir)));
  HOLDFAST_TRY(directories.make(config.appliance.state_dir));
  HOLDFAST_TRY(directories.make(spool_directory(config)));
  HOLDFAST_TRY(check_writable(spool_directory(config)));
  Custody custody;
  auto files = open_posix_file_system(spool_directory(config));
  if (!files) return files.error();
  custody.files = std::move(*files);
  // load_state() reports a failure if the configuration needs the directory.
  if (auto state = open_state_directory(config.appliance.state_dir)) custody.state_files = std::move(*state);
  HOLDFAST_TRY(load_spool(config, key, *custody.files, custody));
  directories.keep();
  HOLDFAST_TRY(apply_config(config, key, *custody.files, custody));
  return custody;
}

Result<StateView> open_state_view(const Config& config, std::unique_ptr<File> scratch) {
  auto spool_disk = open_posix_file_system(spool_directory(config));
  if (!spool_disk) return spool_disk.error();
  auto state_disk = open_state_directory(config.appliance.state_dir);
  if (!state_disk) return state_disk.error();
  auto lock = lock_for_reading(spool_directory(config));
  if (!lock) return lock.error();
  StateView view;
  view.lock = std::move(*lock);
  view.spool_disk = std::move(*spool_disk);
  view.spool_files = make_overlay_file_system(*view.spool_disk, std::move(scratch));
  view.state_disk = std::move(*state_disk);
  return view;
}

Result<Custody> open_custody_in_view(const Config& config, const SecretKey& key, StateView& view) {
  Custody custody;
  HOLDFAST_TRY(skip_unreadable_journal(*view.spool_files));
  custody.state_files = make_overlay_file_system(*view.state_disk, nullptr);
  HOLDFAST_TRY(load_spool(config, key, *view.spool_files, custody, /*is_view=*/true));
  HOLDFAST_TRY(apply_config(config, key, *view.spool_files, custody));
  return custody;
}

ApplianceStatus idle_status(const Config& config, const Custody& custody) {
  const Spool& spool = *custody.spool;
  ApplianceStatus status;
  status.version = HOLDFAST_VERSION;
  status.is_gateway = config.takes_custody;
  status.site = spool.site();
  status.configured_site = config.appliance.site;
  status.wall = system_clock().wall();
  status.monotonic = system_clock().monotonic();
  if (custody.times && custody.times->observe()) status.clock = custody.times->status();
  status.max_bytes = config.spool.limits.max_bytes;
  status.max_records = config.spool.limits.max_records;
  status.min_free_bytes = config.spool.limits.min_free_bytes;
  status.evicts = !config.spool.evict.empty();
  for (const RouteConfig& route : config.routes) status.expires |= route.expire_after > Nanoseconds(0);
  // First, so that a piece which is committed meanwhile counts in at least one of the two (P6).
  for (const SourceConfig& source : config.sources) {
    const std::vector<LargeFile> files = large_files_of(source);
    for (const LargeFile& file : files) {
      status.source_bytes += file.unstored_bytes;
      status.large_file_bytes += file.size;
    }
    for (const TargetConfig& target : config.targets) {
      if (!files.empty() && reaches(config, source, target))
        std::ranges::copy(files, std::back_inserter(status.large_files[target.name]));
    }
  }
  status.spool = spool.status();
  status.spool_directory = spool_directory(config);
  status.uplinks = custody.uplinks->status(status.spool);
  if (custody.rejections) status.rejections = custody.rejections->views();
  if (custody.silences) status.silent_sources = custody.silences->alerts();
  for (const auto& feature : custody.features) feature->add_to_status(status);
  if (custody.losses) note_serial_losses(config, *custody.losses);
  update_losses(custody, status);
  return status;
}

void update_losses(const Custody& custody, ApplianceStatus& status) {
  if (custody.losses) status.losses = custody.losses->update(counted_losses(status), status.monotonic);
}

}  // namespace holdfast

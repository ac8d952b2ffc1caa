#include "appliance/service/web/web_service.h"

#include <algorithm>
#include <utility>

#include "appliance/base/progress.h"
#include "appliance/service/web/health.h"
#include "appliance/service/web/metrics.h"
#include "appliance/service/web/read_only_server.h"
#include "appliance/service/web/status_page.h"
#include "spool/fs/path.h"
#include "spool/fs/posix_path.h"
#include "spool/fs/state_file.h"

namespace holdfast {
namespace {

constexpr Nanoseconds kSampleInterval = std::chrono::seconds(1);
// While samples are offered, an idle sampler has only the history to save.
constexpr Nanoseconds kPauseWithOffers = std::chrono::seconds(30);
// Counted from the start of the sample in progress, so one stall delays all requests together by no more than this.
constexpr Nanoseconds kSampleWait = std::chrono::milliseconds(20);
// The interval between saves doubles from the first value to the second, so that a short run also leaves its history.
constexpr Nanoseconds kFirstSave = std::chrono::seconds(2);
constexpr Nanoseconds kSaveInterval = std::chrono::minutes(15);

struct StatusSample {
  ApplianceStatus status;
  BacklogHistory history;
  Nanoseconds taken_at{0};  // by Progress::now()
};

// Reads the appliance's status on a thread of its own, so that a request never waits for the spool's locks or the disk.
// It also records the backlog's history and saves it.
//
// Threads: latest() and offer() may be called from any.
class StatusSampler {
 public:
  // Takes the first sample before it returns. `read` may block. `activity` is as for Worker.
  StatusSampler(std::function<ApplianceStatus()> read, std::string history_path, Log& log, Activity* activity);
  // Waits for a sample in progress, and saves the history.
  ~StatusSampler();

  // A new sample if one can be taken within a few milliseconds, otherwise the previous one.
  std::shared_ptr<const StatusSample> latest();
  // See WebService::offer().
  void offer(ApplianceStatus status, Nanoseconds taken_at);

 private:
  StepPause step();
  void sample();
  void publish(ApplianceStatus status, Nanoseconds taken_at);
  void save();

  const std::function<ApplianceStatus()> read_;
  const std::string history_path_;
  Log& log_;

  // Used by the sampling thread.
  const Nanoseconds started_at_;
  Nanoseconds save_at_;
  bool save_failed_ = false;

  std::mutex mutex_;  // guards the following
  std::condition_variable changed_;
  BacklogHistory history_;
  Nanoseconds recorded_at_;
  std::shared_ptr<const StatusSample> latest_;
  bool was_asked_ = false, was_offered_ = false;  // since the last step
  std::optional<Nanoseconds> busy_since_;

  std::unique_ptr<Worker> worker_;
};

StatusSampler::StatusSampler(std::function<ApplianceStatus()> read, std::string history_path, Log& log,
                             Activity* activity)
    : read_(std::move(read)),
      history_path_(std::move(history_path)),
      log_(log),
      started_at_(Progress::now()),
      save_at_(started_at_ + kFirstSave),
      history_(load_history(history_path_)),
      recorded_at_(started_at_) {
  history_.mark_restart();
  sample();
  worker_ = std::make_unique<Worker>("web-status", std::bind_front(&StatusSampler::step, this), activity);
}

StatusSampler::~StatusSampler() {
  worker_->stop();
  worker_->ended_by(Nanoseconds::max());
  save();
}

std::shared_ptr<const StatusSample> StatusSampler::latest() {
  const Nanoseconds asked_at = Progress::now();
  std::unique_lock lock(mutex_);
  was_asked_ = true;
  worker_->wake();
  const Nanoseconds limit = busy_since_.value_or(asked_at) + kSampleWait - asked_at;
  if (limit > Nanoseconds(0)) changed_.wait_for(lock, limit, [&] { return latest_->taken_at >= asked_at; });
  return latest_;
}

void StatusSampler::offer(ApplianceStatus status, Nanoseconds taken_at) {
  publish(std::move(status), taken_at);
  const std::lock_guard lock(mutex_);
  was_offered_ = true;
}

StepPause StatusSampler::step() {
  std::unique_lock lock(mutex_);
  busy_since_ = Progress::now();
  const bool was_asked = std::exchange(was_asked_, false), was_offered = std::exchange(was_offered_, false);
  lock.unlock();
  if (was_asked || !was_offered) sample();
  if (Progress::now() >= save_at_) save();
  lock.lock();
  busy_since_.reset();
  return {kSampleInterval, was_offered ? kPauseWithOffers : kIdlePause};
}

void StatusSampler::sample() {
  const Nanoseconds now = Progress::now();
  publish(read_(), now);
}

void StatusSampler::publish(ApplianceStatus status, Nanoseconds taken_at) {
  const std::lock_guard lock(mutex_);
  if (taken_at < recorded_at_) return;
  history_.add(taken_at - std::exchange(recorded_at_, taken_at), status.spool.in_custody);
  latest_ = std::make_shared<const StatusSample>(StatusSample{std::move(status), history_, taken_at});
  changed_.notify_all();
}

void StatusSampler::save() {
  std::unique_lock lock(mutex_);
  const BacklogHistory history = history_;
  lock.unlock();
  const Result<void> saved = save_history(history_path_, history);
  if (!saved && !save_failed_) log_.warning("the backlog chart will not survive a restart", {{"error", saved.error()}});
  save_failed_ = !saved;
  const Nanoseconds now = Progress::now();
  save_at_ = now + std::clamp(now - started_at_, kFirstSave, kSaveInterval);
}

class StatusServer final : public WebService {
 public:
  StatusServer(const Config& config, const ServiceProbe& probe, Log& log)
      : sampler_(probe.status, config.appliance.state_dir + "/backlog.history", log, probe.activity) {
    WebContent content;
    content.live = probe.live;
    const WebExtension* more = probe.extension;
    content.not_ready = [this, more] {
      const std::vector<std::string> reasons = report_of(*sampler_.latest()).not_ready;
      return reasons.empty() && more != nullptr ? more->not_ready() : reasons;
    };
    content.metrics = [this, more] {
      const auto sample = sampler_.latest();
      return render_metrics(sample->status, report_of(*sample)) +
             (more != nullptr ? more->metrics(sample->status) : "");
    };
    content.page = [this, more, features = probe.feature_sections](std::string_view query) {
      const auto sample = sampler_.latest();
      return render_status_page(sample->status, report_of(*sample), sample->history, query,
                                more != nullptr ? more->page_sections(sample->status) : Html(), features);
    };
    server_ = start_read_only_server(config.web, std::move(content), log);
  }

  bool listens() const { return server_ != nullptr; }
  void offer(ApplianceStatus status, Nanoseconds taken_at) override { sampler_.offer(std::move(status), taken_at); }

 private:
  static HealthReport report_of(const StatusSample& sample) {
    return health_report(sample.status, Progress::now() - sample.taken_at);
  }

  StatusSampler sampler_;
  std::unique_ptr<HttpServer> server_;  // last, so that it stops first
};

}  // namespace

BacklogHistory load_history(const std::string& path) {
  const auto directory = open_directory_of_file(path);
  Bytes bytes = BacklogHistory().encode();
  if (!directory || !read_range(**directory, last_name(path), 0, bytes.size(), bytes)) return {};
  return BacklogHistory::decode(bytes).value_or(BacklogHistory());
}

Result<void> save_history(const std::string& path, const BacklogHistory& history) {
  const auto directory = open_directory_of_file(path);
  return directory ? overwrite_file(**directory, last_name(path), history.encode(), FileSync::none) : directory.error();
}

std::unique_ptr<WebService> start_web_service(const Config& config, const ServiceProbe& probe, Log& log) {
  if (!config.web.listen) return nullptr;
  auto server = std::make_unique<StatusServer>(config, probe, log);
  if (!server->listens()) return nullptr;
  return server;
}

}  // namespace holdfast

#include "appliance/service/running_sources.h"

#include <sched.h>

#include <algorithm>

namespace holdfast {
namespace {

constexpr Nanoseconds kSourcesOpenWithin = std::chrono::seconds(5);  // so that "ready" means that the ports are open
constexpr Nanoseconds kSourceLeftAfter = std::chrono::seconds(3);    // then only its successor waits for it

// The service's threads use SCHED_BATCH, so on a busy machine each wakeup waits for another program's time slice.
// A listener's producer would wait for several of them per message, so its threads get the normal policy.
//
// While it exists, the calling thread has the normal policy, and the threads that it starts keep it.
class ListenerScheduling {
 public:
  ListenerScheduling() : changed_(::sched_getscheduler(0) == SCHED_BATCH && set_policy(SCHED_OTHER)) {}
  ~ListenerScheduling() {
    if (changed_) set_policy(SCHED_BATCH);
  }
  ListenerScheduling(const ListenerScheduling&) = delete;
  ListenerScheduling& operator=(const ListenerScheduling&) = delete;

 private:
  static bool set_policy(int policy) {
    const sched_param none{};
    return ::sched_setscheduler(0, policy, &none) == 0;
  }

  const bool changed_;
};

}  // namespace

std::vector<RunningSources::Attached> RunningSources::attach(const ServiceConfig& config,
                                                             const SourceStarter& starter) {
  std::erase_if(entries_, [](const Entry& one) { return one.stopped_at && one.loop->ended_by(Progress::now()); });
  has_spool_ = true;
  activity_.note();
  std::vector<Attached> attached;
  std::vector<SourceLoop*> opening;
  for (const SourceConfig& source : config.config().sources) {
    const auto kept =
        std::ranges::find_if(entries_, [&](const Entry& one) { return one.id == source.id && !one.stopped_at; });
    if (kept != entries_.end()) {
      kept->loop->set_name(source.name);
      attached.push_back({kept->loop.get(), kept->loop->view()});
      kept->loop->gate().open(starter.access(source, &activity_));
      continue;
    }
    const auto settings = config.settings_of(source.id);
    const bool may_hang = !settings || std::ranges::count(entries_, source.id, &Entry::id) > 0;
    attached.push_back({start(source, settings, starter), {}});
    if (!may_hang) opening.push_back(attached.back().loop);
  }
  const Nanoseconds deadline = Progress::now() + kSourcesOpenWithin;
  for (SourceLoop* loop : opening) loop->await_open(deadline);
  return attached;
}

SourceLoop* RunningSources::start(const SourceConfig& source, const std::optional<std::string>& settings,
                                  const SourceStarter& starter) {
  SourceLoop::Predecessors predecessors;
  for (const Entry& entry : entries_) {
    if (entry.id == source.id) predecessors.push_back(entry.loop);
  }
  const bool listens = source.listen.has_value();
  std::optional<ListenerScheduling> scheduling;
  if (listens) scheduling.emplace();
  entries_.push_back({source.id, settings, listens, starter.start(source, &activity_, end_, std::move(predecessors))});
  return entries_.back().loop.get();
}

void RunningSources::stop_changed(const ServiceConfig& next, bool listeners) {
  for (Entry& entry : entries_) {
    const bool is_unchanged = entry.settings && entry.settings == next.settings_of(entry.id);
    if (is_unchanged || entry.stopped_at || entry.listens != listeners) continue;
    entry.stopped_at = Progress::now();
    entry.loop->stop();
  }
}

void RunningSources::await_stopped() {
  for (const Entry& entry : entries_) {
    if (entry.stopped_at && !entry.loop->overdue(Progress::now()))
      entry.loop->ended_by(*entry.stopped_at + kSourceLeftAfter);
  }
}

void RunningSources::begin_reload(const ServiceConfig& next) {
  stop_changed(next, false);
}

bool RunningSources::detach(const ServiceConfig& next, Nanoseconds deadline) {
  await_stopped();
  stop_changed(next, true);
  await_stopped();
  has_spool_ = false;
  return std::ranges::all_of(entries_, [&](const Entry& entry) {
    SpoolGate& gate = entry.loop->gate();
    return entry.stopped_at ? gate.close(deadline) : gate.suspend(deadline);
  });
}

void RunningSources::stop() {
  for (const Entry& entry : entries_) {
    entry.loop->stop();
    if (!has_spool_) entry.loop->gate().close(Progress::now());
  }
}

bool RunningSources::ended_by(Nanoseconds deadline) {
  bool ended = true;
  for (const Entry& entry : entries_) {
    const Nanoseconds now = Progress::now();
    ended = entry.loop->ended_by(entry.loop->overdue(now) ? now : deadline) && ended;
    entry.loop->gate().close(deadline);
  }
  return ended;
}

}  // namespace holdfast

// The sources of the service. They outlive a Service: a reload keeps those whose settings are unchanged (rule S5), and
// leaves behind those that hang (rule S3).
//
// Threads: one at a time.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "appliance/service/reload.h"
#include "appliance/service/source_starter.h"

namespace holdfast {

class RunningSources {
 public:
  struct Attached {
    SourceLoop* loop;   // valid until the next attach()
    SourceView before;  // empty for a source that has just started
  };

  explicit RunningSources(EndOfLife end) : end_(std::move(end)) {}

  Activity& activity() { return activity_; }

  // Gives the kept sources the new spool, starts the others, and waits a few seconds for them to open. The result is in
  // the order of the configuration.
  std::vector<Attached> attach(const ServiceConfig& config, const SourceStarter& starter);

  // A reload begins. Stops the sources that `next` changes, except listeners, whose clients may have no buffer.
  void begin_reload(const ServiceConfig& next);
  // Stops the changed listeners too, and takes the spool from every source. False: one still uses it at `deadline`.
  bool detach(const ServiceConfig& next, Nanoseconds deadline);

  void stop();
  // After stop(). If it returns false, this object must not be destroyed.
  bool ended_by(Nanoseconds deadline);

 private:
  struct Entry {
    std::string id;
    std::optional<std::string> settings;
    bool listens = false;
    std::shared_ptr<SourceLoop> loop;
    std::optional<Nanoseconds> stopped_at{};
  };

  SourceLoop* start(const SourceConfig& source, const std::optional<std::string>& settings,
                    const SourceStarter& starter);
  void stop_changed(const ServiceConfig& next, bool listeners);
  void await_stopped();

  const EndOfLife end_;
  Activity activity_;
  std::vector<Entry> entries_;  // with the stopped ones that may not have ended
  bool has_spool_ = false;
};

}  // namespace holdfast

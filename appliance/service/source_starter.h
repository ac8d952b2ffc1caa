// Starts the sources of one configuration, and holds what they share: the means to recognise holdfast's own output.
//
// Threads: any. The configuration and the custody outlive it, and it outlives the deliveries and each access().
#pragma once

#include <map>
#include <memory>
#include <mutex>

#include "appliance/service/custody.h"
#include "appliance/service/source_loop.h"

namespace holdfast {

class SourceStarter {
 public:
  SourceStarter(const Config& config, const Custody& custody);

  // Does not wait for the source. `activity` may be null.
  std::unique_ptr<SourceLoop> start(const SourceConfig& source, Activity* activity, const EndOfLife& end,
                                    SourceLoop::Predecessors predecessors = {}) const;
  // For a source that an earlier configuration has started.
  SpoolGate::Access access(const SourceConfig& source, Activity* activity) const;
  // Saves the sources' ids once; start() does so too. After a failure they still work, but a later rename may be
  // missed.
  const Result<void>& save_ids() const;
  // For DeliveriesOptions::on_read_for_loop.
  void note_output(const DueRecord& record) const;
  // Stores the losses that the source reports.
  void note_losses(const SourceLoop& source) const;

 private:
  const Config& config_;
  const Custody& custody_;
  std::map<const SourceType*, std::unique_ptr<OwnOutput>> own_outputs_;  // for each type in use; may be null
  mutable std::once_flag save_ids_once_;
  mutable Result<void> saved_ids_;
};

}  // namespace holdfast

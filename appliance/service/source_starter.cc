#include "appliance/service/source_starter.h"

namespace holdfast {

SourceStarter::SourceStarter(const Config& config, const Custody& custody) : config_(config), custody_(custody) {
  std::vector<std::string> sites = custody.spool->former_sites();
  sites.push_back(custody.spool->site());
  for (const SourceConfig& source : config.sources) {
    auto& output = own_outputs_[source.type];
    if (!output && source.type->make_own_output) output = source.type->make_own_output(sites, config.targets);
  }
}

std::unique_ptr<SourceLoop> SourceStarter::start(const SourceConfig& source, Activity* activity,
                                                 const EndOfLife& end) const {
  Spool& spool = *custody_.spool;
  return std::make_unique<SourceLoop>(
      source.factory->create(source, spool), source.factory->create_dead_letters(config_.appliance.site), spool,
      custody_.router,
      IntakeRules{spool.site(), source.identity, source.batch, source.on_conflict, source.on_duplicate,
                  config_.spool.limits.max_record_bytes, own_outputs_.at(source.type).get(), activity},
      end);
}

void SourceStarter::note_output(const DueRecord& record) const {
  for (const auto& [type, output] : own_outputs_) {
    if (output) output->note(record);
  }
}

void SourceStarter::note_losses(const SourceLoop& source) const {
  if (custody_.losses) custody_.losses->note_source(source.view().status);
}

}  // namespace holdfast

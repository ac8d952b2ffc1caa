#include "appliance/service/source_starter.h"

#include <sys/statvfs.h>

#include <algorithm>
#include <utility>

#include "appliance/intake/state/source_ids.h"
#include "appliance/intake/state/source_state.h"
#include "appliance/service/config/route_reach.h"
#include "forwarder/settings/environment.h"

namespace holdfast {
namespace {

std::vector<std::shared_ptr<const PointKeys>> point_keys_for(const Config& config, const SourceConfig& source) {
  std::vector<std::shared_ptr<const PointKeys>> all;
  for (const TargetConfig& target : config.targets) {
    auto keys = target.traits().point_keys;
    if (keys != nullptr && reaches(config, source, target)) all.push_back(std::move(keys));
  }
  return all;
}

}  // namespace

SourceStarter::SourceStarter(const Config& config, const Custody& custody) : config_(config), custody_(custody) {
  std::vector<std::string> sites = custody.spool->former_sites();
  sites.push_back(custody.spool->site());
  for (const SourceConfig& source : config.sources) {
    auto& output = own_outputs_[source.type];
    if (!output && source.type->make_own_output) output = source.type->make_own_output(sites, config.targets);
  }
}

std::unique_ptr<SourceLoop> SourceStarter::start(const SourceConfig& source, Activity* activity, const EndOfLife& end,
                                                 SourceLoop::Predecessors predecessors) const {
  (void)save_ids();
  auto open = [source, site = config_.appliance.site](SpoolGate& gate) -> Result<SourceLoop::Parts> {
    if (!source.unset_variable.empty()) return Error{ErrorKind::invalid, unset_variable_problem(source.unset_variable)};
    if (const std::string overlap = source.find_overlap ? source.find_overlap() : ""; !overlap.empty())
      return Error{ErrorKind::invalid, source.factory->address() + ' ' + overlap};
    SourceLoop::Parts parts;
    parts.source = source.factory->create(source, gate);
    parts.dead_letters = source.factory->create_dead_letters(site);
    return parts;
  };
  SourceLoop::InputProbe probe;
  if (source.find_overlap) {
    probe = [directory = source.factory->address()] {
      struct statvfs ignored{};  // no cache answers this call
      return ::statvfs(directory.c_str(), &ignored) == 0;
    };
  }
  return std::make_unique<SourceLoop>(source.name, std::move(open), access(source, activity), end,
                                      std::move(predecessors), std::move(probe));
}

SpoolGate::Access SourceStarter::access(const SourceConfig& source, Activity* activity) const {
  Spool& spool = *custody_.spool;
  auto rules = std::make_shared<IntakeRules>(
      IntakeRules{spool.site(), source.identity, source.batch, source.on_conflict, source.on_duplicate,
                  config_.spool.limits.max_record_bytes, own_outputs_.at(source.type).get(), activity});
  if (source.id != source.name) rules->source_id = source.id;
  rules->source_name = source.name;
  rules->readings = {source.time, source.names_files, point_keys_for(config_, source), config_.appliance.state_dir,
                     source_state_name(source.id + "+times")};
  DueRecord purpose;
  purpose.key = "saved times";
  rules->readings.secret = spool.content_digest(purpose).bytes;
  rules->observers = custody_.observers;
  rules->is_from_hub = source.is_from_hub();
  const auto true_time = [times = custody_.times.get()] {
    return times != nullptr ? times->status().true_time : std::nullopt;
  };
  SpoolGate::Access access{&spool, &custody_.router, std::move(rules), true_time};
  access.keeps_order = std::ranges::any_of(config_.targets, [&](const TargetConfig& target) {
    return target.keep_order && source.sends_pieces && reaches(config_, source, target);
  });
  return access;
}

const Result<void>& SourceStarter::save_ids() const {
  std::call_once(save_ids_once_,
                 [this] { saved_ids_ = save_source_ids(config_.appliance.state_dir, config_.sources); });
  return saved_ids_;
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

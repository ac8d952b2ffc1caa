#include "appliance/gateway/fleet_notes.h"

#include <fnmatch.h>

#include <algorithm>
#include <map>
#include <utility>

#include "appliance/gateway/fleet/store_problem.h"

namespace holdfast {
namespace {

// The last contact must be known more precisely than the silence that makes a device late.
constexpr int kContactsPerSilence = 4;

// The site's own name wins, and then the longest pattern.
std::optional<Nanoseconds> late_after_of(const FleetConfig& config, const std::string& site) {
  std::optional<Nanoseconds> found;
  std::size_t longest = 0;
  for (const auto& [pattern, silence] : config.late_after_by_site) {
    if (pattern == site) return silence;
    if (pattern.size() <= longest || ::fnmatch(pattern.c_str(), site.c_str(), 0) != 0) continue;
    longest = pattern.size();
    found = silence;
  }
  return found;
}

// A device of an earlier release does not stamp its reports. It loads each priority in order, so the first record that
// is not urgent dates a stick.
std::optional<ReportStamp> stamp_from_records(std::span<const DueRecord> records) {
  const auto first = std::ranges::find_if_not(records, [](const DueRecord& record) { return is_urgent(record); });
  if (first == records.end()) return std::nullopt;
  const auto accepted = std::chrono::floor<std::chrono::seconds>(Nanoseconds(first->accepted_wall_ns));
  return ReportStamp{kUnknownSpool, 0, 0, first->sequence, accepted};
}

}  // namespace

FleetOptions fleet_options(const GatewayConfig& config) {
  FleetOptions options;
  options.place = {config.fleet.file.empty() ? config.nats : std::nullopt, config.fleet_bucket, config.fleet.file};
  options.shown = config.web.listen.has_value();
  options.gives_checkpoints = !config.takes_custody;
  const auto allow_for = [&](Nanoseconds silence) {
    options.contact_every = std::min(options.contact_every, silence / kContactsPerSilence);
  };
  if (config.fleet.late_after) allow_for(*config.fleet.late_after);
  for (const auto& [pattern, silence] : config.fleet.late_after_by_site) allow_for(silence);
  return options;
}

FleetOptions unload_fleet_options(const GatewayConfig& config) {
  FleetOptions options = fleet_options(config);
  options.shown = false;
  options.by_stick = true;
  return options;
}

std::vector<FleetMember> fleet_members(const DeviceTable& table, const FleetConfig& config) {
  std::vector<FleetMember> members;
  members.reserve(table.devices().size());
  for (const EnrolledDevice& device : table.devices()) {
    const std::optional<Nanoseconds> own = late_after_of(config, device.site);
    members.push_back({device.key, device.site, own ? own : config.late_after, own ? own : config.stick_late_after});
  }
  return members;
}

Alert fleet_store_alert(Alert alert, std::span<const RequestServer::State> transports) {
  const auto is_failing_nats = [](const RequestServer::State& state) {
    return std::string_view(state.transport) == "nats" && !state.receiving && !state.error.empty();
  };
  if (alert.code != kFleetBucketAlert || std::ranges::none_of(transports, is_failing_nats)) return alert;
  return {alert.code, "", "the fleet view is out of date, because its bucket is on the NATS server",
          "restore the connection to that server"};
}

PartCache::IsAwaited awaited_parts(const FleetView& view) {
  if (!view.known) return {};
  std::map<std::string_view, const FleetRow*> rows;  // by key id, with which a fingerprint begins
  for (const FleetRow& row : view.rows) rows[std::string_view(row.fingerprint).substr(0, 2 * sizeof(KeyId))] = &row;
  return [rows = std::move(rows), now = view.now](std::string_view device, Nanoseconds idle) {
    constexpr Nanoseconds kSameMessage = std::chrono::seconds(1);  // a part is a contact too
    const auto found = rows.find(device);
    if (found == rows.end() || found->second->is_removed) return false;
    const FleetRow& row = *found->second;
    const bool is_empty = row.health && row.knows_backlog() && row.health->backlog_records == row.unloaded;
    return !is_empty || row.last_contact <= now - idle + kSameMessage;
  };
}

void note_arrived(FleetService& fleet, const AuthenticBundle& bundle) {
  fleet.note_bundle(bundle.device.key, bundle.device.site, bundle.content.origin.health, bundle.channel.gateway());
}

void note_unloaded(FleetService& fleet, const AuthenticBundle& bundle) {
  std::optional<DeviceHealth> health = bundle.content.origin.health;
  if (health && !health->stamp) health->stamp = stamp_from_records(bundle.content.records);
  fleet.note_bundle(bundle.device.key, bundle.device.site, health, bundle.channel.gateway());
}

void note_concluded(FleetService& fleet, const AuthenticBundle& bundle, std::span<Outcome> outcomes) {
  if (bundle.content.origin.refill != 0) return;  // the balance leaves copies out
  std::vector<FleetOutcome> noted;
  noted.reserve(outcomes.size());
  for (std::size_t place = 0; place < outcomes.size(); ++place) {
    const DueRecord& record = bundle.content.records.at(place);
    const Outcome& outcome = outcomes[place];
    const bool is_rejected = outcome.kind == OutcomeKind::rejected, is_settled = is_accepted(outcome) || is_rejected;
    noted.push_back({record.envelope.subject, record.sequence, is_settled ? "" : outcome.state,
                     record.envelope.payload.size() + bundle.payload_in_parts, is_rejected, is_urgent(record),
                     Nanoseconds(record.accepted_wall_ns), outcome.hub_faults,
                     outcome.mark && outcome.mark->is_checkpoint() ? std::nullopt : outcome.mark,
                     outcome.kind == OutcomeKind::delivered && !outcome.is_repeat_at_hub && !record.clock_trusted,
                     record.clock_trusted});
    if (!is_settled && noted.back().code.empty()) noted.back().code = "unknown_error";
  }
  const std::optional<DeviceHealth>& health = bundle.content.origin.health;
  if (!fleet.note_outcomes(bundle.device.key, bundle.device.site, noted, health ? health->stamp : std::nullopt)) return;
  if (!bundle.content.origin.reads_marks && bundle.payload_in_parts == 0) return;
  // A stick that is unloaded again keeps the checkpoint of its delivery, which a restore may have lost.
  const auto first = std::ranges::find_if(outcomes, [](const Outcome& outcome) { return is_accepted(outcome); });
  if (first != outcomes.end() &&
      std::ranges::none_of(outcomes, [](const Outcome& one) { return one.mark.has_value(); }))
    first->mark = fleet.checkpoint();
}

void note_refused(FleetService& fleet, const Authenticator& authenticator, const RefusedBundle& refused) {
  const auto table = authenticator.devices();
  if (const EnrolledDevice* device = refused.device ? table->find(*refused.device) : nullptr)
    fleet.note_refusal(device->key, device->site, refusal_code(refused.refusal).code, refused.authentic,
                       refused.unknown_key);
}

}  // namespace holdfast

#include "appliance/service/endpoints.h"

#include <limits>

#include "appliance/service/target_options.h"
#include "appliance/sources/nats/nats_source.h"
#include "spool/spool.h"

namespace holdfast {
namespace {

// Where a consumer began is kept as a place in a stream of its own name (none of NATS has a space), whose time is that
// at which the stream was made.
std::string beginnings_of(const SourceConfig& config) {
  return config.stream + ' ' + config.consumer.name;
}

Result<std::vector<Beginning>> beginnings(Spool& spool, const std::string& kept_as) {
  std::vector<Beginning> found;
  for (std::uint64_t below = std::numeric_limits<std::int64_t>::max();;) {
    const auto places = spool.last_committed(kept_as, below);
    if (!places) return places.error();
    for (const StreamPosition& place : *places) found.push_back({place.sequence, place.timestamp_ns});
    if (places->empty() || places->front().sequence == 0) return found;
    below = places->front().sequence - 1;
  }
}

void note_beginning(Spool& spool, const std::string& kept_as, const Beginning& beginning) {
  Arrival place;
  place.envelope.origin = {kept_as, beginning.sequence, beginning.stream_created_ns};
  (void)spool.remember_places(std::vector<const Arrival*>{&place});
}

std::unique_ptr<Target> make(const NatsTargetConfig& config, const std::string& name, const std::string& site) {
  return std::make_unique<NatsTarget>(target_options(config, name, site));
}

std::unique_ptr<Target> make(const FileTargetConfig& config, const std::string& name, const std::string& site) {
  if (config.archive) return std::make_unique<ArchiveTarget>(opens(config), archive_options(config, name, site));
  return std::make_unique<FileTarget>(opens(config), target_options(config, name, site));
}

std::unique_ptr<Target> make(const HttpTargetConfig& config, const std::string& name, const std::string& site) {
  return std::make_unique<HttpTarget>(target_options(config, name, site));
}

std::unique_ptr<Target> make(const SqlTargetConfig& config, const std::string& name, const std::string& site) {
  return std::make_unique<SqlTarget>(config.dialect, target_options(config, name, site));
}

std::unique_ptr<Target> make(const S3TargetConfig& config, const std::string& name, const std::string& site) {
  return std::make_unique<S3Target>(target_options(config, name, site));
}

}  // namespace

std::unique_ptr<OwnOutput> make_own_output(const Config& config) {
  const std::string& site = config.appliance.site;
  std::vector<NatsDestination> destinations;
  for (const TargetConfig& target : config.targets) {
    if (const auto* nats = std::get_if<NatsTargetConfig>(&target.settings))
      destinations.push_back(target_options(*nats, target.name, site).to);
  }
  return destinations.empty() ? nullptr : std::make_unique<OwnOutput>(site, std::move(destinations));
}

std::unique_ptr<Source> make_source(const SourceConfig& config, Spool& spool) {
  NatsSourceOptions options;
  options.name = config.name;
  options.nats = nats_options(config.address, config.name);
  options.stream = config.stream;
  options.consumer = config.consumer;
  options.domain = config.domain;
  options.bind_only = config.mode == ConsumerMode::bind;
  if (!config.consumer_named && !options.bind_only) options.site = spool.site();
  options.confirmed = config.ack == AckMode::confirmed;
  options.batch = config.batch;
  StreamMemory memory;
  memory.last_committed = [&spool, stream = config.stream](std::uint64_t at_or_below) {
    return spool.last_committed(stream, at_or_below);
  };
  memory.first_committed = [&spool, stream = config.stream] { return spool.first_committed(stream); };
  memory.note = [&spool, source = config.name](const StreamFloor& floor) { spool.note_stream(source, floor); };
  memory.beginnings = [&spool, kept_as = beginnings_of(config)] { return beginnings(spool, kept_as); };
  memory.note_beginning = [&spool, kept_as = beginnings_of(config)](const Beginning& beginning) {
    note_beginning(spool, kept_as, beginning);
  };
  return std::make_unique<NatsSource>(std::move(options), std::move(memory));
}

std::unique_ptr<DeadLetters> make_dead_letters(const SourceConfig& config, const std::string& site) {
  if (config.dead_letter.empty()) return std::make_unique<DeadLetters>(nullptr, "");
  NatsTargetOptions options;
  options.site = site;
  options.nats = nats_options(config.address, config.name + "-dead-letters");
  options.via_edge = true;
  return std::make_unique<DeadLetters>(std::make_unique<NatsTarget>(std::move(options)), config.dead_letter);
}

std::unique_ptr<Target> make_target(const TargetConfig& config, const std::string& site) {
  auto target = std::visit([&](const auto& settings) { return make(settings, config.name, site); }, config.settings);
  target->retention().allow_discard(config.allow_discard);
  return target;
}

}  // namespace holdfast

// Sources and targets as the configuration describes them. Making one connects to nothing: what is not there yet is
// waited for by the thing itself.
#pragma once

#include <memory>
#include <string>

#include "appliance/config/config.h"
#include "appliance/intake/dead_letters.h"
#include "appliance/intake/source.h"
#include "appliance/sources/nats/source_own_output.h"
#include "forwarder/target.h"

namespace holdfast {

// Null if there is no NATS target.
std::unique_ptr<OwnOutput> make_own_output(const Config& config);
// `spool` outlives it: the source asks it where the stream stood.
std::unique_ptr<Source> make_source(const SourceConfig& config, Spool& spool);
// `site`, here and below: what others are told (the configuration's, not the one in keys).
std::unique_ptr<DeadLetters> make_dead_letters(const SourceConfig& config, const std::string& site);
std::unique_ptr<Target> make_target(const TargetConfig& config, const std::string& site);

}  // namespace holdfast

// Joins delivery by stick to an open spool.

#include "appliance/service/carry/carry_service.h"
#include "appliance/service/custody.h"

namespace holdfast {

std::shared_ptr<StickService> make_stick_service(const Config& config, const SecretKey& key, const Custody& custody) {
  return std::make_shared<CarryService>(config, custody.targets, custody.sent, *custody.spool, *custody.state_files,
                                        system_clock(config.appliance.trust_clock), key, custody.losses.get(),
                                        custody.times, custody.reports.get());
}

}  // namespace holdfast

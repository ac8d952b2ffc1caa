// Joins refills to an open spool.

#include "appliance/service/custody.h"
#include "appliance/service/refill/local_refills.h"

namespace holdfast {

Result<std::unique_ptr<RefillService>> make_refill_service(const Config& config, const Custody& custody) {
  return LocalRefills::open({config, *custody.spool, *custody.state_files, system_clock(config.appliance.trust_clock),
                             custody.router, custody.targets, custody.routes});
}

}  // namespace holdfast

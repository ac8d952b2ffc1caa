// Certification of a target with format = "batches". Each test record is an object of its own, and no plan is saved.
#pragma once

#include <vector>

#include "forwarder/certified_target.h"
#include "forwarder/clients/batches/batch_options.h"

namespace holdfast {

// `store` makes the stores of batch_target.h, and reads back their objects. `conditions` are those of its type.
CertifiedTarget certified_in_batches(CertifiedTarget store, const BatchOptions& options,
                                     std::vector<Condition> conditions = {});

}  // namespace holdfast

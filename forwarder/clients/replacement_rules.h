// When the file and S3 targets refuse `refill start --replace` (K12 in appliance/service/refill/RULES.md). Pure.
#pragma once

#include <string>

#include "forwarder/clients/on_existing.h"
#include "spool/base/result.h"

namespace holdfast {

inline Error cannot_replace(const std::string& why, const std::string& what) {
  return {ErrorKind::invalid, why + "; delete the wrong " + what + ", and refill without the option"};
}

inline Result<void> check_replaceable(bool in_batches, OnExisting on_existing) {
  if (in_batches) return cannot_replace("a batched object holds other records too", "objects");
  if (on_existing != OnExisting::replace) return {};
  return Error{ErrorKind::invalid,
               "with on_existing = \"replace\", a copy also overwrites what a later record has stored; to accept that, "
               "refill without the option"};
}

}  // namespace holdfast

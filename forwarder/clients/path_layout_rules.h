// The configuration rules of `layout = "path"` that the file and S3 targets share. Pure.
#pragma once

#include "forwarder/clients/on_existing.h"
#include "forwarder/target_type.h"

namespace holdfast {

// Different records share a name in this layout, so the last one to arrive stays. Their modification times cannot
// decide instead, because a producer's clock can go back.
inline void check_path_layout(const TargetConfig& target, OnExisting on_existing, Findings& findings) {
  if (on_existing != OnExisting::replace || target.keep_order) return;
  findings.error(target.lines, "on_existing",
                 "cannot be \"replace\" with layout = \"path\" unless keep_order is set, because an older file could "
                 "replace a newer one; remove it to keep both files, or, on a device, set keep_order = true",
                 "layout");
}

}  // namespace holdfast

// Joins the pieces of large files at a destination (RULES.md), for the file and S3 targets.
//
// The target itself stores each data piece, at TargetTransfer::path_of(). A closing piece starts the join on another
// thread, so that a join of many minutes delays no other record. One join runs at a time.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "forwarder/clients/on_existing.h"
#include "forwarder/clients/pieces/join_store.h"

namespace holdfast {

struct JoinOptions {
  std::string site;  // see DueRecord::site
  OnExisting on_existing = OnExisting::fail;
  bool keeps_both = false;  // of two different files with one path
};

// Two stores may be in use at once. One may outlive the target by a moment, so it must own what it uses.
using MakeJoinStore = std::function<std::unique_ptr<JoinStore>()>;

std::unique_ptr<Target> with_joins(std::unique_ptr<Target> target, MakeJoinStore make_store, JoinOptions options);

}  // namespace holdfast

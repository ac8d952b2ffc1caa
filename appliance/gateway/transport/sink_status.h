// The state of a target behind a BundleSink, for the gateway's views. Values only.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "crypto/key_pair.h"
#include "forwarder/outcome.h"
#include "forwarder/retention.h"
#include "spool/base/clock.h"

namespace holdfast {

struct HoldCause {
  const char* code = "";
  std::string detail{};  // as in Outcome, like the next
  TargetResponse response{};
};

struct ProgressReport {
  std::optional<Nanoseconds> since_success{};
  Nanoseconds failing_for{0};                // since it got the first record that failed after that success
  std::optional<HoldCause> refuses_all{};    // it responds, but accepts no record
  Nanoseconds delay{0}, slow_for{0};         // of its latest receipts; zero unless they are slow
  std::map<KeyId, std::uint64_t> lacking{};  // by device: the records that failed and have not been accepted since
};

struct RelayTargetStatus {
  std::string name;
  bool required = true;
  const char* code = "";  // why the target as a whole fails; empty if it does not
  std::string error{};
  std::uint64_t queued = 0;  // records without an outcome
  std::uint64_t delivered = 0, duplicates = 0, rejected = 0, held = 0;
  std::uint64_t dropped = 0;  // by an optional target: its backlog was full, or its one attempt failed
  std::vector<RetentionFinding> retention{};
  std::vector<HoldCause> holds{};  // why single subjects wait
  bool skipped = false;            // in plain mode: it was given up, and records were held without an attempt
  std::string type{};
  // It has records and accepts none: it refuses or rejects them all, or does not respond.
  bool accepts_nothing = false;
  HoldCause failure{};  // explains `code`
  ProgressReport progress{};
  std::vector<std::string> login_files{};
};

}  // namespace holdfast

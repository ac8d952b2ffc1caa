// The bytes of one slot of the plan file (FORMAT.md). Pure.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "forwarder/clients/batches/batch_object.h"

namespace holdfast {

inline constexpr std::size_t kPlanSlotHeaderBytes = 20, kPlanHeaderBytes = 26, kPlannedRecordBytes = 24;

using PlanDigest = std::array<std::uint8_t, 16>;

struct PlannedRecord {
  Sequence sequence = 0;  // only to ask the spool whether it is settled
  PlanDigest digest{};    // of its key and content
};

// The records of one object.
struct BatchPlan {
  BatchName name;
  std::vector<PlannedRecord> records;
  bool is_confirmed = false;  // the object has been stored with its lines
  bool may_exist = true;      // not saved; false while no attempt can have stored it
};

struct PlanSlot {
  std::uint64_t generation = 0;
  std::vector<BatchPlan> plans;
};

std::size_t plan_slot_bytes(std::span<const BatchPlan> plans);
Bytes encode_plan_slot(std::uint64_t generation, std::span<const BatchPlan> plans);
std::optional<PlanSlot> decode_plan_slot(ByteView slot);

}  // namespace holdfast

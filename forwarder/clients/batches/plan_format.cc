#include "forwarder/clients/batches/plan_format.h"

#include <algorithm>
#include <utility>

#include "spool/fs/state_frame.h"

namespace holdfast {
namespace {

constexpr std::string_view kPlanMagic = "HFN1";
constexpr std::array kPlanCompressions{Compression::none, Compression::gzip, Compression::zstd};

std::optional<BatchPlan> read_batch_plan(ByteReader& in) {
  BatchPlan plan;
  std::ranges::copy(in.raw(plan.name.id.size()), plan.name.id.begin());
  plan.name.day = static_cast<std::int32_t>(in.u32());
  const std::uint8_t compression = in.u8(), confirmed = in.u8();
  const std::uint32_t count = in.u32();
  if (plan.name.day < -kMostBatchDays || plan.name.day > kMostBatchDays) return std::nullopt;
  if (compression >= kPlanCompressions.size() || confirmed > 1) return std::nullopt;
  if (count == 0 || count > in.remaining() / kPlannedRecordBytes) return std::nullopt;
  plan.name.compression = kPlanCompressions.at(compression);
  plan.is_confirmed = confirmed == 1;
  plan.records.resize(count);
  for (PlannedRecord& record : plan.records) {
    record.sequence = in.u64();
    std::ranges::copy(in.raw(record.digest.size()), record.digest.begin());
  }
  return plan;
}

}  // namespace

std::size_t plan_slot_bytes(std::span<const BatchPlan> plans) {
  std::size_t bytes = kPlanSlotHeaderBytes;
  for (const BatchPlan& plan : plans) bytes += kPlanHeaderBytes + plan.records.size() * kPlannedRecordBytes;
  return bytes;
}

Bytes encode_plan_slot(std::uint64_t generation, std::span<const BatchPlan> plans) {
  Bytes body;
  ByteWriter out(body);
  out.u64(generation);
  for (const BatchPlan& plan : plans) {
    out.raw(plan.name.id);
    out.u32(static_cast<std::uint32_t>(plan.name.day));
    out.u8(static_cast<std::uint8_t>(std::ranges::find(kPlanCompressions, plan.name.compression) -
                                     kPlanCompressions.begin()));
    out.u8(plan.is_confirmed ? 1 : 0);
    out.u32(static_cast<std::uint32_t>(plan.records.size()));
    for (const PlannedRecord& record : plan.records) {
      out.u64(record.sequence);
      out.raw(record.digest);
    }
  }
  return encode_state_frame(kPlanMagic, body);
}

std::optional<PlanSlot> decode_plan_slot(ByteView slot) {
  const auto body = decode_state_frame(kPlanMagic, slot);
  if (!body) return std::nullopt;
  ByteReader in(*body);
  PlanSlot decoded{in.u64(), {}};
  if (decoded.generation == 0 || decoded.generation >> 63U != 0) return std::nullopt;
  while (in.remaining() > 0) {
    auto plan = read_batch_plan(in);
    if (!plan) return std::nullopt;
    decoded.plans.push_back(*std::move(plan));
  }
  return decoded;
}

}  // namespace holdfast

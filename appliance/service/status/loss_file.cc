#include "appliance/service/status/loss_file.h"

#include <algorithm>
#include <utility>

#include "crypto/digest.h"

namespace holdfast {
namespace {

constexpr std::string_view kLossMagic = "HFL1";

Bytes encode_loss_slot(const LossFile::Content& content, std::uint64_t generation, std::size_t longest_text) {
  Bytes body, slot;
  ByteWriter out(body);
  out.raw(as_bytes(kLossMagic));
  out.u64(generation);
  out.u64(static_cast<std::uint64_t>(content.at.since_1970.count()));
  out.u8(content.at.trusted ? 1 : 0);
  for (const StoredLoss& loss : content.losses) {
    const Alert& alert = loss.alert;
    out.prefixed(as_bytes(alert.code));
    out.prefixed(as_bytes(alert.about));
    out.prefixed(as_bytes(alert.tally.notice));
    for (const std::string* text : {&alert.problem, &alert.action, &alert.safety})
      out.prefixed(loss.active && text->size() <= longest_text ? as_bytes(*text) : ByteView());
    const bool has_id = !alert.tally.source_id.empty();
    out.u8(static_cast<std::uint8_t>((loss.active ? 1 : 0) | (alert.on_hold ? 2 : 0) | (has_id ? 4 : 0)));
    if (has_id) out.prefixed(as_bytes(alert.tally.source_id));
    for (const std::uint64_t number : {alert.tally.series, alert.tally.count, loss.count}) out.u64(number);
    for (const Nanoseconds time : {loss.age, loss.quiet})
      out.u32(static_cast<std::uint32_t>(std::chrono::round<std::chrono::seconds>(time).count()));
    for (const auto* list : {&loss.confirmed_by, &loss.carried_in}) {
      out.u32(static_cast<std::uint32_t>(list->size()));
      for (const std::uint32_t checksum : *list) out.u32(checksum);
    }
  }
  ByteWriter(slot).u32(crc32c(body));
  ByteWriter(slot).prefixed(body);
  return slot;
}

StoredLoss read_stored_loss(ByteReader& in) {
  StoredLoss loss;
  Alert& alert = loss.alert;
  alert.code = AlertCode::find(as_text(in.prefixed()));
  for (std::string* text : {&alert.about, &alert.tally.notice, &alert.problem, &alert.action, &alert.safety})
    *text = as_text(in.prefixed());
  const bool needs_label = !alert.about.empty() && alert.code.type().group != AlertGroup::source;
  if (alert.problem.empty())
    alert.problem = (needs_label ? alert.about + ": " : "") + std::string(alert.code.type().phrase);
  const std::uint8_t flags = in.u8();
  loss.active = (flags & 1) != 0;
  alert.on_hold = (flags & 2) != 0;
  if ((flags & 4) != 0) alert.tally.source_id = as_text(in.prefixed());
  for (std::uint64_t* number : {&alert.tally.series, &alert.tally.count, &loss.count}) *number = in.u64();
  for (Nanoseconds* time : {&loss.age, &loss.quiet}) *time = std::chrono::seconds(in.u32());
  for (auto* list : {&loss.confirmed_by, &loss.carried_in}) {
    for (std::uint32_t left = in.u32(); left > 0 && in.good(); --left) list->push_back(in.u32());
  }
  return loss;
}

// The notice becomes part of a file's name.
bool is_valid_loss(const Alert& alert) {
  return alert.is_loss() && std::ranges::none_of(alert.tally.notice, [](char c) { return c == '/' || c == '\0'; });
}

// Returns the generation, or 0 if the slot is not valid.
std::uint64_t decode_loss_slot(ByteView slot, LossFile::Content& content) {
  ByteReader frame(slot);
  const std::uint32_t crc = frame.u32();
  const ByteView body = frame.prefixed();
  ByteReader in(body);
  if (as_text(in.raw(kLossMagic.size())) != kLossMagic || crc != crc32c(body)) return 0;
  const std::uint64_t generation = in.u64();
  content.at.since_1970 = Nanoseconds(std::max<std::int64_t>(static_cast<std::int64_t>(in.u64()), 0));
  content.at.trusted = in.u8() != 0;
  while (in.remaining() > 0) {
    if (StoredLoss loss = read_stored_loss(in); is_valid_loss(loss.alert)) content.losses.push_back(std::move(loss));
  }
  return in.done() && generation < INT64_MAX ? generation : 0;
}

}  // namespace

LossFile::Content LossFile::load() {
  const auto [newest, read] = slots_.load([](ByteView slot) {
    Content ignored;
    return decode_loss_slot(slot, ignored);
  });
  // The next start may be able to read it.
  if (!read && (read.error().kind == ErrorKind::io || read.error().kind == ErrorKind::unavailable)) {
    writable_ = read;
    return {};  // the other slot may be out of date
  }
  Content content;
  generation_ = decode_loss_slot(newest, content);
  if (!slots_.is_intact()) (void)save(content, FileSync::content);  // the next save tries again
  return content;
}

Result<void> LossFile::write(Bytes slot, FileSync sync) {
  if (!has_synced_loaded_) HOLDFAST_TRY(slots_.sync_loaded());
  has_synced_loaded_ = true;
  return slots_.save(std::move(slot), sync);
}

Result<void> LossFile::save(const Content& content, FileSync sync) {
  if (!writable_) return writable_;
  ++generation_;
  for (std::size_t longest_text = kLossSlotBytes; longest_text > 0; longest_text /= 2) {
    Bytes slot = encode_loss_slot(content, generation_, longest_text);
    if (slot.size() > kLossSlotBytes) continue;
    Result<void> written = write(std::move(slot), sync);
    if (!written && is_failed_sync(written.error())) writable_ = written;
    return written;
  }
  return Error{ErrorKind::full, "there are too many loss alerts"};
}

}  // namespace holdfast

#include "spool/format/note.h"

#include "spool/format/route.h"

namespace holdfast {
namespace {

constexpr std::uint8_t kFirstNoteVersion = 1, kNoteVersion = 2;

}  // namespace

void encode_note(const Note& note, Bytes& out) {
  ByteWriter writer(out);
  writer.u8(kNoteVersion);
  writer.u16(static_cast<std::uint16_t>(note.reason));
  writer.u32(static_cast<std::uint32_t>(note.target));
  writer.prefixed(as_bytes(note.words));
  writer.u8(static_cast<std::uint8_t>(note.finished.size()));
  for (const TargetNumber target : note.finished) writer.u32(static_cast<std::uint32_t>(target));
}

std::optional<Note> decode_note(ByteView bytes) {
  ByteReader in(bytes);
  const std::uint8_t version = in.u8();
  Note note;
  note.reason = static_cast<Reason>(in.u16());
  note.target = static_cast<TargetNumber>(in.u32());
  note.words = as_text(in.prefixed());
  if (version == kNoteVersion) note.finished.resize(in.u8());
  for (TargetNumber& target : note.finished) target = static_cast<TargetNumber>(in.u32());
  if (version != kNoteVersion && version != kFirstNoteVersion) return {};
  if (!in.done() || note.finished.size() > kMaxRouteTargets || note.words.size() > kMaxWords ||
      reason_from_text(reason_text(note.reason)) != note.reason)
    return {};
  return note;
}

}  // namespace holdfast

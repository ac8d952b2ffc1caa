#include "spool/engine/state/stream_places.h"

#include "spool/record/site_component.h"

namespace holdfast {

std::uint64_t StreamPlaces::tag(const std::string& stream, bool positional) const {
  return keyring_.namer().stream_tag(site_ + (positional ? ":" : " ") + stream);
}

bool StreamPlaces::has_position(const Origin& origin, bool positional) {
  return positional || !origin.stream.empty();
}

void StreamPlaces::note(ByteView frame, LedgerEntry& entry) const {
  const auto opened = open_record(frame, keyring_);
  if (const OpenedBody* whole = std::get_if<OpenedBody>(&opened)) note(whole->body, entry);
}

// Its place is the identity only of a key that says nothing else: a conflict's key begins with it.
void StreamPlaces::note(const RecordBody& body, LedgerEntry& entry) const {
  const auto of_place = identify({Strategy::stream_sequence, {}}, site_, body.envelope);
  const Identity* identity = std::get_if<Identity>(&of_place);
  entry.positional =
      !body.envelope.provenance && identity != nullptr && identity->key == key_with_site(body.key, site_);
  entry.position = of_record(local_origin(body.envelope), entry.positional);
}

}  // namespace holdfast

#include "forwarder/clients/pieces/join_store.h"

#include <fmt/format.h>

#include "forwarder/encoding/dropped_file.h"

namespace holdfast {
namespace {

constexpr std::string_view kMarkerSuffix = ".done";
constexpr std::size_t kLongestShownPath = 300;  // a receipt has 1 KiB for the whole message

// The end of a long path, from the start of a character.
std::string shown_path(const std::string& path) {
  if (path.size() <= kLongestShownPath) return path;
  std::size_t from = path.size() - kLongestShownPath;
  while (from < path.size() && (static_cast<unsigned char>(path[from]) & 0xc0U) == 0x80U) ++from;
  return "..." + path.substr(from);
}

}  // namespace

std::string TargetTransfer::path_of(std::uint32_t number) const {
  return fmt::format("{}/{:05}", directory, number);
}

TargetTransfer TargetTransfer::as_cancelled() const {
  TargetTransfer cancelled = *this;
  cancelled.marker.insert(marker.size() - kMarkerSuffix.size(), "-cancelled");
  return cancelled;
}

std::optional<TargetTransfer> transfer_of(const Delivery& piece, const std::string& site) {
  const DueRecord& record = *piece.record;
  auto parsed = parse_piece(record.envelope);
  if (!parsed) return std::nullopt;
  TargetTransfer transfer;
  transfer.piece = *std::move(parsed);
  transfer.wire_key = piece.wire_key;
  const PiecedFile& file = transfer.piece.file;
  Envelope& whole = transfer.whole.envelope;
  whole.subject = record.envelope.subject;
  whole.headers = dropped_file_headers(file.path, file.modified_ns);
  whole.origin = record.envelope.origin;
  whole.provenance = Provenance{record.site(site), record.first_accepted()};

  const auto named = dropped_file_of(whole, record.site(site), piece.wire_key, "", NameBytes::utf8);
  // Without a path, this gives the site's directory, in a spelling that every destination takes.
  const auto of_site = dropped_file_of({}, record.site(site), piece.wire_key, "", NameBytes::windows);
  if (!named || !of_site) return std::nullopt;
  transfer.name = shown_path(named->directory + '/' + named->name);
  transfer.directory = fmt::format("{}/{}/{}", kPiecesDirectory, of_site->directory, file.id);
  transfer.marker = transfer.directory + (record.refill == 0 ? "" : fmt::format("-{}", record.refill));
  transfer.marker += kMarkerSuffix;
  return transfer;
}

}  // namespace holdfast

#include "appliance/intake/state/source_state.h"

#include "appliance/base/locked_file.h"
#include "crypto/digest.h"
#include "spool/fs/state_file.h"

namespace holdfast {
namespace {

constexpr std::string_view kSourceStateMagic = "HFM1";
constexpr std::size_t kSourceStateCrcBytes = 4;

// `files` if there is one; otherwise it opens the directory, which `opened` then owns.
Result<FileSystem*> state_directory(FileSystem* files, const std::string& path, std::unique_ptr<FileSystem>& opened) {
  if (files != nullptr) return files;
  auto directory = open_state_directory(path);
  if (!directory) return directory.error();
  opened = std::move(*directory);
  return opened.get();
}

}  // namespace

std::string source_state_name(std::string_view source) {
  return "source-" + std::string(source) + ".state";
}

Result<std::vector<std::string>> SourceStateFile::load() const {
  auto entries = read();
  if (!entries && entries.error().kind == ErrorKind::not_found) return std::vector<std::string>();
  return entries;
}

Result<std::vector<std::string>> SourceStateFile::read() const {
  std::unique_ptr<FileSystem> opened;
  const auto files = state_directory(files_, state_dir_, opened);
  const Result<Bytes> bytes = files ? read_file(**files, name_, kMaxSourceStateBytes) : files.error();
  std::vector<std::string> entries;
  if (!bytes) return bytes.error();

  const Error damaged{ErrorKind::corrupt, name_ + " is damaged"};
  ByteReader in(*bytes);
  const std::uint32_t crc = in.u32();
  if (!in.good() || crc != crc32c(ByteView(*bytes).subspan(kSourceStateCrcBytes))) return damaged;
  if (as_text(in.raw(kSourceStateMagic.size())) != kSourceStateMagic) return damaged;
  if (as_text(in.prefixed()) != kind_) return Error{ErrorKind::not_found, name_ + " is of another kind"};
  while (in.remaining() > 0) entries.emplace_back(as_text(in.prefixed()));
  if (!in.done()) return damaged;
  return entries;
}

Result<void> SourceStateFile::save(const std::vector<std::string>& entries) const {
  Bytes bytes;
  ByteWriter out(bytes);
  out.zeros(kSourceStateCrcBytes);
  out.raw(as_bytes(kSourceStateMagic));
  out.prefixed(as_bytes(kind_));
  for (const std::string& entry : entries) out.prefixed(as_bytes(entry));
  if (bytes.size() > kMaxSourceStateBytes) return Error{ErrorKind::full, name_ + " would be too large"};
  store_le(bytes.data(), crc32c(ByteView(bytes).subspan(kSourceStateCrcBytes)));

  std::unique_ptr<FileSystem> opened;
  const auto files = state_directory(files_, state_dir_, opened);
  if (!files) return files.error();
  return replace_file(**files, name_, bytes, FileSync::content_and_name);
}

}  // namespace holdfast

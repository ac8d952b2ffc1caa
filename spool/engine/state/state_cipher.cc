#include "spool/state_cipher.h"

#include <utility>

#include "crypto/frame.h"
#include "spool/format/keyring.h"

namespace holdfast {

Result<StateCipher> StateCipher::load(FileSystem& spool, const SecretKey& key, std::string label) {
  const auto loaded = load_manifest(spool);
  if (!loaded) return loaded.error();
  auto keys = Keyring::open(loaded->manifest, key);
  if (!keys) return keys.error();
  if (keys->data_key(loaded->manifest.current_data_key) == nullptr)
    return Error{ErrorKind::invalid, "the key does not open the spool's current data key"};
  keys->use_current(loaded->manifest);
  StateCipher cipher;
  cipher.keys_ = std::make_shared<const Keyring>(std::move(*keys));
  cipher.label_ = std::move(label);
  return cipher;
}

void StateCipher::seal(Bytes& file) const {
  FrameHeader header{.kind = FrameKind::note, .data_key_id = keys_->current_number(), .id = {}, .content = {}};
  const std::size_t size = file.size() - kFrameHeaderSize;
  file.resize(sealed_frame_size(size));
  seal_frame_at(file, header, ByteView(file).subspan(kFrameHeaderSize, size), keys_->current().derive(label_),
                keys_->namer());
}

std::optional<Bytes> StateCipher::open(ByteView file) const {
  const auto header = read_header(file, keys_->namer());
  const SecretKey* key = header ? keys_->data_key(header->data_key_id) : nullptr;
  if (key == nullptr) return std::nullopt;
  auto content = open_frame(*header, file, key->derive(label_), keys_->namer());
  return content ? std::optional(std::move(*content)) : std::nullopt;
}

}  // namespace holdfast

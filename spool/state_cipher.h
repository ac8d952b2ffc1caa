// Encrypts a file beside a spool under that spool's data keys (crypto/FORMAT.md, "Keys"). The file therefore outlasts a
// key rotation, and once it is written again, the previous key cannot read it.
//
// The file is one note frame. Threads: any.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "crypto/secret.h"
#include "spool/fs/file_system.h"

namespace holdfast {

class Keyring;

class StateCipher {
 public:
  // Reads the manifest of a spool that is open. Each file has its own `label`.
  static Result<StateCipher> load(FileSystem& spool, const SecretKey& key, std::string label);

  // In place. `file` has kFrameHeaderSize spare bytes, and then the content.
  void seal(Bytes& file) const;
  // Nothing if the file is damaged, or belongs to another spool.
  std::optional<Bytes> open(ByteView file) const;

 private:
  std::shared_ptr<const Keyring> keys_;
  std::string label_;
};

}  // namespace holdfast

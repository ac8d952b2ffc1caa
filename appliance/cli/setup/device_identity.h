// Creates what must differ between devices that were flashed from one image: the site, the spool key and the key pairs
// for gateways. All of it is random, so it depends on no host name, machine id, clock or network.
//
// Each file is written under a temporary name, synced and renamed. A site or key that exists is never replaced, so the
// call can be repeated after a power loss or an error at any step. The spool key comes last: the service cannot start
// without it, and so never starts with a part of an identity. The caller excludes concurrent calls.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "spool/fs/file_system.h"

namespace holdfast {

// Beside a device's private key: its public key, and its line for the gateway's devices file.
inline constexpr const char* kPublicKeySuffix = ".pub";
inline constexpr const char* kEnrolmentSuffix = ".enrol";
inline constexpr const char* kUnfinishedSuffix = ".unfinished";

// What `image prepare` leaves for the first boot.
struct ImageSettings {
  std::string prefix = "device";           // of each site
  std::vector<std::string> subjects{">"};  // that a device may send to the gateway

  // `invalid` names the value that is wrong.
  Result<void> validate() const;
  // One line: the prefix and the subjects, separated by blanks.
  std::string text() const;
  static Result<ImageSettings> parse(std::string_view text);
};

struct FilePlace {
  std::shared_ptr<FileSystem> directory;
  std::string name;
  std::string directory_path{};

  FilePlace with_suffix(const char* suffix) const { return {directory, name + suffix, directory_path}; }
  std::string path() const { return directory_path + '/' + name; }
};

enum class FileRole : std::uint8_t { public_text, device_key, spool_key };
// Sets the owner and mode of a new, still empty file, and syncs them.
using SetAccess = std::function<Result<void>(const FilePlace&, FileRole)>;

struct IdentityFiles {
  FilePlace site;
  FilePlace spool_key;
  std::vector<FilePlace> device_keys;
};

struct DeviceIdentity {
  std::string site;
  std::vector<std::string> enrolment_lines;  // one for each device key, without a line end
};

// Creates the files that are missing. Everything is durable when it returns.
Result<DeviceIdentity> create_identity(const IdentityFiles& files, const ImageSettings& settings,
                                       const SetAccess& set_access);
// Only reads. `not_found` if the site or a device key is missing.
Result<DeviceIdentity> read_identity_files(const IdentityFiles& files, const ImageSettings& settings);

// Atomically and durably writes or replaces a file that holds no secret.
Result<void> write_public_file(const FilePlace& place, std::string_view text, const SetAccess& set_access);

}  // namespace holdfast

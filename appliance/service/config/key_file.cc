#include "appliance/service/config/key_file.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <optional>

#include "crypto/key_slot.h"
#include "forwarder/net/secret_file.h"
#include "spool/base/ascii.h"
#include "spool/base/text_encoding.h"
#include "spool/fs/posix_file.h"
#include "spool/fs/posix_path.h"

namespace holdfast {
namespace {

constexpr std::size_t kMaxKeyFile = 4096;  // a key file has 80 bytes, unless an editor added to it

Error refuse(const std::string& path, const std::string& why) {
  return {ErrorKind::invalid, "key file " + path + ' ' + why};
}

Error system_error(const char* tried, const std::string& path) {
  const ErrorKind kind = errno == ENOENT   ? ErrorKind::not_found
                         : errno == EEXIST ? ErrorKind::exists
                                           : ErrorKind::invalid;
  return {kind, std::string("cannot ") + tried + " key file " + path + ": " + std::strerror(errno)};
}

enum class Kept { as_file, as_credential };

// Why the file is not kept as a key must be; nothing when it is.
std::optional<std::string> objection(const struct stat& facts, Kept kept, uid_t also_owner) {
  if (!S_ISREG(facts.st_mode)) return "is not a regular file";
  // The service manager lets the service in with an access list, which shows as a group permission.
  if (kept == Kept::as_credential) return std::nullopt;
  if ((facts.st_mode & 077) != 0)
    return "can be read or written by others; run chmod 0600 on it, and check who could have copied it";
  if (facts.st_uid != 0 && facts.st_uid != ::geteuid() && facts.st_uid != also_owner)
    return "belongs to user id " + std::to_string(facts.st_uid) + "; it must belong to root or to the service's user";
  return std::nullopt;
}

// The error's text is only the cause.
Result<SecretKey> decode_key(std::string_view bytes) {
  if (bytes.size() == kMaxKeyFile) return Error{ErrorKind::invalid, "is too large"};
  // A key is ASCII, so without its NUL bytes, UTF-16 needs no byte order mark.
  const bool has_mark = detect_encoding(bytes) != TextEncoding::utf8;
  std::string saved;
  saved.reserve(bytes.size());  // growing would leave a copy of the key behind
  std::ranges::copy_if(bytes, std::back_inserter(saved), [has_mark](char c) { return has_mark || c != '\0'; });
  auto text = decode_secret_text(saved);
  wipe_secret(saved);
  if (!text) return text.error();
  std::ranges::transform(*text, text->begin(), ascii_lower);
  const std::string_view line = trim_blanks(*text);
  std::optional<SecretKey> key = parse_key_file(line);
  const char* cause = line.empty()                                ? "is empty"
                      : !line.starts_with("holdfast-key-1:")      ? "does not begin with \"holdfast-key-1:\""
                      : line.find('\n') != std::string_view::npos ? "has more than one line"
                                                                  : "does not have exactly 64 hexadecimal digits";
  wipe_secret(*text);
  if (!key) return Error{ErrorKind::invalid, cause};
  return std::move(*key);
}

Result<SecretKey> read_key_at(const std::string& path, Kept kept, uid_t also_owner) {
  const Descriptor file(::open(path.c_str(), O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC));
  if (!file && errno == ELOOP) return refuse(path, "is a symbolic link; use the real path");
  if (!file && errno == ENOENT) {
    Error missing = system_error("open", path);
    missing.text += "; restore it from backup, or run `holdfast keygen` if there is no spool yet";
    return missing;
  }
  if (!file) return system_error("open", path);
  struct stat facts {};
  if (::fstat(file.get(), &facts) != 0) return system_error("stat", path);
  if (const auto why = objection(facts, kept, also_owner)) return refuse(path, *why);

  std::array<std::uint8_t, kMaxKeyFile> text{};
  const ssize_t got = ::read(file.get(), text.data(), text.size());
  if (got < 0) return system_error("read", path);
  auto key = decode_key(as_text(ByteView(text).first(static_cast<std::size_t>(got))));
  wipe(text);
  if (!key && kept == Kept::as_credential)
    return refuse(path,
                  "is invalid: the file that the unit loads (see its LoadCredential) is missing or not a key; "
                  "restore it from backup, or run `holdfast keygen` if there is no spool yet");
  if (!key)
    return refuse(path,
                  "is invalid; restore it from backup (a new key from `holdfast keygen` cannot open an existing "
                  "spool). The file " +
                      key.error().text);
  return key;
}

Result<void> write_whole(const Descriptor& file, ByteView bytes, const std::string& path) {
  if (!write_to_descriptor(file.get(), as_text(bytes))) return system_error("write", path);
  // A power cut after this must not leave a spool that was begun and no key for it.
  if (::fsync(file.get()) != 0) return system_error("sync", path);
  if (!sync_directory_of_file(path)) return system_error("sync the directory of", path);
  return {};
}

Result<void> write_new_key_file(const std::string& path, ByteView text, mode_t mode,
                                const char* if_exists = "; choose another name") {
  const Descriptor file(::open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC, mode));
  if (!file && errno == EEXIST)
    return Error{ErrorKind::exists, path + " already exists and will not be overwritten" + if_exists};
  if (!file) return system_error("create", path);
  Result<void> written = write_whole(file, text, path);
  if (!written.ok()) ::unlink(path.c_str());
  return written;
}

}  // namespace

Result<SecretKey> read_key(const KeyPlace& place, uid_t also_owner) {
  if (place.credential.empty()) return read_key_at(place.file, Kept::as_file, also_owner);
  const char* directory = std::getenv("CREDENTIALS_DIRECTORY");
  if (directory == nullptr || *directory != '/')
    return Error{ErrorKind::not_found, "the key is the systemd credential " + place.credential +
                                           ", which only the service can read; pass a copy with --key-file"};
  return read_key_at(std::string(directory) + '/' + place.credential, Kept::as_credential, also_owner);
}

Result<std::string> make_key_file(const std::string& path) {
  const SecretKey key = SecretKey::random();
  Bytes text;
  render_key_file(key, text);
  const Result<void> written = write_new_key_file(path, text, 0600, ": a spool may need it");
  wipe(text);
  return written ? Result<std::string>(key.id()) : written.error();
}

Result<PublicKey> make_key_pair_files(const std::string& path) {
  const KeyPair pair = KeyPair::random();
  Bytes text;
  pair.render(text);
  const Result<void> private_written = write_new_key_file(path, text, 0600);
  wipe(text);
  HOLDFAST_TRY(private_written);
  const Result<void> written = write_new_key_file(path + ".pub", as_bytes(pair.public_key().text() + '\n'), 0644);
  if (written.ok()) return pair.public_key();
  ::unlink(path.c_str());
  return written.error();
}

}  // namespace holdfast

#include "forwarder/net/secret_file.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>

#include "spool/base/ascii.h"
#include "spool/base/error_code.h"
#include "spool/base/text_encoding.h"

namespace holdfast {
namespace {

// Returns the cause of a failure, or an empty string.
std::string read_bounded(int fd, std::size_t max_bytes, std::string& bytes) {
  const auto system_cause = [] { return std::string("cannot be read: ") + std::strerror(errno); };
  struct stat facts {};
  if (fd < 0 || ::fstat(fd, &facts) != 0) return system_cause();
  if (!S_ISREG(facts.st_mode)) return "is not a regular file";
  bytes.resize(max_bytes + 1);
  std::size_t filled = 0;
  while (filled < bytes.size()) {
    const ssize_t got = ::read(fd, bytes.data() + filled, bytes.size() - filled);
    if (got == 0) break;
    if (got < 0 && errno != EINTR) return system_cause();
    if (got > 0) filled += static_cast<std::size_t>(got);
  }
  bytes.resize(filled);
  return filled > max_bytes ? fmt::format("is larger than the limit of {} bytes", max_bytes) : std::string();
}

const char* fault_of_secret(std::string_view text, std::string_view secret, SecretKind kind) {
  if (secret.empty()) return "is empty; it must contain one line";
  if (trim_blanks(text).find('\n') != std::string_view::npos) return "has several lines; it must contain one line";
  const auto is_control = [](unsigned char c) { return c < 0x20 || c == 0x7f; };
  if (std::ranges::any_of(secret, is_control)) return "contains a control character; remove it";
  if (kind == SecretKind::token && std::ranges::any_of(secret, [](unsigned char c) { return c > 0x7f; }))
    return "contains a non-ASCII character; a token must be printable ASCII";
  return nullptr;
}

}  // namespace

Result<std::string> decode_secret_text(std::string_view bytes) {
  const TextEncoding encoding = detect_encoding(bytes);
  if (encoding == TextEncoding::utf32) return Error{ErrorKind::invalid, "is UTF-32; save it as UTF-8"};
  if (encoding == TextEncoding::utf8 && bytes.find('\0') != std::string_view::npos)
    return Error{ErrorKind::invalid, "has NUL bytes, like UTF-16 without a byte order mark; save it as UTF-8"};
  std::string text;
  text.reserve(bytes.size() * 2);  // growing would leave a copy of the secret behind
  if (encoding == TextEncoding::utf8) {
    text.append(bytes);
  } else if (!append_utf16_as_utf8(bytes, encoding, text)) {
    wipe_secret(text);
    return Error{ErrorKind::invalid, "is malformed UTF-16; save it as UTF-8"};
  }
  std::size_t kept = 0;
  for (std::size_t at = text.starts_with(kUtf8Bom) ? kUtf8Bom.size() : 0; at < text.size(); ++at) {
    if (text[at] == '\r' && at + 1 < text.size() && text[at + 1] == '\n') continue;
    text[kept++] = text[at] == '\r' ? '\n' : text[at];
  }
  ::explicit_bzero(text.data() + kept, text.size() - kept);
  text.resize(kept);
  return text;
}

Result<std::string> read_secret_text(const std::string& path, std::size_t max_bytes) {
  const int fd = ::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK);  // opening a pipe may never return
  std::string bytes;
  const std::string cause = read_bounded(fd, max_bytes, bytes);
  if (fd >= 0) ::close(fd);
  Result<std::string> text = cause.empty() ? decode_secret_text(bytes) : Error{ErrorKind::invalid, cause};
  wipe_secret(bytes);
  if (!text.ok()) return unusable_secret(path, text.error().text);
  return text;
}

void wipe_secret(std::string& text) {
  ::explicit_bzero(text.data(), text.size());
  text.clear();
}

std::string_view first_filled_line(std::string_view text) {
  while (!text.empty()) {
    const std::string_view line = take_until(text, "\n");
    if (!trim_blanks(line).empty()) return line;
  }
  return text;
}

Error unusable_secret(const std::string& path, std::string_view cause) {
  return coded_error(ErrorKind::unavailable, "file_unusable", fmt::format("{} {}", path, cause));
}

std::string secret_problem(const Error& error) {
  return std::string(detail_of(error));
}

SecretFile::~SecretFile() {
  wipe_secret(text_);
}

Result<std::string_view> SecretFile::read() {
  constexpr std::size_t kMost = 16u << 10;  // what servers take for a header, with room to spare
  const FileStamp stamp = file_stamp(path_);
  if (stamp != FileStamp() && stamp == stamp_) return std::string_view(text_);
  wipe_secret(text_);
  stamp_ = {};
  auto text = read_secret_text(path_, kMost);
  if (!text.ok()) return text.error();
  const std::string_view secret = kind_ == SecretKind::token ? trim_blanks(*text) : first_filled_line(*text);
  const char* fault = fault_of_secret(*text, secret, kind_);
  if (fault == nullptr) text_ = secret;
  wipe_secret(*text);
  if (fault != nullptr) return unusable_secret(path_, fault);
  stamp_ = stamp;
  return std::string_view(text_);
}

Result<std::string> SecretFile::read_if_named() {
  const auto secret = is_named() ? read() : std::string_view();
  if (!secret.ok()) return secret.error();
  return std::string(*secret);
}

}  // namespace holdfast

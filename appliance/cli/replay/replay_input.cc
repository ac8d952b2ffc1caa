#include "appliance/cli/replay/replay_input.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <system_error>

#include "spool/base/text_encoding.h"

namespace holdfast {
namespace {

Error unreadable_replay_input(const std::string& path, int number) {
  return {ErrorKind::invalid, "cannot read " + path + ": " + std::generic_category().message(number)};
}

}  // namespace

Result<ReplayInput> ReplayInput::open(const std::string& path) {
  Descriptor file(path == "-" ? ::fcntl(STDIN_FILENO, F_DUPFD_CLOEXEC, 0) : ::open(path.c_str(), O_RDONLY | O_CLOEXEC));
  struct stat facts{};
  if (!file || ::fstat(file.get(), &facts) != 0) return unreadable_replay_input(path, errno);
  std::string magic(4, '\0');
  if (::pread(file.get(), magic.data(), magic.size(), 0) > 0 &&
      (magic.starts_with("\x1f\x8b") || magic == "\x28\xb5\x2f\xfd"))
    return Error{ErrorKind::invalid, path + " is compressed; decompress it into a pipe, and give - as the file"};
  if (detect_encoding(magic) != TextEncoding::utf8)
    return Error{ErrorKind::invalid, path + " is " + encoding_name(detect_encoding(magic)) + "; save it as UTF-8"};
  return ReplayInput(path, std::move(file),
                     S_ISREG(facts.st_mode) ? static_cast<std::uint64_t>(facts.st_size) : UINT64_MAX);
}

Result<void> ReplayInput::refill() {
  constexpr std::uint64_t kReadBytes = std::uint64_t{64} << 10;
  buffer_.resize(static_cast<std::size_t>(std::min(unread_, kReadBytes)));
  const auto count = ::read(file_.get(), buffer_.data(), buffer_.size());
  if (count < 0) return unreadable_replay_input(path_, errno);
  buffer_.resize(static_cast<std::size_t>(count));
  if (count == 0) buffer_.shrink_to_fit();
  unread_ -= buffer_.size();
  used_ = 0;
  return {};
}

Result<std::optional<std::string>> ReplayInput::next_line() {
  std::string line;
  for (bool has_ended = false; !has_ended;) {
    if (used_ >= buffer_.size()) HOLDFAST_TRY(refill());
    if (buffer_.empty() && line.empty()) return std::optional<std::string>();
    const std::size_t end = std::min(buffer_.find('\n', used_), buffer_.size());
    line.append(buffer_, used_, std::min(end - used_, kMostLineBytes - line.size()));
    has_ended = end < buffer_.size() || buffer_.empty();
    used_ = end + 1;
  }
  if (line.ends_with('\r')) line.pop_back();
  ++lines_;
  return std::optional(std::move(line));
}

}  // namespace holdfast

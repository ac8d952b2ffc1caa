#include "appliance/intake/drop_directory.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <fnmatch.h>
#include <grp.h>
#include <pwd.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstring>
#include <deque>

#include "appliance/base/quoting.h"
#include "forwarder/encoding/hex_escape.h"
#include "spool/base/ascii.h"
#include "spool/fs/posix_file.h"

namespace holdfast {
namespace {

constexpr std::size_t kMostCheckedNames = 10'000;  // `check` and a reload must stay quick

std::string grant_command(std::string_view rights, const std::string& directory) {
  const std::string word = printable_path(directory) == directory ? shell_word(directory) : "DIRECTORY";
  return fmt::format("`setfacl -R -m u:holdfast:{0} -m d:u:holdfast:{0} {1}`", rights, word);
}

std::optional<std::string> why_not_renamable_in(const std::string& directory) {
  const auto because = [&](std::string_view cause) {
    return fmt::format("cannot rename files in {}: {}", printable_path(directory), cause);
  };
  if (::faccessat(AT_FDCWD, directory.c_str(), R_OK | W_OK | X_OK, AT_EACCESS) != 0) {
    if (errno == ENOENT) return std::nullopt;
    if (errno == EROFS) return because("it is read-only; check its mount and the unit's ReadWritePaths");
    const char* cause = std::strerror(errno);
    return because(fmt::format("{}; give the service's user read and write access, as with {}; {}", cause,
                               grant_command("rwX", directory), kAclMaskAdvice));
  }
  struct stat facts{};
  if (::geteuid() != 0 && ::stat(directory.c_str(), &facts) == 0 && (facts.st_mode & S_ISVTX) != 0 &&
      facts.st_uid != ::geteuid())
    return because("its sticky bit protects other users' files; remove the bit, or make the service's user its owner");
  return std::nullopt;
}

std::optional<std::string> why_not_listable(const std::string& directory) {
  if (::faccessat(AT_FDCWD, directory.c_str(), R_OK | X_OK, AT_EACCESS) == 0 || errno == ENOENT) return std::nullopt;
  const char* cause = std::strerror(errno);
  return fmt::format("cannot read {}: {}; give the service's user read access, as with {}", printable_path(directory),
                     cause, grant_command("rX", directory));
}

}  // namespace

bool is_temporary_name(std::string_view name) {
  constexpr std::array<std::string_view, 3> kEndings{".tmp", ".part", ".filepart"};
  const auto ends_name = [name](std::string_view ending) {
    return name.size() >= ending.size() && equal_ignoring_case(name.substr(name.size() - ending.size()), ending);
  };
  return name.starts_with('.') || std::ranges::any_of(kEndings, ends_name);
}

bool matches_any_pattern(std::span<const std::string> patterns, const std::string& path) {
  const char* name = path.c_str() + (path.rfind('/') + 1);
  return std::ranges::any_of(patterns, [&](const std::string& pattern) {
    const char* text = pattern.find('/') == std::string::npos ? name : path.c_str();
    return ::fnmatch(pattern.c_str() + (pattern.starts_with("./") ? 2 : 0), text, FNM_PATHNAME | FNM_CASEFOLD) == 0;
  });
}

bool enters_directory(const std::string& path, std::span<const std::string> exclude) {
  constexpr std::array kOfTheSystem{
      "lost+found", "System Volume Information", "$RECYCLE.BIN", "#recycle", "#snapshot", "@eaDir",
      "@Recycle",   "@Recently-Snapshot"};
  if (std::ranges::count(exclude, kEverySubdirectory) > 0) return false;
  const std::string_view name = std::string_view(path).substr(path.rfind('/') + 1);
  const auto is_name = [name](std::string_view other) { return equal_ignoring_case(name, other); };
  return !is_temporary_name(name) && std::ranges::none_of(kOfTheSystem, is_name) && !matches_any_pattern(exclude, path);
}

std::string printable_path(std::string_view path) {
  return hex_escaped(path, '%', [](char c, std::size_t) { return c >= ' ' && c <= '~' && c != '%'; });
}

std::optional<std::string> why_files_cannot_be_taken(const std::string& directory, std::span<const std::string> exclude,
                                                     bool only_reads) {
  const auto why_unusable = only_reads ? why_not_listable : why_not_renamable_in;
  if (auto why = why_unusable(directory)) return why;
  if (auto why = only_reads ? std::nullopt : why_unusable(directory + '/' + kClaimsDirectory)) return why;
  const auto fs = open_posix_file_system(directory);
  if (!fs) return std::nullopt;
  std::optional<std::string> why;
  std::size_t names = 0;
  for (std::deque<std::string> left{""}; !left.empty() && !why && names < kMostCheckedNames; left.pop_front()) {
    const std::string& parent = left.front();
    const auto listed = (*fs)->list(parent, [&](std::string_view name, NameType type) {
      std::string path = (parent.empty() ? "" : parent + '/') + std::string(name);
      if (type == NameType::directory && enters_directory(path, exclude)) {
        left.push_back(std::move(path));
        why = why_unusable(directory + '/' + left.back());
      }
      return !why && ++names < kMostCheckedNames;
    });
    if (!listed && listed.error().kind == ErrorKind::invalid)
      why = fmt::format("cannot take files from {}: another mount needs a source of its own",
                        printable_path(fmt::format("{}/{}", directory, parent)));
  }
  return why;
}

std::optional<std::string> why_user_cannot_take_files(const std::string& directory, const std::string& user,
                                                      std::span<const std::string> exclude, bool only_reads) {
  const passwd* account = ::geteuid() == 0 ? ::getpwnam(user.c_str()) : nullptr;
  std::array<int, 2> ends{};
  if (account == nullptr || ::pipe2(ends.data(), O_CLOEXEC) != 0) return std::nullopt;
  const uid_t uid = account->pw_uid;
  const gid_t gid = account->pw_gid;
  const Descriptor from_child(ends[0]);
  Descriptor to_parent(ends[1]);
  const pid_t child = ::fork();
  if (child == 0) {
    if (::initgroups(user.c_str(), gid) != 0 || ::setgid(gid) != 0 || ::setuid(uid) != 0) ::_exit(1);
    const std::string why = why_files_cannot_be_taken(directory, exclude, only_reads).value_or("");
    ::_exit(::write(to_parent.get(), why.data(), why.size()) < 0 ? 1 : 0);
  }
  if (child < 0) return std::nullopt;
  to_parent = Descriptor();
  std::string why;
  std::array<char, 512> buffer{};
  const auto read_some = [&] { return ::read(from_child.get(), buffer.data(), buffer.size()); };
  for (ssize_t got = uninterrupted(read_some); got > 0; got = uninterrupted(read_some))
    why.append(buffer.data(), static_cast<std::size_t>(got));
  (void)uninterrupted([&] { return ::waitpid(child, nullptr, 0); });
  return why.empty() ? std::nullopt : std::optional(why);
}

}  // namespace holdfast

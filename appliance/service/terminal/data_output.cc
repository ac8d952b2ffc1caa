#include "appliance/service/terminal/data_output.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/fsuid.h>
#include <sys/stat.h>
#include <unistd.h>

#include <atomic>
#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <utility>

namespace holdfast {
namespace {

std::atomic<DataOutput*> unfinished_output = nullptr;

void discard_output_and_die(int number) {
  if (DataOutput* output = unfinished_output.exchange(nullptr)) output->discard();
  (void)::raise(number);  // the handler was reset
}

// Gives this thread the file access of the user who ran the command.
class CallerAccess {
 public:
  explicit CallerAccess(uid_t caller) : previous_(static_cast<uid_t>(::setfsuid(caller))) {}
  ~CallerAccess() { (void)::setfsuid(previous_); }
  CallerAccess(const CallerAccess&) = delete;
  CallerAccess& operator=(const CallerAccess&) = delete;

 private:
  const uid_t previous_;
};

Error output_exists(const std::string& file) {
  return {ErrorKind::exists, file + " already exists; remove it or choose another name"};
}

Error cannot_create_output(const std::string& file) {
  return {ErrorKind::invalid, fmt::format("cannot create {}: {}", file, std::strerror(errno))};
}

std::string path_of_descriptor(const Descriptor& file) {
  return fmt::format("/proc/self/fd/{}", file.get());
}

// Some file systems, such as NFS and those on FUSE, refuse the flag.
int rename_without_replacing(const char* from, const char* to) {
  if (::renameat2(AT_FDCWD, from, AT_FDCWD, to, RENAME_NOREPLACE) == 0) return 0;
  if (errno != EINVAL && errno != ENOSYS) return -1;
  if (!Descriptor(::open(to, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600))) return -1;
  return ::rename(from, to);
}

}  // namespace

DataOutput::DataOutput() : caller_(::geteuid()) {
  // A closed pipe or a limit on file size must end the command with an error, not with a signal.
  (void)std::signal(SIGPIPE, SIG_IGN);
  (void)std::signal(SIGXFSZ, SIG_IGN);
  unfinished_output = this;
  for (const int number : {SIGINT, SIGTERM, SIGHUP}) {
    struct sigaction action{};
    if (::sigaction(number, nullptr, &action) != 0 || action.sa_handler != SIG_DFL) continue;  // as under nohup
    action.sa_handler = discard_output_and_die;
    action.sa_flags = static_cast<int>(SA_RESETHAND);
    (void)::sigaction(number, &action, nullptr);
  }
}

DataOutput::~DataOutput() {
  discard();
  unfinished_output = nullptr;
}

int DataOutput::descriptor() const {
  return file_ ? file_.get() : STDOUT_FILENO;
}

bool DataOutput::is_terminal() const {
  return ::isatty(descriptor()) != 0;
}

Result<void> DataOutput::open(const std::string& file) {
  if (file.empty() || file == "-") return {};
  name_ = file;
  struct stat about{};
  if (::lstat(file.c_str(), &about) != 0) return errno == ENOENT ? create() : cannot_create_output(file);
  file_ = Descriptor(::open(file.c_str(), O_WRONLY | O_CLOEXEC | O_NOCTTY));
  if (!file_ || ::fstat(file_.get(), &about) != 0) return cannot_create_output(file);
  if (S_ISBLK(about.st_mode) || (S_ISREG(about.st_mode) && about.st_size > 0)) return output_exists(file);
  needs_sync_ = S_ISREG(about.st_mode);
  if (needs_sync_) open_directory();
  return {};
}

std::string DataOutput::open_directory() {
  const std::filesystem::path parent = std::filesystem::path(name_).parent_path();
  std::string path = parent.empty() ? "." : parent.string();
  directory_ = Descriptor(::open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  return path;
}

Result<void> DataOutput::create() {
  file_ = Descriptor(::open(open_directory().c_str(), O_TMPFILE | O_WRONLY | O_CLOEXEC, 0600));
  if (!file_ || ::access(path_of_descriptor(file_).c_str(), F_OK) != 0) {
    std::string temporary = name_ + ".partial-XXXXXX";
    const int made = ::mkostemp(temporary.data(), O_CLOEXEC);
    if (made < 0) return cannot_create_output(name_);
    file_ = Descriptor(made);
    temporary_ = std::move(temporary);
  }
  is_new_ = needs_sync_ = true;
  return {};
}

Result<void> DataOutput::write(std::string_view data) {
  if (data.empty()) return {};
  if (!std::exchange(wrote_, true)) {
    struct stat about{};
    const bool regular = ::fstat(descriptor(), &about) == 0 && S_ISREG(about.st_mode);
    const bool appends =
        (::fcntl(descriptor(), F_GETFL) & O_APPEND) != 0 || ::lseek(descriptor(), 0, SEEK_CUR) == about.st_size;
    if (regular && appends) start_ = end_ = about.st_size;
  }
  end_ += static_cast<off_t>(data.size());
  while (!data.empty()) {
    const ssize_t written = uninterrupted([&] { return ::write(descriptor(), data.data(), data.size()); });
    if (written < 0) return write_error();
    data.remove_prefix(static_cast<std::size_t>(written));
  }
  return {};
}

Result<void> DataOutput::publish() {
  const CallerAccess access(caller_);
  const int result = temporary_.empty() ? ::linkat(AT_FDCWD, path_of_descriptor(file_).c_str(), AT_FDCWD, name_.c_str(),
                                                   AT_SYMLINK_FOLLOW)
                                        : rename_without_replacing(temporary_.c_str(), name_.c_str());
  if (result == 0) return {};
  return errno == EEXIST ? output_exists(name_) : write_error();
}

Result<void> DataOutput::finish() {
  if (needs_sync_ && ::fsync(file_.get()) != 0) return write_error();
  if (is_new_) HOLDFAST_TRY(publish());
  finished_ = 1;
  // The second sync stores the link count.
  if (is_new_ && ::fsync(file_.get()) != 0) return write_error();
  if (directory_ && ::fsync(directory_.get()) != 0 && errno != EINVAL) return write_error();
  return {};
}

bool DataOutput::discard() {
  if (finished_ != 0) return false;
  if (is_new_) {
    const CallerAccess access(caller_);
    return temporary_.empty() || ::unlink(temporary_.c_str()) == 0;
  }
  if (!std::exchange(wrote_, false)) return true;
  // A larger file also holds what somebody else has appended.
  struct stat about{};
  return start_ >= 0 && ::fstat(descriptor(), &about) == 0 && about.st_size <= end_ &&
         ::ftruncate(descriptor(), start_) == 0 && ::lseek(descriptor(), start_, SEEK_SET) == start_;
}

Error DataOutput::write_error() {
  const int cause = errno;
  reader_left_ = cause == EPIPE;
  // Not a kind that exit_code() takes for temporary.
  return {ErrorKind::out_of_reach, fmt::format("cannot write to {}: {}", name_, std::strerror(cause))};
}

}  // namespace holdfast

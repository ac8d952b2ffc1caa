#include "spool/fs/posix_directory.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "spool/fs/path.h"

namespace holdfast {
namespace {

class PosixDirectory final : public Directory {
 public:
  PosixDirectory(Descriptor directory, std::string path, std::shared_ptr<const Descriptor> root)
      : directory_(std::move(directory)), path_(std::move(path)), root_(std::move(root)) {}

  Result<void> link(const std::string& from, const std::string& to) override {
    CHECK(is_inner_name(from) && is_inner_name(to));
    if (::linkat(directory_.get(), from.c_str(), directory_.get(), to.c_str(), 0) == 0) return {};
    const int code = errno;
    Error error = failed("link", to, code, Effect::makes);
    if (code == EOPNOTSUPP || code == ENOSYS || code == EMLINK) error.kind = ErrorKind::invalid;  // as is vfat's EPERM
    return error;
  }

  Result<void> remove(const std::string& name) override {
    CHECK(is_inner_name(name));
    if (uninterrupted([&] { return ::unlinkat(directory_.get(), name.c_str(), 0); }) == 0) return {};
    return failed("remove", name, errno, Effect::looks);
  }

  Result<std::uint64_t> file_number(const std::string& name) override {
    CHECK(is_inner_name(name));
    struct stat about{};
    if (::fstatat(directory_.get(), name.c_str(), &about, AT_SYMLINK_NOFOLLOW) == 0) return std::uint64_t{about.st_ino};
    return failed("inspect", name, errno, Effect::looks);
  }

 private:
  Error failed(const char* verb, const std::string& name, int code, Effect effect) const {
    return name_error(verb, path_ + "/" + name, code, effect, root_->get());
  }

  const Descriptor directory_;
  const std::string path_;
  const std::shared_ptr<const Descriptor> root_;
};

}  // namespace

std::unique_ptr<Directory> make_posix_directory(Descriptor directory, std::string path,
                                                std::shared_ptr<const Descriptor> root) {
  return std::make_unique<PosixDirectory>(std::move(directory), std::move(path), std::move(root));
}

}  // namespace holdfast

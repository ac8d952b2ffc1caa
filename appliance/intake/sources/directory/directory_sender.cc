#include "appliance/intake/sources/directory/directory_sender.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cstring>

#include "appliance/intake/drop_directory.h"
#include "appliance/intake/sources/directory/files/file_messages.h"
#include "appliance/intake/sources/directory/files/name_filter.h"
#include "crypto/nonce.h"
#include "spool/base/ascii.h"
#include "spool/fs/path.h"
#include "spool/fs/posix_file.h"
#include "spool/record/identity.h"

namespace holdfast {
namespace {

class DirectorySender final : public Sender {
 public:
  explicit DirectorySender(DirectoryOptions options) : options_(std::move(options)) {}

  Result<SendReceipt> send(const OutgoingMessage& message) override {
    if (message.subject != options_.subject) return refusal("accepts only the subject " + options_.subject);
    if (!message.id.empty()) return refusal("cannot recognise a repeated file; leave out --id");
    const std::string unique =
        fmt::format("sent-{}-{:06}", to_hex(ByteView(run_).first(kRunBytes)), ++count_);  // in the order of sending
    const auto name = name_for(message, unique);
    if (!name) return name.error();
    if (!can_be_sent(options_, *name, message.payload.size()))
      return refusal("cannot take the file, because with its headers it exceeds spool.max_record_bytes");
    HOLDFAST_TRY(count_messages(options_, message.payload, 1));
    const std::string temporary = '.' + unique;
    // A generated name is free, and FAT under FUSE has no other kind of rename.
    const auto dropped =
        drop(temporary, *name, message.headers.empty() ? Rename::replace : Rename::no_replace, message.payload);
    if (dropped) return SendReceipt{false, printable_path(options_.directory + '/' + *name)};
    (void)::unlink(in_directory(temporary).c_str());
    const char* remedy = dropped.error().kind == ErrorKind::exists
                             ? "wait until holdfast has taken the earlier file"
                             : "check that it exists and that you may write there";
    return Error{ErrorKind::unavailable, fmt::format("cannot send to source {} in {}: {}; {}", options_.name,
                                                     options_.directory, printable_path(dropped.error().text), remedy)};
  }

  bool takes_id() const override { return false; }

 private:
  static constexpr std::size_t kRunBytes = 6;

  Error refusal(const std::string& text) const { return {ErrorKind::invalid, "source " + options_.name + ' ' + text}; }
  std::string in_directory(const std::string& name) const { return options_.directory + '/' + name; }
  bool takes_name(const std::string& name) const {
    return is_inner_path(name) && name.find('/') == std::string::npos && takes_file(options_, name);
  }

  Result<std::string> name_for(const OutgoingMessage& message, const std::string& unique) const {
    if (!message.headers.empty()) {
      const Header& header = message.headers.front();
      if (message.headers.size() > 1 || !equal_ignoring_case(header.name, kPathHeader))
        return refusal("stores no headers; only --header 'Holdfast-Path: NAME' can be used, to name the file");
      if (takes_name(header.value)) return header.value;
      return refusal("would skip that name; use one without a directory that its `include` and `exclude` keys allow");
    }
    if (takes_name(unique)) return unique;
    for (std::string name : options_.include) {
      if (const std::size_t star = name.find('*'); star != std::string::npos) name.replace(star, 1, unique);
      std::erase(name, '*');
      if (name.find(unique) != std::string::npos && takes_name(name)) return name;
    }
    return refusal("takes only names that `include` and `exclude` allow; give one with --header 'Holdfast-Path: NAME'");
  }

  // Readable by all, because the service may be another user. The directory's mode decides who gets that far.
  Result<void> create_readable(const std::string& name, bool may_exist) const {
    constexpr mode_t kReadable = 0644;
    const Descriptor file(::open(in_directory(name).c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, kReadable));
    if (!file && (errno != EEXIST || !may_exist))
      return Error{ErrorKind::unavailable, std::string("cannot create a file: ") + std::strerror(errno)};
    if (file) (void)::fchmod(file.get(), kReadable);  // FAT has no modes
    return {};
  }

  Result<void> drop(const std::string& temporary, const std::string& name, Rename how, ByteView payload) const {
    const auto opened = open_posix_file_system(options_.directory);
    if (!opened) return opened.error();
    FileSystem& fs = **opened;
    HOLDFAST_TRY(create_readable(temporary, false));
    const auto file = fs.open(temporary, OpenMode::write);
    if (!file) return file.error();
    HOLDFAST_TRY((*file)->write_at(0, payload));
    HOLDFAST_TRY((*file)->sync());
    HOLDFAST_TRY(fs.rename(temporary, name, how));
    HOLDFAST_TRY(fs.sync_directory(""));
    if (options_.ready != Ready::marker) return {};
    HOLDFAST_TRY(create_readable(name + std::string(kMarkerSuffix), true));
    return fs.sync_directory("");
  }

  const DirectoryOptions options_;
  const Nonce run_ = fresh_nonce();
  std::uint64_t count_ = 0;
};

}  // namespace

std::unique_ptr<Sender> make_directory_sender(DirectoryOptions options) {
  return std::make_unique<DirectorySender>(std::move(options));
}

}  // namespace holdfast

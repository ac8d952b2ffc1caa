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

  SendResults send_some(std::span<const OutgoingMessage> messages) override {
    const bool is_named = !messages.front().headers.empty();
    std::vector<NewFile> files;
    for (const OutgoingMessage& message : messages.first(is_named ? 1 : messages.size())) {
      auto file = file_for(message);
      if (!file && files.empty()) return {file.error()};
      if (!file) break;
      files.push_back(*std::move(file));
    }
    // A generated name is free, and FAT under FUSE has no other kind of rename.
    const auto dropped = drop(files, is_named ? Rename::no_replace : Rename::replace);
    SendResults results;
    for (const NewFile& file : files) {
      if (dropped) {
        results.emplace_back(SendReceipt{false, printable_path(in_directory(file.name))});
        continue;
      }
      (void)::unlink(in_directory(file.temporary).c_str());
      if (results.empty() || file.is_renamed) results.emplace_back(failure(dropped.error()));
    }
    return results;
  }

  bool takes_id() const override { return false; }

 private:
  static constexpr std::size_t kRunBytes = 6;

  struct NewFile {
    std::string temporary, name;
    ByteView payload;
    bool is_renamed = false;
  };

  Result<NewFile> file_for(const OutgoingMessage& message) {
    if (message.subject != options_.subject) return refusal("accepts only the subject " + options_.subject);
    if (!message.id.empty()) return refusal("cannot recognise a repeated file; leave out --id");
    const std::string unique =
        fmt::format("sent-{}-{:06}", to_hex(ByteView(run_).first(kRunBytes)), ++count_);  // in the order of sending
    const auto name = name_for(message, unique);
    if (!name) return name.error();
    if (!can_be_sent(options_, *name, message.payload.size()))
      return refusal("cannot take the file, because with its headers it exceeds spool.max_record_bytes");
    HOLDFAST_TRY(count_messages(options_, message.payload, 1));
    return NewFile{'.' + unique, *name, message.payload};
  }

  Error failure(const Error& error) const {
    const char* remedy = error.kind == ErrorKind::exists ? "wait until holdfast has taken the earlier file"
                                                         : "check that it exists and that you may write there";
    return {ErrorKind::unavailable, fmt::format("cannot send to source {} in {}: {}; {}", options_.name,
                                                options_.directory, printable_path(error.text), remedy)};
  }
  Error refusal(const std::string& text) const { return {ErrorKind::invalid, "source " + options_.name + ' ' + text}; }
  std::string in_directory(const std::string& name) const { return options_.directory + '/' + name; }
  // A message is whole, so its last line must not pass for a cut one. UTF-16 is left as it is.
  bool lacks_ending(std::string_view text) const {
    return options_.needs_line_ending && !ends_with_line_ending(text) && text.find('\0') == std::string_view::npos;
  }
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

  // Syncs the contents, then the names, then the markers. After a failure, the files that were renamed may be taken.
  Result<void> drop(std::span<NewFile> files, Rename how) const {
    const auto opened = open_posix_file_system(options_.directory);
    if (!opened) return opened.error();
    FileSystem& fs = **opened;
    const auto space = fs.space();
    const bool syncs_together = files.size() > 1 && space && space->syncs_whole;
    for (const NewFile& one : files) {
      HOLDFAST_TRY(create_readable(one.temporary, false));
      const auto file = fs.open(one.temporary, OpenMode::write);
      if (!file) return file.error();
      HOLDFAST_TRY((*file)->write_at(0, one.payload));
      if (lacks_ending(as_text(one.payload)))
        HOLDFAST_TRY((*file)->write_at(one.payload.size(), as_bytes(std::string_view("\n"))));
      if (!syncs_together) HOLDFAST_TRY((*file)->sync());
    }
    if (syncs_together) HOLDFAST_TRY(fs.sync_all());
    for (NewFile& one : files) {
      HOLDFAST_TRY(fs.rename(one.temporary, one.name, how));
      one.is_renamed = true;
    }
    HOLDFAST_TRY(fs.sync_directory(""));
    if (options_.ready != Ready::marker) return {};
    for (const NewFile& one : files) HOLDFAST_TRY(create_readable(one.name + std::string(kMarkerSuffix), true));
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

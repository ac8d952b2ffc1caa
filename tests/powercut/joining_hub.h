// The destination of files in pieces: a real file target on the disk whose power is cut. It tells the rig of each join
// on the serial line: JOINING, and then JOINED. A repeated closing piece, whose file is already there, is no join.
#pragma once

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>
#include <fstream>
#include <sstream>
#include <string>
#include <vector>

#include "forwarder/encoding/file_piece.h"
#include "forwarder/targets/file/file_join.h"
#include "spool/record/identity.h"

namespace holdfast {

class JoiningHub {
 public:
  JoiningHub(const std::string& directory, const std::string& site)
      : directory_(directory), joined_(directory + "/" + site) {
    const FileTargetOptions options{.layout = FileLayout::path, .site = site};
    target_ = with_file_joins(
        std::make_unique<FileTarget>(directory_at(directory), options),
        [directory](const std::string&) { return directory_at(directory); }, options);
  }

  // Returns what is wrong, or nothing once the piece is confirmed.
  std::string deliver(const DueRecord& piece) {
    const std::vector<Delivery> window{{&piece, wire_key(piece.key)}};
    const Piece parsed = parse_piece(piece.envelope).value_or(Piece());
    const bool joins = parsed.kind == PieceKind::end && ::access((joined_ + '/' + parsed.file.path).c_str(), F_OK) != 0;
    if (joins) tell_rig("JOINING\n");
    Outcome outcome;
    do {
      outcome = retry("unreported");
      (void)target_->deliver(window, [&](std::size_t, const Outcome& reported) { outcome = reported; });
    } while (std::string_view(outcome.state) == "join_in_progress");
    if (joins && is_accepted(outcome)) tell_rig("JOINED\n");
    if (is_accepted(outcome)) return "";
    // The guest accepts this text only if it has made the disk read-only itself.
    if (is_read_only()) return "Read-only file system";
    return fmt::format("the piece with sequence {} fails: {} {}", piece.sequence, outcome.state, outcome.detail);
  }

  // The content of each file that has its name.
  std::vector<std::string> joined_files() const {
    std::vector<std::string> contents;
    std::error_code absent;
    for (const auto& entry : std::filesystem::directory_iterator(joined_, absent)) {
      std::ostringstream content;
      content << std::ifstream(entry.path(), std::ios::binary).rdbuf();
      contents.push_back(content.str());
    }
    return contents;
  }

 private:
  // It tries a write, because access() succeeds until a forced remount has finished, while writes already fail.
  bool is_read_only() const { return ::utimensat(AT_FDCWD, directory_.c_str(), nullptr, 0) != 0 && errno == EROFS; }

  static void tell_rig(std::string_view line) {
    [[maybe_unused]] const ssize_t written = ::write(STDOUT_FILENO, line.data(), line.size());
  }

  const std::string directory_, joined_;
  std::unique_ptr<Target> target_;
};

}  // namespace holdfast

// The files on a stick, or in any other directory that `holdfast carry prepare` has marked:
//
//     holdfast-carry/README.txt
//     holdfast-carry/<digest>.bundles            bundles, one after another; named after the first
//     holdfast-carry/<digest>-<random>.receipts  the receipts for one such file
//     holdfast-carry/<digest>.unsent             empty; the hub has so far held every record of that file
//     holdfast-carry/<digest>.parts              an offer and parts of one large record; named after the offer
//     holdfast-carry/<digest>-<random>.answers   the hub's answer to one such file
//     holdfast-carry/<device>-<gateway>.report   a bundle without records, for the device's health; by key ids
//     holdfast-carry/<device>-<gateway>.claim    the device's enrolment claim
//
// The digests are of encrypted bundles, so the names are random. FAT and exFAT have no journal: a file is written once
// under its final name and never renamed. Symbolic links are not followed. What root creates belongs to the owner of
// the directory, where the file system has owners.
//
// An error's text begins with its code: stick_not_prepared (`invalid`), stick_full (`full`), stick_busy or stick_error
// (`unavailable`). Threads: one.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "appliance/service/carry/message_scanner.h"
#include "spool/fs/posix_file.h"

namespace holdfast {

inline constexpr const char* kStickDirectory = "holdfast-carry";
inline constexpr std::string_view kBundlesSuffix = ".bundles", kReceiptsSuffix = ".receipts", kUnsentSuffix = ".unsent";
inline constexpr std::string_view kPartsSuffix = ".parts", kAnswersSuffix = ".answers";
inline constexpr std::string_view kReportSuffix = ".report", kClaimSuffix = ".claim";
inline constexpr std::uint64_t kMaxStickFileBytes = std::uint64_t{256} << 20;

struct StickFile {
  std::string name;
  std::uint64_t size = 0;
  std::int64_t modified_ns = 0;

  // The digest or device key id that begins its name, in lower case.
  std::string bundle() const;
};

// A new file, and the messages that it should hold.
class StickWriter {
 public:
  struct Message {
    ShortDigest digest{};
    std::uint64_t end = 0;
  };

  StickWriter(Descriptor file, std::string name) : file_(std::move(file)), name_(std::move(name)) {}

  // After a failure, a part of the message may be in the file.
  Result<void> append(ByteView message);
  // Cuts the file after the last whole message that ends within `most` bytes.
  Result<void> shorten(std::uint64_t most);
  // Syncs and closes the file.
  Result<void> finish();

  const std::string& name() const { return name_; }
  std::uint64_t size() const { return messages_.empty() ? 0 : messages_.back().end; }
  const std::vector<Message>& messages() const { return messages_; }
  // Where the latest append() ended, also if it failed.
  std::uint64_t reached() const { return reached_; }

 private:
  Descriptor file_;
  std::string name_;
  std::vector<Message> messages_;
  std::uint64_t reached_ = 0;
};

class Stick {
 public:
  // May be repeated. Changes nothing outside kStickDirectory.
  static Result<void> prepare(const std::string& directory);
  // Locks the stick against other commands on this host.
  static Result<Stick> open(const std::string& directory);

  // The regular files with this suffix, the oldest first.
  Result<std::vector<StickFile>> files(std::string_view suffix) const;
  // What bundles may take, which leaves space for their receipts. Empty if the file system does not tell, until
  // append_leaving_space() has found the end.
  std::optional<std::uint64_t> space_for_bundles() const;
  std::uint64_t space_for_receipts() const;

  // What lies beyond kMaxStickFileBytes counts as damaged, unread: a damaged directory entry can claim any size.
  Result<ScanResult> scan(const StickFile& file, const VisitMessage& visit) const;
  // At most the first `most` bytes.
  Result<Bytes> read(const StickFile& file, std::size_t most) const;
  Result<StickWriter> create(const std::string& name);
  // Writes and syncs a file of one message, in place of any of that name. After a failure there is none.
  Result<StickWriter> replace(const std::string& name, ByteView message);
  // A file for the hub's receipts or answer to the file that is named after `first`. Its name is durable at once.
  Result<StickWriter> create_reply(const ShortDigest& first, std::string_view suffix);
  // Syncs it and reads it back. Fails with stick_unreliable (`corrupt`) if that differs.
  Result<void> finish_reply(StickWriter& reply);
  // For bundles and parts. After a failure the file has only whole messages, and leaves space for receipts.
  Result<void> append_leaving_space(StickWriter& file, ByteView message);
  // Whether the medium, read past the page cache, has exactly what was written. `progress` receives byte counts.
  bool reads_back(const StickWriter& written, const std::function<void(std::uint64_t)>& progress = {}) const;
  Result<void> remove(const std::string& name);
  // Leaves a file whose size has changed since it was listed, because it is still being copied.
  Result<void> remove_if_unchanged(const StickFile& file);
  // Makes new and removed names durable.
  Result<void> sync();

 private:
  explicit Stick(Descriptor directory) : directory_(std::move(directory)) {}
  std::optional<StickFile> inspect(const std::string& name) const;

  Descriptor directory_;
  std::optional<std::uint64_t> measured_free_;  // since a write has found the stick full
};

}  // namespace holdfast

// The FileStore of a source with `keep_files`. Its files stay in their places, and nothing in the directory is written.
//
// A file counts as gone once it has changed, so that the scanner finds it anew. Only a growing one may grow. Claims
// from before the key was set are sent under their own keys, and stay too. The directory is open only during a call, so
// that a card can be unmounted while a large file waits.
//
// Threads: one.
#pragma once

#include <map>

#include "appliance/intake/sources/directory/drop/claim_store.h"
#include "appliance/intake/sources/directory/drop/piece_sender.h"
#include "appliance/intake/sources/directory/files/polled_source.h"
#include "appliance/intake/sources/directory/kept/kept_files.h"

namespace holdfast {

class InPlaceStore final : public FileStore {
 public:
  // `kept` and `pieces` outlive it. `pieces` is null without `pieces_above`.
  InPlaceStore(PolledSource::Open open, KeptFiles& kept, const PieceSender* pieces, std::vector<ClaimedFile> claims)
      : open_(std::move(open)), kept_(kept), pieces_(pieces), unrecovered_(std::move(claims)) {}
  InPlaceStore(const InPlaceStore&) = delete;
  InPlaceStore& operator=(const InPlaceStore&) = delete;
  InPlaceStore(InPlaceStore&&) = delete;
  InPlaceStore& operator=(InPlaceStore&&) = delete;
  ~InPlaceStore() override;

  Result<std::shared_ptr<FileSystem>> directory() override;
  bool is_recovered() const override { return unrecovered_.empty(); }
  Result<std::vector<ClaimedFile>> recover() override { return std::exchange(unrecovered_, {}); }
  // Of files that KeptFiles has just examined.
  Result<Claimed> claim(std::span<const std::string> paths, bool with_markers) override;

  Result<PathStamp> stamp(const ClaimedFile& file) override;
  Result<Bytes> read(const ClaimedFile& file, std::size_t limit) override;
  Result<std::unique_ptr<File>> open_file(const ClaimedFile& file) override;
  void note_stored(const ClaimedFile& file, const PathStamp& stamp) override;
  Result<void> remove(const ClaimedFile& file) override;
  void forget(const ClaimedFile& file) override;

 private:
  const FileTransfer* transfer_of(const ClaimedFile& file, std::uint64_t size) const;

  const PolledSource::Open open_;
  KeptFiles& kept_;
  const PieceSender* const pieces_;
  std::vector<ClaimedFile> unrecovered_;
  std::map<std::string, KeptVersion> versions_;  // of the files in their places
};

// The claims from before `keep_files` was set that are not stored yet. Changes nothing.
Result<std::vector<ClaimedFile>> list_unsent_claims(FileSystem& fs, KeptFiles& kept);

// Ends the transfers of kept files that are remembered, gone or no longer taken. An empty directory may be the mount
// point of a card that is away, so its transfers wait, and the result is an alert about them. `kept` may be null.
std::optional<Alert> end_kept_transfers(FileSystem& fs, KeptFiles* kept, PieceSender& pieces,
                                        const DirectoryOptions& options);

}  // namespace holdfast

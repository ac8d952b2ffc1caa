// Finds the *heir* of a displaced file: the file in a listing that now has its content. It only reads the directory.
//
// Threads: one.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "appliance/intake/sources/directory/follow/followed_file.h"
#include "appliance/intake/sources/directory/follow/rotated_names.h"

namespace holdfast {

using Stamps = std::map<std::string, PathStamp>;
using Heir = std::pair<std::string, Sighting>;

// Why a file is taken for a displaced one, the strongest first (POSITIONS.md, "Which file has the content").
enum class Evidence : std::uint8_t { inode, same_path, related, anchors, shorter_copy, inode_alone };

// `families` has the candidates that belong to a followed name, and that name.
std::optional<Heir> find_heir(FollowContext& context, FileSystem& fs, const FollowedFile& file,
                              const Stamps& candidates, const std::map<std::string, std::string>& families,
                              const RotatedNames& names, Evidence evidence);
// For a file that is not known by its rows: the oldest of its `copies` that is not older than it. `originals` has the
// path that each copy belongs to. An error means that the copies have changed since they were listed.
Result<std::optional<Heir>> find_heir_by_name(FollowContext& context, FileSystem& fs, const FollowedFile& file,
                                              const Stamps& copies,
                                              const std::map<std::string, std::string>& originals);

// Whether the file at `path` is the missing one.
bool has_returned(FollowContext& context, FileSystem& fs, const FollowedFile& missing, const std::string& path);
// Whether `content` has only lost rows at its start: the last stored row, which has a date and a time, is followed by
// at least as many bytes as before. False after an error, and for a large file.
bool keeps_unstored_rows(FollowContext& context, const FilePosition& position, File& content);
// Empty after an error.
std::vector<FileRow> first_rows(const DirectoryOptions& options, File& file);
// Whether the file may have what another had at that time. An archive gets the time that its original had when the
// rotation began, which can be minutes before the last write.
bool may_be_as_recent(const std::string& path, const PathStamp& stamp, std::int64_t modified_ns);
// The latest that the modification time may have been, because some programs keep only its whole seconds.
std::int64_t latest_time_of(const PathStamp& stamp);

}  // namespace holdfast

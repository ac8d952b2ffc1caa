#include "forwarder/targets/file/file_tree.h"

#include "forwarder/clients/pieces/join_store.h"
#include "spool/fs/path.h"

namespace holdfast {

std::optional<FileDestination> destination_of(const Delivery& delivery, const FileTargetOptions& options) {
  const Envelope& envelope = delivery.record->envelope;
  const std::string suffix = std::string(file_suffix(options.format)) + compression_suffix(options.compression);
  const auto by_key = [&](const std::string& directory) {
    return FileDestination{directory, record_file_name(delivery.wire_key, suffix)};
  };
  if (!goes_by_path(envelope, options)) {
    const std::string query = options.keep_query ? query_directory(envelope) : "";
    const std::string logger = options.keep_origin ? logger_directories(envelope, options.keep_case) : "";
    return by_key(record_directory(options.layout, envelope, options.keep_case) + logger + (query.empty() ? "" : "/") +
                  query);
  }
  if (joins_pieces(options) && is_piece(envelope)) {
    const auto transfer = transfer_of(delivery, options.site);
    if (!transfer) return std::nullopt;
    const std::string path = transfer->path_of(transfer->piece.number);
    return FileDestination{transfer->directory, path.substr(transfer->directory.size() + 1)};
  }
  const auto file =
      dropped_file_of(envelope, delivery.record->site(options.site), delivery.wire_key, suffix, options.name_bytes);
  if (!file) return std::nullopt;
  if (file->name.empty()) return by_key(file->directory);
  return FileDestination{file->directory, file->name, file->second_name, file->modified_ns};
}

Result<std::optional<NameType>> FileTree::type_of(const std::string& path) {
  using Type = std::optional<NameType>;
  if (coming_.contains(path)) return Type(NameType::file);
  if (there_.contains(path)) return Type(NameType::directory);
  const auto info = fs_.inspect(path);
  if (info.ok()) return Type(info->type);
  if (info.error().kind == ErrorKind::not_found) return Type();
  return info.error();
}

// A directory below the site's gets its second name if a file has the first. It keeps that name for as long as it
// exists, so a repeat finds its file. A link is not a dropped file, so it is left for make_way() to refuse.
Result<std::string> FileTree::choose_directory(const std::string& wanted) {
  std::size_t end = wanted.find('/');
  std::string chosen = wanted.substr(0, end);
  while (end != std::string::npos) {
    const auto above = type_of(chosen);
    if (!above.ok()) return above.error();
    if (above->value_or(NameType::directory) != NameType::directory) return chosen + wanted.substr(end);
    const std::size_t begin = end + 1;
    end = wanted.find('/', begin);
    std::string name = wanted.substr(begin, end - begin);
    chosen += '/';
    for (bool is_taken = true; is_taken;) {
      if (chosen.size() + name.size() > kLongestTaggedDirectory) return chosen + name;
      std::string second_name = second_directory_name(name);
      const auto first = type_of(chosen + name);
      if (!first.ok()) return first.error();
      const auto second = type_of(chosen + second_name);
      if (!second.ok()) return second.error();
      is_taken = *first == NameType::file || *second == NameType::directory;
      if (is_taken) name = std::move(second_name);
    }
    chosen += name;
  }
  return chosen;
}

Result<bool> FileTree::make_way(const std::string& directory) {
  if (directory.empty() || there_.contains(directory)) return true;
  auto above = make_way(parent_path(directory));
  if (!above.ok() || !*above) return above;
  const Result<void> made = fs_.make_directory(directory);
  if (!made.ok() && made.error().kind != ErrorKind::exists) return made.error();
  if (!made.ok()) {
    const auto info = fs_.inspect(directory);
    if (!info.ok()) return info.error();
    if (info->type != NameType::directory) return false;
  }
  there_.insert(directory);
  return true;
}

}  // namespace holdfast

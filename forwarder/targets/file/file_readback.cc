#include "forwarder/targets/file/file_readback.h"

#include <algorithm>
#include <unordered_map>

#include "forwarder/readback/removal_forecast.h"
#include "forwarder/targets/file/archive_segment.h"
#include "forwarder/targets/file/file_directory.h"

namespace holdfast {
namespace {

constexpr std::size_t kLargestFile = 1u << 30;

class FileReadback : public Readback {
 public:
  FileReadback(OpenDirectory open, FileTargetOptions options) : open_(std::move(open)), options_(std::move(options)) {}

  Result<std::vector<Held>> look(std::span<const Delivery> records) override {
    const auto fs = open_();
    if (!fs.ok()) return disk_failed("read", fs.error());
    const auto options = options_for_directory(**fs, options_, records);
    if (!options.ok()) return disk_failed("write to", options.error());
    std::vector<Held> held(records.size());
    for (std::size_t place = 0; place < records.size(); ++place) {
      const auto bytes = read_file(**fs, record_path(records[place], *options), kLargestFile);
      if (!bytes.ok() && bytes.error().kind == ErrorKind::not_found) continue;
      if (!bytes.ok()) return disk_failed("read", bytes.error());
      const auto content = decompress(*bytes, options_.compression, kLargestFile);
      const FileContent sent(*records[place].record, records[place].wire_key, options_.format);
      held[place] = {1, content && sent.is_same_record(*content)};
    }
    return held;
  }

  Result<void> remove(std::span<const Delivery> records) override {
    const auto fs = open_();
    if (!fs.ok()) return disk_failed("read", fs.error());
    const auto options = options_for_directory(**fs, options_, records);
    if (!options.ok()) return disk_failed("write to", options.error());
    for (const Delivery& record : records) {
      const auto removed = unless_missing((*fs)->remove(record_path(record, *options)));
      if (!removed.ok()) return disk_failed("remove from", removed.error());
    }
    return {};
  }

 private:
  const OpenDirectory open_;
  const FileTargetOptions options_;
};

class ArchiveReadback : public Readback, public RemovalForecast {
 public:
  ArchiveReadback(OpenDirectory open, ArchiveOptions options) : open_(std::move(open)), options_(std::move(options)) {}

  Result<std::vector<Held>> look(std::span<const Delivery> records) override {
    const auto fs = open_();
    if (!fs.ok()) return disk_failed("read", fs.error());
    std::unordered_map<ArchiveDigest, std::vector<ArchiveMark>, ArchiveState::Hash> lines;
    std::vector<std::string> segments;
    const auto listed = (*fs)->list("", [&](std::string_view name, NameType) {
      if (archive_file_number(options_.writer, name, kSegmentSuffix)) segments.emplace_back(name);
      return true;
    });
    if (!listed.ok()) return disk_failed("read", listed.error());
    for (const std::string& name : segments) {
      const auto content = read_segment(**fs, name);
      if (!content.ok()) return disk_failed("read", content.error());
      for (const ArchiveMark& mark : *content) lines[mark.key].push_back(mark);
    }
    std::vector<Held> held(records.size());
    for (std::size_t place = 0; place < records.size(); ++place) {
      const ArchiveMark sent = make_archive_line(*records[place].record, records[place].wire_key, 0).mark;
      const auto found = lines.find(sent.key);
      if (found == lines.end()) continue;
      held[place].copies = found->second.size();
      held[place].as_sent = std::all_of(found->second.begin(), found->second.end(),
                                        [&](const ArchiveMark& mark) { return mark.content == sent.content; });
    }
    return held;
  }

  Result<void> remove(std::span<const Delivery> records) override {
    const auto held = look(records);
    if (!held.ok()) return held.error();
    const bool any = std::any_of(held->begin(), held->end(), [](const Held& one) { return one.copies > 0; });
    if (any) return Error{ErrorKind::invalid, "the archive is append-only"};
    return {};
  }

  std::string why_records_would_stay(const std::string& /*subject*/, bool /*has_sample*/) override {
    return "the archive is append-only";
  }

 private:
  const OpenDirectory open_;
  const ArchiveOptions options_;
};

}  // namespace

std::unique_ptr<Readback> make_file_readback(OpenDirectory open, FileTargetOptions options) {
  options.writer += "-readback";  // a running target must not see its temporary file disappear
  return std::make_unique<FileReadback>(std::move(open), std::move(options));
}

std::unique_ptr<Readback> make_archive_readback(OpenDirectory open, ArchiveOptions options) {
  return std::make_unique<ArchiveReadback>(std::move(open), std::move(options));
}

}  // namespace holdfast

#include "forwarder/targets/file/file_factory.h"

#include <utility>

#include "forwarder/path_layout_rules.h"
#include "forwarder/settings/file_keys.h"
#include "forwarder/settings/quantity.h"
#include "forwarder/targets/file/file_readback.h"
#include "spool/fs/transient_path.h"

namespace holdfast {
namespace {

constexpr Code kCodes[] = {
    {"directory_missing", "directory not found; create it or mount its disk"},
    {"directory_refused", "the directory is not writable; check its permissions, its mount and ReadWritePaths"},
    {"directory_transient", "systemd empties the directory when the service stops; use one below /srv, /mnt or /media"},
    {"directory_taken", "a file has the name of a required subdirectory; move that file away"},
    {"name_taken", "another process is writing the file; if this persists, stop that process", CodeKind::outage},
};

}  // namespace

FileTargetFactory::FileTargetFactory(ConfigTable& in, const TargetContext& context) {
  options_.writer = context.site + '-' + context.name;
  options_.site = context.site;
  in.required_text("directory", directory_, path_rule);
  in.choice<FileLayout>("layout", options_.layout,
                        {{"flat", FileLayout::flat},
                         {"date", FileLayout::date},
                         {"subject", FileLayout::subject},
                         {"path", FileLayout::path}});
  const bool by_path = options_.layout == FileLayout::path;
  std::optional<FileFormat> format = by_path ? FileFormat::raw : FileFormat::json;  // none: an archive
  in.choice<std::optional<FileFormat>>(
      "format", format, {{"json", FileFormat::json}, {"raw", FileFormat::raw}, {"ndjson", std::nullopt}});
  options_.format = format.value_or(FileFormat::json);
  in.flag("keep_case", options_.keep_case);
  in.choice<Compression>("compression", options_.compression,
                         {{"none", Compression::none}, {"gzip", Compression::gzip}, {"zstd", Compression::zstd}});
  read_on_existing(in, options_.on_existing);
  options_.keeps_both = by_path && !in.has("on_existing");
  if (!format && options_.on_existing == OnExisting::replace)
    in.complain("on_existing", "cannot replace a line of an append-only archive; use \"fail\" or \"skip\"", "format");
  ArchiveOptions archive{.writer = options_.writer};
  archive.site = context.site;
  archive.skips_other_content = options_.on_existing == OnExisting::skip;
  in.bytes("rotate_bytes", archive.rotate_bytes, kMiB, 16 * kGiB);
  in.duration("rotate_after", archive.rotate_after, std::chrono::seconds(1), std::chrono::hours(24 * 365));
  if (!format) archive_ = std::move(archive);
  for (const char* key : {"layout", "compression"}) {
    if (archive_ && in.has(key)) in.complain(key, "is not supported with format = \"ndjson\"", "format");
  }
  for (const char* key : {"rotate_bytes", "rotate_after"}) {
    if (!archive_ && in.has(key)) in.complain(key, "requires format = \"ndjson\"", "format");
  }
}

void FileTargetFactory::validate(const TargetConfig& target, SourceList inputs, Findings& findings) const {
  if (options_.layout == FileLayout::path) check_path_layout(target, options_.on_existing, findings);
  if (options_.format == FileFormat::raw) warn_of_empty_payloads(target, "format", inputs, findings);
}

void FileTargetFactory::check_environment(const KeyLines& lines, Findings& findings) const {
  if (const auto why = why_transient(directory_))
    return findings.error(lines, "directory", directory_ + ' ' + *why + "; use a directory below /srv, /mnt or /media");
  check_file(directory_, "directory", lines, findings);
}

std::unique_ptr<Target> FileTargetFactory::create() const {
  if (archive_) return std::make_unique<ArchiveTarget>(directory_at(directory_), *archive_);
  return std::make_unique<FileTarget>(directory_at(directory_), options_);
}

CertifiedTarget FileTargetFactory::for_certification(const std::string& /*subject*/) const {
  const OpenDirectory open = directory_at(directory_);
  CertifiedTarget target;
  target.local = true;
  if (archive_) {
    // Of an archive each writer has files of its own: what another process makes of a repeat cannot be tried.
    ArchiveOptions options = *archive_;
    options.writer += "-certify";
    target.make = [open, options](const std::string&) { return std::make_unique<ArchiveTarget>(open, options); };
    target.readback = make_archive_readback(open, options);
    return target;
  }
  // Two that write to one directory need two names.
  target.make = [open, options = options_, writers = 0](const std::string&) mutable {
    FileTargetOptions own = options;
    own.writer += "-certify-" + std::to_string(++writers);
    return std::make_unique<FileTarget>(open, std::move(own));
  };
  target.readback = make_file_readback(open, options_);
  return target;
}

TargetType file_target_type() {
  return {"file", parse_target<FileTargetFactory>, kCodes};
}

}  // namespace holdfast

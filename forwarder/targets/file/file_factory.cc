#include "forwarder/targets/file/file_factory.h"

#include <utility>

#include "forwarder/clients/batches/batch_certification.h"
#include "forwarder/clients/batches/batch_target.h"
#include "forwarder/clients/path_layout_rules.h"
#include "forwarder/clients/replacement_rules.h"
#include "forwarder/encoding/stored_method.h"
#include "forwarder/settings/file_keys.h"
#include "forwarder/settings/quantity.h"
#include "forwarder/targets/file/batch_directory.h"
#include "forwarder/targets/file/file_directory.h"
#include "forwarder/targets/file/file_join.h"
#include "forwarder/targets/file/file_readback.h"
#include "spool/fs/transient_path.h"

namespace holdfast {
namespace {

constexpr Code kCodes[] = {
    {"directory_missing", "directory not found", "create the directory or mount its disk"},
    {"directory_refused", "the directory is not writable",
     "check the directory's permissions, its mount and ReadWritePaths"},
    {"directory_transient", "systemd empties the directory when the service stops",
     "use one below /srv, /mnt or /media"},
    {"directory_taken", "a file has the name of a required subdirectory", "move that file away"},
    {"group_refused", "cannot give files their group", "give the directory that group, then run `chmod g+s` on it"},
    {"mode_refused", "the file system cannot give files their mode",
     "remove `mode` and `group`, and use mount options"},
    {"name_taken", "another process is writing the file", "if this persists, stop that process", CodeKind::outage},
};

const char* group_name_rule(std::string_view value) {
  constexpr std::size_t kMaxGroupName = 255;
  const bool right = is_printable_word(value, kMaxGroupName, ":,/") && !value.starts_with('-');
  return right ? nullptr : "must be the name or number of a group";
}

// holdfast reads its files to recognise a repeat, and appends to archives, so the owner keeps both rights.
std::optional<std::uint32_t> parse_file_mode(std::string_view text) {
  if (text.starts_with('0')) text.remove_prefix(text.starts_with("0o") ? 2 : 1);
  if (text.size() != 3 || text[0] != '6' || text.find_first_not_of("046") != std::string_view::npos)
    return std::nullopt;
  std::uint32_t mode = 0;
  for (const char digit : text) mode = mode * 8 + static_cast<std::uint32_t>(digit - '0');
  return mode;
}

std::optional<FilePermissions> read_file_permissions(ConfigTable& in) {
  FilePermissions permissions;
  const auto group = in.quantity("group", "the name or number of a group");
  if (group) {
    if (const char* wanted = group_name_rule(group->text)) in.complain("group", wanted);
    permissions = {0640, group->text};
  }
  const auto spelling = in.quantity("mode", "a string like \"0640\"");
  if (!spelling) return group ? std::optional(permissions) : std::nullopt;
  const auto mode = parse_file_mode(spelling->text);
  if (!mode)
    in.complain("mode", "must be a string like \"0640\": 6 for the owner, then 0, 4 or 6 for the group and for others");
  permissions.mode = mode.value_or(permissions.mode);
  // The default is not enforced, so that it works on file systems without modes.
  const bool is_default = !group && permissions.mode == FilePermissions().mode;
  return is_default ? std::nullopt : std::optional(permissions);
}

OpenDirectory directory_for_writer(const std::string& path, const std::optional<FilePermissions>& permissions,
                                   const std::string& writer) {
  if (!permissions) return directory_at(path);
  return directory_at(path, *permissions, writer);
}

std::unique_ptr<Target> joining_in(std::unique_ptr<Target> target, const std::string& path,
                                   const std::optional<FilePermissions>& permissions,
                                   const FileTargetOptions& options) {
  const auto open = [path, permissions](const std::string& writer) {
    return directory_for_writer(path, permissions, writer);
  };
  return with_file_joins(std::move(target), open, options);
}

}  // namespace

FileTargetFactory::FileTargetFactory(ConfigTable& in, const TargetContext& context) {
  options_.writer = context.site + '-' + context.name;
  options_.site = context.site;
  in.required_text("directory", directory_, path_rule);
  permissions_ = read_file_permissions(in);
  in.choice<FileLayout>("layout", options_.layout,
                        {{"flat", FileLayout::flat},
                         {"date", FileLayout::date},
                         {"subject", FileLayout::subject},
                         {"path", FileLayout::path}});
  const bool by_path = options_.layout == FileLayout::path;
  enum class Format : std::uint8_t { json, raw, ndjson, batches };
  Format format = by_path ? Format::raw : Format::json;
  in.choice<Format>(
      "format", format,
      {{"json", Format::json}, {"raw", Format::raw}, {"ndjson", Format::ndjson}, {"batches", Format::batches}});
  options_.format = format == Format::raw ? FileFormat::raw : FileFormat::json;
  in.flag("keep_case", options_.keep_case);
  in.flag("keep_query", options_.keep_query);
  options_.keep_query &= options_.layout == FileLayout::subject;
  in.flag("keep_origin", options_.keep_origin);
  options_.keep_origin &= options_.layout == FileLayout::subject;
  in.flag("keep_file_names", options_.keep_file_names);
  if (options_.keep_file_names && format != Format::raw)
    in.complain("keep_file_names", "requires format = \"raw\"", "format");
  in.choice<Compression>("compression", options_.compression,
                         {{"none", Compression::none}, {"gzip", Compression::gzip}, {"zstd", Compression::zstd}});
  batches_ = read_batch_options(in, context, format == Format::batches, options_.compression);
  if (batches_) options_.layout = FileLayout::date;  // check_permissions() then checks the subdirectories
  read_on_existing(in, options_.on_existing);
  options_.keeps_both = uses_paths(options_) && !in.has("on_existing");
  if (format == Format::ndjson && options_.on_existing == OnExisting::replace)
    in.complain("on_existing", "cannot replace a line of an append-only archive; use \"fail\" or \"skip\"", "format");
  ArchiveOptions archive{.writer = options_.writer};
  archive.site = context.site;
  archive.skips_other_content = options_.on_existing == OnExisting::skip;
  in.bytes("rotate_bytes", archive.rotate_bytes, kMiB, 16 * kGiB);
  in.duration("rotate_after", archive.rotate_after, std::chrono::seconds(1), std::chrono::hours(24 * 365));
  if (format == Format::ndjson) archive_ = std::move(archive);
  for (const char* key : {"layout", "compression"}) {
    if (archive_ && in.has(key)) in.complain(key, "is not supported with format = \"ndjson\"", "format");
  }
  for (const char* key : {"rotate_bytes", "rotate_after"}) {
    if (!archive_ && in.has(key)) in.complain(key, "requires format = \"ndjson\"", "format");
  }
  traits_ = {
      .uses_network = false,
      .local_directory = directory_,
      .takes_pieces = !archive_ && joins_pieces(options_),
      .ignores_repeats = options_.on_existing != OnExisting::replace,
      .unchecked_advice =
          archive_
              ? "if segments of the archive were deleted, delete their .keys files too, reload, and refill again"
              : "on_existing = \"skip\" has left files with other content; delete the wrong ones, and refill again"};
  if (batches_) batches_->apply_to(traits_);
}

void FileTargetFactory::validate(const TargetConfig& target, SourceList inputs, Findings& findings) const {
  if (uses_paths(options_)) check_path_layout(target, options_.on_existing, findings);
  if (options_.format == FileFormat::raw) warn_of_empty_payloads(target, "format", inputs, findings);
}

void FileTargetFactory::check_environment(const KeyLines& lines, Findings& findings) const {
  if (const auto why = why_transient(directory_))
    return findings.error(lines, "directory", directory_ + ' ' + *why + "; use a directory below /srv, /mnt or /media");
  check_file(directory_, "directory", lines, findings);
  if (permissions_) check_permissions(directory_, *permissions_, options_, lines, findings);
}

Result<std::string> FileTargetFactory::replaced_by_refill() const {
  if (archive_) return cannot_replace("an archive is append-only", "segments and their .keys files, reload");
  HOLDFAST_TRY(check_replaceable(batches_.has_value(), options_.on_existing));
  if (options_.layout == FileLayout::path)
    return cannot_replace("with layout = \"path\", a name does not show which record made the file", "files");
  return "in " + directory_ +
         ", the files that are named after these records' keys. If a producer or `holdfast send` chose a key, delete "
         "its wrong file first" +
         (options_.keep_file_names ? ". Files under their original names stay" : "");
}

const char* FileTargetFactory::query_advice(const Envelope& envelope) const {
  if (options_.format != FileFormat::raw) return nullptr;
  if (options_.layout == FileLayout::subject && kept_method(envelope).empty() && !query_directory(envelope).empty())
    return options_.keep_query ? nullptr : "set keep_query = true";
  return options_.keep_file_names ? R"(set format = "json" in place of keep_file_names)" : R"(set format = "json")";
}

std::unique_ptr<Target> FileTargetFactory::create() const {
  OpenDirectory open = directory_for_writer(directory_, permissions_, options_.writer);
  std::unique_ptr<DirectoryTarget> target;
  if (batches_) {
    target = std::make_unique<BatchDirectory>(std::move(open), options_.writer);
  } else if (archive_) {
    target = std::make_unique<ArchiveTarget>(std::move(open), *archive_);
  } else {
    target = std::make_unique<FileTarget>(std::move(open), options_);
  }
  target->check_permissions_at_contact(directory_);
  if (batches_) return std::make_unique<BatchTarget>(std::move(target), *batches_);
  if (traits_.takes_pieces) return joining_in(std::move(target), directory_, permissions_, options_);
  return target;
}

std::shared_ptr<const TargetFactory> FileTargetFactory::for_writer(const std::string& name) const {
  return with_writer(options_.writer + '-' + name);
}

std::shared_ptr<const TargetFactory> FileTargetFactory::for_site(const std::string& site) const {
  return with_writer(site + options_.writer.substr(options_.site.size()));
}

std::shared_ptr<const TargetFactory> FileTargetFactory::with_writer(const std::string& writer) const {
  auto other = std::make_shared<FileTargetFactory>(*this);
  other->options_.writer = writer;
  if (std::optional<ArchiveOptions>& archive = other->archive_) archive->writer = writer;
  return other;
}

TargetPreview FileTargetFactory::preview(const Delivery& delivery) const {
  if (batches_) return batches_->preview(delivery);
  if (archive_) return {.destination = "a line of the archive in " + directory_};
  return preview_of_object(record_path(delivery, options_));
}

CertifiedTarget FileTargetFactory::for_certification(const std::string& /*subject*/) const {
  const OpenDirectory open = directory_at(directory_);
  CertifiedTarget target;
  target.local = true;
  if (archive_) {
    // Of an archive each writer has files of its own: what another process makes of a repeat cannot be tried.
    ArchiveOptions options = *archive_;
    options.writer += "-certify";
    const OpenDirectory for_writing = directory_for_writer(directory_, permissions_, options.writer);
    target.make = [for_writing, options](const std::string&) {
      return std::make_unique<ArchiveTarget>(for_writing, options);
    };
    target.readback = make_archive_readback(open, options);
    return target;
  }
  // Two that write to one directory need two names.
  target.make = [path = directory_, permissions = permissions_, options = options_, in_batches = batches_.has_value(),
                 writers = 0](const std::string&) mutable -> std::unique_ptr<Target> {
    FileTargetOptions own = options;
    own.writer += "-certify-" + std::to_string(++writers);
    OpenDirectory for_writing = directory_for_writer(path, permissions, own.writer);
    if (in_batches) return std::make_unique<BatchDirectory>(std::move(for_writing), own.writer);
    auto made = std::make_unique<FileTarget>(std::move(for_writing), own);
    if (joins_pieces(own)) return joining_in(std::move(made), path, permissions, own);
    return made;
  };
  if (batches_) {
    target.readback = make_batch_directory_readback(open);
    return certified_in_batches(std::move(target), *batches_);
  }
  target.readback = make_file_readback(open, options_);
  if (traits_.takes_pieces) target.take_joined_file = std::bind_front(take_joined_file, open, options_);
  return target;
}

TargetType file_target_type() {
  return {"file", parse_target<FileTargetFactory>, kCodes};
}

}  // namespace holdfast

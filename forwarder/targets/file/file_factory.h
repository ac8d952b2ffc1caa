// [[target]] of type "file" (docs/reference/targets/file.md).
#pragma once

#include "forwarder/clients/batches/batch_options.h"
#include "forwarder/target_type.h"
#include "forwarder/targets/file/archive_target.h"
#include "forwarder/targets/file/file_permissions.h"
#include "forwarder/targets/file/file_target.h"

namespace holdfast {

class FileTargetFactory final : public TargetFactory {
 public:
  FileTargetFactory(ConfigTable& in, const TargetContext& context);

  void validate(const TargetConfig& target, SourceList inputs, Findings& findings) const override;
  void check_environment(const KeyLines& lines, Findings& findings) const override;
  std::unique_ptr<Target> create() const override;
  std::shared_ptr<const TargetFactory> for_writer(const std::string& name) const override;
  std::shared_ptr<const TargetFactory> for_site(const std::string& site) const override;
  TargetPreview preview(const Delivery& delivery) const override;
  CertifiedTarget for_certification(const std::string& subject) const override;
  Result<std::string> replaced_by_refill() const override;
  const char* query_advice(const Envelope& envelope) const override;

  const FileTargetOptions& options() const { return options_; }
  const std::string& directory() const { return directory_; }
  const std::optional<FilePermissions>& permissions() const { return permissions_; }
  const std::optional<ArchiveOptions>& archive() const { return archive_; }

 private:
  std::shared_ptr<const TargetFactory> with_writer(const std::string& writer) const;

  FileTargetOptions options_;
  std::string directory_;
  std::optional<FilePermissions> permissions_;  // without `mode` and `group`, files are private
  std::optional<ArchiveOptions> archive_;       // with format = "ndjson", used instead of options_
  std::optional<BatchOptions> batches_;
};

}  // namespace holdfast

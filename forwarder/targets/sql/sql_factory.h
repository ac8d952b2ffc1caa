// [[target]] of type "postgres" or "mysql" in the configuration file: the server, and [[target.table]], one for each
// table, with the rules between their values.
#pragma once

#include "forwarder/target_tables.h"
#include "forwarder/target_type.h"
#include "forwarder/targets/sql/sql_target.h"

namespace holdfast {

class SqlTargetFactory : public TargetFactory, public HasTables {
 public:
  // Without `needs_address`, the keys `host`, `database` and `user` are optional.
  SqlTargetFactory(ConfigTable& in, const TargetContext& context, const SqlDialect& dialect, bool needs_address = true);
  SqlTargetFactory(const SqlTargetFactory&) = delete;  // its traits point to it
  SqlTargetFactory& operator=(const SqlTargetFactory&) = delete;

  void validate(const TargetConfig& target, SourceList inputs, Findings& findings) const override;
  void validate_against(const TargetConfig& target, const TargetConfig& earlier, const ReachesBoth& reaches_both,
                        Findings& findings) const override;
  void check_environment(const KeyLines& lines, Findings& findings) const override;
  const char* query_advice(const Envelope& envelope) const override;
  std::string refill_note() const override;
  Result<std::string> replaced_by_refill() const override;
  std::unique_ptr<Target> create() const override;
  TargetPreview preview(const Delivery& delivery) const override;
  CertifiedTarget for_certification(const std::string& subject) const override;
  std::string address() const override;
  std::vector<std::string> subjects() const override;
  std::optional<std::string> schema() const override { return *schema_for({}); }
  Result<std::string> schema_for(const SchemaRequest& request) const override;
  TableReport create_tables(const SchemaRequest& request, const ConfirmTables& confirm) const override;
  Result<void> check_replacement() const override;
  Result<std::string> missing_lookup_grants() const override;
  std::string unfilled_columns() const override;

  const SqlTargetOptions& options() const { return options_; }
  const SqlDialect& dialect() const { return dialect_; }

 protected:
  using Opener = std::function<OpenSql(const SqlServer&)>;

  void use_opener(Opener opener) { opener_ = std::move(opener); }
  // What identifies the server if there is no `host`.
  virtual std::string data_source() const { return {}; }

 private:
  SqlTargetOptions options_;
  const SqlDialect& dialect_;
  Opener opener_;
  std::shared_ptr<const TargetStateStore> state_;
};

}  // namespace holdfast

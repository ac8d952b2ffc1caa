// [[source]] of type "nats" (docs/reference/sources/nats.md).
#pragma once

#include "appliance/intake/source_type.h"
#include "appliance/intake/sources/nats/nats_source.h"
#include "appliance/intake/state/source_state.h"

namespace holdfast {

class NatsSourceFactory final : public SourceFactory {
 public:
  NatsSourceFactory(ConfigTable& in, SourceConfig& source);

  void validate(const SourceConfig& source, std::span<const AppliedIdentity> identities,
                std::span<const SourceConfig> earlier, Findings& findings) const override;
  void check_environment(const KeyLines& lines, Findings& findings) const override;
  std::unique_ptr<Source> create(const SourceConfig& source, SpoolGate& gate) const override;
  SourceInput input() const override;
  Dependencies dependencies(const std::string& site) const override;
  std::unique_ptr<DeadLetters> create_dead_letters(const std::string& site) const override;
  Result<SourceBacklog> count_waiting(const std::string& site, const std::stop_token& stop) const override;
  Result<std::string> discover_subject() const override;
  Result<void> preview(OutgoingMessage&& message, SourcePreview& into) const override;
  Result<std::unique_ptr<Sender>> create_sender() const override;
  std::string address() const override;

  const NatsSourceOptions& options() const { return options_; }
  const std::string& dead_letter() const { return dead_letter_; }

 private:
  NatsSourceOptions options_;    // create() adds `site`, `batch` and the context
  bool consumer_named_ = false;  // the configuration sets `consumer`
  std::string dead_letter_;      // a subject; empty: what is refused goes to quarantine
};

}  // namespace holdfast

// Only for holdfast-core: the functions that the core declares and a feature defines. A configuration that would lead
// to most of them is refused when it is loaded.

#include <cstdlib>

#include "appliance/base/notify_config.h"
#include "appliance/cli/client/gateway_hooks.h"
#include "appliance/service/config/any_config.h"
#include "appliance/service/config/config_sections.h"
#include "appliance/service/control/notifier.h"
#include "appliance/service/control/tail_service.h"
#include "appliance/service/custody.h"
#include "forwarder/clients/point_encoder.h"
#include "forwarder/settings/config_table.h"

namespace holdfast {

AnyConfig load_gateway_text(const ConfigText& /*text*/, const std::string& /*path*/) {
  return {LoadedConfig::failed(1, "[gateway] " + missing_feature_text("gateway"))};
}

std::vector<ConfiguredPath> read_gateway_paths(const ConfigText& /*text*/) {
  return {};
}

std::optional<std::string> find_gateway_socket(const std::string& /*file*/) {
  return std::nullopt;
}

Result<Json> ask_gateway(const std::string& /*file*/, const std::string& /*socket*/, const std::string& /*command*/) {
  std::abort();
}

int reload_gateway(const CommonOptions& /*options*/, const std::string& /*socket*/) {
  std::abort();
}

int clear_at_gateway(const CommonOptions& /*options*/, const std::string& /*command*/, const Json& /*arguments*/) {
  std::abort();
}

std::size_t check_gateway_files(const AnyConfig& /*loaded*/, Findings& /*findings*/) {
  std::abort();
}

std::function<void()> keep_local_balance(const Config& /*config*/, const std::string& /*file*/, Spool& /*spool*/) {
  std::abort();
}

std::shared_ptr<StickService> make_stick_service(const Config& /*config*/, const SecretKey& /*key*/,
                                                 const Custody& /*custody*/) {
  std::abort();
}

Result<std::unique_ptr<RefillService>> make_refill_service(const Config& /*config*/, const Custody& /*custody*/) {
  return std::unique_ptr<RefillService>();
}

std::shared_ptr<TailService> make_tail_service() {
  return nullptr;
}

std::shared_ptr<const NotifyConfig> read_notify(ConfigTable& top) {
  if (top.has("notify")) top.complain("notify", missing_feature_text("notify"));
  return nullptr;
}

void check_notify_files(const NotifyConfig& /*config*/, Findings& /*findings*/) {
  std::abort();
}

std::unique_ptr<Notifier> make_notifier(const Config& /*config*/, const NotifierContext& /*context*/) {
  std::abort();
}

std::vector<Expectation> read_expectations(ConfigTable& top) {
  if (top.has("expect")) top.complain("expect", missing_feature_text("subjects"));
  return {};
}

std::shared_ptr<SubjectWatch> open_subject_watch(const Config& /*config*/, FileSystem& /*spool*/, FileSystem& /*state*/,
                                                 const SecretKey& /*key*/, const Clock& /*clock*/) {
  return nullptr;
}

std::shared_ptr<const PointEncoder> read_point_encoder(ConfigTable& target, const std::string& /*site*/) {
  if (target.has("point")) target.complain("point", missing_feature_text("points"));
  return nullptr;
}

}  // namespace holdfast

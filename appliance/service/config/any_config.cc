#include "appliance/service/config/any_config.h"

#include <utility>

#include "forwarder/settings/config_table.h"

namespace holdfast {

ConfigFile::ConfigFile(std::string path) : path_(std::move(path)), text_(read_config_text(path_)) {
  if (!text_ || text_->text.size() > kMaxConfigBytes) return;
  KeyLines top;
  Findings ignored;
  const auto look = [&](ConfigTable& table) { top = table.lines(); };
  if (ConfigTable::parse(text_->text, ignored, look) || !top.keys.contains("gateway")) return;
  role_ = top.keys.contains("spool") ? ConfigRole::hub : ConfigRole::stateless_gateway;
  gateway_line_ = top.of("gateway");
}

AnyConfig ConfigFile::load() const {
  if (!text_) return {LoadedConfig::failed(1, text_.error().text)};
  if (is_gateway()) return load_gateway_text(*text_, path_);
  return {load_device_text(*text_, path_)};
}

LoadedConfig ConfigFile::load_with_spool() const {
  if (role_ == ConfigRole::stateless_gateway)
    return LoadedConfig::failed(gateway_line_,
                                "this gateway has no [spool], so its devices keep all undelivered records; "
                                "run the command on a device, or add [spool] and restart the gateway");
  AnyConfig loaded = load();
  return std::move(static_cast<LoadedConfig&>(loaded));
}

}  // namespace holdfast

#include "appliance/intake/sources/listener/listener_protocol.h"

namespace holdfast {

void ListenerPeer::count_refusal(std::string_view code, bool carried_data) {
  if (!protocol_.inbox.is_stopping()) protocol_.gate.note({peer_, code, 0, carried_data, true});
}

std::uint64_t ListenerPeer::token_version() {
  if (!protocol_.token_version) protocol_.token_version = protocol_.gate.token_version();
  return protocol_.token_version.value_or(0);
}

ListenerPeer::Access ListenerPeer::check_login(OfferedToken token) {
  token_version_ = token_version();
  std::vector tokens{std::move(token)};
  const auto result = protocol_.gate.authenticate(tokens);
  if (!result) return Access::unknown;
  const std::optional<std::string>& name = *result;
  if (!name) return Access::denied;
  peer_.name = *name;
  if (!name->empty()) tokens_ = std::move(tokens);
  return Access::granted;
}

ListenerPeer::Access ListenerPeer::check_token() {
  const std::uint64_t version = token_version();
  if (version == token_version_) return Access::granted;
  const auto name = protocol_.gate.authenticate(tokens_);
  if (!name) return Access::unknown;
  if (*name != peer_.name) return name->has_value() ? Access::renamed : Access::denied;
  token_version_ = version;
  return Access::granted;
}

}  // namespace holdfast

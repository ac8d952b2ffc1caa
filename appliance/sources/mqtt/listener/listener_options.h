// The settings and fixed limits of an MQTT listener (docs/reference/sources/mqtt-listener.md).
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "appliance/http/http_server.h"
#include "spool/arrival.h"

namespace holdfast {

inline constexpr const char* kListenerStateKind = "mqtt listener";

// Messages of one connection that may wait for their commit: one batch that is being synced, and the next.
inline constexpr std::uint16_t kListenerReceiveMaximum = 512;

// `holdfast send` sets this user property, which is not stored. The PUBACK's reason string then has one of the two
// prefixes and the record's key. If the message was quarantined, the PUBACK has a failure code and names the reason.
inline constexpr std::string_view kListenerReportProperty = "Holdfast-Full-Response";
inline constexpr std::string_view kListenerStoredPrefix = "stored ", kListenerDuplicatePrefix = "duplicate ";
inline constexpr std::string_view kListenerIgnoredReport = "ignored";  // the whole reason string

struct MqttListenerOptions {
  std::string name;
  // The limits on headers and idle time are not used. The body is the payload.
  ServerOptions server{.listen = {"127.0.0.1", 1883}, .max_connections = 512, .max_body_bytes = std::size_t{1} << 20};
  std::string token_file{};  // empty: clients need no login
  std::string state_dir{};
  OnConflict on_conflict = OnConflict::quarantine;  // only explains verdicts to `holdfast send`
  std::string id{};                                 // as in SourceConfig
  bool keeps_wills = false;
  bool producers_retry = false;  // clients keep a message that is too large, so it is no missed input

  const std::string& id_or_name() const { return id.empty() ? name : id; }
};

}  // namespace holdfast

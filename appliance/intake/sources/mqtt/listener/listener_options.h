// The settings and fixed limits of an MQTT listener (docs/reference/sources/mqtt-listener.md).
#pragma once

#include <cstddef>
#include <memory>
#include <string>
#include <vector>

#include "appliance/base/http/http_server.h"
#include "appliance/intake/sources/listener/listener_protocol.h"
#include "spool/record/field_path.h"

namespace holdfast {

class SourceTime;

inline constexpr const char* kListenerStateKind = "mqtt listener";
inline constexpr const char* kListenerLargeProperties = "the properties exceed 64 KiB";  // a reason string

struct MqttListenerOptions {
  std::string name;
  // The limits on headers and idle time are not used. The body is the payload.
  ServerOptions server{.listen = {"127.0.0.1", 1883}, .max_connections = 512, .max_body_bytes = std::size_t{16} << 20};
  std::string token_file{};  // empty: clients need no login
  std::string state_dir{};
  OnConflict on_conflict = OnConflict::quarantine;  // only explains verdicts to `holdfast send`
  std::string id{};                                 // as in SourceConfig
  bool keeps_wills = false;
  bool producers_retry = false;              // clients keep a message that is too large, so it is no missed input
  std::shared_ptr<const SourceTime> time{};  // as in SourceTraits
  std::vector<FieldPath> waited_time{};

  const std::string& id_or_name() const { return id.empty() ? name : id; }
};

}  // namespace holdfast

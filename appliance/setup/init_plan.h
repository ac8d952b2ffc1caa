// Turns the options of `holdfast init` into the settings of a new installation. Looks at the disk but changes nothing.
#pragma once

#include <filesystem>
#include <optional>
#include <string>
#include <vector>

#include "appliance/http/listen_address.h"
#include "appliance/setup/server_url.h"
#include "spool/spool_options.h"

namespace holdfast {

// Names in the new directory.
inline constexpr const char* kInitConfigFile = "holdfast.toml";
inline constexpr const char* kInitKeyFile = "spool.key";
inline constexpr const char* kInitTokenFile = "devices.token";
inline constexpr const char* kInitStateDirectory = "state";
// Names in the new configuration.
inline constexpr const char* kInitHttpSource = "devices";
inline constexpr const char* kInitNatsSource = "local";

// As typed. An empty value selects the default.
struct InitOptions {
  std::string directory;
  std::string to;
  std::string from;
  std::string stream;
  std::vector<std::string> subjects;
  std::string listen;
  std::string web;
  std::string site;
  bool create_stream = false;
};

struct InitPlan {
  std::filesystem::path directory;  // absolute
  std::string site;
  std::string control_socket;
  SpoolLimits limits;
  std::uint64_t journal_bytes = 0;
  std::string unsafe_file_system;  // its type, if it can lose synced data

  std::optional<ListenAddress> listen;  // of the HTTP source
  std::optional<ServerUrl> from;        // the NATS source
  std::string stream;
  ListenAddress web;

  std::optional<ServerUrl> to;  // none: the target is `out_directory`
  std::filesystem::path out_directory;
  std::string subject_prefix;  // such as "out."; a NATS target adds it to every subject

  bool needs_token() const { return listen && !listen->is_loopback(); }
  bool delivers_to_nats() const { return to && to->protocol == ServerUrl::Protocol::nats; }
  std::string target_name() const { return !to ? "out" : delivers_to_nats() ? "hub" : "api"; }
};

// Errors: `invalid` names the option that is wrong, `exists` a file that would be overwritten, and `full` a disk that
// is too small.
Result<InitPlan> plan_installation(const InitOptions& options);

}  // namespace holdfast

// The keys that every source with a listener has: listen, token_file, anonymous, tls_cert, tls_key, max_body_bytes,
// max_connections and timeout. Also the check that every source without a stream needs.
#pragma once

#include <span>
#include <string>

#include "appliance/base/http/http_server.h"
#include "appliance/intake/source_type.h"

namespace holdfast {

// `server` holds the defaults.
void read_listener_keys(ConfigTable& in, ServerOptions& server, std::string& token_file);

// For SourceFactory::validate().
void validate_listener(const ServerOptions& server, const SourceConfig& source, std::span<const SourceConfig> earlier,
                       Findings& findings);

// For SourceFactory::check_environment().
void check_listener_environment(const ServerOptions& server, const std::string& token_file, const KeyLines& lines,
                                Findings& findings);
// The part of that check which a gateway's listener shares. Empty names are not checked.
void check_listener_certificate(const std::string& cert, const std::string& key, const KeyLines& lines,
                                Findings& findings);

SourceInput listener_input(const char* kind, const ServerOptions& server);
// Only the names of its files, because a listener reads each again when it changes.
SourceFactory::Dependencies listener_dependencies(const ServerOptions& server, const std::string& token_file);

// For SourceFactory::validate(), if messages have no stream position. `kind` names the source's type in the error.
void refuse_stream_sequence(const std::string& kind, const SourceConfig& source,
                            std::span<const AppliedIdentity> identities, Findings& findings);

}  // namespace holdfast

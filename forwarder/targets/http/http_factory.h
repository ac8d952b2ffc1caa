// [[target]] of type "http": its keys, and what they must be.
#pragma once

#include "appliance/config/config.h"
#include "forwarder/settings/config_table.h"

namespace holdfast {

HttpTargetConfig read_http(ConfigTable& in);
// Rules between its values.
void check_http(const TargetConfig& target, const HttpTargetConfig& http, Findings& findings);

// https to anywhere, http to this machine alone; no login, no fragment.
const char* http_url_rule(std::string_view value);

// The keys of its client, which type "s3" has, too; and the rules between them, where `url` is the value of `key`.
void read_http_client(ConfigTable& in, HttpClientOptions& client, std::string& proxy_login_file);
void check_http_client(const KeyLines& lines, const HttpClientOptions& client, const std::string& proxy_login_file,
                       const std::string& url, const char* key, Findings& findings);

}  // namespace holdfast

// The configuration keys of a NATS connection, for sources and targets.
#pragma once

#include <string>
#include <string_view>

#include "forwarder/clients/nats/nats_connection.h"
#include "forwarder/settings/config_table.h"

namespace holdfast {

const char* nats_name_rule(std::string_view value);  // of a stream, a consumer

// `name` is that of the source or target.
NatsOptions read_address(ConfigTable& in, const std::string& name);
void check_address(const NatsOptions& address, const KeyLines& lines, Findings& findings);
void check_address_files(const NatsOptions& address, const KeyLines& lines, Findings& findings);

// `error` is from NatsConnection::connect(). If the login was refused, the result also names its files.
Error with_login_files(Error error, const NatsOptions& address);

}  // namespace holdfast

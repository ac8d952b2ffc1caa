#include "forwarder/clients/nats/nats_config.h"

#include "forwarder/clients/nats/nkey_file.h"
#include "forwarder/net/nats_url.h"
#include "forwarder/settings/file_keys.h"

namespace holdfast {
namespace {

const char* nats_url_rule(std::string_view value) {
  if (parse_nats_url(value)) return nullptr;
  return "must be like \"nats://host:4222\" or \"tls://host:4222\"; separate several URLs with commas";
}

}  // namespace

const char* nats_name_rule(std::string_view value) {
  if (is_printable_word(value, 255, ".*>/\\")) return nullptr;
  return "must be a JetStream name: printable ASCII without spaces, '.', '*', '>', '/' or '\\'";
}

NatsOptions read_address(ConfigTable& in, const std::string& name) {
  NatsOptions address;
  address.client_name = "holdfast-" + name;
  in.required_text("url", address.url, nats_url_rule);
  in.text("creds_file", address.creds_file, path_rule);
  in.text("nkey_file", address.nkey_file, path_rule);
  read_tls_files(in, address);
  return address;
}

void check_address(const NatsOptions& address, const KeyLines& lines, Findings& findings) {
  if (!address.creds_file.empty() && !address.nkey_file.empty())
    findings.error(lines, "nkey_file", "conflicts with creds_file; keep one of them", "creds_file");
  check_tls_pair(lines, address.tls_cert, address.tls_key, findings);
  for (const NatsEndpoint& endpoint : parse_nats_url(address.url).value_or(std::vector<NatsEndpoint>())) {
    if (endpoint.login.empty()) continue;
    findings.warning(lines, "url", "exposes credentials to anyone who can read this file; use creds_file or nkey_file");
    break;
  }
}

void check_address_files(const NatsOptions& address, const KeyLines& lines, Findings& findings) {
  if (check_file(address.creds_file, "creds_file", lines, findings) && !holds_credentials(address.creds_file))
    findings.error(lines, "creds_file", address.creds_file + " must contain a user JWT and seed");
  if (check_file(address.nkey_file, "nkey_file", lines, findings) && !public_key_of_seed_file(address.nkey_file))
    findings.error(lines, "nkey_file", address.nkey_file + " must contain a user NKey seed");
  check_tls_files(address, lines, findings);
}

}  // namespace holdfast

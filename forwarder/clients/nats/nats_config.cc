#include "forwarder/clients/nats/nats_config.h"

#include <algorithm>

#include "forwarder/clients/nats/nkey_file.h"
#include "forwarder/net/nats_url.h"
#include "forwarder/settings/environment.h"
#include "forwarder/settings/file_keys.h"
#include "forwarder/settings/login_files.h"
#include "spool/base/ascii.h"
#include "spool/base/error_code.h"
#include "spool/record/subject.h"

namespace holdfast {
namespace {

const char* nats_user_rule(std::string_view value) {
  constexpr std::size_t kMaxUser = 1024;
  const bool right = !value.empty() && value.size() <= kMaxUser && !value.starts_with(' ') && !value.ends_with(' ') &&
                     std::ranges::none_of(value, [](unsigned char c) { return c < ' '; });
  return right ? nullptr : "must be a user name of 1 to 1,024 bytes";
}

// Gateways reply only to such subjects, and no source or devices file lets a record use them by accident.
const char* inbox_prefix_rule(std::string_view value) {
  constexpr std::size_t kMaxPrefix = 128;
  const bool right = value.starts_with("_INBOX") && is_printable_word(value, kMaxPrefix, "*>") && valid_subject(value);
  return right ? nullptr : "must be a subject without wildcards that begins with _INBOX, such as \"_INBOX.truck-07\"";
}

// Whether the text of the file, as opposed to a variable, holds a password or a token.
bool shows_secret(std::string_view urls) {
  while (!urls.empty()) {
    std::string_view url = take_until(urls, ",");
    if (const std::size_t scheme = url.find("://"); scheme != std::string_view::npos) url.remove_prefix(scheme + 3);
    const std::size_t at = url.rfind('@');
    if (at == std::string_view::npos) continue;
    const std::string_view login = url.substr(0, at), secret = login.substr(login.find(':') + 1);
    if (!secret.empty() && !mentions_variable(secret)) return true;
  }
  return false;
}

void read_nats_url(ConfigTable& in, std::string& url) {
  if (!in.has("url")) return in.complain("url", "is missing; it has no default");
  ConfigTable::Texts entries;
  in.texts("url", entries, any_text_rule, "is empty; add a URL");
  if (entries.empty()) return;
  std::string typed = entries.front();
  for (std::size_t next = 1; next < entries.size(); ++next) typed += ',' + entries[next];
  const auto completed = complete_nats_url(typed, in.has("tls_ca") || in.has("tls_cert") ? "tls" : "nats");
  if (!completed) {
    const bool has_login = typed.find('@') != std::string::npos;
    return in.complain("url", completed.error().text + "; must be like \"nats://host:4222\" or \"tls://host:4222\"" +
                                  (has_login ? ", with special characters in the login written as %XX" : ""));
  }
  url = *completed;
  if (shows_secret(in.written("url")))
    in.warn("url", "exposes credentials to anyone who can read this file; use user and password_file, or token_file");
}

}  // namespace

const char* nats_name_rule(std::string_view value) {
  if (is_printable_word(value, 255, ".*>/\\")) return nullptr;
  return "must be a JetStream name: printable ASCII without spaces, '.', '*', '>', '/' or '\\'";
}

NatsOptions read_address(ConfigTable& in, const std::string& name) {
  NatsOptions address;
  address.client_name = "holdfast-" + name;
  read_nats_url(in, address.url);
  in.text("user", address.user, nats_user_rule);
  in.text("password_file", address.password_file, path_rule);
  in.text("token_file", address.token_file, path_rule);
  in.text("creds_file", address.creds_file, path_rule);
  in.text("nkey_file", address.nkey_file, path_rule);
  in.text("inbox_prefix", address.inbox_prefix, inbox_prefix_rule);
  read_tls_files(in, address);
  return address;
}

void check_address(const NatsOptions& address, const KeyLines& lines, Findings& findings) {
  if (!address.creds_file.empty() && !address.nkey_file.empty())
    findings.error(lines, "nkey_file", "conflicts with creds_file; keep one of them", "creds_file");
  check_tls_pair(lines, address.tls_cert, address.tls_key, findings);
  const auto is_set = [&](const char* key) { return lines.keys.contains(key); };
  if (is_set("user") && !is_set("password_file"))
    findings.error(lines, "password_file", "is missing; set both user and password_file", "user");
  if (is_set("password_file") && !is_set("user"))
    findings.error(lines, "user", "is missing; set both user and password_file", "password_file");
  if (is_set("token_file") && is_set("password_file"))
    findings.error(lines, "token_file", "conflicts with password_file; keep one of them", "password_file");
  const auto endpoints = parse_nats_url(address.url).value_or(std::vector<NatsEndpoint>());
  if (std::ranges::all_of(endpoints, [](const NatsEndpoint& endpoint) { return endpoint.login.empty(); })) return;
  for (const char* key : {"password_file", "token_file"}) {
    if (is_set(key)) findings.error(lines, key, "conflicts with the login in url; keep one of them", "url");
  }
}

void check_address_files(const NatsOptions& address, const KeyLines& lines, Findings& findings) {
  const auto check = [&](const std::string& path, const char* key, auto read) {
    if (!check_file(path, key, lines, findings)) return;
    NkeyLogin login;
    if (const auto done = read(path, login); !done) findings.error(lines, key, secret_problem(done.error()));
  };
  check(address.creds_file, "creds_file", read_creds_file);
  check(address.nkey_file, "nkey_file", read_nkey_file);
  check_secret(address.password_file, "password_file", lines, findings, SecretKind::password);
  check_secret(address.token_file, "token_file", lines, findings);
  check_tls_files(address, lines, findings);
}

Error with_login_files(Error error, const NatsOptions& address) {
  error.text += login_files_note(code_of(error), {address.password_file, address.token_file, address.creds_file,
                                                  address.nkey_file, address.tls_cert});
  return error;
}

}  // namespace holdfast

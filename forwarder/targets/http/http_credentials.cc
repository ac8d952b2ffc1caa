#include "forwarder/targets/http/http_credentials.h"

#include "crypto/text.h"
#include "spool/base/ascii.h"

namespace holdfast {

HttpCredentials::HttpCredentials(const HttpTargetOptions& options)
    : bearer_(options.bearer_file),
      basic_(options.basic_file, SecretKind::password),
      proxy_login_(options.proxy_login_file, SecretKind::password) {
  for (const Header& header : options.header_files) headers_.try_emplace(header.name, header.value);
}

Result<HttpSecrets> HttpCredentials::read() {
  HttpSecrets secrets;
  if (bearer_.is_named()) {
    const auto token = bearer_.read();
    if (!token.ok()) return token.error();
    // A token that was copied from a header brings the scheme with it.
    constexpr std::string_view kScheme = "Bearer ";
    const bool has_scheme = equal_ignoring_case(token->substr(0, kScheme.size()), kScheme);
    secrets.headers.push_back(
        {"Authorization", std::string(kScheme).append(token->substr(has_scheme ? kScheme.size() : 0))});
  }
  if (basic_.is_named()) {
    const auto login = basic_.read();
    if (!login.ok()) return login.error();
    secrets.headers.push_back({"Authorization", "Basic " + to_base64(as_bytes(*login))});
  }
  for (auto& [name, file] : headers_) {
    const auto line = file.read();
    if (!line.ok()) return line.error();
    secrets.headers.push_back({name, std::string(*line)});
  }
  auto proxy_login = proxy_login_.read_if_named();
  if (!proxy_login.ok()) return proxy_login.error();
  secrets.proxy_login = *std::move(proxy_login);
  return secrets;
}

}  // namespace holdfast

#include "forwarder/targets/http/http_credentials.h"

#include "crypto/text.h"

namespace holdfast {

HttpCredentials::HttpCredentials(const HttpTargetOptions& options)
    : bearer_(options.bearer_file), basic_(options.basic_file), proxy_login_(options.proxy_login_file) {
  for (const Header& header : options.header_files) headers_.try_emplace(header.name, header.value);
}

Result<HttpSecrets> HttpCredentials::read() {
  HttpSecrets secrets;
  if (bearer_.is_named()) {
    const auto token = bearer_.read();
    if (!token.ok()) return token.error();
    secrets.headers.push_back({"Authorization", "Bearer " + std::string(*token)});
  }
  if (basic_.is_named()) {
    const auto login = basic_.read();
    if (!login.ok()) return login.error();
    secrets.headers.push_back({"Authorization", "Basic " + to_base64(as_bytes(*login))});
  }
  for (auto& [name, file] : headers_) {
    const auto line = file.read();
    if (!line.ok()) return line.error();
    std::string_view value = *line;
    while (value.starts_with(' ')) value.remove_prefix(1);
    while (value.ends_with(' ')) value.remove_suffix(1);
    secrets.headers.push_back({name, std::string(value)});
  }
  auto proxy_login = proxy_login_.read_if_named();
  if (!proxy_login.ok()) return proxy_login.error();
  secrets.proxy_login = *std::move(proxy_login);
  return secrets;
}

}  // namespace holdfast

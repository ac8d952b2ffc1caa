#include "forwarder/clients/http/http_contact.h"

#include "forwarder/code.h"
#include "forwarder/targets/http/http_verdict.h"

namespace holdfast {

Result<void> contact_http_server(HttpClient& client, std::string url, std::string proxy_login) {
  HttpRequest request;
  request.url = std::move(url);
  request.proxy_login = std::move(proxy_login);
  request.connect_only = true;
  const auto response = client.exchange(std::move(request));
  if (!response.ok()) return response.error();
  if (response->fault == HttpFault::none) return {};
  const auto hold = outcome_of_fault(*response);
  if (!hold) return Error{ErrorKind::unavailable, http_fault_text(response->fault)};
  return Error{ErrorKind::unavailable, std::string(hold->state).append(": ").append(code_text(hold->state))};
}

}  // namespace holdfast

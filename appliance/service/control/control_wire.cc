#include "appliance/service/control/control_wire.h"

#include <algorithm>

#include "forwarder/code.h"

namespace holdfast {
namespace {

constexpr std::string_view kRoot = "/v1/";
constexpr ErrorKind kKinds[] = {ErrorKind::full,    ErrorKind::io,        ErrorKind::corrupt, ErrorKind::unavailable,
                                ErrorKind::invalid, ErrorKind::not_found, ErrorKind::exists,  ErrorKind::out_of_reach};

bool is_command_character(char c) {
  return (c >= 'a' && c <= 'z') || c == '/' || c == '-';
}

const char* read_failure_code(const Json& failure) {
  const std::string& name = failure["code"].text();
  if (name == kUnknownCommand) return kUnknownCommand;
  return code_text(name).empty() ? "" : known_code(name);
}

}  // namespace

Error unknown_command() {
  return {ErrorKind::not_found, "unknown command", kUnknownCommand};
}

Result<CommandCall> read_call(std::string_view method, std::string_view target, std::string_view body) {
  const bool get = method == "GET";
  if (!get && method != "POST") return Error{ErrorKind::invalid, "unsupported method; use GET or POST"};
  if (!target.starts_with(kRoot) || !std::all_of(target.begin() + kRoot.size(), target.end(), is_command_character))
    return Error{ErrorKind::not_found, "path not found; commands are under /v1/, for example /v1/status"};
  CommandCall call{std::string(target.substr(kRoot.size())), Json(Json::Fields())};
  std::replace(call.command.begin(), call.command.end(), '/', ' ');
  if (get || body.empty()) return call;
  auto arguments = parse_json(body);
  if (!arguments || !arguments->is_fields())
    return Error{ErrorKind::invalid, "the body must be a JSON object with the command's arguments"};
  call.arguments = std::move(*arguments);
  return call;
}

std::string call_target(std::string_view command) {
  std::string target = std::string(kRoot) + std::string(command);
  std::replace(target.begin(), target.end(), ' ', '/');
  return target;
}

int status_of(const Error& error) {
  switch (error.kind) {
    case ErrorKind::invalid:
      return 400;
    case ErrorKind::not_found:
      return 404;
    case ErrorKind::exists:
      return 409;
    case ErrorKind::unavailable:
      return 503;
    case ErrorKind::full:
      return 507;
    case ErrorKind::io:
    case ErrorKind::corrupt:
    case ErrorKind::out_of_reach:
      return 500;
  }
  return 500;
}

std::string failure_body(const Error& error) {
  Json failure = Json::Fields{{"kind", error_kind_text(error.kind)}, {"text", error.text}};
  if (*error.code != '\0') failure.set("code", error.code);
  return json_text(Json::Fields{{"error", failure}});
}

Error read_failure(std::string_view body) {
  const Json json = parse_json(body).value_or(Json());
  const Json& failure = json["error"];
  if (failure["text"].text().empty()) return {ErrorKind::unavailable, "invalid response from the service"};
  Error error{ErrorKind::unavailable, failure["text"].text(), read_failure_code(failure)};
  for (const ErrorKind kind : kKinds)
    if (failure["kind"].text() == error_kind_text(kind)) error.kind = kind;
  return error;
}

}  // namespace holdfast

#include "appliance/service/terminal/console.h"

#include <fmt/format.h>
#include <sys/resource.h>

#include <cstdio>
#include <filesystem>

#include "appliance/base/exit_code.h"
#include "crypto/secret.h"

namespace holdfast {

void say(const std::string& text) {
  fmt::print(stderr, "{}\n", text);
}

void put(const std::string& text) {
  fmt::print("{}", text);
  std::fflush(stdout);
}

int fail(const Error& error, int code) {
  say("holdfast: " + error.text);
  return code;
}

int exit_code(const Error& error) {
  switch (error.kind) {
    case ErrorKind::io:
    case ErrorKind::unavailable:
    case ErrorKind::full:
      return kExitTemporary;
    case ErrorKind::invalid:
      return kExitUsage;
    default:
      return kExitFailed;
  }
}

bool guard_secrets() {
  const rlimit none{0, 0};
  (void)::setrlimit(RLIMIT_CORE, &none);
  if (init_crypto()) return true;
  say("holdfast: cannot initialize the random number generator");
  return false;
}

void tell_errors(const std::string& file, const LoadedConfig& loaded) {
  for (const Finding& finding : loaded.errors) say(finding_text(file, finding));
  if (loaded.errors_left_out > 0) say(fmt::format("{}: and {} more", file, loaded.errors_left_out));
  if (std::error_code ignored; !std::filesystem::is_regular_file(file, ignored))
    say("Name the configuration file with -c FILE or HOLDFAST_CONFIG, or create one with `holdfast init`.");
}

void tell_unset_variables(const std::string& file, const std::vector<Finding>& warnings) {
  for (const Finding& finding : warnings) {
    if (finding.unset_variable) say(finding_text(file, finding) + " (warning)");
  }
}

bool tell_findings(const std::string& file, const LoadedConfig& loaded) {
  tell_unset_variables(file, loaded.warnings);
  if (!loaded.ok()) tell_errors(file, loaded);
  return loaded.ok();
}

std::optional<Config> good_config(const std::string& file, LoadedConfig loaded) {
  return tell_findings(file, loaded) ? std::optional(std::move(loaded.config)) : std::nullopt;
}

}  // namespace holdfast

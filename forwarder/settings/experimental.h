// The warning of `holdfast check` for a target that has never run against its real server.
#pragma once

#include <string>

#include "forwarder/settings/config_finding.h"

namespace holdfast {

// `tested` completes "It was tested ...". `page` is the type's page under docs/reference/targets, such as "odbc.md".
inline void warn_experimental(const KeyLines& lines, const std::string& server, const std::string& tested,
                              const std::string& page, Findings& findings) {
  const char* advice = "Run `holdfast certify` against your server before you rely on it; see docs/reference/targets/";
  const auto text = "this target is experimental: it has never run against " + server + ". It was tested " + tested;
  findings.warning(lines, "type", text + ". " + advice + page);
}

}  // namespace holdfast

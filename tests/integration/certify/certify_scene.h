// One run of `holdfast certify`, the built program: its configuration, and what it said.
#pragma once

#include <fstream>
#include <ostream>
#include <string>
#include <vector>

#include "appliance/base/json.h"
#include "tests/support/paths.h"
#include "tests/support/program.h"
#include "tests/support/temporary_directory.h"

namespace holdfast {

inline constexpr auto kCertifyLimit =
    std::chrono::minutes(7);  // for one on a loaded machine; usually under half a minute

// A run waits out each of these once. If one expires by accident on a busy machine, the delivery is retried.
inline constexpr const char* kShortSqlTimeouts = "timeout = \"4s\"\nconnect_timeout = \"4s\"\n";

struct Certified {
  int code = -1;
  Json answer;
  std::string talk;

  const Json& property(const std::string& name) const {
    for (const Json& one : answer["properties"].list()) {
      if (one["name"].text() == name) return one;
    }
    static const Json kNone;
    return kNone;
  }
  std::string verdict(const std::string& name) const { return property(name)["verdict"].text(); }
  std::vector<std::string> with(const std::string& verdict) const {
    std::vector<std::string> names;
    for (const Json& one : answer["properties"].list()) {
      if (one["verdict"].text() == verdict) names.push_back(one["name"].text());
    }
    return names;
  }
};

inline std::ostream& operator<<(std::ostream& out, const Certified& certified) {
  return out << "exit code " << certified.code << '\n' << pretty_json_text(certified.answer) << '\n' << certified.talk;
}

// A configuration without a key, a spool or a service: certification needs none.
class Configuration {
 public:
  explicit Configuration(const std::string& tables) {
    std::ofstream(file()) << "[appliance]\nsite = \"truck-07\"\nstate_dir = \"" << directory_ / "state"
                          << "\"\n[spool]\nkey_file = \"" << directory_ / "no.key"
                          << "\"\n"
                          << tables;
  }
  std::string file() const { return directory_ / "holdfast.toml"; }

  Certified certify(std::vector<std::string> arguments = {}) const {
    arguments.insert(arguments.begin(), {holdfast_binary(), "certify", file(), "--json"});
    const ProgramAnswer said = run_program(arguments, kCertifyLimit);
    return {said.code, parse_json(said.out).value_or(Json()), said.err};
  }

 private:
  const TemporaryDirectory directory_;
};

}  // namespace holdfast

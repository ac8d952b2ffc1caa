// What each command of the command line does, once its words are read. Data goes to standard output, talk to standard
// error; each returns the exit code (docs/guides/operations.md).
#pragma once

#include <string>

#include "appliance/base/exit_code.h"
#include "appliance/base/json.h"
#include "spool/base/result.h"

namespace holdfast {

struct CommonOptions {
  std::string config = "/etc/holdfast/holdfast.toml";
  std::string key_file;  // instead of the configuration's, where no appliance runs
  bool json = false;
  bool yes = false;  // delete without asking
};

class ServiceExtension;

// `holdfast run`, or with an extension a gateway that has a spool.
int run_foreground(const CommonOptions& options, ServiceExtension* extension = nullptr);
int check(const CommonOptions& options);
// The tables that a target of a database needs.
int target_schema(const CommonOptions& options, const std::string& name, const std::string& table);
// A command of commands.h.
int operate(const CommonOptions& options, const std::string& command, const Json& arguments);

// These two print the answer to a command, and return its exit code.
int print_answer(const CommonOptions& options, const std::string& command, const Json& answer);
int print_reload_answer(const CommonOptions& options, const Result<Json>& answer);
void note_offline(const std::string& command, const Json& arguments, const Json& answer);

}  // namespace holdfast

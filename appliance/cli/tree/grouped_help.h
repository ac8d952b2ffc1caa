// The help of `holdfast` itself, with the commands grouped by task and the daily ones first. Only the mode `All`,
// which `holdfast help` uses, lists every command.
#pragma once

#include <CLI/CLI.hpp>
#include <string>

namespace holdfast {

class GroupedHelp : public CLI::Formatter {
 public:
  std::string make_subcommands(const CLI::App* app, CLI::AppFormatMode mode) const override;
};

}  // namespace holdfast

#include "appliance/cli/commands/divided_file.h"

#include <unistd.h>

#include <algorithm>
#include <iterator>
#include <set>

#include "appliance/cli/client/session.h"
#include "appliance/intake/source_with_files.h"
#include "appliance/service/config/any_config.h"

namespace holdfast {
namespace {

// Removes the short ids of the records that wait for the target.
Result<void> erase_waiting_ids(const Config& config, const CommonOptions& options, const std::string& target,
                               std::set<std::string>& ids) {
  const auto respondent = Respondent::find(config, offline_key_file(config, options));
  if (!respondent) return respondent.error();
  const std::size_t digits = ids.begin()->size();
  std::uint64_t after = 0;
  do {
    const auto page =
        (*respondent)
            ->ask("spool list",
                  Json::Fields{{"filter", Json::List{"target=" + target}}, {"after", after}, {"limit", 1000}});
    if (!page) return page.error();
    for (const Json& record : (*page)["records"].list()) ids.erase(record["id"].text().substr(0, digits));
    after = (*page)["next"].count();
  } while (after != 0 && !ids.empty());
  return {};
}

}  // namespace

Result<std::string> find_divided_file(const CommonOptions& options, const std::string& target) {
  const LoadedConfig loaded = ConfigFile(options.config).load_with_spool();
  if (!loaded.ok() || find_target(loaded.config, target) == nullptr) return std::string();
  std::vector<ReleasedFile> files;
  for (const SourceConfig& source : loaded.config.sources) {
    if (source.files != nullptr) std::ranges::move(source.files->released_files(), std::back_inserter(files));
  }
  if (files.empty()) return std::string();
  std::set<std::string> gone;
  for (const ReleasedFile& file : files) {
    gone.insert(file.closing.short_hex());
    for (const RecordId& piece : file.pieces) gone.insert(piece.short_hex());
  }
  const uid_t user = ::geteuid();
  const gid_t group = ::getegid();
  const Result<void> asked = erase_waiting_ids(loaded.config, options, target, gone);
  CHECK(::seteuid(user) == 0 && ::setegid(group) == 0);  // root reads a spool as its owner
  if (!asked) return within("cannot check whether a large file is partly delivered", asked.error());
  const auto waits = [&](const RecordId& record) { return !gone.contains(record.short_hex()); };
  for (const ReleasedFile& file : files) {
    if (waits(file.closing) && (file.pieces.size() < file.piece_count || !std::ranges::all_of(file.pieces, waits)))
      return file.path;
  }
  return std::string();
}

}  // namespace holdfast

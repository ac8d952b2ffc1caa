#include "appliance/intake/state/source_ids.h"

#include <algorithm>
#include <filesystem>
#include <set>
#include <utility>

#include "crypto/digest.h"

namespace holdfast {
namespace {

constexpr std::size_t kEntriesOfKnownSource = 6;
constexpr std::size_t kMostKnownSources = 256;  // four times as many as a configuration can have

// What two sources must have in common to be the same.
struct SourceMatch {
  bool name = false, kind = true, place = false, detail = false;
  bool unknown_place = false;  // of the known one
  bool removed = false;        // the known one may have been removed by an earlier edit

  bool operator()(const KnownSource& known, const KnownSource& source) const {
    return (removed || !known.is_removed) && (!name || known.name == source.name) &&
           (!kind || known.input.kind == source.input.kind) && (!place || known.input.place == source.input.place) &&
           (!detail || known.input.detail == source.input.detail) && (!unknown_place || known.input.place.empty());
  }
};

// The strongest first.
constexpr SourceMatch kSourceMatches[] = {
    {.name = true, .place = true, .detail = true, .removed = true},
    {.place = true, .detail = true},
    {.name = true, .place = true},
    {.place = true},
    {.name = true},
    {.unknown_place = true},
    {.place = true, .detail = true, .removed = true},
    {.name = true, .kind = false, .removed = true},
};

// Removes the matched sources from `known`. Without the name or the whole input, only a unique pair counts.
void apply_source_match(const SourceMatch& matches, std::vector<KnownSource>& known,
                        std::vector<KnownSource>& configured) {
  for (KnownSource& source : configured) {
    const auto is_candidate = [&](const KnownSource& one) { return matches(one, source); };
    const auto found = std::ranges::find_if(known, is_candidate);
    if (!source.id.empty() || found == known.end()) continue;
    const auto competes = [&](const KnownSource& one) { return one.id.empty() && matches(*found, one); };
    const bool is_unique =
        std::ranges::count_if(known, is_candidate) == 1 && std::ranges::count_if(configured, competes) == 1;
    if (!matches.name && !matches.detail && !is_unique) continue;
    source.id = found->id;
    known.erase(found);
  }
}

SourceInput hashed_input(SourceInput input) {
  constexpr std::size_t kDigits = 32;
  for (std::string* part : {&input.place, &input.detail}) {
    if (!part->empty()) *part = to_hex(sha256(as_bytes(*part))).substr(0, kDigits);
  }
  return input;
}

// Releases up to 0.3.0 kept no list, but named each state file after its source.
std::vector<KnownSource> sources_of_state_files(const std::string& state_dir, std::span<const SourceConfig> sources) {
  std::vector<KnownSource> known;
  for (const std::string& name : source_state_owners(state_dir)) {
    for (const SourceConfig& source : sources) {
      const auto input = source.factory->saved_input(name);
      if (!input) continue;
      known.push_back({name, hashed_input(*input), name});
      break;
    }
  }
  return known;
}

std::vector<KnownSource> identify_sources(const std::string& state_dir, std::span<const SourceConfig> sources) {
  std::vector<KnownSource> known = load_known_sources({state_dir, kSourceIdsName, kSourceIdsKind}), configured;
  if (known.empty()) known = sources_of_state_files(state_dir, sources);
  configured.reserve(sources.size());
  for (const SourceConfig& source : sources) configured.push_back({source.name, hashed_input(source.factory->input())});
  return match_sources(std::move(known), std::move(configured));
}

}  // namespace

std::vector<KnownSource> match_sources(std::vector<KnownSource> known, std::vector<KnownSource> configured) {
  std::set<std::string> ids;
  for (const KnownSource& source : known) ids.insert(source.id);
  for (const SourceMatch& matches : kSourceMatches) apply_source_match(matches, known, configured);
  for (KnownSource& source : configured) {
    if (!source.id.empty()) continue;
    source.id = source.name;
    for (int number = 2; !ids.insert(source.id).second; ++number)
      source.id = source.name + '-' + std::to_string(number);
    source.may_be_renamed =
        std::ranges::any_of(known, [&](const KnownSource& one) { return SourceMatch()(one, source); });
  }
  for (KnownSource& source : known) {
    source.is_removed = true;
    if (configured.size() < kMostKnownSources) configured.push_back(std::move(source));
  }
  return configured;
}

std::vector<KnownSource> load_known_sources(const SourceStateFile& file) {
  const auto entries = file.load();
  if (!entries) return {};
  std::vector<KnownSource> known;
  for (std::span rest(*entries); rest.size() >= kEntriesOfKnownSource && known.size() < kMostKnownSources;
       rest = rest.subspan(kEntriesOfKnownSource)) {
    const std::string& id = rest[0];
    if (is_printable_word(id, id.size(), "/+") && std::ranges::count(known, id, &KnownSource::id) == 0)
      known.push_back({rest[1], {rest[3], rest[4], rest[5]}, id, rest[2] == "removed"});
  }
  return known;
}

Result<void> save_known_sources(const SourceStateFile& file, std::span<const KnownSource> sources) {
  std::vector<std::string> entries;
  for (const KnownSource& source : sources) {
    entries.insert(entries.end(), {source.id, source.name, source.is_removed ? "removed" : "current", source.input.kind,
                                   source.input.place, source.input.detail});
  }
  const auto saved = file.load();
  return saved.ok() && *saved == entries ? Result<void>() : file.save(entries);
}

std::set<std::string> source_state_owners(const std::string& state_dir) {
  std::set<std::string> names;
  std::error_code error;
  for (std::filesystem::directory_iterator file(state_dir, error), end; file != end; file.increment(error)) {
    const std::string stem = file->path().stem(), name = stem.substr(stem.find('-') + 1);
    if (file->path().filename() == source_state_name(name)) names.insert(name);
  }
  return names;
}

void assign_source_ids(const std::string& state_dir, std::span<SourceConfig> sources) {
  const std::vector<KnownSource> known = identify_sources(state_dir, sources);
  for (std::size_t index = 0; index < sources.size(); ++index) {
    sources[index].id = known[index].id;
    // Nothing else has the factory yet.
    const auto factory = std::const_pointer_cast<SourceFactory>(sources[index].factory);
    factory->set_id(known[index].id, known[index].may_be_renamed);
  }
}

Result<void> save_source_ids(const std::string& state_dir, std::span<const SourceConfig> sources) {
  return save_known_sources({state_dir, kSourceIdsName, kSourceIdsKind}, identify_sources(state_dir, sources));
}

const SourceConfig* find_source_of(std::span<const SourceConfig> sources, const Envelope& message) {
  auto found = std::ranges::find(sources, message.source, &SourceConfig::name);
  if (found == sources.end()) found = std::ranges::find(sources, message.source, &SourceConfig::id);
  return found == sources.end() ? nullptr : &*found;
}

}  // namespace holdfast

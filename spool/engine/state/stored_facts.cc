#include "spool/stored_facts.h"

#include "spool/format/keyring.h"
#include "spool/format/manifest.h"
#include "spool/format/site_history.h"

namespace holdfast {
namespace {

// load_manifest() would remove the temporary file of a save that is in progress.
Result<LoadedManifest> peek_at_manifest(FileSystem& fs) {
  const auto read = [&](const char* name) -> Result<LoadedManifest> {
    constexpr std::size_t kLargestManifest = 16u << 20;
    const auto bytes = read_file(fs, name, kLargestManifest);
    if (!bytes) return bytes.error();
    return decode_manifest(*bytes);
  };
  auto first = read("manifest.0"), second = read("manifest.1");
  if (second && (!first || second->generation > first->generation)) return second;
  return first;
}

}  // namespace

Result<std::string> stored_site(FileSystem& fs) {
  const auto loaded = peek_at_manifest(fs);
  if (!loaded) return loaded.error();
  return current_site(loaded->manifest);
}

Result<void> check_spool_key(FileSystem& fs, const SecretKey& key) {
  const auto loaded = peek_at_manifest(fs);
  if (!loaded) return loaded.error();
  HOLDFAST_TRY(Keyring::open(loaded->manifest, key));
  return {};
}

}  // namespace holdfast

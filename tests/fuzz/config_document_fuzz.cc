// Any bytes as the configuration that `holdfast add` edits. If they are TOML, its edits must leave TOML.
#include "appliance/cli/setup/add/config_document.h"
#include "crypto/bytes.h"
#include "forwarder/settings/config_table.h"
#include "spool/base/check.h"
#include "tests/fuzz/fuzz_case.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace holdfast;
  const std::string text(as_text(ByteView(data, size)));
  const auto is_toml = [](const std::string& candidate) {
    Findings ignored;
    return !ConfigTable::parse(candidate, ignored, [](ConfigTable&) {});
  };
  ConfigDocument document(text);
  CHECK(document.edited() == text);
  for (const ConfigDocument::Section* route : document.sections("route")) {
    document.insert_before(*route, "\n# before\n");
    const ConfigDocument::Entry* targets = route->find("targets");
    if (targets != nullptr && !targets->strings.empty() && targets->value.find('{') == std::string::npos)
      document.add_to_list(*targets, "\"added\"");
  }
  for (const ConfigDocument::Section* target : document.sections("target")) {
    document.insert_after(*target, "\n# after\n");
    document.comment_out(*target);
  }
  document.append("\n# end\n");
  const std::string edited = document.edited();
  CHECK(!document.difference().empty());
  // Only insertions were made.
  std::size_t kept = 0;
  for (const char c : edited) {
    if (kept < text.size() && c == text[kept]) ++kept;
  }
  CHECK(kept == text.size());
  // The entries of a commented-out section are gone with it, so none can clash with the section above.
  if (is_toml(text)) CHECK(is_toml(edited) && ConfigDocument(edited).sections("target").empty());
  return 0;
}

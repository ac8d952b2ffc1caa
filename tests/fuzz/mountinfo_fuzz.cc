// Any bytes as a path and a mount table: the first line, and what follows it. Outside a service, only a private /tmp
// is transient, and whatever is transient there is also transient inside one.
#include <algorithm>

#include "spool/base/check.h"
#include "spool/fs/transient_path.h"
#include "tests/fuzz/fuzz_case.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace holdfast;
  const std::string_view text(reinterpret_cast<const char*>(data), size);
  const std::string_view path = text.substr(0, text.find('\n'));
  const std::string_view mountinfo = text.substr(std::min(size, path.size() + 1));
  const auto outside = why_transient_in({mountinfo, false, ""}, path);
  const auto inside = why_transient_in({mountinfo, true, "/run/holdfast"}, path);
  CHECK(!outside || (outside == inside && mountinfo.find("/systemd-private-") != std::string_view::npos));
  return 0;
}

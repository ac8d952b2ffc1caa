#include "appliance/intake/sources/http/body_lines.h"

#include <algorithm>

#include "forwarder/encoding/influx_lines.h"
#include "forwarder/encoding/json_text.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

bool may_have_influx_string(std::string_view line) {
  return line.find("=\"") != std::string_view::npos && !bare_json_text(line).starts_with('{');
}

}  // namespace

Result<std::optional<std::string_view>> BodyLines::next(std::string_view body) {
  std::string_view rest = body.substr(offset_), line;
  while (line.empty()) {
    auto found = splitter_.next(rest, true);
    if (!found || !*found) return found;
    line = **found;
    ++number_;
  }
  if (keeps_points_whole_ && !splitter_.encoding().is_utf16() && may_have_influx_string(line)) {
    rest = body.substr(static_cast<std::size_t>(line.data() - body.data()));
    line = rest.substr(0, std::max(line.size(), influx_point_size(rest)));
    rest.remove_prefix(line.size());
    take_until(rest, "\n");
  }
  offset_ = body.size() - rest.size();
  return std::optional(line);
}

}  // namespace holdfast

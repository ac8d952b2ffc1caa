#include "appliance/cli/setup/option_error.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>

namespace holdfast {

Error option_error(const InitPlan& plan, const Finding& finding) {
  if (finding.key == "appliance.site") return {ErrorKind::invalid, "--site " + finding.text};
  // The first prefix that matches applies.
  static constexpr auto kOptions = std::to_array<std::pair<std::string_view, const char*>>({
      {"target.table.table", "--table"},
      {"target.table.rows", "--rows"},
      {"target.table.time_zone", "--time-zone"},
      {"target.table.time_formats", "--time-format"},
      {"target.table", "--column"},
      {"target.point.time_zone", "--time-zone"},
      {"target.point.time_format", "--time-format"},
      {"target.point.time", "--time-field"},
      {"target.endpoint", "--endpoint"},
      {"target.region", "--region"},
      {"target.tls_ca", "--tls-ca"},
      {"target.add_time", "--add-time"},
      {"target.batch", "--batch"},
      {"target.window", "--batch"},
      {"spool.keep_delivered", "--keep-delivered"},
      {"target.topic", "--topic"},
      {"target.keep_order", "--keep-order"},
      {"target.name", "--name"},
      {"source.name", "--name"},
      {"gateway.tls", "--tls-cert and --tls-key"},
      {"gateway.listen", "--listen"},
      {"source.listen", "--listen"},
      {"source.topics", "--topics"},
      {"source.expect_every", "--expect-every"},
      {"source.csv.time_zone", "--time-zone"},
      {"source.csv.time_format", "--time-format"},
      {"source.csv.time", "--time-column"},
      {"source.time_zone", "--time-zone"},
      {"source.time_format", "--time-format"},
      {"source.time", "--time-field"},
      {"source.", "--from"},
      {"route.", "--ignore"},
      {"notify.from", "--mail-from"},
      {"notify.to", "--mail-to"},
      {"notify.heartbeat", "--heartbeat"},
      {"notify", "--notify"},
      {"web.", "--web"},
  });
  const auto* const row =
      std::ranges::find_if(kOptions, [&](const auto& one) { return finding.key.starts_with(one.first); });
  const char* option = "the directory";
  if (finding.key.starts_with("target.")) option = plan.gateway ? "--gateway" : "--to";
  if (row != kOptions.end()) option = row->second;
  return {ErrorKind::invalid, fmt::format("{} cannot be used: {} {}", option, finding.key, finding.text)};
}

}  // namespace holdfast

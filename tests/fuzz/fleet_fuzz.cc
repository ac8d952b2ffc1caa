// Any bytes as the lines of a fleet file, and as a health report. What is read can be shown, and survives being written
// again.
#include "appliance/gateway/custody/site_accounts.h"
#include "appliance/gateway/fleet/fleet_file.h"
#include "appliance/gateway/fleet/fleet_text.h"
#include "appliance/gateway/fleet/fleet_web.h"
#include "crypto/digest.h"
#include "forwarder/bundle/health_report.h"
#include "spool/base/check.h"
#include "tests/fuzz/fuzz_case.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace holdfast;
  static const bool ready = init_crypto();
  CHECK(ready);
  const ByteView bytes(data, size);
  if (const auto health = decode_health(bytes)) CHECK(decode_health(encode_health(*health)) == health);

  // The same bytes as a hub's accounts, with a valid checksum.
  Bytes file{'H', 'F', 'A', '1'};
  ByteWriter(file).raw(bytes);
  const std::uint32_t checksum = crc32c(file);
  ByteWriter(file).u32(checksum);
  if (auto accounts = SiteAccounts::decode(file)) {
    accounts->begin_run({accounts->hub(), accounts->epoch(), size}, 1);
    CHECK(SiteAccounts::decode(accounts->encode()));
  }

  FleetEntries entries;
  CHECK(apply_fleet_lines(entries, as_text(bytes)) <= size);
  const FleetMember member{{}, "site"};
  for (const auto& [fingerprint, entry] : entries) {
    for (const std::optional<FleetContact>& value : {entry.report, entry.contact, entry.refusal}) {
      if (!value) continue;
      FleetEntries again;
      const std::string text = fleet_value(*value);
      apply_fleet_value(again, fleet_key(fingerprint, *value), text);
      if (again.empty()) continue;  // escapes have made it too long
      const std::optional<FleetContact>& read = again.begin()->second.slot_of(*value);
      CHECK(read && read->at == value->at && read->refused == value->refused);
    }
    const FleetView view = make_fleet_view({&member, 1}, {{member.key.fingerprint(), entry}},
                                           entry.last_contact().value_or(Nanoseconds(INT64_MAX / 2)));
    CHECK(fleet_section(view).source().size() <= std::size_t{32} << 10 && fleet_alerts(view).size() <= 16);
  }
  return 0;
}

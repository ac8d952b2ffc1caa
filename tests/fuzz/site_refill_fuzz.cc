// Any bytes as a device's state of refills, as a hub's request, as a report or a reply that has those, and as the body
// of a site's file of requests.
#include "appliance/gateway/refill/request_file.h"
#include "crypto/digest.h"
#include "forwarder/bundle/health_report.h"
#include "forwarder/bundle/reply.h"
#include "forwarder/hub_mark.h"
#include "spool/base/check.h"
#include "tests/fuzz/fuzz_case.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace holdfast;
  static const bool ready = init_crypto();
  CHECK(ready);
  static const KeyPair device = KeyPair::random(), gateway = KeyPair::random();
  static const Channel at_device(ChannelSide::device, device, gateway.public_key());
  static const Channel at_gateway(ChannelSide::gateway, gateway, device.public_key());
  const ByteView bytes(data, size);

  const GatewayReply reply = open_reply(at_device, seal_message(MessageKind::outbox_reply, at_gateway, bytes), {}, 0);
  for (const std::optional<RefillAnswer>& answer : {decode_refill_answer(bytes), reply.refill}) {
    if (!answer) continue;
    CHECK(decode_refill_answer(encode_refill_answer(*answer)) == answer);
    if (const auto& order = answer->order)
      CHECK(order->id != 0 && order->since.count() >= 0 && order->since <= order->until);
  }

  if (const auto report = decode_refill_report(bytes))
    CHECK(decode_refill_report(encode_refill_report(*report)) == report);
  if (const auto health = decode_health(bytes); health && health->refill) {
    CHECK(decode_health(encode_health(*health)).value_or(DeviceHealth()).refill == health->refill);
    // Whatever a device reports, the site's file stays readable, and its report alone proves nothing.
    SiteRequests site{{SiteRequest{.id = 2, .attempt = {.id = health->refill->id | 1}}}};
    site.note_report(*health, {});
    CHECK(site.requests.front().is_open() && decode_site_requests(encode_site_requests(site)) == site);
  }

  VarintWriter file;
  file.raw(as_bytes("HFQ1"));
  write_fixed(file, crc32c(bytes));
  file.text(as_text(bytes));
  for (const ByteView stored : {bytes, ByteView(file.bytes())}) {
    const SiteRequests site = decode_site_requests(stored);
    CHECK(decode_site_requests(encode_site_requests(site)) == site);
  }
  return 0;
}

// Any bytes as the body of an authentic reply of kind 7, as a health report with a request, as its progress, as a
// device's open messages, and as an outbox file.
#include "appliance/gateway/outbox/site_messages.h"
#include "appliance/intake/sources/gateway/open_messages.h"
#include "forwarder/bundle/health_report.h"
#include "forwarder/bundle/reply.h"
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

  CHECK(!open_reply(at_device, bytes, {}, 0).outbox);
  const GatewayReply reply = open_reply(at_device, seal_message(MessageKind::outbox_reply, at_gateway, bytes), {}, 0);
  if (const auto& answer = reply.outbox) {
    CHECK(answer->messages.size() <= kMostMessagesInReply && (answer->messages.empty() || answer->hub_time));
    if (const auto& part = answer->part)
      CHECK(answer->hub_time && answer->messages.empty() && !part->bytes.empty() &&
            part->offset + part->bytes.size() <= part->total && part->total <= kMostRequestedBytes);
    for (const DueRecord& message : answer->messages)
      CHECK(message.key.starts_with(kHubKeyPrefix) && !message.from_other_device() &&
            find_header(message.envelope, kExpiresHeader));
  }

  DownlinkRequest request, again;
  if (const auto health = decode_health(bytes, &request); health && health->takes_messages) {
    CHECK(request.receipt.received.size() + request.receipt.refused.size() <= kMostMessagesInReply);
    CHECK(decode_health(encode_health(*health, request), &again) && again == request);
  }

  VarintReader in(bytes);
  if (const auto progress = read_message_progress(in)) {
    VarintWriter out;
    write_message_progress(out, *progress);
    VarintReader written(out.bytes());
    CHECK(read_message_progress(written) == progress);
    // Whatever a device reports, the site's file stays readable.
    SiteMessages site;
    for (const ReportedResult& reported : progress->results)
      site.entries.emplace_back(OutboxEntry{"id", "0", "cmd", {}, 1}).result = reported.result;
    const auto stored = decode_site_messages(encode_site_messages(site));
    CHECK(stored && stored->damaged == 0 && stored->entries.size() == site.entries.size());
  }

  const std::string open = OpenMessages::decode(as_text(bytes)).encode();
  CHECK(OpenMessages::decode(open).encode() == open);

  if (auto messages = decode_site_messages(as_text(bytes))) {
    CHECK(decode_site_messages(encode_site_messages(*messages)) == messages);
    const Nanoseconds now = std::chrono::seconds(1'800'000'000);
    messages->advance(now);
    CHECK(messages->next_change() > now);
  }
  return 0;
}

#include "forwarder/targets/nats/nats_factory.h"

namespace holdfast {
namespace {

constexpr Code kCodes[] = {
    {"no_stream", "no stream matches the subject; enable JetStream and create the stream"},
    {"wrong_stream", "an unexpected stream matches the subject; check the target's stream and domain"},
    {"not_permitted", "permission denied; allow the user to publish to the subject"},
    {"not_a_stream", "the responder is not a stream; create the stream or change the target's subject"},
    {"stream_full", "the stream is full; raise its limits or remove messages"},
    {"stream_busy", "the stream is overloaded; if this persists, lower the target's window"},
    {"own_stream", "records would loop back into the source's stream; set the target's subject, stream or domain",
     CodeKind::unfit},
    {"no_interest", "the stream has retention: interest and no consumer for the subject; add a durable consumer",
     CodeKind::unfit},
    {"stream_too_small", "the record is larger than the stream's max_bytes; raise it", CodeKind::unfit},
    {"stream_sealed", "the stream is sealed; use another stream"},
    {"key_taken", "another client wrote the key at the same time; the record will be retried"},
    {"look_not_permitted", "permission to read the bucket denied; allow $JS.API.STREAM.MSG.GET.KV_<bucket>"},
};

}  // namespace

std::span<const Code> nats_codes() {
  return kCodes;
}

}  // namespace holdfast

#include "forwarder/code.h"

namespace holdfast {
namespace {

constexpr Code kCodes[] = {
    {"no_stream", "no stream there takes the subject, or JetStream is not there"},
    {"wrong_stream", "another stream than the expected one takes the subject"},
    {"not_permitted", "the user may not publish to the subject"},
    {"not_a_stream", "something else than a stream answers on the subject"},
    {"stream_full", "the stream is at its limit"},
    {"stream_busy", "the stream asks its publishers to slow down"},
    {"own_stream", "records would loop back into the source's stream", CodeKind::unfit},
    {"no_interest", "the stream has retention: interest and no consumer for the subject", CodeKind::unfit},
    {"stream_too_small", "the record is larger than the stream's max_bytes", CodeKind::unfit},
    {"stream_sealed", "the stream is sealed"},
    {"key_taken", "another writer was at the key in the same moment"},
    {"look_not_permitted", "the user may not read what the bucket has (STREAM.MSG.GET)"},
};

}  // namespace

std::span<const Code> nats_codes() {
  return kCodes;
}

}  // namespace holdfast

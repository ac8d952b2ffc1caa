#include "forwarder/bundle/time_answer.h"

#include <algorithm>

#include "spool/columns/varint.h"

namespace holdfast {

Bytes encode_time_answer(const TimeAnswer& answer) {
  VarintWriter out;
  out.raw(answer.question);
  out.number(static_cast<std::uint64_t>(answer.since_1970.count()));
  out.number(answer.is_busy ? 1 : 0);
  return out.bytes();
}

std::optional<TimeAnswer> decode_time_answer(ByteView body) {
  VarintReader in(body);
  TimeAnswer answer;
  std::ranges::copy(in.raw(answer.question.size()), answer.question.begin());
  answer.since_1970 = Nanoseconds(static_cast<std::int64_t>(in.number(INT64_MAX)));
  answer.is_busy = in.number(1) == 1;
  return in.good() ? std::optional(answer) : std::nullopt;
}

Bytes seal_time_answer(const Channel& channel, const TimeAnswer& answer) {
  return seal_message(MessageKind::time_answer, channel, encode_time_answer(answer));
}

std::optional<TimeAnswer> open_time_answer(const Channel& channel, ByteView reply, const ShortDigest& question) {
  const auto opened = open_message(MessageKind::time_answer, channel, reply);
  const Bytes* body = std::get_if<Bytes>(&opened);
  const auto answer = body == nullptr ? std::nullopt : decode_time_answer(*body);
  return answer && answer->question == question ? answer : std::nullopt;
}

}  // namespace holdfast

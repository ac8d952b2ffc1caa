// A receipt: what a gateway's targets said about each record of one bundle (FORMAT.md). Pure, except for nonces.
#pragma once

#include <optional>
#include <span>
#include <vector>

#include "forwarder/bundle/sealed_message.h"
#include "forwarder/outcome.h"
#include "spool/columns/varint.h"

namespace holdfast {

struct Receipt {
  ShortDigest bundle{};            // of the bundle's whole message
  std::optional<Refusal> refusal;  // of the bundle as a whole; there are no outcomes then
  std::vector<Outcome> outcomes;   // by position
};

void write_outcome(const Outcome& outcome, VarintWriter& out);
Outcome read_outcome(VarintReader& in);
// What follows outcomes of which any has a mark: the latest mark, and how many records the hub knew. Reading gives the
// mark to each accepted record, and makes the first ones the repeats.
void write_hub_mark(std::span<const Outcome> outcomes, VarintWriter& out);
void read_hub_mark(VarintReader& in, std::span<Outcome> outcomes);

// Whether the gateway has done its part for the record. After any other outcome, another gateway might do better.
inline bool is_verdict(const Outcome& outcome) {
  return is_accepted(outcome) || outcome.kind == OutcomeKind::rejected;
}

// Texts are shortened, and left out once they would take more than 64 KiB. A harmless duplicate becomes `delivered`.
Bytes encode_receipt(const Receipt& receipt);
// A code that this version does not know becomes "unknown_error". A detail is printable ASCII.
OrRefusal<Receipt> decode_receipt(ByteView body);

Bytes seal_receipt(const Channel& channel, const Receipt& receipt);
// A refusal is one of those that begin with `receipt_`.
OrRefusal<Receipt> open_receipt(const Channel& channel, ByteView message);
// What a refusal of open_message() means if the message is a reply.
Refusal as_reply_refusal(Refusal refusal);

// For a receipt that names the right bundle.
OrRefusal<std::vector<Outcome>> outcomes_of_receipt(Receipt receipt, std::size_t records);
// One outcome for each record of the bundle, if `reply` is an authentic receipt for exactly that bundle. Otherwise the
// cause of a hold: the gateway's refusal, authentic or not, or what is wrong with the reply.
OrRefusal<std::vector<Outcome>> outcomes_of_reply(const Channel& channel, ByteView reply, const ShortDigest& bundle,
                                                  std::size_t records);

}  // namespace holdfast

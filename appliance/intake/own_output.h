// Recognises messages that this appliance sent to a target and that came back to one of its sources. Only a source type
// that can receive such messages implements it.
//
// Threads: any.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "appliance/intake/router.h"
#include "spool/due.h"

namespace holdfast {

class OwnOutput {
 public:
  // The record that a message's headers say it was published from. Views into the message.
  struct Claim {
    std::string_view key, subject, stream, site;
    std::uint64_t stream_sequence = 0;
    Sequence spool_sequence = 0;
    std::int64_t accepted_wall_ns = 0;
    std::size_t passes = 0;       // how often it has left an appliance with one of this device's names
    std::size_t later_sites = 0;  // other appliances that have stored and forwarded it since
  };

  virtual ~OwnOutput() = default;

  // Call before the record is published. Only the most recent records are remembered, and only in memory.
  virtual void note(const DueRecord& record) = 0;

  // Nothing: the headers are not those of this site.
  virtual std::optional<Claim> claim(const Envelope& message) const = 0;
  // Whether it has a subject that a target gives the claimed record, and would take a route that it has already taken.
  virtual bool would_loop(const Claim& claim, const Envelope& message, const Router& router) const = 0;
  // Whether note() saw the claimed record, with this payload.
  virtual bool remembers(const Claim& claim, const Envelope& message) const = 0;
  // How an operator breaks the loop.
  virtual std::string_view remedy() const = 0;
};

}  // namespace holdfast

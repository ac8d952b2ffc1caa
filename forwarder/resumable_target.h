// A target that sends large records in parts, and continues such a *transfer* where an earlier attempt ended. The
// forwarder then pays for each part instead of the record, and lets other records pass it (D9).
//
// Threads: as for Target.
#pragma once

#include <cstddef>

#include "forwarder/target.h"

namespace holdfast {

// The forwarder's side. Called inside of deliver only; `place` is that of a record in the window.
class TransferControl {
 public:
  struct Grant {
    std::size_t bytes = 0;  // zero: not now
    bool must_pause = false;
  };

  virtual ~TransferControl() = default;
  // Pays for one part of `least` to `most` bytes. `left` is what the record still needs.
  virtual Grant admit_part(std::size_t place, std::size_t least, std::size_t most, std::size_t left) = 0;
  // Once for each grant. A part that has `arrived` is stored, and need not be sent again.
  virtual void end_part(std::size_t place, std::size_t granted, bool arrived) = 0;
  // Whether transfers should pause, so that the call can end.
  virtual bool should_pause() = 0;
  // Before a record is reported as `retry` only because its transfer pauses. The attempt then costs it nothing.
  virtual void note_paused(std::size_t place) = 0;
  // Makes the outcomes that were reported so far durable, unless the disk is full. Call it before the receiver may
  // forget a record's parts, or a crash would cost the whole record again.
  virtual void sync_outcomes() = 0;
};

class ResumableTarget : public Target {
 public:
  // For a record of this stored size, as things stand.
  virtual bool goes_in_parts(std::size_t bytes) const = 0;
  // Several transfers are worth having at once if their records have at most this size together.
  virtual std::size_t transfer_window() const = 0;
  // Before the first deliver. Without a control, transfers never wait or pause.
  void set_control(TransferControl* control) { control_ = control; }

 protected:
  TransferControl* control() const { return control_; }

 private:
  TransferControl* control_ = nullptr;
};

}  // namespace holdfast

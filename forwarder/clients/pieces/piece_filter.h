// Stands before a target, and gives the pieces of large files (RULES.md) to a handler. Other records pass unchanged,
// and are not copied while the window has no piece for the handler.
//
// Threads: as Target.
#pragma once

#include <memory>
#include <optional>

#include "forwarder/target_type.h"

namespace holdfast {

// The code of a closing piece whose file is still being joined.
inline constexpr const char* kJoinInProgress = "join_in_progress";

class PieceHandler {
 public:
  virtual ~PieceHandler() = default;
  // Whether the target stores this piece. It has yet to store `coming` bytes of the pieces before it.
  virtual bool passes(const Delivery& piece, std::uint64_t coming) = 0;
  // The outcome of such a piece, once the target has accepted it with `stored`.
  virtual Outcome after_storing(const Delivery& /*piece*/, Outcome stored) { return stored; }
  // The outcome of any other piece. Nothing if it is not known within `wait`; the work then goes on.
  virtual std::optional<Outcome> conclude(const Delivery& piece, Nanoseconds wait) = 0;
  // As those of Target.
  virtual void interrupt() {}
  virtual void disconnect() {}
};

std::unique_ptr<Target> filter_pieces(std::unique_ptr<Target> target, std::unique_ptr<PieceHandler> handler);

// Holds every piece with the code `pieces_unsupported`.
std::unique_ptr<Target> hold_pieces(std::unique_ptr<Target> target);

// For a hub, which cannot check beforehand what its devices send.
inline std::unique_ptr<Target> hold_pieces_unless_taken(std::unique_ptr<Target> target, const TargetFactory& factory) {
  return factory.traits().takes_pieces ? std::move(target) : hold_pieces(std::move(target));
}

}  // namespace holdfast

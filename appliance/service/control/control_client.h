// The command line's end of the control socket.
#pragma once

#include <memory>
#include <string>

#include "appliance/service/control/control_wire.h"
#include "spool/base/clock.h"

namespace holdfast {

inline constexpr const char* kOtherRelease = "other_release";

class ControlClient {
 public:
  // `not_found`: no appliance runs there. `invalid`: the socket may not be used by this user.
  static Result<std::unique_ptr<ControlClient>> connect(const std::string& path);
  ~ControlClient();

  // The answer, or the appliance's own failure. `unavailable`: it did not answer within `limit`, or left meanwhile.
  // `io`: the service runs another release, and has not been given the command.
  Result<Json> ask(const std::string& command, const Json& arguments, Nanoseconds limit = std::chrono::minutes(30));
  // The same without the comparison of releases, for a caller that must work during an upgrade.
  Result<Json> ask_any_release(const std::string& command, const Json& arguments,
                               Nanoseconds limit = std::chrono::minutes(30));
  // Only that comparison. A difference has the code kOtherRelease.
  Result<void> check_release(Nanoseconds limit);

 private:
  struct Parts;
  explicit ControlClient(std::unique_ptr<Parts> parts);
  std::unique_ptr<Parts> parts_;
};

// One command on a connection of its own. It fails as connect() and ask() do: `not_found` if nobody listens.
Result<Json> ask_once(const std::string& socket, const std::string& command, const Json& arguments, Nanoseconds limit);

}  // namespace holdfast

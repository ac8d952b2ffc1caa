// Which route a message takes, how urgent it is, and whether the route names it by a rule of its own. Pure.
//
// The first rule with a matching subject and source decides. Its priority gives way to the message's own, when a header
// `Holdfast-Priority` (or `Nats-Sinks-Priority`) is there: a known word means what it says, any other one means
// unknown.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "spool/record/envelope.h"
#include "spool/record/identity.h"
#include "spool/record/priority.h"
#include "spool/record/reason.h"
#include "spool/record/types.h"

namespace holdfast {

// The sources whose messages a rule takes.
struct SourceFilter {
  bool excludes = true;  // all but these, or else only these
  std::vector<std::string> names{};
  std::vector<std::string> streams{};  // of the same sources

  // A relayed record has another device's source, so only the stream that has brought it tells this device's.
  bool admits(const Envelope& envelope) const;
};

struct RouteRule {
  std::vector<std::string> subjects;  // patterns
  RouteNumber route{};
  Priority priority = kNormalPriority;
  std::optional<IdentityRule> identity{};  // of the messages that it takes, in place of their source's
  bool ignore = false;                     // its messages are not stored, and `route` is not used
  SourceFilter sources{};
};

struct Routed {
  RouteNumber route{};
  Priority priority = kNormalPriority;
  const IdentityRule* identity = nullptr;  // the route's own, in the router; none: the source's
  bool operator==(const Routed&) const = default;
};

// Threads: const, any.
class Router {
 public:
  explicit Router(std::vector<RouteRule> rules) : rules_(std::move(rules)) {}

  // Whether a new message is acknowledged without being stored. Ask this before route(). `subject` may differ
  // from the envelope's.
  bool ignores(std::string_view subject, const Envelope& envelope) const;
  // Reason::no_route when no rule matches, or one that ignores: such a rule never removes a record that is stored.
  std::variant<Routed, Reason> route(const Envelope& envelope) const;

 private:
  std::vector<RouteRule> rules_;
};

}  // namespace holdfast

#include "forwarder/targets/nats/nats_conditions.h"

#include <fmt/format.h>

#include "forwarder/targets/nats/nats_wire.h"

namespace holdfast {
namespace {

using std::chrono::hours;
using std::chrono::minutes;

constexpr auto kAskLimit = std::chrono::seconds(5);
// An outage that a field deployment has to bear. A key that is known for longer is known for long enough.
constexpr Nanoseconds kLongOutage = hours(7 * 24);

std::string window_text(Nanoseconds window) {
  if (window < minutes(1)) return fmt::format("{} s", std::chrono::duration<double>(window).count());
  if (window < hours(2)) return fmt::format("{} min", std::chrono::duration_cast<minutes>(window).count());
  return fmt::format("{} h", std::chrono::duration_cast<hours>(window).count());
}

Result<std::string> stream_that_takes(NatsConnection& connection, const std::string& subject,
                                      const std::string& domain) {
  const auto reply =
      connection.request(in_domain(stream_names_subject(), domain), stream_names_request(subject), kAskLimit);
  if (!reply.ok()) return reply.error();
  if (reply->status != 0) return Error{ErrorKind::unavailable, "JetStream is not available"};
  auto names = parse_stream_names(reply->payload);
  if (const auto* error = std::get_if<ApiError>(&names))
    return Error{ErrorKind::unavailable, "cannot look up the stream: " + error_name(*error)};
  auto& found = std::get<std::vector<std::string>>(names);
  if (found.size() != 1)
    return Error{ErrorKind::not_found, "no single stream matches the subject; set the target's stream"};
  return std::move(found.front());
}

}  // namespace

std::vector<Condition> conditions_of(const StreamKeeping& stream) {
  std::vector<Condition> conditions;
  if (stream.duplicate_window < kLongOutage)
    conditions.push_back(
        {"duplicate_window", fmt::format("the stream's duplicate window is {}, so a later retry is stored twice; raise "
                                         "duplicate_window, or deduplicate on Nats-Msg-Id",
                                         window_text(stream.duplicate_window))});
  if (stream.replicas <= 1)
    conditions.push_back({"replicas",
                          "the stream has one replica, so a power loss can lose confirmed records; add replicas or use "
                          "sync_interval: always"});
  if (stream.in_memory) conditions.push_back({"storage", "memory storage does not survive a server restart"});
  return conditions;
}

Result<std::string> stream_behind(NatsConnection& connection, const NatsTargetOptions& target, const Delivery& record) {
  if (target.to.bucket) return bucket_stream(target.to.bucket->name);
  if (!target.to.stream.empty()) return target.to.stream;
  const auto wire = wire_for(record, target.to, target.site);
  if (!wire) return Error{ErrorKind::not_found, "the target's subject template yields no valid subject"};
  return stream_that_takes(connection, wire->subject, target.to.domain);
}

Result<std::vector<Condition>> ask_nats_conditions(const NatsTargetOptions& target, const std::string& subject) {
  const auto connection = NatsConnection::connect(target.nats);
  if (!connection.ok()) return connection.error();
  DueRecord record;
  record.envelope.subject = subject;
  const auto stream = stream_behind(**connection, target, {&record, "certify"});
  if (!stream.ok()) return stream.error();
  const auto reply = (*connection)->request(in_domain(stream_info_subject(*stream), target.to.domain), "", kAskLimit);
  if (!reply.ok()) return reply.error();
  const auto info = parse_stream_keeping(reply->payload);
  if (const auto* error = std::get_if<ApiError>(&info))
    return Error{ErrorKind::unavailable, "cannot read the stream's settings: " + error_name(*error)};
  std::vector<Condition> conditions = conditions_of(std::get<StreamKeeping>(info));
  // This depends on a server setting that clients cannot read.
  if (std::get<StreamKeeping>(info).replicas > 1)
    conditions.push_back({"replica_sync",
                          "replicas sync to disk on a timer by default, so confirmed records can be lost if they lose "
                          "power together; use separate power supplies or sync_interval: always"});
  return conditions;
}

}  // namespace holdfast

#include "appliance/gateway/fleet/bucket_session.h"

#include <utility>

#include "appliance/base/json.h"
#include "forwarder/clients/nats/nats_config.h"
#include "forwarder/clients/nats/nats_stream.h"
#include "spool/base/error_code.h"

namespace holdfast {
namespace {

constexpr Nanoseconds kBucketPatience = std::chrono::seconds(5);
constexpr Nanoseconds kConsumerHeartbeat = std::chrono::seconds(1);
constexpr int kBucketReplicas = 3;

}  // namespace

Result<std::unique_ptr<BucketSession>> BucketSession::open(NatsOptions server, const std::string& bucket,
                                                           const std::stop_token& stop,
                                                           std::function<void(const std::string&)> on_refused) {
  std::unique_ptr<BucketSession> session(new BucketSession(bucket));
  server.client_name = "holdfast-fleet";
  NatsEvents events;
  events.publish_refused = [&api = session->api_, on_refused = std::move(on_refused)](const std::string& subject) {
    api.refused(subject);
    if (on_refused) on_refused(subject);
  };
  auto connection = NatsConnection::connect(server, std::move(events), stop);
  if (!connection) return with_kind(ErrorKind::unavailable, with_login_files(connection.error(), server));
  session->connection_ = std::move(*connection);
  session->on_stop_.emplace(stop, [&link = *session->connection_] { link.abort(); });
  HOLDFAST_TRY(session->api_.attach(*session->connection_, [] { return kBucketPatience; }));
  return session;
}

Result<NatsApi::Response> BucketSession::create_bucket(int replicas) {
  const Json config(Json::Fields{{"name", stream_},
                                 {"description", "The latest report of each holdfast device"},
                                 {"subjects", Json::List{Json(key_prefix_ + '>')}},
                                 {"max_msgs_per_subject", 1},
                                 {"discard", "new"},
                                 {"storage", "file"},
                                 {"num_replicas", replicas},
                                 {"allow_rollup_hdrs", true},
                                 {"allow_direct", true},
                                 {"deny_delete", true}});
  return api_.request(create_stream_subject(stream_), json_text(config));
}

Result<void> BucketSession::ensure_bucket() {
  auto response = api_.request(stream_info_subject(stream_));
  if (response && response->denied) return Error{ErrorKind::invalid, response->failure};
  if (response && response->not_found) {
    response = create_bucket(kBucketReplicas);
    // A single server refuses replicas, and so does a cluster without three running members.
    if (response && !response->failure.empty() && !response->transient && !response->denied)
      response = create_bucket(1);
  }
  if (!response) return response.error();
  if (!response->failure.empty()) return Error{ErrorKind::unavailable, response->failure};
  return {};
}

Result<bool> BucketSession::subscribe_to_values(const std::string& inbox) {
  const Json config(Json::Fields{{"deliver_subject", inbox},
                                 {"deliver_policy", "all"},
                                 // Without a filter, nats-server 2.9 counts some replaced values as pending.
                                 {"filter_subject", key_prefix_ + '>'},
                                 {"ack_policy", "none"},
                                 {"max_deliver", 1},
                                 {"flow_control", true},
                                 {"idle_heartbeat", std::int64_t{kConsumerHeartbeat.count()}},
                                 {"num_replicas", 1},
                                 {"mem_storage", true}});
  const auto response = api_.request("$JS.API.CONSUMER.CREATE." + stream_,
                                     json_text(Json::Fields{{"stream_name", stream_}, {"config", config}}));
  if (!response) return response.error();
  if (response->not_found) return Error{ErrorKind::not_found, "it does not exist"};
  if (response->timed_out) return Error{ErrorKind::out_of_reach, response->failure};
  if (!response->failure.empty()) return Error{ErrorKind::unavailable, response->failure};
  const Json info = parse_json(response->json).value_or(Json());
  return info["num_pending"].count() > 0 || info["delivered"]["consumer_seq"].count() > 0;
}

}  // namespace holdfast

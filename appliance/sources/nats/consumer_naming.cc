#include "appliance/sources/nats/consumer_naming.h"

#include <fmt/format.h>

#include <algorithm>
#include <cctype>
#include <utility>

#include "crypto/digest.h"

namespace holdfast {
namespace {

// The server does not answer a request that it denies, so the first wait is short.
constexpr Nanoseconds kWaits[] = {std::chrono::milliseconds(300), std::chrono::seconds(4)};
constexpr int kNoResponders = 503;  // for example, the account imports only a part of the JetStream API
constexpr std::size_t kSiteDigits = 4, kServerDigits = 8;

std::string digits(std::string_view text, std::size_t count) {
  return to_hex(sha256(as_bytes(text))).substr(0, count);
}

// The digits keep sites apart that differ only in a replaced character.
std::string name_prefix(const std::string& site) {
  std::string plain = site;
  std::ranges::replace_if(
      plain, [](unsigned char c) { return std::isalnum(c) == 0 && c != '-'; }, '_');
  return fmt::format("{}-{}-{}", kDefaultConsumer, plain, digits(site, kSiteDigits));
}

std::string unique_name(const std::string& site, std::string_view server) {
  return name_prefix(site) + digits(server, kServerDigits);
}

bool is_unique_name(const std::string& site, const std::string& name) {
  const std::string prefix = name_prefix(site);
  return name.starts_with(prefix) && name.size() == prefix.size() + kServerDigits;
}

}  // namespace

Result<std::optional<std::string>> ConsumerNaming::ask_if_permitted(NatsConnection& connection,
                                                                    const std::string& subject) {
  for (const Nanoseconds wait : kWaits) {
    auto reply = connection.request(subject, "", wait);
    if (reply.ok() && reply->status == kNoResponders) return std::optional<std::string>();
    if (reply.ok()) return std::optional(std::move(reply->payload));
    const std::string denied = take_denied_request_();  // the client library may have truncated it
    if (!denied.empty() && subject.starts_with(denied)) return std::optional<std::string>();
  }
  return Error{ErrorKind::unavailable, "no response to " + subject};
}

bool ConsumerNaming::detect_leaf_network(NatsConnection& connection, const StreamInfo& stream) {
  if (!stream.domain.empty() || (!stream.cluster.empty() && stream.cluster == stream.server)) return true;
  const auto reply = ask_if_permitted(connection, kAccountStatsSubject);
  if (!reply.ok() || !*reply) return false;
  const auto parsed = parse_leaf_count(**reply);
  const auto* count = std::get_if<std::uint64_t>(&parsed);
  return count != nullptr && *count > 0;
}

Result<std::string> ConsumerNaming::choose_consumer(NatsConnection& connection, const StreamInfo& stream,
                                                    const std::string& current, bool shared) {
  if (options_.consumer.name != kDefaultConsumer) return current;
  if (!leaf_network_) leaf_network_ = shared || detect_leaf_network(connection, stream);
  if (options_.site.empty()) return current;
  const auto ask = [&](const std::string& subject) {
    return ask_if_permitted(connection, in_domain(subject, options_.domain));
  };
  const Error unclear{ErrorKind::unavailable, "the server did not report which consumers exist"};

  // An error is never taken for "absent": that would create a second consumer.
  const auto plain_reply = ask(consumer_info_subject(options_.stream, kDefaultConsumer));
  if (!plain_reply.ok()) return plain_reply.error();
  const auto plain_info = parse_consumer_info(plain_reply->value_or(""));
  const auto* plain = std::get_if<ConsumerInfo>(&plain_info);
  if (const auto* error = std::get_if<ApiError>(&plain_info);
      *plain_reply && error != nullptr && !error->is(ApiCode::consumer_not_found))
    return Error{unclear.kind, unclear.text + ": " + error_name(*error)};
  rename_to_.clear();
  if (plain != nullptr && !leaf_network_) return std::string(kDefaultConsumer);

  // A leaf node connection drops a denied request silently. That must not stop a consumer that keeps its name anyway.
  const bool renamable = plain != nullptr && plain->config.description == kRenamableDescription;
  const bool can_continue = plain != nullptr && !renamable && current == kDefaultConsumer;
  const auto unanswered = [&](const Error& error) -> Result<std::string> {
    if (!can_continue) return error;
    unique_name_denied_ = true;
    return current;
  };
  const auto names_reply = ask(consumer_names_subject(options_.stream));
  if (!names_reply.ok()) return unanswered(names_reply.error());
  may_list_consumers_ = names_reply->has_value();
  // A stream's creation time can change, so a name made from it can only be found again by listing.
  const bool by_time = may_list_consumers_ && stream.domain.empty();
  std::string unique = unique_name(options_.site, by_time ? stream.created : stream.domain);
  bool exists = false;
  if (may_list_consumers_) {
    const auto parsed = parse_consumer_names(**names_reply);
    if (const auto* error = std::get_if<ApiError>(&parsed))
      return Error{unclear.kind, unclear.text + ": " + error_name(*error)};
    const auto& names = std::get<std::vector<std::string>>(parsed);
    const auto own = std::ranges::find_if(names, [&](const auto& name) { return is_unique_name(options_.site, name); });
    exists = own != names.end();
    if (exists) unique = *own;
  }
  const auto unique_reply = ask(consumer_info_subject(options_.stream, unique));
  if (!unique_reply.ok()) return unanswered(unique_reply.error());
  unique_name_denied_ = !*unique_reply;
  exists = exists || std::holds_alternative<ConsumerInfo>(parse_consumer_info(unique_reply->value_or("")));

  if (renamable && !unique_name_denied_) rename_to_ = unique;
  const bool use_unique = !renamable && (exists || (plain == nullptr && leaf_network_ && !unique_name_denied_));
  return use_unique ? unique : kDefaultConsumer;
}

// A server that cannot load a consumer's state may also refuse to create that name again.
std::string ConsumerNaming::replacement_name(const std::string& current) const {
  if (options_.site.empty() || !may_list_consumers_ || unique_name_denied_) return {};
  return unique_name(options_.site, fmt::format("{} {}", current, system_clock().wall().since_1970.count()));
}

std::string ConsumerNaming::rename_advice(const StreamInfo& stream, const std::string& current) const {
  if (options_.site.empty() || current != kDefaultConsumer || unique_name_denied_)
    return "give each site its own `consumer` name, as docs/sources/nats.md describes under \"Changing the name\"";
  return fmt::format("{}run `nats consumer rm {} {}`, and holdfast continues from its position under a unique name",
                     precaution(stream), options_.stream, current);
}

}  // namespace holdfast

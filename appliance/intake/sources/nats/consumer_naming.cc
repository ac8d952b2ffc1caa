#include "appliance/intake/sources/nats/consumer_naming.h"

#include <fmt/format.h>

#include <algorithm>
#include <cctype>
#include <set>
#include <utility>

#include "crypto/digest.h"

namespace holdfast {
namespace {

// The server does not answer a request that it denies, so the first wait is short.
constexpr Nanoseconds kWaits[] = {std::chrono::milliseconds(300), std::chrono::seconds(4)};
constexpr int kNoResponders = 503;  // for example, the account imports only a part of the JetStream API
constexpr std::size_t kSiteDigits = 4, kServerDigits = 8;
constexpr std::size_t kMostInspected = 16;  // consumers of other sites; each costs a round trip

std::string digits(std::string_view text, std::size_t count) {
  return to_hex(sha256(as_bytes(text))).substr(0, count);
}

// The digits keep sites apart that differ only in a replaced character.
std::string name_prefix(const std::string& site) {
  std::string plain = site;
  std::ranges::replace_if(plain, [](unsigned char c) { return std::isalnum(c) == 0 && c != '-'; }, '_');
  return fmt::format("{}-{}-{}", kDefaultConsumer, plain, digits(site, kSiteDigits));
}

std::string unique_name(const std::string& site, std::string_view server) {
  return name_prefix(site) + digits(server, kServerDigits);
}

bool is_unique_name(const std::string& site, const std::string& name) {
  const std::string prefix = name_prefix(site);
  return name.starts_with(prefix) && name.size() == prefix.size() + kServerDigits;
}

bool is_of_domain(const std::string& name, const std::string& domain) {
  return !domain.empty() && name.ends_with(digits(domain, kServerDigits));
}

// The site that has marked the consumer, or else the one that it is named after.
std::string site_using(const ConsumerConfig& consumer, const std::string& named_after) {
  const std::string_view mark = kKeptByDescription;
  return consumer.description.starts_with(mark) ? consumer.description.substr(mark.size()) : named_after;
}

// For a consumer with the default name. An operator has made theirs for this source. A work queue allows no second
// reader, so there a new spool replaces a lost one.
bool is_of_other_reader(const ConsumerConfig& consumer, const StreamInfo& stream, ReadThrough used) {
  return used == ReadThrough::unique_name || (used == ReadThrough::none && is_ours(consumer) && !stream.work_queue);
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

Result<std::string> ConsumerNaming::choose_consumer(NatsConnection& connection, const StreamInfo& stream,
                                                    const std::string& current, bool shared, bool first_bind,
                                                    ReadThrough used) {
  if (options_.consumer.name != kDefaultConsumer) return current;
  if (shared || !stream.domain.empty() || (!stream.cluster.empty() && stream.cluster == stream.server))
    leaf_network_ = true;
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
  if (plain != nullptr && is_of_other_reader(plain->config, stream, used)) plain = nullptr;
  rename_to_.clear();
  lost_to_other_site_ = false;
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
  std::vector<std::string> listed;
  if (may_list_consumers_) {
    auto parsed = parse_consumer_names(**names_reply);
    if (const auto* error = std::get_if<ApiError>(&parsed))
      return Error{unclear.kind, unclear.text + ": " + error_name(*error)};
    listed = std::get<std::vector<std::string>>(std::move(parsed));
  }
  const auto own = find_own_name(connection, listed,
                                 unique_name(options_.site, by_time ? stream.created : stream.domain), first_bind);
  if (!own.ok()) return unanswered(own.error());
  own_name_ = own->name;
  if (renamable) {
    if (!unique_name_denied_) rename_to_ = own_name_;
    return std::string(kDefaultConsumer);
  }

  auto inherited = find_inherited(connection, stream, listed, own->exists, first_bind);
  if (!inherited.ok()) return unanswered(inherited.error());
  if (!*inherited && !own->exists) *inherited = find_marked(connection, stream, listed);
  if (const std::optional<ConsumerInfo>& kept = *inherited) {
    // If the server's store was copied along with the spool, each copy has a consumer of this name. Only the domain in
    // the name can rule that out. A consumer that was never used probably comes from an image.
    const bool may_be_copy = shared || !is_of_domain(kept->config.name, stream.domain) || kept->floor_sequence == 0;
    if (may_be_copy && is_ours(kept->config)) rename_instead();
    return kept->config.name;
  }
  const bool use_unique = own->exists || (plain == nullptr && !unique_name_denied_);
  return use_unique ? own_name_ : kDefaultConsumer;
}

Result<ConsumerNaming::OwnName> ConsumerNaming::find_own_name(NatsConnection& connection,
                                                              const std::vector<std::string>& listed, std::string name,
                                                              bool first_bind) {
  for (std::set<std::string> taken;;) {
    const auto found = std::ranges::find_if(
        listed, [&](const std::string& one) { return is_unique_name(options_.site, one) && !taken.contains(one); });
    while (taken.contains(name)) name = unique_name(options_.site, name);
    const std::string& candidate = found == listed.end() ? name : *found;
    const auto reply =
        ask_if_permitted(connection, in_domain(consumer_info_subject(options_.stream, candidate), options_.domain));
    if (!reply.ok()) return reply.error();
    unique_name_denied_ = !*reply;
    const auto parsed = parse_consumer_info(reply->value_or(""));
    const auto* info = std::get_if<ConsumerInfo>(&parsed);
    if (info == nullptr) return OwnName{candidate, found != listed.end()};
    const std::string user = site_using(info->config, options_.site);
    if (user == options_.site || (first_bind && is_former_site(user))) return OwnName{candidate, true};
    lost_to_other_site_ = true;
    taken.insert(candidate);
  }
}

// One that is marked for this site comes first, even if this site's own name exists: its renaming was interrupted.
Result<std::optional<ConsumerInfo>> ConsumerNaming::find_inherited(NatsConnection& connection, const StreamInfo& stream,
                                                                   const std::vector<std::string>& listed,
                                                                   bool own_exists, bool first_bind) {
  std::optional<ConsumerInfo> unclaimed;
  for (const std::string& former : options_.former_sites) {
    const std::vector<std::string> computed{unique_name(former, stream.domain)};
    for (const std::string& name : may_list_consumers_ ? listed : computed) {
      if (!is_unique_name(former, name)) continue;
      auto reply = inspect(connection, name);
      if (!reply.ok()) return reply;
      const std::optional<ConsumerInfo>& info = *reply;
      if (!info) continue;
      const std::string user = site_using(info->config, former);
      if (user == options_.site) return reply;
      // An operator's consumer is never marked, so it has to be chosen at every bind.
      const bool available = !own_exists && is_former_site(user) && (first_bind || !is_ours(info->config));
      if (available && !unclaimed) unclaimed = info;
      lost_to_other_site_ = lost_to_other_site_ || (!available && user != former);
    }
  }
  return unclaimed;
}

// After the loss of the spool, only the mark tells which consumer a renamed device had kept.
std::optional<ConsumerInfo> ConsumerNaming::find_marked(NatsConnection& connection, const StreamInfo& stream,
                                                        const std::vector<std::string>& listed) {
  std::size_t inspected = 0;
  for (const std::string& name : listed) {
    if (!name.starts_with(fmt::format("{}-", kDefaultConsumer)) || !is_of_domain(name, stream.domain)) continue;
    if (++inspected > kMostInspected) break;
    const auto reply = inspect(connection, name);
    if (!reply.ok()) break;  // a leaf node connection drops a denied request, and this may be another site's consumer
    const std::optional<ConsumerInfo>& info = *reply;
    if (info && info->config.description == kept_description()) return info;
  }
  return std::nullopt;
}

Result<std::optional<ConsumerInfo>> ConsumerNaming::inspect(NatsConnection& connection, const std::string& name) {
  const auto reply =
      ask_if_permitted(connection, in_domain(consumer_info_subject(options_.stream, name), options_.domain));
  if (!reply.ok()) return reply.error();
  auto parsed = parse_consumer_info(reply->value_or(""));
  if (auto* info = std::get_if<ConsumerInfo>(&parsed)) return std::optional(std::move(*info));
  const ApiError& error = std::get<ApiError>(parsed);
  if (!*reply || error.is(ApiCode::consumer_not_found)) return std::optional<ConsumerInfo>();
  return Error{ErrorKind::unavailable, fmt::format("consumer {}: {}", name, error_name(error))};
}

bool ConsumerNaming::is_former_site(const std::string& site) const {
  return std::ranges::count(options_.former_sites, site) > 0;
}

bool ConsumerNaming::is_inherited(const std::string& name) const {
  return !options_.site.empty() && name != options_.consumer.name && !is_unique_name(options_.site, name);
}

bool ConsumerNaming::must_mark(const ConsumerConfig& chosen) const {
  if (options_.site.empty() || !is_ours(chosen) || chosen.description == kept_description()) return false;
  return is_inherited(chosen.name) || chosen.description.starts_with(kKeptByDescription);
}

bool ConsumerNaming::rename_instead() {
  if (unique_name_denied_) return false;
  rename_to_ = own_name_;
  return true;
}

// A server that cannot load a consumer's state may also refuse to create that name again.
std::string ConsumerNaming::replacement_name(const std::string& current) const {
  if (options_.site.empty() || !may_list_consumers_ || unique_name_denied_) return {};
  return unique_name(options_.site, fmt::format("{} {}", current, system_clock().wall().since_1970.count()));
}

std::string ConsumerNaming::rename_advice(const StreamInfo& stream, const std::string& current) const {
  if (options_.site.empty() || current != kDefaultConsumer || unique_name_denied_)
    return "give each site its own `consumer` name, as docs/reference/sources/nats.md describes under "
           "\"Changing the name\"";
  return fmt::format("{}run {}, and holdfast continues from its position under a unique name",
                     precaution(stream, options_.cli()),
                     options_.cli().command({"consumer", "rm", options_.stream, current}));
}

}  // namespace holdfast

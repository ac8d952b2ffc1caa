#include "appliance/intake/sources/nats/consumer_fit.h"

#include <fmt/format.h>

#include <algorithm>

#include "forwarder/settings/quantity.h"
#include "spool/record/subject.h"

namespace holdfast {
namespace {

constexpr const char* kDescription = "made by holdfast";
constexpr const char* kSpare = "waits for holdfast's messages while its own consumer is made again";
constexpr const char* kSubjectsIgnored = "the server ignored `subjects`; upgrade to nats-server 2.10, or list only one";

using Filters = std::vector<std::string>;

bool all_covered(const Filters& narrow, const Filters& wide) {
  return std::all_of(narrow.begin(), narrow.end(), [&](const std::string& one) {
    return std::any_of(wide.begin(), wide.end(), [&](const std::string& other) { return pattern_covers(other, one); });
  });
}

// What is handed out is what was asked for: the same filters, or none where the stream has nothing else.
bool filters_agree(const Filters& asked, const Filters& made, const StreamInfo& stream) {
  if (made.empty() && asked.empty()) return true;
  if (made.empty()) return stream.only_subjects && all_covered(stream.subjects, asked);
  if (asked.empty()) return stream.only_subjects && all_covered(stream.subjects, made);
  return all_covered(made, asked) && all_covered(asked, made);
}

void add(std::string& list, std::string text) {
  if (!list.empty()) list += "; ";
  list += text;
}

// What an operator can do about it. What a new one hands out a second time is recognised.
std::string cure(const ConsumerConfig& made, const StreamInfo& stream, const NatsCli& cli) {
  const std::string first = precaution(stream, cli);
  const std::string remove = cli.command({"consumer", "rm", stream.name, made.name});
  if (is_ours(made)) return fmt::format("{}run {}, and holdfast recreates it as configured", first, remove);
  return fmt::format(
      "holdfast did not create it: {}change it ({}), or remove it ({}) so that it is recreated as configured", first,
      cli.command({"consumer", "edit", stream.name, made.name}), remove);
}

std::string hold_of(const ConsumerConfig& asked, const ConsumerConfig& made, const StreamInfo& stream) {
  if (made.push) return "it is a push consumer, not a pull consumer";
  if (made.ack_policy != "explicit") return "its ack_policy is not explicit";
  if (made.priority_policy == "pinned_client") return "its priority_policy is pinned_client, which is not supported";
  if (made.headers_only && !asked.headers_only) return "it delivers headers only, so payloads would be lost";
  if (filters_agree(asked.filters, made.filters, stream)) return {};
  if (asked.filters.size() > 1 && made.filters.empty()) {
    return kSubjectsIgnored;
  }
  return "its filter differs from `subjects`";
}

// Where it began, in one notation.
std::string start_of(const ConsumerConfig& config) {
  if (config.start_sequence > 0) return fmt::format("{} {}", config.deliver_policy, config.start_sequence);
  if (const auto time = parse_time(config.start_time))
    return fmt::format("{} {}", config.deliver_policy, format_time(*time));
  return config.deliver_policy;
}

std::string drift_of(const ConsumerConfig& asked, const ConsumerConfig& made) {
  std::string drift;
  const auto seconds = [](Nanoseconds time) { return std::chrono::duration<double>(time).count(); };
  // A server takes the first wait of a backoff for ack_wait.
  if (made.ack_wait != asked.ack_wait && asked.backoff.empty() && made.backoff.empty())
    add(drift, fmt::format("ack_wait is {} s, not {} s", seconds(made.ack_wait), seconds(asked.ack_wait)));
  if (made.max_deliver > 0 && made.max_deliver != asked.max_deliver) {
    add(drift, fmt::format("max_deliver is {}: messages can be lost while the spool is full", made.max_deliver));
  } else if (made.max_deliver <= 0 && asked.max_deliver > 0) {
    add(drift, fmt::format("max_deliver is not limited to {}", asked.max_deliver));
  }
  if (made.backoff != asked.backoff) add(drift, made.backoff.empty() ? "it has no backoff" : "its backoff differs");
  // Ours began as it was asked to then, or where an earlier one stood; a new one would go on from there, too.
  if (!is_ours(made) && start_of(made) != start_of(asked))
    add(drift, fmt::format("its deliver_policy is {}, not {}", start_of(made), start_of(asked)));
  if (asked.max_ack_pending > 0 && made.max_ack_pending > 0 && made.max_ack_pending != asked.max_ack_pending) {
    add(drift, fmt::format("max_ack_pending is {}, not {}", made.max_ack_pending, asked.max_ack_pending));
  }
  if (asked.headers_only && !made.headers_only) add(drift, "it delivers payloads despite headers_only");
  if (made.replay_policy == "original") add(drift, "its replay_policy is original, not instant");
  return drift;
}

}  // namespace

ConsumerConfig asked_consumer(const ConsumerWish& wish) {
  ConsumerConfig config;
  config.name = wish.name;
  config.description = kDescription;
  config.filters = wish.subjects;
  config.ack_wait = wish.ack_wait;
  config.deliver_policy = wish.deliver_policy;
  config.start_sequence = wish.start_sequence;
  config.start_time = wish.start_time;
  config.headers_only = wish.headers_only;
  config.max_ack_pending = wish.max_ack_pending;
  config.max_deliver = wish.max_deliver;
  config.backoff = wish.backoff;
  return config;
}

ConsumerConfig required_consumer(const ConsumerWish& wish) {
  ConsumerConfig config = asked_consumer(wish);
  if (!wish.is_max_ack_pending_set) config.max_ack_pending = 0;
  return config;
}

bool is_ours(const ConsumerConfig& made) {
  return made.description == kDescription || made.description == kRenamableDescription ||
         made.description.starts_with(kKeptByDescription);
}

ConsumerConfig spare_consumer(const std::string& name) {
  ConsumerConfig config;
  config.name = name + "_spare";
  config.description = kSpare;
  config.ack_wait = std::chrono::seconds(30);
  return config;
}

std::string precaution(const StreamInfo& stream, const NatsCli& cli) {
  if (!stream.by_interest) return {};
  return fmt::format(
      "this stream discards messages that have no consumer, so first run {}, and remove that one when messages flow "
      "again; then ",
      cli.command({"consumer", "add", stream.name, "keep", "--pull", "--defaults"}));
}

ConsumerFit fit_of(const ConsumerConfig& asked, const ConsumerConfig& made, const StreamInfo& stream,
                   const NatsCli& cli) {
  ConsumerFit fit{hold_of(asked, made, stream), drift_of(asked, made)};
  const bool servers_fault = fit.hold == kSubjectsIgnored;
  if (!fit.hold.empty() && !servers_fault) add(fit.hold, cure(made, stream, cli));
  if (!fit.drift.empty()) add(fit.drift, cure(made, stream, cli));
  return fit;
}

std::optional<Alert> expiry_warning(const ConsumerConfig& made, const StreamInfo& stream, const NatsCli& cli) {
  // nats-server 2.10 lets an operator raise the stream's limit, but not remove it while the consumer exists.
  constexpr Nanoseconds kHarmless = std::chrono::hours(24 * 365);
  if (made.inactive_threshold <= Nanoseconds(0) || made.inactive_threshold >= kHarmless) return {};
  return Alert{
      "source_consumer_expires", "",
      fmt::format("consumer {} expires when idle for {} (inactive_threshold), for example while holdfast is "
                  "stopped",
                  made.name, duration_text(made.inactive_threshold)),
      fmt::format("if the stream has consumer_limits, set inactive_threshold to 315360000000000000 (87600h) and "
                  "max_ack_pending to {} there. To do so, save its configuration as stream.json, edit that, and "
                  "run {}. Then run {}",
                  made.max_ack_pending, cli.command({"stream", "edit", stream.name, "--config", "stream.json"}),
                  cli.command({"consumer", "edit", stream.name, made.name, "--inactive-threshold", "87600h"})),
      Health::attention, false,
      stream.by_interest ? "the stream has interest retention, so pending and new messages are then lost"
                         : "the stream keeps its messages, but the consumer must then be recreated"};
}

std::string creation_advice(const ApiError& error, const std::string& stream, const std::string& consumer,
                            const NatsCli& cli) {
  constexpr int kTooManyConsumers = 10026, kSecondUnfiltered = 10099, kFiltersOverlap = 10100, kMustDeliverAll = 10101,
                kStoreFailed = 10104, kAckPendingTooHigh = 10121, kFilterNotInStream = 10093;
  switch (error.err_code) {
    case static_cast<int>(ApiCode::consumer_create_failed):
    case kStoreFailed:
      return fmt::format(
          "its state on the server may be corrupt. If the server's log confirms that, stop nats-server, remove the "
          "directory streams/{}/obs/{} from its store and start it again; holdfast then recreates the consumer",
          stream, consumer);
    case kFilterNotInStream:
      return fmt::format("the filter does not match the subjects of stream {}; correct `subjects`, using {}", stream,
                         cli.command({"stream", "info", stream}));
    case kTooManyConsumers:
      return "too many consumers; raise max_consumers of the stream or account, or remove an unused consumer";
    case kSecondUnfiltered:
    case kFiltersOverlap:
      return "another consumer of this work queue has the same subjects, and a work queue gives each message to one "
             "reader. For two readers, use a stream with limits or interest retention. If this device replaces the "
             "other, set `consumer` to its name";
    case kMustDeliverAll:
      return "a work queue requires deliver_policy = \"all\"";
    case kAckPendingTooHigh:
      return "set the source's max_ack_pending to at most the limit of the server, account and stream";
    default:
      return "check the server's log, and look up the code with `nats errors lookup`";
  }
}

}  // namespace holdfast

#include "appliance/service/refill/kept_search.h"

#include <algorithm>

#include "spool/every_target.h"

namespace holdfast {
namespace {

// By the present routes, as for a refill (K6).
bool is_routed_to(const RefillEnvironment& environment, const Envelope& envelope, std::size_t target) {
  const Config& config = environment.config;
  if (config.routes.empty()) return true;
  const auto routed = environment.router.route(envelope);
  const Routed* way = std::get_if<Routed>(&routed);
  for (std::size_t route = 0; way != nullptr && route < config.routes.size(); ++route) {
    if (environment.routes[route] == way->route &&
        std::ranges::count(config.routes[route].targets, config.targets[target].name) > 0)
      return true;
  }
  return false;
}

// The first second at which a target's delivery marks have passed a sequence. Ask in rising order of sequence.
class ConfirmationTimes {
 public:
  ConfirmationTimes(Spool& spool, TargetNumber target) : spool_(spool), target_(target) {}

  std::optional<std::chrono::seconds> of(Sequence sequence) {
    if (sequence >= confirmed_below_) search(sequence);
    return time_;
  }

 private:
  void search(Sequence sequence) {
    std::chrono::seconds early{0}, late = std::chrono::floor<std::chrono::seconds>(Nanoseconds::max());
    confirmed_below_ = spool_.delivered_since(target_, late).first;
    if (confirmed_below_ <= sequence) {
      confirmed_below_ = UINT64_MAX;
      return time_.reset();
    }
    while ((late - early).count() > 1) {
      const std::chrono::seconds middle = early + (late - early) / 2;
      const Sequence first = spool_.delivered_since(target_, middle).first;
      if (first > sequence) confirmed_below_ = first;
      (first > sequence ? late : early) = middle;
    }
    time_ = late;
  }

  Spool& spool_;
  const TargetNumber target_;
  Sequence confirmed_below_ = 0;  // `time_` holds for the sequences below it
  std::optional<std::chrono::seconds> time_;
};

// The latest of the targets that the filter names, or else of those that the record had to wait for.
std::optional<Nanoseconds> delivery_time(const RefillEnvironment& environment, const RecordFilter& filter,
                                         const DueRecord& record, std::span<ConfirmationTimes> times) {
  std::optional<Nanoseconds> latest;
  for (std::size_t target = 0; target < times.size(); ++target) {
    const bool counts =
        filter.target ? environment.targets[target] == *filter.target : environment.config.targets[target].required;
    if (!counts || !is_routed_to(environment, record.envelope, target)) continue;
    const auto time = times[target].of(record.sequence);
    if (!time) return std::nullopt;
    latest = std::max<Nanoseconds>(latest.value_or(*time), *time);
  }
  return latest;
}

}  // namespace

Result<KeptSearchPage> search_kept(const RefillEnvironment& environment, const RecordFilter& filter, Sequence after,
                                   std::size_t max_records, std::size_t max_bytes) {
  Spool& spool = environment.spool;
  const std::string& site = spool.site();
  const auto target = static_cast<std::size_t>(
      std::ranges::find(environment.targets, filter.target.value_or(TargetNumber{})) - environment.targets.begin());
  if (filter.target && target == environment.targets.size())
    return Error{ErrorKind::invalid, "with --kept, target= must name a target of the configuration"};

  KeptQuery query{.target = kEveryTarget, .horizon_is_gap = false};
  query.accepts = [&](const DueRecord& record) {
    return filter.matches_body(record.envelope.subject, record.site(site)) &&
           filter.may_match(record.sequence, filter.id_prefix ? record.id() : RecordId()) &&
           (!filter.target || is_routed_to(environment, record.envelope, target));
  };
  const Sequence last = std::min(filter.through.value_or(UINT64_MAX), filter.sequence.value_or(UINT64_MAX));
  query.below = std::min(last, spool.next_sequence()) + 1;
  KeptCursor cursor{std::max(after, std::clamp<Sequence>(filter.sequence.value_or(1), 1, query.below) - 1)};
  auto page = spool.read_kept(query, cursor, max_records, max_bytes);
  if (!page) return page.error();

  std::vector<ConfirmationTimes> times, untrusted_times;
  times.reserve(environment.targets.size());
  untrusted_times.reserve(environment.targets.size());
  for (const TargetNumber number : environment.targets) {
    times.emplace_back(spool, number);
    untrusted_times.emplace_back(spool, by_untrusted_clock(number));
  }
  KeptSearchPage found{{}, page->is_last ? 0 : cursor.after, cursor.has_gap};
  for (DueRecord& record : page->records) {
    KeptRecord& kept = found.records.emplace_back();
    kept.delivered_by = delivery_time(environment, filter, record, times);
    if (!kept.delivered_by && !record.clock_trusted)  // then the record's `clock` holds for both of its times
      kept.delivered_by = delivery_time(environment, filter, record, untrusted_times);
    kept.opened.summary = {record.sequence,         record.id(), {}, record.priority, record.bytes,
                           record.accepted_wall_ns, {}};
    kept.opened.clock_trusted = record.clock_trusted;
    kept.opened.site = record.site(site);
    kept.opened.body = {std::move(record.key), std::move(record.envelope)};
  }
  return found;
}

}  // namespace holdfast

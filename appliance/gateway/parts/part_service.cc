#include "appliance/gateway/parts/part_service.h"

#include <pthread.h>

#include <algorithm>
#include <numeric>
#include <set>
#include <utility>

#include "appliance/base/progress.h"
#include "appliance/base/recent_map.h"

namespace holdfast {
namespace {

// Below the interval of keep-alives, and short enough for an alarm that waits for the same connection.
constexpr Nanoseconds kLongestOfferWait = std::chrono::seconds(4);
// An outcome that no offer waited for. After that, the delivery is repeated from the cache.
constexpr Nanoseconds kOutcomeKeptFor = std::chrono::minutes(2);
constexpr Nanoseconds kWholePoll = std::chrono::milliseconds(50), kCacheSweepEvery = std::chrono::minutes(10);
constexpr Nanoseconds kCacheAlertLasts = std::chrono::minutes(10);
// Whole records in memory take at most twice the size of the largest one, and this much.
constexpr std::size_t kSpareWholesBytes = 16U << 20;
constexpr std::size_t kAcceptedRemembered = 4096;

TransferId transfer_of(const AuthenticPart& part) {
  return transfer_id(part.sender.channel.device(), part.part.offer);
}

// The sizes of the whole records in memory. Threads: any.
class WholeSizes {
 public:
  bool has_space_for(std::size_t size) const {
    const std::lock_guard lock(mutex_);
    const std::size_t largest = sizes_.empty() ? size : std::max(size, *sizes_.rbegin());
    return std::accumulate(sizes_.begin(), sizes_.end(), size) <= 2 * largest + kSpareWholesBytes;
  }
  void add(std::size_t size) {
    const std::lock_guard lock(mutex_);
    sizes_.insert(size);
  }
  void remove(std::size_t size) {
    const std::lock_guard lock(mutex_);
    sizes_.erase(sizes_.find(size));
  }

 private:
  mutable std::mutex mutex_;
  std::multiset<std::size_t> sizes_;
};

}  // namespace

struct PartService::Waiter {
  std::uint64_t request = 0;
  ShortDigest digest{};
  Nanoseconds deadline{0};
  std::shared_ptr<MemoryBudget::Lease> memory;
};

// A record whose parts are all in the cache.
struct PartService::Whole {
  AuthenticPart offer;
  PartAnswer answer;  // so far
  std::shared_ptr<MemoryBudget::Lease> memory;
  std::vector<Waiter> waiters{};
  bool is_started = false;
  std::uint64_t generation = 0;           // of the sink, when it got the record
  PartReceiver::Joined joined{};          // without the bundle
  std::optional<Outcome> relayed{};       // until `answer` has it
  std::optional<Nanoseconds> ended_at{};  // `answer` is final
};

struct PartService::Shared {
  WholeSizes in_memory;

  std::mutex mutex;  // guards the rest, and the changing members of each Whole
  std::condition_variable changed;
  std::list<std::shared_ptr<Whole>> wholes;  // in the order of their first offers
  RecentMap<TransferId, std::pair<PartAnswer, std::uint64_t>> accepted{kAcceptedRemembered};  // with the generation
  std::set<KeyId> without_backlog;  // devices whose concluded records are still to be removed
  bool has_news = false, stopping = false;
  std::optional<Alert> alert;
  Nanoseconds alert_at{0};
  TransferId alert_about{};

  void wake() {
    has_news = true;
    changed.notify_one();
  }
};

PartService::PartService(const GatewayConfig& config, const Authenticator& authenticator, BundleQueue& queue,
                         BundleSink& sink, Hooks hooks)
    : authenticator_(authenticator),
      queue_(queue),
      sink_(sink),
      hooks_(std::move(hooks)),
      receiver_(config.parts),
      longest_wait_(config.listener ? std::min(kLongestOfferWait, config.listener->answer_within / 2)
                                    : kLongestOfferWait),
      shared_(std::make_shared<Shared>()),
      receiving_([this] {
        while (auto received = queue_.take()) receive(*std::move(received));
      }),
      delivering_([this] { run_deliveries(); }) {
  (void)::pthread_setname_np(receiving_.native_handle(), "store parts");
  (void)::pthread_setname_np(delivering_.native_handle(), "join parts");
}

PartService::~PartService() {
  queue_.close();
  receiving_.join();
  {
    const std::lock_guard lock(shared_->mutex);
    shared_->stopping = true;
    shared_->wake();
  }
  delivering_.join();
  const std::lock_guard lock(shared_->mutex);
  shared_->wholes.clear();
}

std::optional<Alert> PartService::alert() const {
  const std::lock_guard lock(shared_->mutex);
  return Progress::now() - shared_->alert_at < kCacheAlertLasts ? shared_->alert : std::nullopt;
}

void PartService::note_empty_backlog(const KeyId& device) {
  const std::lock_guard lock(shared_->mutex);
  shared_->without_backlog.insert(device);
  shared_->wake();
}

void PartService::receive(ReceivedBundle received) {
  const std::uint64_t request = received.request;
  OpenedPart opened = authenticator_.open_part(received.message, Copies::taken);
  if (auto* refused = std::get_if<RefusedBundle>(&opened)) return hooks_.refuse(request, std::move(*refused));
  auto& part = std::get<AuthenticPart>(opened);
  hooks_.opened(part.sender, received.message.size());
  if (const auto refusal = part.part.is_finished ? std::nullopt : hooks_.admit(part.sender)) {
    if (refusal == Refusal::refill_unknown) receiver_.cache().remove(part.sender.channel, part.part.offer);
    return hooks_.reply(request, part.sender.refusal(*refusal));
  }
  const bool asks = part.part.data.empty() && !part.part.is_finished;
  if (asks && wait_for_whole(part, received, nullptr)) return;
  if (answer_if_accepted(part, request)) return;
  // A part is kept even if its target has failed meanwhile: it has crossed the link.
  auto hold = asks ? sink_.hold_for(part.sender.device, part.part.offer.subject) : std::nullopt;
  PartAnswer answer = receiver_.receive(part, received.message, PartsBy::link, std::move(hold));
  note_outcome(part, answer.outcome);
  if (asks && is_complete(answer) && wait_for_whole(part, received, &answer)) return;
  hooks_.reply(request, seal_answer(part, answer));
}

bool PartService::answer_if_accepted(const AuthenticPart& part, std::uint64_t request) {
  const TransferId transfer = transfer_of(part);
  const std::uint64_t generation = sink_.generation();
  std::unique_lock lock(shared_->mutex);
  if (part.part.is_finished) shared_->accepted.erase(transfer);
  const auto* known = shared_->accepted.find(transfer);
  if (known == nullptr || known->second != generation) return false;
  PartAnswer answer = known->first;
  lock.unlock();
  answer.request = part.sender.digest;
  hooks_.reply(request, seal_answer(part, answer));
  return true;
}

// Returns false if the record is not being delivered. With `complete`, that begins.
bool PartService::wait_for_whole(const AuthenticPart& offer, ReceivedBundle& received, const PartAnswer* complete) {
  const std::lock_guard lock(shared_->mutex);
  auto& wholes = shared_->wholes;
  auto found = std::ranges::find_if(wholes, [&](const auto& whole) {
    const Channel &own = whole->offer.sender.channel, &other = offer.sender.channel;
    return own.device() == other.device() && own.gateway() == other.gateway() &&
           whole->offer.part.offer == offer.part.offer;
  });
  if (found == wholes.end() && complete == nullptr) return false;
  if (found == wholes.end())
    found = wholes.insert(wholes.end(), std::make_shared<Whole>(Whole{offer, *complete, received.memory}));
  (*found)->waiters.push_back(
      {received.request, offer.sender.digest, Progress::now() + longest_wait_, std::move(received.memory)});
  shared_->wake();
  return true;
}

// The alert ends early if the cache takes the record that it held last.
void PartService::note_outcome(const AuthenticPart& part, std::optional<Outcome>& outcome) {
  if (outcome) hooks_.concluded(part.sender, *outcome);
  const std::lock_guard lock(shared_->mutex);
  if (!outcome && shared_->alert && shared_->alert_about == transfer_of(part)) shared_->alert.reset();
  if (!outcome || scope_of(*outcome) != FailureScope::size) return;
  shared_->alert =
      Alert{AlertCode::of_target(outcome->state), "", "large records are held: " + outcome->response.text(),
            "check parts_dir, its disk and its limits"};
  shared_->alert_at = Progress::now();
  shared_->alert_about = transfer_of(part);
}

void PartService::run_deliveries() {
  Shared& shared = *shared_;
  std::unique_lock lock(shared.mutex);
  for (Nanoseconds sweep_at{0};;) {
    shared.has_news = false;
    const bool stops = shared.stopping;
    answer_waiters(lock);
    if (stops) return;
    const auto next = std::ranges::find_if(shared.wholes, [&](const auto& whole) {
      return !whole->is_started && shared.in_memory.has_space_for(whole->offer.part.offer.size);
    });
    if (next != shared.wholes.end()) {
      // NOLINTNEXTLINE(performance-unnecessary-copy-initialization): the list can change while it is unlocked
      const std::shared_ptr<Whole> whole = *next;
      whole->is_started = true;
      lock.unlock();
      start(whole);
      lock.lock();
    } else if (!shared.without_backlog.empty()) {
      const std::vector<KeyId> devices(shared.without_backlog.begin(), shared.without_backlog.end());
      shared.without_backlog.clear();
      lock.unlock();
      receiver_.cache().remove_concluded(devices);
      lock.lock();
    } else if (Progress::now() >= sweep_at) {
      lock.unlock();
      receiver_.cache().remove_old();
      sweep_at = Progress::now() + kCacheSweepEvery;
      lock.lock();
    } else {
      shared.changed.wait_for(lock, shared.wholes.empty() ? sweep_at - Progress::now() : kWholePoll,
                              [&] { return shared.has_news; });
    }
  }
}

void PartService::start(const std::shared_ptr<Whole>& whole) {
  PartReceiver::Joined joined = receiver_.join(whole->offer);
  const std::shared_ptr<const AuthenticBundle> bundle = std::move(joined.bundle);
  if (joined.answer.outcome) note_outcome(whole->offer, joined.answer.outcome);
  {
    const std::lock_guard lock(shared_->mutex);
    whole->answer = joined.answer;
    whole->joined = std::move(joined);
    if (bundle) whole->offer.sender.content.records.at(0).clock_trusted = bundle->content.records.at(0).clock_trusted;
    if (!bundle) whole->ended_at = Progress::now();
  }
  if (!bundle) return;
  hooks_.joined();
  whole->generation = sink_.generation();
  const std::size_t size = whole->offer.part.offer.size;
  shared_->in_memory.add(size);
  // The sink keeps the function for as long as it needs the record.
  std::shared_ptr<void> memory(nullptr, [shared = shared_, size](void*) { shared->in_memory.remove(size); });
  (void)sink_.submit(bundle, [shared = shared_, weak = std::weak_ptr(whole),
                              memory = std::move(memory)](std::vector<Outcome> outcomes) {
    const std::lock_guard lock(shared->mutex);
    if (const auto delivered = weak.lock()) delivered->relayed = std::move(outcomes.front());
    shared->wake();
  });
}

// Releases the lock for a while. Only this thread removes a Whole or changes its answer.
void PartService::answer_waiters(std::unique_lock<std::mutex>& lock) {
  const std::vector<std::shared_ptr<Whole>> wholes(shared_->wholes.begin(), shared_->wholes.end());
  for (const std::shared_ptr<Whole>& whole : wholes) {
    if (std::optional<Outcome> outcome = std::exchange(whole->relayed, std::nullopt)) {
      lock.unlock();
      whole->answer = receiver_.conclude(whole->offer, whole->joined, *outcome);
      note_outcome(whole->offer, outcome);
      if (outcome && whole->answer.outcome) whole->answer.outcome->mark = outcome->mark;
      lock.lock();
      if (is_accepted(outcome)) shared_->accepted.set(whole->answer.transfer, {whole->answer, whole->generation});
      whole->ended_at = Progress::now();
    }
    const Nanoseconds now = Progress::now();
    const std::optional<Nanoseconds> ended_at = whole->ended_at;
    const auto is_early = [&](const Waiter& waiter) {
      return !ended_at && !shared_->stopping && now < waiter.deadline;
    };
    const auto due = std::partition(whole->waiters.begin(), whole->waiters.end(), is_early);
    const std::vector<Waiter> answered(due, whole->waiters.end());
    whole->waiters.erase(due, whole->waiters.end());
    if (ended_at && (!answered.empty() || now - *ended_at >= kOutcomeKeptFor)) shared_->wholes.remove(whole);
    if (answered.empty()) continue;
    lock.unlock();
    for (const Waiter& waiter : answered) {
      PartAnswer answer = whole->answer;
      answer.request = waiter.digest;
      hooks_.reply(waiter.request, seal_answer(whole->offer, answer));
    }
    lock.lock();
  }
}

}  // namespace holdfast

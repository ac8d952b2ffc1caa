// A source at work on a real server, with a memory that does what the spool's does.
#pragma once

#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <mutex>
#include <set>

#include "appliance/base/json.h"
#include "appliance/intake/sources/nats/nats_source.h"
#include "tests/support/servers/jetstream_client.h"
#include "tests/support/servers/nats_server.h"

namespace holdfast {

using std::chrono::milliseconds;
using std::chrono::seconds;
using std::chrono::steady_clock;

// Remembers what was committed, as the spool's ledger does.
class SpoolMemory {
 public:
  // True: new.
  bool commit(const Origin& origin) {
    const std::lock_guard lock(mutex_);
    return positions_.insert({origin.sequence, origin.timestamp_ns}).second;
  }
  // As a spool that was set back to an older copy.
  void forget_above(std::uint64_t sequence) {
    const std::lock_guard lock(mutex_);
    positions_.erase(positions_.upper_bound({sequence, INT64_MAX}), positions_.end());
  }
  std::size_t size() const {
    const std::lock_guard lock(mutex_);
    return positions_.size();
  }
  StreamMemory memory(const std::string& consumer) {
    StreamMemory memory;
    memory.beginnings = [this, consumer]() -> Result<std::vector<Beginning>> {
      const std::lock_guard lock(mutex_);
      return beginnings_[consumer];
    };
    memory.note_beginning = [this, consumer](const Beginning& beginning) {
      const std::lock_guard lock(mutex_);
      beginnings_[consumer].push_back(beginning);
    };
    memory.has_unique_name = [] { return Result<bool>(false); };
    memory.note_unique_name = [] {};
    memory.last_committed = [this](std::uint64_t at_or_below) -> Result<std::vector<StreamPosition>> {
      const std::lock_guard lock(mutex_);
      std::vector<StreamPosition> found;
      for (auto at = positions_.upper_bound({at_or_below, INT64_MAX}); at != positions_.begin();) {
        --at;
        if (!found.empty() && found.back().sequence != at->first) break;
        found.push_back({0, at->first, at->second});
      }
      return found;
    };
    memory.first_committed = [this]() -> Result<std::optional<std::uint64_t>> {
      const std::lock_guard lock(mutex_);
      return positions_.empty() ? std::optional<std::uint64_t>() : positions_.begin()->first;
    };
    memory.note = [this](const StreamFloor& floor) {
      const std::lock_guard lock(mutex_);
      noted_ = floor;
    };
    return memory;
  }
  std::optional<StreamFloor> noted() const {
    const std::lock_guard lock(mutex_);
    return noted_;
  }

 private:
  mutable std::mutex mutex_;
  std::set<std::pair<std::uint64_t, std::int64_t>> positions_;
  std::map<std::string, std::vector<Beginning>> beginnings_;
  std::optional<StreamFloor> noted_;
};

inline std::string text_of(const Incoming& incoming) {
  return std::string(as_text(incoming.envelope.payload));
}

class NatsSourceTest : public ::testing::Test {
 protected:
  NatsSourceOptions options() const {
    NatsSourceOptions options;
    options.name = "local";
    options.nats.url = server_.url();
    options.nats.connect_limit = seconds(5);
    options.stream = "S";
    options.consumer.name = "holdfast";
    options.batch = 64;
    options.state_dir = state_.path();
    options.id = options.name;
    options.consumer.ack_wait = seconds(5);
    return options;
  }
  std::unique_ptr<NatsSource> start(const NatsSourceOptions& options) {
    return std::make_unique<NatsSource>(options, ledger_.memory(options.consumer.name));
  }
  // Takes, commits and acknowledges until so many new messages were committed.
  std::vector<std::string> take(NatsSource& source, std::size_t count, Nanoseconds limit = seconds(30)) {
    std::vector<std::string> texts;
    const auto deadline = steady_clock::now() + limit;
    while (texts.size() < count && steady_clock::now() < deadline) {
      auto pulled = source.pull(std::min<std::size_t>(100, count - texts.size()), milliseconds(100));
      EXPECT_TRUE(pulled.ok());
      for (const Incoming& incoming : *pulled) {
        if (ledger_.commit(incoming.envelope.origin)) texts.push_back(text_of(incoming));
      }
      (void)source.acknowledge(*pulled);
    }
    return texts;
  }
  std::vector<Incoming> pull_some(NatsSource& source, std::size_t count) {
    std::vector<Incoming> all;
    // Limit: below a long ack_wait, after which messages come again anyway.
    eventually(
        [&] {
          auto pulled = source.pull(count - all.size(), milliseconds(50));
          std::move(pulled->begin(), pulled->end(), std::back_inserter(all));
          return all.size() == count;
        },
        std::chrono::seconds(20));
    return all;
  }
  static bool reaches(const NatsSource& source, SourceState state, Nanoseconds limit = seconds(20)) {
    return eventually([&] { return source.status().state == state; }, limit);
  }
  // Until the server notices the closed connection, it would deliver into the source's open pull requests, and those
  // messages would return only after ack_wait. False if the consumer does not become idle.
  static bool stop_until_idle(std::unique_ptr<NatsSource>& source, JetStreamClient& client) {
    source.reset();
    return eventually([&] {
      const auto reply = client.connection().request(consumer_info_subject("S", "holdfast"), "", seconds(5));
      const auto info = reply.ok() ? parse_json(reply->payload) : std::nullopt;
      return info && (*info)["name"].text() == "holdfast" && (*info)["num_waiting"].count() == 0 &&
             (*info)["num_ack_pending"].count() == 0;
    });
  }
  // Of "s.slow" alone, and it acknowledges nothing.
  static ConsumerConfig slow_reader() {
    ConsumerConfig slow;
    slow.name = "slow";
    slow.filters = {"s.slow"};
    slow.ack_wait = seconds(30);
    return slow;
  }
  static std::vector<std::string> numbers(std::uint64_t first, std::uint64_t count) {
    std::vector<std::string> texts;
    for (std::uint64_t i = 0; i < count; ++i) texts.push_back(std::to_string(first + i));
    return texts;
  }
  static std::vector<std::string> sorted(std::vector<std::string> texts) {
    std::sort(texts.begin(), texts.end(), [](const auto& a, const auto& b) { return std::stoull(a) < std::stoull(b); });
    return texts;
  }

  NatsServer server_;
  SpoolMemory ledger_;
  TemporaryDirectory state_;
};

}  // namespace holdfast

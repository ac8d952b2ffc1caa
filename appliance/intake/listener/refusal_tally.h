// Counts a listener's refused requests by cause and producer, and decides which of them raise an alert
// (docs/reference/sources/http.md). The count of a cause is exact. Only a bounded number of producers is remembered.
//
// Times are monotonic. Threads: one at a time.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "appliance/base/http/http_server.h"
#include "appliance/intake/source.h"

namespace holdfast {

enum class RefusalAlerts : std::uint8_t {
  at_once,        // if the request carried data, because a retry would fail too; otherwise when repeated
  when_repeated,  // a retry may succeed
  never,          // the cause has an alert of its own
};

struct RefusalCause {
  std::string_view code, problem, action;
  RefusalAlerts alerts = RefusalAlerts::at_once;
};

class RefusalTally {
 public:
  // For each cause. The causes are written in the source code, so they are few.
  static constexpr std::size_t kRememberedProducers = 64, kReportedProducers = 5;

  // `known` outlives the tally. Its last entry also stands for any code that it does not list.
  explicit RefusalTally(std::span<const RefusalCause> known) : known_(known) {}

  void note(const ServerRefusal& refusal, Nanoseconds now);
  // A request from `address` had a valid Basic login. Many clients send one only after a 401, which is then no fault.
  void note_basic_login(const std::string& address, Nanoseconds now);
  std::string_view problem_of(std::string_view code) const;
  // Sets `refused_requests`, and adds an alert for each cause that needs attention.
  void report(SourceStatus& status, Nanoseconds now) const;

 private:
  struct History {
    std::uint64_t count = 0;
    std::uint64_t in_series = 0;  // refusals without a long pause between them
    Nanoseconds series_began{0}, last{0}, alert_until = Nanoseconds::min();
  };
  struct Producer {
    ServerClient client;
    History history{};
    // Recent 401 responses to requests without credentials, and the history before the first of them.
    std::uint64_t challenges = 0;
    History before_challenges{};
  };
  struct Cause {
    std::uint64_t count = 0;
    Nanoseconds last{0};
    std::vector<Producer> producers;
  };

  static Producer& find_or_add(std::vector<Producer>& producers, const ServerClient& client, Nanoseconds now);

  std::span<const RefusalCause> known_;
  std::map<std::pair<std::string, int>, Cause> causes_;  // by code and status
};

}  // namespace holdfast

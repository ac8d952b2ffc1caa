#include "appliance/service/refused_request_log.h"

#include <vector>

namespace holdfast {
namespace {

constexpr Nanoseconds kRefusalLineEvery = std::chrono::minutes(1);

}  // namespace

void RefusedRequestLog::note(const ApplianceStatus& status) {
  for (const SourceView& source : status.sources) {
    for (const RefusedRequests& refused : source.status.refused_requests) {
      Logged& logged = logged_[{source.status.name, refused.code, refused.status}];
      if (refused.count == logged.count || status.monotonic < logged.next_line) continue;
      std::vector<RefusedProducer> producers = refused.producers;
      std::erase_if(producers, [&](const RefusedProducer& one) { return one.last <= logged.last_refusal; });
      // Without a new producer, the requests were repeated with a login and accepted.
      if (producers.empty()) continue;
      log_.warning("requests refused", {{"source", ConfigName{source.status.name}},
                                        {"code", OwnWords{refused.code}},
                                        {"requests", refused.count - logged.count},
                                        {"from", OwnWords{producers_text(producers)}},
                                        {"why", OwnWords{refused.cause_text()}},
                                        {"action", OwnWords{refused.action}}});
      logged.next_line = status.monotonic + kRefusalLineEvery;
      logged.count = refused.count;
      logged.last_refusal = refused.last;
    }
  }
}

}  // namespace holdfast

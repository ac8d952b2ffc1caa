// Who may send to a listener, whom it has refused, and the status that follows from both. For every protocol.
//
// Threads: any.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "appliance/base/http/certificate_watch.h"
#include "appliance/base/http/http_server.h"
#include "appliance/intake/listener/refusal_tally.h"
#include "appliance/intake/listener/token_file.h"
#include "appliance/intake/refused_requests.h"

namespace holdfast {

// Tells input that a listener has missed from input that was only delayed (B9 in appliance/gateway/balance/RULES.md).
//
// A request that is refused for now is remembered by its digest. It is missed unless the producer repeats it in time.
//
// Times are monotonic. Threads: one at a time.
class InputGaps {
 public:
  static constexpr Nanoseconds kRetryWithin = std::chrono::minutes(5);
  // So many requests show a producer that moves on. It gets only twice the time of Retry-After, because a power cut
  // erases what is still awaited.
  static constexpr std::size_t kManyRequests = 32;
  static constexpr Nanoseconds kManyRetryWithin = std::chrono::seconds(10);
  static constexpr std::size_t kMostAwaited = 4096;  // further requests are missed at once

  // For requests whose data will not arrive. `problem` is a string literal.
  void note_missed(std::uint64_t requests, std::string_view problem, Nanoseconds now);
  void note_deferred(std::uint32_t digest, Nanoseconds now);
  void note_accepted(std::uint32_t digest) { awaited_.erase(digest); }
  // The listener stops, so it will see no retry.
  void give_up(Nanoseconds now);
  bool awaits_retry() const { return !awaited_.empty(); }
  // Also counts the requests that are overdue.
  MissedInput assess(Nanoseconds now);

 private:
  struct Awaited {
    Nanoseconds refused_at{0};
    bool was_repeated = false;
  };

  std::unordered_map<std::uint32_t, Awaited> awaited_;
  MissedInput missed_;
};

class ListenerGate {
 public:
  // An empty `token_file` means that producers need no token. `causes` is as for RefusalTally. With
  // `retries_too_large`, producers send the data of a request that was too large again, so it is not missed.
  ListenerGate(const ServerOptions& server, const std::string& token_file, std::span<const RefusalCause> causes,
               bool retries_too_large)
      : address_(server.listen.text()),
        needs_token_(!token_file.empty()),
        retries_too_large_(retries_too_large),
        certificate_(server.tls_cert, server.tls_key),
        tokens_(token_file),
        refused_(causes) {}

  // Call it about once a second. `listen_error` is empty while the source listens.
  void refresh(std::string listen_error);

  // The name of the first valid token, which is empty if none is needed; nothing if none is valid. An error means that
  // the token file cannot be read.
  Result<std::optional<std::string>> authenticate(const std::vector<OfferedToken>& offered);
  // While this stays the same, so do the results of authenticate().
  std::uint64_t token_version();

  void note(const ServerRefusal& refusal);
  void note_basic_login(const std::string& address);
  // As in InputGaps.
  void note_missed(std::uint64_t requests, std::string_view problem);
  void note_deferred(std::uint32_t digest);
  void note_accepted(std::uint32_t digest);
  void give_up_retries();

  // Sets the state, the address and the refused requests, and adds their alerts and the certificate's.
  void report(SourceStatus& status) const;

 private:
  // Needs tokens_mutex_.
  Result<void> refresh_tokens();

  const std::string address_;
  const bool needs_token_, retries_too_large_;
  std::atomic<bool> may_await_retry_ = false;  // spares an accepted request the lock
  CertificateWatch certificate_;

  std::mutex tokens_mutex_;  // taken first; report() does not need it, because reading the file can hang
  TokenFile tokens_;

  mutable std::mutex mutex_;
  // Guarded by mutex_.
  RefusalTally refused_;
  mutable InputGaps gaps_;
  std::string listen_error_, token_error_;
  std::optional<Alert> certificate_alert_;
};

}  // namespace holdfast

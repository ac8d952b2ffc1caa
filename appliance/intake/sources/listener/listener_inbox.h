// Passes messages from a listener's server thread to the intake thread, and their outcomes back. Every message that is
// added gets exactly one outcome, unless the process is ending. The server bounds their number and size.
#pragma once

#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <deque>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "appliance/intake/sender.h"
#include "appliance/intake/source.h"
#include "spool/fs/posix_file.h"

namespace holdfast {

// `holdfast send` sets this header, which is not stored. The acknowledgement then has a report: one of the two prefixes
// and the record's key, or the reason for which the message was quarantined.
inline constexpr std::string_view kListenerReportProperty = "Holdfast-Full-Response";
inline constexpr std::string_view kListenerStoredPrefix = "stored ", kListenerDuplicatePrefix = "duplicate ";
inline constexpr std::string_view kListenerIgnoredReport = "ignored";  // the whole report

struct ListenerOutcome {
  std::uint64_t number = 0;
  bool stored = false;         // and synced, perhaps in the quarantine; otherwise it may not be acknowledged
  bool is_own_output = false;  // it is not stored, because a target of this holdfast has published it
  bool is_repeat = false;      // its id was known, so it makes no record for the targets
  Sequence sequence = 0;       // as in Verdict
  // Only for a message that asked for a report.
  bool is_refused = false;
  std::string report{};
};

enum class ListenerWish : std::uint8_t {
  none,
  report,
  patience,  // nobody would send it again, so it waits while the spool or the quarantine is full
};

// The receipt of the message with this number.
std::string listener_receipt(std::uint64_t number, ListenerWish wish);
// For `holdfast send`. `invalid`: the message was quarantined. Nothing if the text is no report.
std::optional<Result<SendReceipt>> parse_listener_report(const std::string& report, const std::string& source);

class ListenerInbox {
 public:
  explicit ListenerInbox(OnConflict on_conflict);

  // For the server's thread.
  // An eventfd that is signalled when there are outcomes, and by wake_server(). Poll it edge-triggered.
  int descriptor() const { return wake_.get(); }
  bool is_accepting() const { return accepting_; }
  bool is_stopping() const { return stopping_; }
  // Empties `messages`.
  void add(std::vector<Incoming>& messages);
  std::vector<ListenerOutcome> take_outcomes();

  // For the intake's thread, as in Source.
  std::vector<Incoming> pull(std::size_t max, Nanoseconds wait);
  void acknowledge(std::span<const Incoming> committed);
  bool decline(std::span<const Incoming> messages);
  void pause(bool paused);

  // For any thread.
  void stop();
  void wake_server() const;

 private:
  void post(std::vector<ListenerOutcome> outcomes);
  // Needs mutex_.
  void decline_arrivals();

  const OnConflict on_conflict_;
  const Descriptor wake_;

  std::mutex mutex_;
  std::condition_variable arrived_;
  // Changed under mutex_.
  std::atomic<bool> accepting_ = true, stopping_ = false;
  std::deque<Incoming> arrivals_;
  std::vector<ListenerOutcome> outcomes_;
};

}  // namespace holdfast

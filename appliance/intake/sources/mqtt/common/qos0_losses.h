// Counts the QoS 0 messages that an MQTT source has received and not stored, and raises the alert for them. Nobody
// sends such a message again. Pure; times are monotonic.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "appliance/intake/source.h"
#include "appliance/intake/state/source_state.h"

namespace holdfast {

enum class Qos0Loss : std::uint8_t { not_accepted, too_large, disconnect, last_stop };

class Qos0Losses {
 public:
  void note(Qos0Loss cause, std::uint64_t messages, Nanoseconds now);
  // Adds the counter, and the alert if there was a loss. The LossStore decides how long that is shown.
  void report(SourceStatus& status) const;

 private:
  std::uint64_t count_ = 0, series_ = 0;
  std::uint64_t of_last_stop_ = 0;           // which report_stop_loss() has tallied
  Qos0Loss cause_ = Qos0Loss::not_accepted;  // the latest
};

// A source that stops can report nothing. It adds the entry "!N" to its state file, and the next start reports that.
std::string stop_loss_entry(std::uint64_t messages);
// Nothing if it is another kind of entry.
std::optional<std::uint64_t> parse_stop_loss_entry(std::string_view entry);
// Adds the alert if the file ends with such an entry.
void report_stop_loss(const SourceStateFile& file, SourceStatus& status);
// For the log of the next start.
std::string stop_loss_text(std::uint64_t messages);

}  // namespace holdfast

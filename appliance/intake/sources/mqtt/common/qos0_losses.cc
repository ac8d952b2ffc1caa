#include "appliance/intake/sources/mqtt/common/qos0_losses.h"

#include <fmt/format.h>

#include "crypto/text.h"
#include "forwarder/settings/quantity.h"

namespace holdfast {
namespace {

constexpr char kStopLossMark = '!';

struct Qos0LossText {
  const char* cause;
  const char* action;
};

Qos0LossText qos0_loss_text(Qos0Loss cause) {
  switch (cause) {
    case Qos0Loss::not_accepted:
      return {"holdfast could not accept them", "publish at QoS 1, and resolve any other alert"};
    case Qos0Loss::too_large:
      return {"they were too large", "send smaller messages, or raise the limit"};
    case Qos0Loss::disconnect:
      return {"their connection ended", "publish at QoS 1, and see the source's refused requests for the cause"};
    case Qos0Loss::last_stop:
      break;
  }
  return {"holdfast stopped or reloaded", "publish at QoS 1"};
}

Alert qos0_alert(Qos0Loss cause, const LossTally& tally) {
  const Qos0LossText text = qos0_loss_text(cause);
  const std::string problem = fmt::format("QoS 0 messages were dropped ({} so far), most recently because {}",
                                          count_text(tally.count), text.cause);
  return {"mqtt_messages_dropped", "", problem, text.action, Health::attention, true, "they are lost", {}, tally};
}

}  // namespace

void Qos0Losses::note(Qos0Loss cause, std::uint64_t messages, Nanoseconds now) {
  if (messages == 0) return;
  if (count_ == 0) series_ = static_cast<std::uint64_t>(now.count()) | 1;
  count_ += messages;
  if (cause == Qos0Loss::last_stop) of_last_stop_ += messages;
  cause_ = cause;
}

void Qos0Losses::report(SourceStatus& status) const {
  status.counters["qos0_dropped"] = count_;
  if (count_ == 0) return;
  status.alerts.push_back(qos0_alert(cause_, {series_, count_}));
  status.alerts.back().tally.count -= of_last_stop_;
}

std::string stop_loss_entry(std::uint64_t messages) {
  return kStopLossMark + std::to_string(messages);
}

std::optional<std::uint64_t> parse_stop_loss_entry(std::string_view entry) {
  if (!entry.starts_with(kStopLossMark)) return std::nullopt;
  return parse_decimal<std::uint64_t>(entry.substr(1)).value_or(0);
}

void report_stop_loss(const SourceStateFile& file, SourceStatus& status) {
  const auto entries = file.load();
  const std::uint64_t count = entries && !entries->empty() ? parse_stop_loss_entry(entries->back()).value_or(0) : 0;
  if (count > 0) status.alerts.push_back(qos0_alert(Qos0Loss::last_stop, {count, count}));
}

std::string stop_loss_text(std::uint64_t messages) {
  return fmt::format("the last stop or reload dropped QoS 0 messages that were not stored yet ({})",
                     count_text(messages));
}

}  // namespace holdfast

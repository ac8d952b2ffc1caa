#include "appliance/intake/sources/mqtt/listener/listener_sessions.h"

#include <fmt/format.h>

#include <algorithm>
#include <vector>

#include "appliance/intake/sources/mqtt/common/qos0_losses.h"
#include "crypto/digest.h"
#include "crypto/text.h"

namespace holdfast {
namespace {

// A saved entry is the key, then the expiry in decimal.
constexpr std::size_t kListenerKeyLength = 24;
constexpr Nanoseconds kListenerSaveRetry = std::chrono::seconds(2);

}  // namespace

bool ListenerSessions::Session::has_expired(Nanoseconds now) const {
  return connection == 0 && expiry_seconds != kMqttSessionNeverExpires &&
         now - since >= std::chrono::seconds(expiry_seconds);
}

ListenerSessions::ListenerSessions(SourceStateFile file, Nanoseconds now) : file_(std::move(file)) {
  const auto entries = file_.load();
  if (!entries) {
    load_error_ = entries.error().text;
    return;
  }
  for (const std::string_view entry : *entries) {
    if (const auto dropped = parse_stop_loss_entry(entry)) {
      dropped_by_last_stop_ = *dropped;
      unsaved_ = true;  // so that it is reported once
      continue;
    }
    if (entry.size() <= kListenerKeyLength) continue;
    const std::uint32_t expiry = parse_decimal<std::uint32_t>(entry.substr(kListenerKeyLength)).value_or(0);
    if (expiry > 0) sessions_[std::string(entry.substr(0, kListenerKeyLength))] = {++last_number_, 0, now, expiry};
  }
  lasting_ = sessions_.size();
}

std::string ListenerSessions::key_of(std::string_view token_name, std::string_view client_id) {
  // A token's name has no space.
  return to_hex(sha256(as_bytes(fmt::format("{} {}", token_name, client_id)))).substr(0, kListenerKeyLength);
}

bool ListenerSessions::is_connected(const std::string& key) const {
  const auto found = sessions_.find(key);
  return found != sessions_.end() && found->second.connection != 0;
}

ListenerSessions::Opened ListenerSessions::open(const std::string& key, const MqttConnect& request,
                                                std::uint64_t connection, Nanoseconds now) {
  Session& session = sessions_[key];
  const bool present = !request.clean_start && session.expiry_seconds > 0 && !session.has_expired(now);
  if (!present) forget_messages(std::exchange(session.number, ++last_number_));
  const Opened opened{session.number, present, session.connection, now - session.since};
  if (std::exchange(session.connection, connection) == 0) ++connected_;
  session.since = now;
  std::uint32_t expiry = request.session_expiry_seconds;
  if (request.version != MqttVersion::v5 && request.has_lasting_session()) expiry = kMqttSessionNeverExpires;
  change_expiry(session, expiry);
  if (lasting_ > kMaxLasting) forget_oldest();
  return opened;
}

std::optional<std::uint32_t> ListenerSessions::expiry_seconds(const std::string& key, std::uint64_t connection) const {
  const auto found = sessions_.find(key);
  if (found == sessions_.end() || found->second.connection != connection) return std::nullopt;
  return found->second.expiry_seconds;
}

void ListenerSessions::set_expiry(const std::string& key, std::uint64_t connection, std::uint32_t seconds) {
  const auto found = sessions_.find(key);
  // A session that was to end with its connection cannot be extended (MQTT 5, section 3.14.2.2.2).
  if (found != sessions_.end() && found->second.connection == connection && found->second.expiry_seconds > 0)
    change_expiry(found->second, seconds);
}

void ListenerSessions::close(const std::string& key, std::uint64_t connection, Nanoseconds now) {
  const auto found = sessions_.find(key);
  if (found == sessions_.end() || found->second.connection != connection) return;
  --connected_;
  found->second.connection = 0;
  found->second.since = now;
  if (found->second.expiry_seconds == 0) erase(found);
}

void ListenerSessions::change_expiry(Session& session, std::uint32_t seconds) {
  if (session.expiry_seconds == seconds) return;
  if (session.expiry_seconds == 0) ++lasting_;
  if (seconds == 0) --lasting_;
  session.expiry_seconds = seconds;
  unsaved_ = true;
}

void ListenerSessions::forget_messages(std::uint64_t session) {
  unreleased_.erase(unreleased_.lower_bound({session, 0}), unreleased_.lower_bound({session + 1, 0}));
}

ListenerSessions::Sessions::iterator ListenerSessions::erase(Sessions::iterator session) {
  change_expiry(session->second, 0);
  forget_messages(session->second.number);
  return sessions_.erase(session);
}

void ListenerSessions::forget_oldest() {
  const auto oldest = std::ranges::min_element(
      sessions_, {}, [](const auto& entry) { return std::pair(entry.second.connection != 0, entry.second.since); });
  if (oldest->second.connection != 0) return;
  erase(oldest);
  ++forgotten_;
}

ListenerSessions::Unreleased* ListenerSessions::find_unreleased(const MessageId& id) {
  const auto found = unreleased_.find(id);
  return found == unreleased_.end() ? nullptr : &found->second;
}

void ListenerSessions::add_unreleased(const MessageId& id, std::size_t digest) {
  if (unreleased_.size() >= kMaxUnreleased) unreleased_.erase(unreleased_.begin());
  unreleased_[id] = {digest, false};
}

void ListenerSessions::save(Nanoseconds now) {
  if (now < next_save()) return;
  std::vector<std::string> entries;
  entries.reserve(lasting_);
  for (auto next = sessions_.begin(); next != sessions_.end();) {
    if (next->second.has_expired(now)) {
      next = erase(next);
      continue;
    }
    if (next->second.expiry_seconds > 0) entries.push_back(next->first + std::to_string(next->second.expiry_seconds));
    ++next;
  }
  if (dropped_by_stop_ > 0) entries.push_back(stop_loss_entry(dropped_by_stop_));
  const auto saved = file_.save(entries);
  unsaved_ = !saved;
  retry_at_ = saved ? Nanoseconds(0) : now + kListenerSaveRetry;
  const std::lock_guard lock(mutex_);
  save_error_ = saved ? "" : saved.error().text;
}

void ListenerSessions::save_at_stop(Nanoseconds now) {
  unsaved_ = unsaved_ || dropped_by_stop_ > 0;
  retry_at_ = now;
  save(now);
}

void ListenerSessions::report(SourceStatus& status) const {
  status.counters["connections"] = connected_;
  status.counters["lasting_sessions"] = lasting_;
  status.counters["sessions_forgotten"] = forgotten_;
  if (dropped_by_last_stop_ > 0) {
    status.finds = 1;
    status.last_find = stop_loss_text(dropped_by_last_stop_);
  }
  if (!load_error_.empty()) {
    status.finds = 1;
    status.last_find =
        "the saved MQTT sessions were lost, so clients may discard unacknowledged messages: " + load_error_;
  }
  const std::lock_guard lock(mutex_);
  if (save_error_.empty()) return;
  status.alerts.push_back({"source_state_unsaved", "", "the MQTT sessions cannot be saved: " + save_error_,
                           "free space in state_dir, and check its permissions", Health::attention, false,
                           "after a restart, clients may discard unacknowledged messages"});
}

}  // namespace holdfast

// What both `holdfast status` and the status page show of a source's own labels and counters. Pure.
#pragma once

#include <algorithm>
#include <array>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace holdfast {

// Counters that are shown once they are above zero, with what they count.
inline constexpr auto kSourceCounts = std::to_array<std::pair<const char*, const char*>>({
    {"filters_without_retain", "old filters for which keep_retain may need a new client_id"},
    {"qos0_dropped", "QoS 0 messages dropped"},
    {"retained_skipped", "repeats of retained messages skipped"},
    {"sessions_lost", "sessions lost by the broker"},
    {"subscriptions_refused", "subscriptions that receive nothing"},
    {"wills_dropped", "wills dropped for their size or number"},
    {"wills_ignored", "wills ignored (keep_wills = true stores them)"},
});

// Lines for the session's limit, each topic filter and the waiting files. The arguments are the labels of those names.
inline std::vector<std::string> source_notes(std::string_view topics, std::string_view waiting,
                                             std::string_view session_expiry) {
  std::vector<std::string> notes;
  if (!session_expiry.empty())
    notes.push_back("the broker keeps the session for " + std::string(session_expiry) + " after a disconnect");
  while (!topics.empty()) {
    notes.emplace_back(topics.substr(0, topics.find('\n')));
    topics.remove_prefix(std::min(notes.back().size() + 1, topics.size()));
  }
  if (!waiting.empty()) notes.push_back("files: " + std::string(waiting));
  return notes;
}

}  // namespace holdfast

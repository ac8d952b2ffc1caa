#include "appliance/intake/sources/mqtt/subscriber/subscriber_session.h"

#include <algorithm>
#include <utility>

#include "appliance/intake/sources/mqtt/common/qos0_losses.h"
#include "forwarder/clients/mqtt/mqtt_topic.h"

namespace holdfast {
namespace {

constexpr std::size_t kEntriesBeforeFilters = 3;
constexpr const char* kDefaultIdMark = "default";
constexpr char kRetainFlagMark = '*';

}  // namespace

SubscriberSession::SubscriberSession(SourceStateFile file, Settings settings)
    : file_(std::move(file)), settings_(std::move(settings)) {
  auto loaded = file_.load();
  if (!loaded) load_error_ = loaded.error().text;
  if (!loaded || loaded->size() < kEntriesBeforeFilters) return;
  saved_ = std::move(*loaded);
  known_broker_ = saved_[0];
  known_client_id_ = saved_[1];
  if (settings_.is_default_id && saved_[2] == kDefaultIdMark) settings_.client_id = known_client_id_;
  for (const std::string& entry : std::span(saved_).subspan(kEntriesBeforeFilters)) {
    if (const auto discarded = parse_stop_loss_entry(entry)) {
      discarded_by_last_stop_ = *discarded;
    } else if (entry.starts_with(kRetainFlagMark)) {
      with_retain_flag_.insert(entry.substr(1));
    } else if (entry.size() > 1) {
      filters_[entry.substr(1)] = static_cast<Mark>(entry.front());
    }
  }
}

SourceInput SubscriberSession::input_of(Settings settings) {
  SourceInput input{kSubscriberStateKind, settings.broker + ' ' + (settings.is_default_id ? "" : settings.client_id)};
  std::ranges::sort(settings.filters);
  for (const std::string& filter : settings.filters) input.detail.append(filter).push_back('\0');
  return input;
}

std::optional<SourceInput> SubscriberSession::saved_input() const {
  if (saved_.empty()) return std::nullopt;
  Settings saved{known_broker_, known_client_id_, saved_[2] == kDefaultIdMark, {}};
  for (const auto& [filter, mark] : filters_) saved.filters.push_back(filter);
  return input_of(std::move(saved));
}

bool SubscriberSession::has_granted_filter() const {
  return std::ranges::any_of(filters_, [](const auto& filter) { return filter.second != Mark::requested; });
}

bool SubscriberSession::has_subscribed() const {
  return known_client_id_ == settings_.client_id && has_granted_filter();
}

SubscriberSession::Loss SubscriberSession::begin_connection(bool session_present) {
  const bool was_granted = has_granted_filter();
  const bool same_id = known_client_id_ == settings_.client_id;
  Loss loss = Loss::none;
  // With the session present, another URL is taken for another name of the same broker.
  if (!session_present || !same_id) {
    if (was_granted) loss = same_id && known_broker_ == settings_.broker ? Loss::forgotten : Loss::abandoned;
    filters_.clear();
    with_retain_flag_.clear();
  }
  known_broker_ = settings_.broker;
  known_client_id_ = settings_.client_id;
  resumed_.clear();
  was_complete_ = true;
  for (const std::string& filter : settings_.filters) {
    if (settings_.asks_for_retain_flag && !filters_.contains(filter)) with_retain_flag_.insert(filter);
    const Mark mark = filters_.try_emplace(filter, Mark::requested).first->second;
    if (mark == Mark::requested) was_complete_ = false;
    if (mark == Mark::granted) resumed_.push_back(filter);
  }
  return loss;
}

void SubscriberSession::note_granted(const std::string& filter, bool behind_backlog) {
  Mark& mark = filters_[filter];
  mark = behind_backlog && mark != Mark::granted ? Mark::awaits_retained : Mark::granted;
}

bool SubscriberSession::note_retained(std::string_view topic) {
  for (auto& [filter, mark] : filters_) {
    if (mark != Mark::awaits_retained || !mqtt_filter_matches(filter, topic)) continue;
    mark = Mark::granted;
    return true;
  }
  if (!settings_.asks_for_retain_flag) return false;
  // Other brokers do update a subscription. The flag shows that, unless it may have come through another filter.
  const std::vector<std::string>& filters = settings_.filters;
  const auto matches = [&](const std::string& filter) { return mqtt_filter_matches(filter, topic); };
  return std::ranges::count_if(filters, matches) == 1 &&
         with_retain_flag_.insert(*std::ranges::find_if(filters, matches)).second;
}

std::size_t SubscriberSession::filters_without_retain() const {
  if (!settings_.asks_for_retain_flag) return 0;
  const auto lacks_flag = [this](const std::string& filter) { return !with_retain_flag_.contains(filter); };
  return static_cast<std::size_t>(std::ranges::count_if(settings_.filters, lacks_flag));
}

bool SubscriberSession::was_subscribed_to(std::string_view topic) const {
  return std::ranges::any_of(resumed_, [&](const std::string& filter) { return mqtt_filter_matches(filter, topic); });
}

std::vector<std::string> SubscriberSession::removed_filters() const {
  std::vector<std::string> removed;
  for (const auto& [filter, mark] : filters_) {
    if (std::ranges::count(settings_.filters, filter) == 0) removed.push_back(filter);
  }
  return removed;
}

Result<void> SubscriberSession::save() {
  std::vector<std::string> entries{known_broker_, known_client_id_,
                                   settings_.is_default_id ? kDefaultIdMark : "configured"};
  entries.reserve(entries.size() + with_retain_flag_.size() + filters_.size());
  for (const std::string& filter : with_retain_flag_) entries.push_back(kRetainFlagMark + filter);
  for (const auto& [filter, mark] : filters_) entries.push_back(static_cast<char>(mark) + filter);
  if (discarded_ > 0) entries.push_back(stop_loss_entry(discarded_));
  if (entries == saved_) return {};
  saved_.clear();  // after a failure, the file may have either list
  HOLDFAST_TRY(file_.save(entries));
  saved_ = std::move(entries);
  return {};
}

}  // namespace holdfast

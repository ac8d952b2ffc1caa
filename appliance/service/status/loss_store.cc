#include "appliance/service/status/loss_store.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "appliance/intake/state/loss_notice.h"
#include "appliance/service/status/loss_alerts.h"
#include "crypto/digest.h"

namespace holdfast {
namespace {

constexpr Nanoseconds kSaveQuietTimeEvery = std::chrono::minutes(1);
constexpr Nanoseconds kLongestStop = std::chrono::years(10);  // keeps sums in range
constexpr int kStopsPerLossAlert = 10;
constexpr std::size_t kMostCarriedReports = 4;  // the first and the latest

bool is_in_report(const StoredLoss& loss, const DeviceHealth& report) {
  const auto raised_ms = static_cast<std::uint64_t>(loss.raised_at / std::chrono::milliseconds(1));
  return loss.active && std::ranges::count(report.holds, std::string_view(loss.alert.code)) > 0 &&
         (!report.stamp || report.stamp->monotonic_ms >= raised_ms);
}

}  // namespace

LossStore::LossStore(FileSystem& directory, const Clock& clock, std::vector<std::string> gateways,
                     const std::vector<Alert>& counted, std::map<std::string, std::string> source_ids)
    : directory_(directory),
      clock_(clock),
      gateways_(std::move(gateways)),
      source_ids_(std::move(source_ids)),
      file_(directory),
      now_(clock.monotonic()),
      saved_at_(now_) {
  LossFile::Content stored = file_.load();
  losses_ = std::move(stored.losses);
  const WallTime wall = clock.wall();
  const Nanoseconds stop =
      std::min(std::max(wall.since_1970, stored.at.since_1970) - stored.at.since_1970, kLongestStop);
  for (StoredLoss& loss : losses_) {
    if (wall.trusted && stored.at.trusted) loss.age += stop;
    const AlertType type = loss.alert.code.type();
    if (is_reported(loss)) loss.quiet += std::min(stop, Nanoseconds(type.lasts) / kStopsPerLossAlert);
    if (type.group == AlertGroup::source) {
      follow_rename(loss.alert);
      continue;
    }
    // A crash can undo the spool's last drops, and the old reading would then hide new ones.
    LossTally& tally = loss.alert.tally;
    const auto found = std::ranges::find_if(counted, [&](const Alert& one) { return one.is_like(loss.alert); });
    if (found == counted.end()) {
      tally.count = 0;
    } else if (found->tally.series == tally.series && found->tally.count < tally.count) {
      loss.count -= std::min(loss.count, tally.count - found->tally.count);
      tally.count = found->tally.count;
    }
  }
  std::erase_if(losses_, [](const StoredLoss& loss) {
    return !loss.active && loss.alert.tally.series == 0 && loss.confirmed_by.empty();
  });
  update(counted, now_);
}

LossStore::~LossStore() {
  advance();
  if (std::ranges::any_of(losses_, &StoredLoss::active)) mark_unsaved(FileSync::content);
  save();
}

std::vector<Alert> LossStore::update(const std::vector<Alert>& counted, Nanoseconds at) {
  const std::lock_guard lock(mutex_);
  advance();
  for (const Alert& alert : counted) note(alert, at);
  save();
  std::vector<Alert> alerts;
  for (const StoredLoss& loss : losses_) {
    if (loss.active) alerts.push_back(shown(loss));
  }
  return alerts;
}

void LossStore::note_source(const SourceStatus& source) {
  if (const auto losses = losses_of_source(source); !losses.empty()) update(losses, clock_.monotonic());
}

void LossStore::follow_rename(Alert& alert) const {
  const std::string stored_id = alert.tally.source_id.empty() ? alert.about : alert.tally.source_id;
  for (const auto& [name, id] : source_ids_) {
    if (id != stored_id || name == alert.about) continue;
    alert.tally.source_id = id == name ? "" : id;
    alert.about = name;
  }
}

void LossStore::note(Alert alert, Nanoseconds at) {
  const auto source = source_ids_.find(alert.about);
  if (alert.code.type().group == AlertGroup::source && source != source_ids_.end() && source->second != alert.about)
    alert.tally.source_id = source->second;
  const auto found = std::ranges::find_if(losses_, [&](const auto& one) {
    if (!alert.tally.notice.empty()) return one.alert.tally.notice == alert.tally.notice;
    return one.alert.is_like(alert) && one.alert.tally.source_id == alert.tally.source_id;
  });
  StoredLoss& loss = found != losses_.end() ? *found : losses_.emplace_back(StoredLoss{{alert.code, alert.about, ""}});
  const bool continues = loss.alert.tally.series == alert.tally.series;
  if (alert.tally.series == 0) {
    // The source takes a moment to see that its notice has been deleted.
    if ((loss.active && continues && loss.alert.problem == alert.problem) || !has_notice(alert)) return;
  } else if (continues && alert.tally.count <= loss.alert.tally.count) {
    return;
  }
  const std::uint64_t added = alert.tally.count - (continues ? loss.alert.tally.count : 0);
  mark_unsaved(loss.active ? FileSync::none : FileSync::content);
  loss.alert = alert;
  if (added == 0 && alert.tally.series != 0) return;  // a new counter, still at zero
  // A gateway that has confirmed the alert still shows it, so a further loss needs no further report.
  if (!loss.active) loss = {.alert = alert, .active = true, .raised_at = at};
  loss.count += added;
  loss.quiet = Nanoseconds(0);
  loss.news = StoredLoss::News::waiting;
}

bool LossStore::show_new_loss(std::string_view source) {
  const std::lock_guard lock(mutex_);
  bool is_new = false;
  for (StoredLoss& loss : losses_) {
    const bool is_of_source = loss.alert.code.type().group == AlertGroup::source && loss.alert.about == source;
    if (!is_of_source || loss.news == StoredLoss::News::none) continue;
    loss.news = StoredLoss::News::shown;
    is_new = true;
  }
  return is_new;
}

bool LossStore::take_new(AlertCode code) {
  const std::lock_guard lock(mutex_);
  bool is_new = false;
  for (StoredLoss& loss : losses_) {
    if (loss.alert.code != code || loss.news == StoredLoss::News::none) continue;
    loss.news = StoredLoss::News::none;
    is_new = true;
  }
  return is_new;
}

void LossStore::begin_catch_up(std::string_view source) {
  const std::lock_guard lock(mutex_);
  for (StoredLoss& loss : losses_) {
    if (loss.alert.about == source && loss.news == StoredLoss::News::shown) loss.news = StoredLoss::News::none;
  }
}

void LossStore::advance() {
  const Nanoseconds before = std::exchange(now_, clock_.monotonic());
  for (StoredLoss& loss : losses_) {
    if (!loss.active) continue;
    loss.age += now_ - before;
    if (loss.alert.tally.series == 0 && !has_notice(loss.alert)) end(loss);
    const Nanoseconds lasts = loss.alert.code.type().lasts;
    if (lasts == Nanoseconds(0) || !is_reported(loss)) continue;
    loss.quiet += now_ - before;
    if (now_ - saved_at_ >= kSaveQuietTimeEvery) mark_unsaved(FileSync::none);
    if (loss.quiet >= lasts) end(loss);
  }
}

bool LossStore::has_notice(const Alert& alert) const {
  return LossNotice(directory_, alert.tally.notice).count() > 0;
}

bool LossStore::is_reported(const StoredLoss& loss) const {
  return std::ranges::all_of(gateways_, [&](const std::string& gateway) {
    return std::ranges::count(loss.confirmed_by, crc32c(as_bytes(gateway))) > 0;
  });
}

bool LossStore::has_unreported(std::string_view gateway) {
  const std::lock_guard lock(mutex_);
  return std::ranges::any_of(losses_, [this, name = crc32c(as_bytes(gateway))](const StoredLoss& loss) {
    if (std::ranges::count(loss.confirmed_by, name) == 0) return loss.active;
    // A report lists only codes.
    return std::ranges::none_of(losses_,
                                [&](const auto& one) { return one.active && one.alert.code == loss.alert.code; });
  });
}

std::uint64_t LossStore::missing_from_totals(std::string_view gateway) {
  const std::lock_guard lock(mutex_);
  std::uint64_t records = 0;
  for (const StoredLoss& loss : losses_) {
    const Alert& alert = loss.alert;
    if (!is_in_totals(alert.code) || !(alert.about.empty() || alert.about == gateway)) continue;
    if (std::ranges::count(loss.confirmed_by, crc32c(as_bytes(gateway))) == 0)
      records += loss.count - std::min(loss.count, alert.tally.count);
  }
  return records;
}

void LossStore::add_confirmation(StoredLoss& loss, std::string_view gateway) {
  const std::uint32_t name = crc32c(as_bytes(gateway));
  if (std::ranges::count(loss.confirmed_by, name) > 0) return;
  loss.confirmed_by.push_back(name);
  loss.quiet = Nanoseconds(0);
  mark_unsaved(FileSync::none);
}

void LossStore::confirm(std::string_view gateway, const DeviceHealth& report) {
  const std::lock_guard lock(mutex_);
  advance();
  for (StoredLoss& loss : losses_) {
    if (is_in_report(loss, report)) add_confirmation(loss, gateway);
    if (loss.active || std::ranges::count(report.holds, std::string_view(loss.alert.code)) > 0) continue;
    if (std::erase(loss.confirmed_by, crc32c(as_bytes(gateway))) > 0) mark_unsaved(FileSync::none);
  }
  save();
}

void LossStore::note_carried(ByteView bundle, const DeviceHealth& report) {
  const std::lock_guard lock(mutex_);
  for (StoredLoss& loss : losses_) {
    if (!is_in_report(loss, report) || is_reported(loss)) continue;
    if (loss.carried_in.size() >= kMostCarriedReports) loss.carried_in.erase(loss.carried_in.begin() + 1);
    loss.carried_in.push_back(crc32c(bundle));
    mark_unsaved(FileSync::none);
  }
  save();
}

void LossStore::confirm_carried(std::string_view gateway, ByteView bundle) {
  const std::lock_guard lock(mutex_);
  advance();
  for (StoredLoss& loss : losses_) {
    if (std::erase(loss.carried_in, crc32c(bundle)) > 0) add_confirmation(loss, gateway);
  }
  save();
}

Result<std::vector<Alert>> LossStore::clear(std::string_view code) {
  const auto failure = [](const std::string& cause) {
    return Error{ErrorKind::unavailable, "cannot clear the alerts for good: " + cause + "; check the state directory"};
  };
  const std::lock_guard lock(mutex_);
  std::vector<Alert> cleared;
  for (StoredLoss& loss : losses_) {
    const Alert& alert = loss.alert;
    if (!loss.active || !(code.empty() || alert.code == code)) continue;
    if (!alert.tally.notice.empty()) {
      const auto removed = unless_missing(directory_.remove(loss_notice_name(alert.tally.notice)));
      if (!removed) return failure(removed.error().text);
      mark_unsaved(FileSync::content_and_name);
    }
    cleared.push_back(shown(loss));
    end(loss);
  }
  save();
  if (unsaved_) return failure(save_error_);
  return cleared;
}

// The reading stays, so that the same losses raise no new alert. So do the gateways that still show it.
void LossStore::end(StoredLoss& loss) {
  loss = {.alert = loss.alert, .confirmed_by = loss.confirmed_by};
  mark_unsaved(FileSync::content);
}

Alert LossStore::shown(const StoredLoss& loss) const {
  Alert alert = with_source_label(loss.alert);
  alert.since = now_ - loss.age;
  if (alert.tally.series == 0) return alert;
  if (alert.code.type().group != AlertGroup::source && loss.count > 0)
    alert.safety = lost_records_text(alert.code, loss.count);
  if (alert.code.type().group != AlertGroup::gateway)  // that command needs a spool
    alert.action += fmt::format("{}`holdfast alert clear` ends this alert", alert.action.empty() ? "" : ". ");
  if (unsaved_) alert.action += ". A restart may forget it, because it cannot be saved: " + save_error_;
  return alert;
}

void LossStore::mark_unsaved(FileSync sync) {
  unsaved_ = std::max(unsaved_.value_or(sync), sync);
}

void LossStore::save() {
  if (!unsaved_) return;
  const Result<void> saved = file_.save({clock_.wall(), losses_}, *unsaved_);
  saved_at_ = now_;
  save_error_ = saved ? "" : saved.error().text;
  if (saved) unsaved_.reset();
}

}  // namespace holdfast

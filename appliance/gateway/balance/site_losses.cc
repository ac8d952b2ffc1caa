#include "appliance/gateway/balance/site_losses.h"

#include <algorithm>
#include <utility>

#include "forwarder/encoding/utc_time.h"

namespace holdfast {
namespace {

constexpr std::size_t kMostSiteLosses = 12;  // keeps a stored value below 4 KiB
constexpr std::size_t kLongestLossCode = 40;
constexpr std::uint64_t kMostLostRecords = std::uint64_t{1} << 48;  // keeps sums over a fleet in range
constexpr std::array<std::string_view, 7> kLossKindNames{"gone",           "former_spool", "unaccounted",  "absent_hub",
                                                         "untrusted_time", "device_alert", "restored_view"};

// A cleared loss goes first. Otherwise the oldest one that has a successor of its group is added to that.
void remove_one_loss(SiteLosses& losses, const ClearedAt& cleared) {
  auto removed = std::ranges::find_if(losses, [&](const SiteLoss& loss) { return is_cleared(loss, cleared); });
  for (auto loss = losses.begin(); removed == losses.end() && loss != losses.end(); ++loss) {
    const auto heir = std::ranges::find(std::next(loss), losses.end(), loss->group(), &SiteLoss::group);
    if (heir == losses.end()) continue;
    heir->records += loss->records;
    heir->from = loss->may_precede(loss->from) ? Nanoseconds(0) : std::min(heir->from, loss->from);
    removed = loss;
  }
  losses.erase(removed);
}

// Both writers have changed this counter. Each counts its own untrusted times, but both read the same `gone`.
void merge_loss_counter(SiteLosses& losses, const SiteLoss& base, SiteLoss own, const ClearedAt& cleared) {
  const std::uint64_t growth = own.reading - std::min(own.reading, base.reading);
  // Such as the records that remove_one_loss() has moved here.
  const std::uint64_t inherited = own.records - std::min(own.records, base.records + growth);
  const auto stored = find_loss(losses, own.kind, own.id);
  stored->records += inherited;
  if (own.reading < base.reading) stored->reading = std::min(stored->reading, own.reading);
  if (growth == 0) return;
  if (own.kind == LossKind::untrusted_time) own.reading = stored->reading + growth;
  own.until = std::max(own.until, stored->until);
  note_reading(losses, std::move(own), cleared);
}

}  // namespace

LossGroup SiteLoss::group() const {
  if (kind == LossKind::unaccounted || kind == LossKind::absent_hub || kind == LossKind::restored_view)
    return LossGroup::unaccounted;
  if (kind == LossKind::untrusted_time) return LossGroup::untrusted_times;
  return kind == LossKind::device_alert || records == 0 ? LossGroup::uncounted : LossGroup::gone;
}

bool SiteLoss::may_precede(Nanoseconds time) const {
  if (kind == LossKind::untrusted_time) return false;
  // For other alerts, `from` tells only when they were noticed. A lost file or stream may be of any age.
  const bool is_dated = kind != LossKind::device_alert || code == "source_input_refused" ||
                        code == "mqtt_messages_dropped" || code == "source_silent" || code == "source_was_silent";
  return !is_dated || from < time;
}

bool is_cleared(const SiteLoss& loss, const ClearedAt& cleared) {
  return loss.noticed <= cleared.at(static_cast<std::size_t>(loss.group()));
}

SiteLosses::iterator find_loss(SiteLosses& losses, LossKind kind, std::uint64_t id, std::string_view code) {
  return std::ranges::find_if(
      losses, [&](const SiteLoss& loss) { return loss.kind == kind && loss.id == id && loss.code == code; });
}

void raise_loss(SiteLosses& losses, SiteLoss loss, const ClearedAt& cleared) {
  loss.noticed = std::max(loss.until, std::ranges::max(cleared) + Nanoseconds(1));
  if (const auto known = find_loss(losses, loss.kind, loss.id, loss.code); known != losses.end()) losses.erase(known);
  losses.push_back(std::move(loss));
  if (losses.size() > kMostSiteLosses) remove_one_loss(losses, cleared);
}

bool note_reading(SiteLosses& losses, SiteLoss seen, const ClearedAt& cleared) {
  const auto known = find_loss(losses, seen.kind, seen.id);
  const std::uint64_t before = known == losses.end() ? 0 : known->reading;
  if (seen.reading <= before) return false;
  seen.records = seen.reading - before;
  if (known != losses.end() && !is_cleared(*known, cleared)) {
    seen.records += known->records;
    seen.from = std::min(seen.from, known->from);
  }
  raise_loss(losses, std::move(seen), cleared);
  return true;
}

bool lower_reading(SiteLosses& losses, LossKind kind, std::uint64_t id, std::uint64_t reading) {
  const auto known = find_loss(losses, kind, id);
  if (known == losses.end() || known->reading <= reading) return false;
  known->reading = reading;
  return true;
}

void merge_losses(SiteLosses& losses, LossChange change, const ClearedAt& cleared) {
  if (losses == change.before) {
    losses = std::move(change.after);
    return;
  }
  for (const SiteLoss& loss : change.before) {
    if (find_loss(change.after, loss.kind, loss.id, loss.code) == change.after.end()) std::erase(losses, loss);
  }
  for (SiteLoss& own : change.after) {
    const auto former = find_loss(change.before, own.kind, own.id, own.code);
    const SiteLoss base = former == change.before.end() ? SiteLoss() : *former;
    if (own == base) continue;
    const auto stored = find_loss(losses, own.kind, own.id, own.code);
    const bool is_stored = stored != losses.end();
    if (is_stored && *stored != base) {
      if (own.code.empty() && (own.kind == LossKind::gone || own.kind == LossKind::untrusted_time)) {
        merge_loss_counter(losses, base, own, cleared);
        continue;
      }
      own.until = std::max(own.until, stored->until);
      if (!is_cleared(*stored, cleared)) {
        own.records = std::max(own.records, stored->records);
        own.from = std::min(own.from, stored->from);
      }
    } else if (is_stored && own.noticed == base.noticed) {
      *stored = own;  // a lowered reading does not undo a clear
      continue;
    }
    raise_loss(losses, own, cleared);
  }
}

Json stored_time_json(Nanoseconds time) {
  return time > Nanoseconds(0) ? Json(format_time(time.count())) : Json();
}

Nanoseconds stored_time(const Json& value) {
  const auto at = value.is_null() ? std::nullopt : parse_time(value.text());
  return Nanoseconds(at && *at >= 0 && *at <= INT64_MAX / 2 ? *at : 0);
}

Json losses_json(const SiteLosses& losses) {
  return json_list(losses, [](const SiteLoss& loss) {
    Json::Fields fields{{"kind", kLossKindNames.at(static_cast<std::size_t>(loss.kind))},
                        {"id", loss.id},
                        {"reading", loss.reading},
                        {"records", loss.records},
                        {"from", stored_time_json(loss.from)},
                        {"until", stored_time_json(loss.until)},
                        {"noticed", stored_time_json(loss.noticed)}};
    if (!loss.code.empty()) fields.emplace_back("code", loss.code);
    return Json(std::move(fields));
  });
}

SiteLosses losses_from_json(const Json& list) {
  SiteLosses losses;
  for (const Json& fields : list.list()) {
    const auto* const kind = std::ranges::find(kLossKindNames, fields["kind"].text());
    if (kind == kLossKindNames.end() || losses.size() == kMostSiteLosses) continue;
    // A code reaches terminals and metric labels.
    std::string code = fields["code"].text().substr(0, kLongestLossCode);
    std::ranges::replace_if(code, [](char c) { return (c < 'a' || c > 'z') && c != '_'; }, '?');
    losses.push_back({static_cast<LossKind>(kind - kLossKindNames.begin()), fields["id"].count(),
                      std::min(fields["reading"].count(), kMostLostRecords), stored_time(fields["from"]),
                      stored_time(fields["until"]), std::move(code),
                      std::min(fields["records"].count(), kMostLostRecords), stored_time(fields["noticed"])});
  }
  return losses;
}

}  // namespace holdfast

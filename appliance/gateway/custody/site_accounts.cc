#include "appliance/gateway/custody/site_accounts.h"

#include <algorithm>
#include <utility>

#include "crypto/digest.h"
#include "forwarder/bundle/health_report.h"
#include "forwarder/hub_mark.h"

namespace holdfast {
namespace {

constexpr std::string_view kAccountsMagic = "HFA1";
constexpr std::size_t kMostHubRuns = 4096;  // a mark from before them is not checked
constexpr std::size_t kMostSitesOfAccount = 8, kMostPartings = 4, kLongestAccountText = 64;

void keep_mark(SiteAccount& account, const HubMark& mark) {
  std::erase_if(account.marks, [&](const HubMark& known) { return known.is_of_same_run(mark); });
  account.marks.push_back(mark);
  if (account.marks.size() > HubEntry::kMostMarks) account.marks.erase(account.marks.begin());
}

void write_account(const SiteAccount& account, VarintWriter& out) {
  for (const std::uint64_t number :
       {std::uint64_t{account.reads_marks}, account.records, account.checked_at, account.held, account.lost})
    out.number(number);
  out.number(account.sites.size());
  for (const std::string& site : account.sites) out.text(site);
  out.number(account.marks.size());
  for (const HubMark& mark : account.marks) write_mark(mark, out);
  out.number(account.unaccounted.size());
  for (const auto& [parting, records] : account.unaccounted) {
    out.number(parting);
    out.number(records);
  }
}

SiteAccount read_account(VarintReader& in) {
  SiteAccount account;
  account.reads_marks = in.number(1) == 1;
  for (std::uint64_t* number : {&account.records, &account.checked_at, &account.held, &account.lost})
    *number = in.number();
  for (std::size_t left = in.size(kMostSitesOfAccount); left > 0; --left) account.sites.emplace_back(in.text());
  for (std::size_t left = in.size(HubEntry::kMostMarks); left > 0; --left) account.marks.push_back(read_mark(in));
  for (std::size_t left = in.size(kMostPartings); left > 0; --left) {
    const std::uint64_t parting = in.number();
    account.unaccounted[parting] = in.number();
  }
  return account;
}

}  // namespace

Bytes SiteAccounts::encode() const {
  VarintWriter out;
  out.raw(as_bytes(kAccountsMagic));
  for (const std::uint64_t number : {std::uint64_t{hub_}, std::uint64_t{epoch_}, offset_, position_,
                                     unattributed ? *unattributed + 1 : 0, std::uint64_t{runs_.size()}})
    out.number(number);
  for (const Run& run : runs_) {
    out.number(run.id);
    out.number(run.began);
  }
  for (const auto& [fingerprint, account] : devices) {
    out.text(fingerprint);
    write_account(account, out);
  }
  Bytes bytes = out.bytes();
  const std::uint32_t checksum = crc32c(bytes);
  ByteWriter(bytes).u32(checksum);
  return bytes;
}

std::optional<SiteAccounts> SiteAccounts::decode(ByteView bytes) {
  constexpr std::size_t kChecksumBytes = sizeof(std::uint32_t);
  if (bytes.size() < kAccountsMagic.size() + kChecksumBytes || !as_text(bytes).starts_with(kAccountsMagic))
    return std::nullopt;
  const ByteView body = bytes.first(bytes.size() - kChecksumBytes);
  if (crc32c(body) != load_le<std::uint32_t>(bytes.last(kChecksumBytes).data())) return std::nullopt;
  VarintReader in(body.subspan(kAccountsMagic.size()));
  SiteAccounts accounts;
  accounts.hub_ = static_cast<std::uint32_t>(in.number(UINT32_MAX));
  accounts.epoch_ = static_cast<std::uint32_t>(in.number(UINT32_MAX));
  accounts.offset_ = in.number();
  accounts.position_ = in.number();
  if (const std::uint64_t stored = in.number(); stored > 0) accounts.unattributed = stored - 1;
  for (std::size_t left = in.size(kMostHubRuns); left > 0; --left)
    accounts.runs_.push_back({static_cast<std::uint16_t>(in.number(UINT16_MAX)), in.number()});
  while (in.good() && !in.done()) {
    const std::string fingerprint(in.text(kLongestAccountText));
    accounts.devices[fingerprint] = read_account(in);
  }
  return in.good() ? std::optional(std::move(accounts)) : std::nullopt;
}

void SiteAccounts::begin_run(const SpoolState& spool, std::uint16_t run) {
  if (hub_ != spool.hub) *this = {};
  // A new index counts anew. What was taken after the last save cannot be told from a loss then.
  if (!runs_.empty() && epoch_ != spool.epoch) {
    offset_ = position_ - std::min(position_, spool.taken);
    unattributed = 0;
  }
  hub_ = spool.hub;
  epoch_ = spool.epoch;
  const std::uint64_t saved = position_;
  note_taken(spool.taken);
  std::erase_if(runs_, [&](const Run& one) { return one.began > position_; });
  while (std::ranges::count(runs_, run, &Run::id) > 0) ++run;
  runs_.push_back({run, position_});
  if (runs_.size() > kMostHubRuns) runs_.erase(runs_.begin());
  if (position_ >= saved) return;
  // The spool was restored without these accounts, which know what it has lost.
  for (auto& [fingerprint, account] : devices) {
    const auto lost = std::stable_partition(account.marks.begin(), account.marks.end(),
                                            [this](const HubMark& mark) { return mark.position <= position_; });
    const std::vector<HubMark> marks(lost, account.marks.end());
    account.marks.erase(lost, account.marks.end());
    account.checked_at = position_;
    check(account, marks);
  }
}

void SiteAccount::note_stored(const std::string& site, std::uint64_t new_records) {
  records += new_records;
  held += new_records;
  if (!sites.empty() && sites.back() == site) return;
  std::erase(sites, site);
  sites.push_back(site);
  if (sites.size() > kMostSitesOfAccount) sites.erase(sites.begin());
}

HubMark SiteAccounts::give_mark(SiteAccount& account) const {
  const HubMark mark{hub_, runs_.back().id, position_, account.records};
  keep_mark(account, mark);
  if (account.checked_in_run == mark.run) account.checked_at = position_;
  return mark;
}

std::optional<std::uint64_t> SiteAccounts::parting_of(const SiteAccount& account, const HubMark& mark) const {
  const auto run = std::ranges::find(runs_, mark.run, &Run::id);
  if (run != runs_.end() && mark.position >= run->began) {
    const std::uint64_t end = std::next(run) == runs_.end() ? position_ : std::next(run)->began;
    return mark.position > end ? std::optional(end) : std::nullopt;
  }
  // This spool never had that run. It was restored at one of its starts, and hardly before the device's last report.
  std::optional<std::uint64_t> parting;
  for (const Run& one : runs_) {
    if (one.began >= mark.position || parting >= account.checked_at) break;
    parting = one.began;
  }
  return parting;
}

bool SiteAccounts::check(SiteAccount& account, std::span<const HubMark> marks) const {
  const HubEntry known{.marks = account.marks};
  bool changed = false;
  std::vector<HubMark> lost;
  for (const HubMark& mark : marks) {
    if (mark.hub != hub_) continue;
    // The device also counts the records that this spool has forgotten.
    account.records = std::max(account.records, mark.records);
    if (known.covers(mark)) continue;
    changed = true;
    if (parting_of(account, mark)) {
      lost.push_back(mark);
    } else {
      keep_mark(account, mark);
    }
  }
  for (const HubMark& mark : lost) {
    const std::uint64_t parting = parting_of(account, mark).value_or(0);
    std::uint64_t had = 0;
    for (const HubMark& one : account.marks) had = std::max(had, one.position <= parting ? one.records : 0);
    std::uint64_t missing = mark.records - std::min(had, mark.records);
    // A run that this spool never had may itself have followed a restore, whose loss its positions leave out.
    if (std::ranges::count(runs_, mark.run, &Run::id) > 0) missing = std::min(missing, mark.position - parting);
    if (missing > 0) account.unaccounted[parting] = std::max(account.unaccounted[parting], missing);
    if (account.unaccounted.size() > kMostPartings) account.unaccounted.erase(account.unaccounted.begin());
  }
  for (const HubMark& mark : lost) keep_mark(account, mark);
  return changed;
}

bool SiteAccounts::check_report(SiteAccount& account, std::span<const HubMark> marks) const {
  const bool changed = check(account, marks);
  account.checked_at = position_;
  if (!runs_.empty()) account.checked_in_run = runs_.back().id;
  return changed;
}

}  // namespace holdfast

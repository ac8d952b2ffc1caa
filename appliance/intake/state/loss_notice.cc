#include "appliance/intake/state/loss_notice.h"

#include <algorithm>
#include <utility>

#include "crypto/text.h"

namespace holdfast {
namespace {

std::string with_loss_suffix(std::string_view source) {
  return std::string(source) + "+loss";
}

}  // namespace

std::string loss_notice_name(std::string_view source) {
  return source_state_name(with_loss_suffix(source));
}

LossNotice::LossNotice(const std::string& state_dir, std::string_view source)
    : file_(state_dir, with_loss_suffix(source), kLossNoticeKind),
      path_(state_dir + '/' + loss_notice_name(source)),
      tally_{0, 0, std::string(source)} {
  load();
}

LossNotice::LossNotice(FileSystem& files, std::string_view source)
    : file_(files, with_loss_suffix(source), kLossNoticeKind),
      path_(loss_notice_name(source)),
      tally_{0, 0, std::string(source)} {
  load();
}

void LossNotice::load() {
  const auto entries = file_.load();
  if (!entries) {
    count_ = std::max<std::uint64_t>(count_, 1);
    return;
  }
  count_ = 0;
  details_.clear();
  if (entries->empty()) return;
  const std::size_t kept = std::min(entries->size() - 1, kMaxDetails);
  details_.assign(entries->end() - static_cast<std::ptrdiff_t>(kept), entries->end());
  count_ = std::max<std::uint64_t>(parse_decimal<std::uint32_t>(entries->front()).value_or(1), kept);
}

std::string LossNotice::how_to_clear() const {
  if (unsaved_) return "Make the state directory writable, or free disk space";
  return "To clear this alert, run `holdfast alert clear` or delete " + path_;
}

void LossNotice::add(std::string detail) {
  if (details_.size() >= kMaxDetails) details_.erase(details_.begin());
  details_.push_back(std::move(detail));
  if (count_ < UINT32_MAX) ++count_;
  if (tally_.count++ == 0) tally_.series = static_cast<std::uint64_t>(system_clock().monotonic().count());
  unsaved_ = true;
}

bool LossNotice::withdraw(const std::string& detail) {
  const auto found = std::ranges::find(details_, detail);
  if (found == details_.end()) return false;
  details_.erase(found);
  --count_;
  unsaved_ = true;
  return true;
}

Result<void> LossNotice::sync() {
  if (!unsaved_) {
    if (count_ > 0) load();
    return {};
  }
  std::vector<std::string> entries{std::to_string(count_)};
  entries.insert(entries.end(), details_.begin(), details_.end());
  HOLDFAST_TRY(file_.save(entries));
  unsaved_ = false;
  tally_.series = tally_.count = 0;
  return {};
}

}  // namespace holdfast

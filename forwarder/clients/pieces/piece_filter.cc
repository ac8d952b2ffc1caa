#include "forwarder/clients/pieces/piece_filter.h"

#include <algorithm>
#include <atomic>
#include <map>
#include <utility>
#include <vector>

#include "forwarder/date_source.h"
#include "forwarder/encoding/file_piece.h"

namespace holdfast {
namespace {

// So long a piece waits for its join in one call. After 2 s, a gateway would report the target as slow.
constexpr auto kJoinPatience = std::chrono::milliseconds(1500);
constexpr auto kJoinPoll = std::chrono::milliseconds(20);  // the most that a join delays a new record
constexpr std::size_t kMostGrowth = 32768;                 // of one call of the target; more records need another

class PieceFilter final : public Target, public DateTellingTarget {
 public:
  PieceFilter(std::unique_ptr<Target> target, std::unique_ptr<PieceHandler> handler)
      : target_(std::move(target)), handler_(std::move(handler)) {
    target_->let_grow([this] { return grow(); });
    target_->on_unsent([this](std::size_t place) { note_unsent(outer_place(place)); });
  }

  Result<void> deliver(std::span<const Delivery> window, const Report& report) override;
  Result<void> probe() override { return target_->probe(); }
  Result<void> contact() override { return target_->contact(); }
  DateSource date_source() override { return date_source_of(*target_); }
  void interrupt() override {
    interrupted_ = true;
    handler_->interrupt();
    target_->interrupt();
  }
  void disconnect() override {
    handler_->disconnect();
    target_->disconnect();
  }
  void note_kick() override { target_->note_kick(); }
  std::size_t wire_bytes(const DueRecord& record) const override { return target_->wire_bytes(record); }
  void set_device(const DeviceContext& device) override { target_->set_device(device); }
  bool keep_subjects_in_order() override { return target_->keep_subjects_in_order(); }
  RetentionCheck& retention() override { return target_->retention(); }

 private:
  using Time = std::chrono::steady_clock::time_point;
  struct Withheld {
    std::size_t place = 0;
    std::optional<Time> asked_at{};
  };
  // The window of one call of the target. It is a part of the caller's until a piece is withheld, and then a copy.
  struct Passed {
    std::size_t first = 0, size = 0;
    bool is_copy = false;
    std::vector<Delivery> copies{};
    std::vector<std::size_t> places{};    // of the copies in the caller's window
    std::vector<std::size_t> reported{};  // since the copies last dropped their records
  };

  std::span<const Delivery> passed() const {
    return passed_.is_copy ? std::span<const Delivery>(passed_.copies) : window_.subspan(passed_.first, passed_.size);
  }
  std::size_t outer_place(std::size_t place) const {
    return passed_.is_copy ? passed_.places.at(place) : passed_.first + place;
  }
  std::uint64_t bytes_being_stored() const {
    std::uint64_t bytes = 0;
    for (const auto& [place, id] : storing_) bytes += window_[place].record->envelope.payload.size();
    return bytes;
  }
  void sort_new_records();
  void copy_passed(std::size_t place);
  std::span<const Delivery> grow();
  void report_passed(std::size_t place, Outcome outcome);
  void conclude_withheld(Nanoseconds wait);

  const std::unique_ptr<Target> target_;
  const std::unique_ptr<PieceHandler> handler_;
  std::atomic<bool> interrupted_ = false;

  // During deliver().
  std::span<const Delivery> window_;
  const Report* report_ = nullptr;
  std::size_t sorted_ = 0;
  Passed passed_;
  std::vector<Withheld> withheld_;
  std::map<std::size_t, std::string> storing_;  // by place: the file's id of each piece that the target has
};

std::string file_id_of(const Delivery& piece) {
  return std::string(find_header(piece.record->envelope, kPieceHeader).value_or("").substr(0, kFileIdDigits));
}

Result<void> PieceFilter::deliver(std::span<const Delivery> window, const Report& report) {
  target_->set_caller(caller());
  if (!urgent_first()) target_->ignore_priorities();
  window_ = window;
  report_ = &report;
  sorted_ = 0;
  withheld_.clear();
  Result<void> result;
  while (result.ok()) {
    passed_ = {.first = sorted_};
    sort_new_records();
    if (passed_.size > 0) result = target_->deliver(passed(), std::bind_front(&PieceFilter::report_passed, this));
    storing_.clear();
    if (result.ok()) conclude_withheld(kJoinPoll);
    const bool is_done = withheld_.empty() && sorted_ == window_.size();
    if (interrupted_.exchange(false) && !is_done) result = Error{ErrorKind::unavailable, "interrupted"};
    if (is_done) break;
    if (result.ok()) window_ = grown(window_);
  }
  passed_ = {};
  return result;
}

void PieceFilter::copy_passed(std::size_t place) {
  passed_.copies.push_back(window_[place]);
  passed_.places.push_back(place);
}

// The copies must not move while the target uses them.
void PieceFilter::sort_new_records() {
  for (; sorted_ < window_.size() && (!passed_.is_copy || passed_.size < passed_.copies.capacity()); ++sorted_) {
    const Delivery& delivery = window_[sorted_];
    const bool piece = is_piece(delivery.record->envelope);
    if (piece && !handler_->passes(delivery, bytes_being_stored())) {
      withheld_.push_back({sorted_});
      if (std::exchange(passed_.is_copy, true)) continue;
      passed_.copies.reserve(window_.size() + kMostGrowth);
      for (std::size_t place = passed_.first; place < sorted_; ++place) copy_passed(place);
      continue;
    }
    if (piece) storing_.emplace(sorted_, file_id_of(delivery));
    if (passed_.is_copy) copy_passed(sorted_);
    ++passed_.size;
  }
}

std::span<const Delivery> PieceFilter::grow() {
  static const DueRecord kReleased;
  conclude_withheld(Nanoseconds(0));
  window_ = grown(window_);
  sort_new_records();
  if (!passed_.is_copy) return passed();
  for (const std::size_t place : std::exchange(passed_.reported, {})) passed_.copies[place].record = &kReleased;
  return passed();
}

void PieceFilter::report_passed(std::size_t place, Outcome outcome) {
  const std::size_t outer = outer_place(place);
  passed_.reported.push_back(place);
  if (storing_.erase(outer) > 0 && is_accepted(outcome))
    outcome = handler_->after_storing(window_[outer], std::move(outcome));
  (*report_)(outer, outcome);
}

// A piece whose join goes on counts as unsent, so that its next attempt follows at once and costs it nothing.
void PieceFilter::conclude_withheld(Nanoseconds wait) {
  std::erase_if(withheld_, [&](Withheld& one) {
    const Delivery& piece = window_[one.place];
    const std::string id = file_id_of(piece);
    if (std::ranges::any_of(storing_, [&](const auto& entry) { return entry.second == id; })) return false;
    const Time now = std::chrono::steady_clock::now();
    one.asked_at = one.asked_at.value_or(now);
    std::optional<Outcome> outcome = handler_->conclude(piece, std::exchange(wait, Nanoseconds(0)));
    if (!outcome && now - *one.asked_at < kJoinPatience) return false;
    if (!outcome || outcome->kind == OutcomeKind::hold_lane) note_unsent(one.place);
    (*report_)(one.place, std::move(outcome).value_or(retry(kJoinInProgress)));
    return true;
  });
}

class PieceHold final : public PieceHandler {
 public:
  bool passes(const Delivery& /*piece*/, std::uint64_t /*coming*/) override { return false; }
  std::optional<Outcome> conclude(const Delivery& /*piece*/, Nanoseconds /*wait*/) override {
    return hold_lane("pieces_unsupported");
  }
};

}  // namespace

std::unique_ptr<Target> filter_pieces(std::unique_ptr<Target> target, std::unique_ptr<PieceHandler> handler) {
  return std::make_unique<PieceFilter>(std::move(target), std::move(handler));
}

std::unique_ptr<Target> hold_pieces(std::unique_ptr<Target> target) {
  return filter_pieces(std::move(target), std::make_unique<PieceHold>());
}

}  // namespace holdfast

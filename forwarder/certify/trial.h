// What the checks of a certification stand on: records made for them, deliveries that are waited for and never for
// ever, and what the upstream holds afterwards.
//
// Threads: one, but for what a Delivering does meanwhile on its own.
#pragma once

#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "forwarder/certify/certification.h"
#include "forwarder/net/bounded_call.h"
#include "forwarder/readback/keyed_readback.h"
#include "forwarder/readback/subscriber_readback.h"

namespace holdfast {

using TrialRecord = std::shared_ptr<const DueRecord>;
using TrialBatch = std::vector<TrialRecord>;

struct Judgement {
  Proof verdict = Proof::unproven;
  std::string reason;
};

// One deliver(), as it ended.
struct Attempt {
  bool returned = true;        // false: only when it was interrupted, or not even then
  bool usable = true;          // false: the target is still in that call, and left behind with it
  bool broke_promise = false;  // a record was reported twice, or all is said to be well and one was not reported
  Result<void> result;
  std::vector<std::optional<Outcome>> outcomes;  // by place

  bool accepted(std::size_t place) const;
  bool rejected(std::size_t place) const;
  std::size_t count_accepted() const;
};

// A deliver() on a thread of its own.
class Delivering {
 public:
  Delivering(std::shared_ptr<Target> target, TrialBatch batch);
  const TrialBatch& batch() const;
  // A stop interrupts it, which is then no fault of the target.
  Attempt finish(Moment deadline, const std::stop_token& stop);

 private:
  struct Work;
  std::shared_ptr<Work> work_;
  std::optional<BoundedCall> call_;
};

// Records delivered as the forwarder does it: again under the same key, until they are taken or refused.
struct Carried {
  std::vector<bool> accepted;
  std::size_t duplicates = 0;  // of them, by the target's own word
  bool rejected = false;       // one was
  bool unfit = false;          // the upstream is not safe, the target says, so it sends nothing there
  bool hung = false;           // a delivery did not return
  bool broke_promise = false;
  bool unexplained = false;  // the upstream responded with an error that may or may not be about the payload
  std::string why;   // why not all were accepted, in our words
  bool all() const;  // accepted, and nothing else is to be said
};

class Trial {
 public:
  Trial(CertifiedTarget target, const CertificationOptions& options);

  const CertifiedTarget& about() const { return target_; }
  const CertificationOptions& options() const { return options_; }

  // --- Records
  TrialRecord make_record(std::string_view check, std::size_t filler = 0, std::string_view text = {});
  TrialBatch make_records(std::string_view check, std::size_t count);
  const TrialBatch& made() const { return made_; }
  // Adds the records that an earlier run may have sent, under every key that they may have had.
  void make_earlier_records(std::size_t count);
  // Why the records could not be kept apart from real ones; nothing may be sent then. Empty if they can.
  const std::string& key_problem() const { return key_problem_; }
  std::string key_advice() const;  // for a rejected record; may be empty

  // --- Deliveries
  std::shared_ptr<Target> make_target(const std::string& connect_to = {}) const { return target_.make(connect_to); }
  Moment give_up(const TrialBatch& batch) const;  // when a delivery that begins now is late
  // One that was begun: what it confirmed is remembered.
  Attempt finish(Delivering& delivering, Moment deadline);
  Attempt deliver(const std::shared_ptr<Target>& target, const TrialBatch& batch);
  Carried carry(const std::shared_ptr<Target>& target, const TrialBatch& batch);

  bool may_have_sent() const { return may_have_sent_; }

  // Everything that was called delivered so far, each once.
  TrialBatch confirmed() const { return {confirmed_.begin(), confirmed_.end()}; }

  // What the target reported during the first delivery. Later ones may have asked over a faulty connection.
  void set_findings(std::vector<RetentionFinding> findings) { findings_ = std::move(findings); }
  const std::vector<RetentionFinding>& findings() const { return findings_; }

  // The result of the check "silence", which runs together with the one before it.
  void set_silence(Judgement silence) { silence_ = std::move(silence); }
  const Judgement& silence() const { return silence_; }

  // --- What is there
  bool sees() const { return readback_ != nullptr; }
  // The upstream is a broker, which passes on every copy and stores nothing that could be removed.
  bool is_broker() const { return subscriber_ != nullptr; }
  void go_blind(const std::string& why);  // what it holds cannot be asked, for the whole of this trial
  Result<std::vector<Held>> look(const TrialBatch& batch);
  // Whether the first record is there, or appears within `patience`.
  bool appears(const TrialBatch& batch, Nanoseconds patience);
  // Of records that were confirmed: `passed` with that reason when each is there once, as sent.
  Judgement judge(const TrialBatch& batch, const std::string& passed);
  Result<void> remove(const TrialBatch& batch);
  std::string leftovers() const { return readback_->leftovers(); }  // after a successful remove()
  Nanoseconds seen_late() const { return seen_late_; }  // the longest that a confirmed record could not be seen

  // --- Time
  bool over() const;
  void pause(Nanoseconds time) const;  // or until stopped

 private:
  // What the read-back answers; nothing once it was late, for then it may still be at it.
  template <typename Answer>
  Result<Answer> ask(std::function<Result<Answer>()> question);
  // Raises `late` to the time for which records were missing before they appeared.
  Result<std::vector<Held>> look_until_there(const TrialBatch& batch, Nanoseconds patience, Nanoseconds& late);
  Judgement judge_unseen() const;
  Judgement judge_not_passed_on() const;

  CertifiedTarget target_;
  std::shared_ptr<Readback> readback_;  // shared with a question that hangs
  std::shared_ptr<const KeyedReadback> keys_;  // the same object, if it is one; kept when read-back is unavailable
  std::shared_ptr<const SubscriberReadback> subscriber_;  // likewise
  std::string key_problem_;
  bool may_have_sent_ = false;
  bool readback_hangs_ = false;
  const CertificationOptions options_;
  const Moment end_;
  TrialBatch made_;
  std::set<TrialRecord> confirmed_;
  std::set<TrialRecord> confirmed_as_new_;
  std::set<TrialRecord> repeats_taken_as_new_;
  bool repeat_recognised_ = false;
  std::vector<RetentionFinding> findings_;
  Judgement silence_;
  Nanoseconds seen_late_{0};
};

// A delivery without an injected fault was too slow. That says nothing about safety.
Judgement judge_late();
// The run was stopped or reached its time limit.
Judgement judge_out_of_time();
// The target reported a record twice, or not at all.
Judgement judge_misreported();

// Of what a carry did not bring about: failed, or unproven where it may come later.
Judgement judge_untaken(const Trial& trial, const Carried& carried);

}  // namespace holdfast

// Delivers the bundles of a stick through a Relay in plain mode, and does what a device would do over a link: it
// retries briefly, passes subjects that keep timing out, and proves rejections (D1). It adds the outcomes to the
// report.
//
// Threads: one. Nothing else may use the relay meanwhile, because the targets' counts show which of them rejected.
#pragma once

#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "appliance/gateway/relay/rejection_proof.h"
#include "appliance/gateway/relay/relay.h"
#include "appliance/service/carry/carry_report.h"

namespace holdfast {

class StickDelivery {
 public:
  // A bundle whose receipt can be written.
  struct Concluded {
    std::shared_ptr<const AuthenticBundle> bundle;
    std::vector<Outcome> outcomes;
  };

  // The arguments outlive it.
  StickDelivery(const Config& config, Relay& relay, CarryReport& report);

  // `is_repeat`: an earlier unload may have passed the file's records to a target.
  void begin_file(bool is_repeat);
  // Records that have an outcome in `earlier`, which may be empty, keep it and are not delivered. A bundle with a
  // rejection waits for proof, so the result can lack this bundle and have previous ones.
  std::vector<Concluded> deliver(const std::shared_ptr<const AuthenticBundle>& bundle,
                                 std::vector<std::optional<Outcome>> earlier = {});
  // Returns the bundles that still waited.
  std::vector<Concluded> end_file();

 private:
  struct Delivered : Concluded {
    std::vector<bool> earlier{};
    std::set<std::pair<std::size_t, std::size_t>> unproven{};  // the place, and the target that rejected it
    std::vector<RelayTargetStatus> holding{};                  // the required targets that held some of the records
  };
  struct AcceptedRecord {
    std::shared_ptr<const AuthenticBundle> bundle;
    std::size_t place = 0;
  };

  bool keeps_timing_out(const std::string& subject) const;
  void note_timeouts(const Delivered& delivered, std::span<const std::size_t> attempted);
  std::vector<std::size_t> places_to_attempt(const Delivered& delivered);
  void attempt(Delivered& delivered, std::span<const std::size_t> places, bool is_repeat);
  void note_attempt(Delivered& delivered, std::span<const std::size_t> places, const RelayTargetStatus& before,
                    const RelayTargetStatus& after, std::size_t target);
  void retry_records(Delivered& delivered);
  void await_joins(Delivered& delivered);
  void remember_accepted(const Delivered& delivered);
  bool is_provable(const Delivered& delivered, bool last_resort);
  std::vector<Concluded> conclude(std::size_t most_left);
  std::string returned_text(const Delivered& delivered, std::size_t place);
  void report_outcome(const Delivered& delivered, std::size_t place);

  const Config& config_;
  Relay& relay_;
  CarryReport& report_;
  std::vector<RejectionProof> proofs_;                                         // by target
  std::map<std::size_t, AcceptedRecord> last_accepted_;                        // by target
  std::map<std::pair<std::string, std::string>, std::string> first_subjects_;  // by site and code
  // Of the current file.
  bool is_repeat_ = false;
  std::deque<Delivered> waiting_;
  // Bundles in a row with a timeout and without an accepted record. Each delays the rest of the stick (D3).
  std::map<std::string, int> subject_timeouts_;
  std::map<const RouteConfig*, int> route_timeouts_;
};

}  // namespace holdfast

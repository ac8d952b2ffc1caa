// A spool on a simulated disk, and a plain account of what it has promised: for tests that cut, fail and look.
#pragma once

#include <gtest/gtest.h>

#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "spool/spool.h"
#include "tests/support/sim/simulated_clock.h"
#include "tests/support/sim/simulated_file_system.h"

namespace holdfast {

class SpoolWorld {
 public:
  explicit SpoolWorld(std::uint64_t seed = 1);

  // A message number: its identity and content follow from it.
  Arrival message(std::uint64_t number, const std::string& content = "") const;

  // Opens the spool and names its targets: "hub", and with two targets also "shore". Nothing on failure.
  bool open();
  void forget() { spool.reset(); }  // the process is gone
  bool close(Nanoseconds within = std::chrono::seconds(10));

  // Puts messages first..first+count-1; those with a verdict count as acknowledged.
  bool put(std::uint64_t first, std::uint64_t count);
  // Delivers what is due for a target, at most `limit`; the upstream has it from then on, whether or not it is settled.
  // Returns how many; negative on an error.
  int deliver(TargetNumber target, std::size_t limit = 1000, Fate fate = Fate::delivered);
  std::size_t due_count(TargetNumber target);  // to a reader that begins anew
  bool maintain(int rounds = 1);
  // Until nothing is urgent any more.
  bool settle_down(int most = 2000);
  bool pass(Nanoseconds time);  // advances the clock, then as settle_down()
  bool write_settlements();     // at once: the clock stands still
  bool remove_names();          // lets enough time pass for settlements to be written and their names to be unlinked

  std::vector<std::string> names() const;  // the paths under records/, except the packs' own
  std::vector<std::string> packs() const;  // those
  std::string path_of(const RecordSummary& record) const;  // its long name if that exists, else its short one
  void corrupt_first_commit();  // a bit of each pending record's frame in the journal; they must be of that commit

  // Every promise that can be looked at, after a start: what was acknowledged is due or was delivered; the accounting
  // balances; no plaintext is on the disk. Delivers everything, and sees that a redelivery makes no second record.
  void expect_promises(const std::string& when);
  // Stops cleanly, starts again: what was delivered stays so.
  void expect_nothing_comes_back(std::uint64_t taken, const std::string& when);

  const bool crypto_ready = init_crypto();
  SimulatedFileSystem fs;
  FileSystem* seam = &fs;  // what the spool is opened with: a test may put something between
  SimulatedClock clock;
  SpoolOptions options;
  SecretKey key = SecretKey::random();
  std::unique_ptr<Spool> spool;
  bool two_targets = false;
  bool streamless = false;  // messages have no stream position, like those of an HTTP source
  std::size_t noise_bytes = 0;  // added to each payload, so that packs do not compress to one block
  TargetNumber hub{}, shore{};
  RouteNumber route{};
  std::string last_error;
  std::set<std::uint64_t> acknowledged;                       // message numbers
  std::map<std::uint64_t, std::set<TargetNumber>> delivered;  // upstream has it
  std::map<TargetNumber, DueCursor> cursors;
  std::set<std::uint64_t> may_be_missing;  // the test destroyed them
  bool may_repeat = false;                 // it destroyed the index: what had left may come once more (I8)

 private:
  void expect_duplicates(const std::string& when);
  bool open_and_name();
  bool remember(const Error& error);

  bool rows_were_lost_ = false;
  std::map<std::uint64_t, Arrival> redeliveries_;  // of what was due, by number
};

// The number in a message's payload.
std::uint64_t message_number(const Envelope& envelope);

// Cuts the payload to `size`, or extends it with bytes that do not compress. They follow from its message number.
void resize_with_noise(Envelope& envelope, std::size_t size);

// The longest that a settlement waits to be written, and that the name of a removed record then stays.
inline constexpr std::chrono::seconds kSettlementsWritten{4};
inline constexpr std::chrono::minutes kNamesRemoved{10};

inline constexpr std::string_view kMarker = "PLAINTEXT-MARKER";

}  // namespace holdfast

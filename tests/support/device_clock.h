// Stages the clocks and boots of a device without a clock battery, for programs that a test starts.
//
// The true time is the machine's own, which is never changed. A change applies at once to running programs, but
// holdfast asks the kernel at most once a second whether the clock is synchronised. File times are not staged.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "spool/base/clock.h"
#include "tests/support/temporary_directory.h"

namespace holdfast {

class DeviceClock {
 public:
  // What adjtimex(2) reports. chrony without `rtcsync` reports a small error but leaves STA_UNSYNC set.
  enum class Kernel : std::uint8_t { unsynchronised, synchronised, chrony };

  DeviceClock();  // boots
  ~DeviceClock();
  DeviceClock(const DeviceClock&) = delete;
  DeviceClock& operator=(const DeviceClock&) = delete;

  // Begins a boot with a new boot id, a boot clock at 10 s and an unsynchronised wall clock in 1970. End the programs
  // of the previous boot first.
  void boot();
  // Sets the true time and reports a synchronised kernel, as NTP does.
  void synchronise() { set(Nanoseconds(0), Kernel::synchronised); }
  // Sets the wall clock to the true time plus `error`.
  void set(Nanoseconds error, Kernel kernel);

  // For Appliance::launch() and Program::start(). It stays valid across boots.
  std::vector<std::string> environment() const;
  // Returns `argv` with that environment, for run_program().
  std::vector<std::string> command(const std::vector<std::string>& argv) const;

 private:
  struct Shared;

  TemporaryDirectory directory_;
  Shared* shared_ = nullptr;
};

}  // namespace holdfast

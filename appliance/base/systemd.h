// What the service manager is told (sd_notify(3)), and its journal. Does nothing where there is none. Threads: any.
#pragma once

#include <string>

#include "appliance/base/log.h"
#include "spool/base/clock.h"

namespace holdfast {

void notify_ready();
// notify_ready() ends it.
void notify_reloading();
void notify_stopping();
void notify_watchdog();
// How often to call it: several times within WatchdogSec, and at least every ten seconds.
Nanoseconds watchdog_interval();
void notify_status(const std::string& line);
// A start, reload or stop may take this much longer from now. It postpones the watchdog too.
void notify_extend_timeout(Nanoseconds by);
// A line of a command's own in the system's journal (sd_journal_print(3)); false where there is none.
bool tell_journal(const std::string& line);

// Whether this process's memory can be swapped to a disk (I7). The units set MemorySwapMax=0, but systemd ignores that
// without the kernel's memory controller. `root` has /proc and /sys.
bool may_swap_to_disk(const std::string& root);
void warn_of_swap(Log& log);

}  // namespace holdfast

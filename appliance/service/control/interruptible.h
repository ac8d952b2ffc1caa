// Work of a command that whoever waits for it may end early. The first signal (SIGINT, SIGTERM, SIGHUP) asks it to
// stop, and it puts away what it has made; the next one ends the process at once, with exit status 75.
//
// The work runs on a thread of its own, which has ended when this returns.
#pragma once

#include <functional>
#include <stop_token>
#include <string>

namespace holdfast {

// `farewell` is said to standard error at the first signal.
void run_interruptible(std::stop_source stop, const std::string& farewell, const std::function<void()>& work);

}  // namespace holdfast

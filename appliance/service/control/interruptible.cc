#include "appliance/service/control/interruptible.h"

#include <cstdio>
#include <cstdlib>
#include <thread>

#include "appliance/base/exit_code.h"
#include "appliance/service/control/control_loop.h"

namespace holdfast {

void run_interruptible(std::stop_source stop, const std::string& farewell, const std::function<void()>& work) {
  ControlLoop loop;
  loop.on_signal([&](int) {
    if (!stop.request_stop()) std::_Exit(kExitTemporary);
    std::fprintf(stderr, "%s\n", farewell.c_str());
  });
  const std::jthread working([&] {
    work();
    loop.stop();
  });
  loop.run();
}

}  // namespace holdfast

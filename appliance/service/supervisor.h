// The service process: signals, the control socket and the watchdog, around one Service at a time.
//
// A reload happens inside the process. The file is validated while the service works. Then the Service is stopped, the
// spool is closed and opened again, and a new Service starts; if that fails, the previous configuration starts again.
// The control socket stays open throughout, and commands that arrive meanwhile wait.
//
// Threads: the calling thread runs the control loop, and one more thread performs reloads.
#pragma once

#include "appliance/base/log.h"
#include "appliance/service/custody.h"
#include "appliance/service/reload.h"

namespace holdfast {

// Call before the first thread starts. A SIGHUP during startup then causes a reload instead of ending the process.
void defer_reload_signal();

// Returns the exit code within 20 seconds of SIGTERM or SIGINT. Exits with 75 instead of returning if the spool fails
// or a loop hangs (watchdog.h).
int run_service(ServiceConfig config, const SecretKey& key, Custody custody, Log& log);

}  // namespace holdfast

// Explains why the process ends when the system refuses it a thread, which std::thread reports by throwing.
#pragma once

namespace holdfast {

// Installs a terminate handler. Call it once, before any thread starts. Other uncaught exceptions still abort.
void report_thread_failures();

}  // namespace holdfast

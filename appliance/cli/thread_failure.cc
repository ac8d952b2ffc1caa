#include "appliance/cli/thread_failure.h"

#include <pthread.h>

#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <exception>

#include "appliance/base/exit_code.h"

namespace holdfast {
namespace {

std::terminate_handler earlier_terminate_handler = nullptr;

// The exception does not say which call failed, so this tries to start a thread itself.
// Nothing is cleaned up: to the spool, this exit is a crash like any other.
void exit_if_threads_are_refused() {
  pthread_t thread{};
  const auto nothing = [](void*) -> void* { return nullptr; };
  const int error = ::pthread_create(&thread, nullptr, nothing, nullptr);
  if (error == 0) return earlier_terminate_handler();
  const bool is_limit = error == EAGAIN;
  (void)std::fprintf(stderr, "holdfast: cannot start a thread: %s; %s\n", std::strerror(error),
                     is_limit ? "raise the limit on tasks or memory (TasksMax, ulimit -u, or the container's)"
                              : "a container's seccomp filter may refuse clone3, so upgrade Docker or allow that call");
  std::_Exit(is_limit ? kExitTemporary : kExitFailed);
}

}  // namespace

void report_thread_failures() {
  earlier_terminate_handler = std::set_terminate(exit_if_threads_are_refused);
}

}  // namespace holdfast

#include "appliance/cli/command_line.h"
#include "appliance/cli/thread_failure.h"

int main(int argc, char** argv) {
  holdfast::report_thread_failures();
  return holdfast::run_command_line(argc, argv);
}

# Run at every build: writes the commit of SOURCE to the C++ file OUTPUT, which is touched only if it changes.

# `git archive` replaces this placeholder (.gitattributes).
set(commit "$Format:%h$")
if(commit MATCHES "^\\$")
  set(commit "")
  # Without .git, git would describe a repository that merely contains the source.
  if(EXISTS ${SOURCE}/.git)
    execute_process(COMMAND git -C ${SOURCE} describe --always --dirty --exclude=*
                    OUTPUT_VARIABLE commit OUTPUT_STRIP_TRAILING_WHITESPACE ERROR_QUIET)
  endif()
endif()
if(commit STREQUAL "")
  set(commit unknown)
endif()
file(CONFIGURE OUTPUT ${OUTPUT} CONTENT [[
#include "appliance/base/build_commit.h"

const char* holdfast::build_commit() { return "@commit@"; }
]])

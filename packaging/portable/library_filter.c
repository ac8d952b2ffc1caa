// An audit module (rtld-audit(7)) that makes the bundled loader take every library from the bundled directory.
// The host's libraries are built for another C library. This covers all that is opened at run time: NSS and gconv
// modules, OpenSSL providers, ODBC drivers and MariaDB's plugins. It is linked without a C library.
#define _GNU_SOURCE
#include <link.h>
#include <stdbool.h>
#include <stddef.h>

static bool started;

unsigned la_version(unsigned version) {
  return version < LAV_CURRENT ? version : LAV_CURRENT;
}

void la_activity(uintptr_t* cookie, unsigned flag) {
  (void)cookie;
  if (flag == LA_ACT_CONSISTENT) started = true;
}

// Returns the name to try instead, or null to skip it.
char* la_objsearch(const char* name, uintptr_t* cookie, unsigned flag) {
  (void)cookie;
  if (flag != LA_SER_ORIG) return flag == LA_SER_LIBPATH ? (char*)name : NULL;
  const char* file = name;
  for (const char* at = name; *at != '\0'; ++at)
    if (*at == '/') file = at + 1;
  // A path at startup comes from LD_PRELOAD or /etc/ld.so.preload, which Raspberry Pi OS uses. A refusal would print an
  // error at every start, so a library that is needed anyway takes its place.
  return file != name && !started ? "libm.so.6" : (char*)file;
}

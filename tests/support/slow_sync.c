// Preloaded into the program under test: a medium on which every sync takes its time, now and then stalls, or fails once.
//
//   SLOW_SYNC_MS      what each sync takes at least
//   SLOW_SYNC_STALL   what every SLOW_SYNC_EVERYth of a thread takes
//   SLOW_SYNC_FAIL    the number of the sync that fails; the next one says that all is well, as the kernel does
//   SLOW_SYNC_FAILS   the only function whose calls count there
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

static long setting(const char *name) {
  const char *text = getenv(name);
  return text == NULL ? 0 : atol(text);
}

static void be_slow(void) {
  static _Thread_local long count;  // with one count for all threads, every stall could miss the commits
  const long every = setting("SLOW_SYNC_EVERY");
  const long number = ++count;
  const long ms = every != 0 && number % every == 0 ? setting("SLOW_SYNC_STALL") : setting("SLOW_SYNC_MS");
  const struct timespec rest = {ms / 1000, ms % 1000 * 1000000};
  clock_nanosleep(CLOCK_MONOTONIC, 0, &rest, NULL);
}

// No record depends on that file, so the service continues if it cannot be saved.
static int is_read_position(int fd) {
  char link[32], path[4096] = "";
  snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
  return readlink(link, path, sizeof path - 1) > 0 && strstr(path, "+read.state") != NULL;
}

static int fails(const char *name, int fd) {
  static atomic_long count;
  const char *only = getenv("SLOW_SYNC_FAILS");
  if (only != NULL && strcmp(only, name) != 0) return 0;
  if (setting("SLOW_SYNC_FAIL") == 0 || is_read_position(fd)) return 0;
  return atomic_fetch_add(&count, 1) + 1 == setting("SLOW_SYNC_FAIL");
}

#define SLOW(name)                                           \
  int name(int fd) {                                         \
    int (*real)(int) = (int (*)(int))dlsym(RTLD_NEXT, #name); \
    be_slow();                                               \
    if (fails(#name, fd)) return errno = EIO, -1;            \
    return real(fd);                                         \
  }
SLOW(fsync)
SLOW(fdatasync)
SLOW(syncfs)

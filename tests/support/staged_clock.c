// Preloaded into the program under test, to give it the clocks and the boot id that DeviceClock stages.
//
// STAGED_CLOCK names a file with three 64-bit numbers, which the test may change at any time: nanoseconds to add to the
// wall clock, nanoseconds to add to the boot clock, and a value of DeviceClock::Kernel. STAGED_BOOT_ID names the file
// that is opened in place of the kernel's boot id. The machine's own clock is only read.
#undef _FILE_OFFSET_BITS
#undef _TIME_BITS
#include <dlfcn.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/timex.h>
#include <time.h>
#include <unistd.h>

enum { kWallShift, kBootShift, kKernel, kNumbers };
enum { kUnsynchronised, kSynchronised, kChrony };
static const int64_t kSecond = 1000000000;

static const volatile int64_t* numbers;

__attribute__((constructor)) static void map_numbers(void) {
  const char* path = getenv("STAGED_CLOCK");
  const int fd = path == NULL ? -1 : open(path, O_RDONLY | O_CLOEXEC);
  if (fd < 0) abort();
  void* mapped = mmap(NULL, kNumbers * sizeof(int64_t), PROT_READ, MAP_SHARED, fd, 0);
  if (mapped == MAP_FAILED) abort();
  close(fd);
  numbers = mapped;
}

static int64_t staged(int which) {
  return numbers == NULL ? 0 : numbers[which];
}

int clock_gettime(clockid_t id, struct timespec* now) {
  if (syscall(SYS_clock_gettime, id, now) != 0) return -1;
  int64_t ns = now->tv_sec * kSecond + now->tv_nsec;
  if (id == CLOCK_REALTIME || id == CLOCK_REALTIME_COARSE) ns += staged(kWallShift);
  if (id == CLOCK_BOOTTIME) ns += staged(kBootShift);
  now->tv_sec = (time_t)(ns / kSecond);
  now->tv_nsec = (long)(ns % kSecond);
  return 0;
}

int gettimeofday(struct timeval* now, void* zone) {
  (void)zone;
  struct timespec exact = {0};
  clock_gettime(CLOCK_REALTIME, &exact);
  now->tv_sec = exact.tv_sec;
  now->tv_usec = exact.tv_nsec / 1000;
  return 0;
}

time_t time(time_t* now) {
  struct timespec exact = {0};
  clock_gettime(CLOCK_REALTIME, &exact);
  if (now != NULL) *now = exact.tv_sec;
  return exact.tv_sec;
}

int adjtimex(struct timex* answer) {
  const int64_t kernel = staged(kKernel);
  *answer = (struct timex){.status = kernel == kSynchronised ? 0 : STA_UNSYNC,
                           .maxerror = kernel == kUnsynchronised ? 16000000 : 50000};
  return kernel == kSynchronised ? TIME_OK : TIME_ERROR;
}

static FILE* open_staged(const char* function, const char* path, const char* mode) {
  FILE* (*real)(const char*, const char*) = (FILE * (*)(const char*, const char*)) dlsym(RTLD_NEXT, function);
  const char* boot_id = getenv("STAGED_BOOT_ID");
  return real(boot_id != NULL && strcmp(path, "/proc/sys/kernel/random/boot_id") == 0 ? boot_id : path, mode);
}

FILE* fopen(const char* path, const char* mode) {
  return open_staged("fopen", path, mode);
}

FILE* fopen64(const char* path, const char* mode) {
  return open_staged("fopen64", path, mode);
}

#include "appliance/base/allocator.h"

#include <malloc.h>

#include <algorithm>
#include <thread>

namespace holdfast {

void configure_allocator() {
  // glibc sweeps its fast bins at every allocation of 1 KiB or more, which includes most payloads.
  ::mallopt(M_MXFAST, 0);
  // glibc would otherwise raise both after freeing one large buffer, and then keep such buffers in every arena.
  // Much lower values cost a quarter more CPU time, in page faults.
  ::mallopt(M_MMAP_THRESHOLD, 2 << 20);
  ::mallopt(M_TRIM_THRESHOLD, 2 << 20);
  // A thread's arena keeps free memory at its top, even after malloc_trim(), and each reload gives the busy threads
  // other arenas. With the default of eight arenas for each CPU, memory would grow for dozens of reloads.
  ::mallopt(M_ARENA_MAX, static_cast<int>(std::max(2U, std::thread::hardware_concurrency() / 2)));
}

void release_free_memory() {
  (void)::malloc_trim(0);
}

}  // namespace holdfast

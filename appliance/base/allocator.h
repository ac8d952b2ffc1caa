// Settings of glibc's allocator that keep the memory of a long-running process level. Threads: any.
#pragma once

namespace holdfast {

// Call once, before the process starts its sources, targets and servers.
void configure_allocator();

// Returns free pages to the kernel. It visits the whole heap, so call it only after much has been freed.
void release_free_memory();

}  // namespace holdfast

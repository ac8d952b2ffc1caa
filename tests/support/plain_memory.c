// Linked into the crash tests, which open a spool many thousand times and would spend a third of their time allocating.
// The other tests, and all tests under sanitizers, use libsodium's guarded memory and SQLite's defaults.
#include <malloc.h>
#include <sodium.h>
#include <sqlite3.h>
#include <stdlib.h>

void* __wrap_sodium_malloc(size_t size) {
  return malloc(size);
}

int __wrap_sodium_mprotect_readonly(void* memory) {
  (void)memory;
  return 0;
}

// Wiped, so that a key that is used after it was freed is a wrong key.
void __wrap_sodium_free(void* memory) {
  sodium_memzero(memory, malloc_usable_size(memory));
  free(memory);
}

// SQLite's memory statistics take a lock for each allocation, and nothing reads them.
__attribute__((constructor)) static void omit_sqlite_statistics(void) {
  if (sqlite3_config(SQLITE_CONFIG_MEMSTATUS, 0) != SQLITE_OK) abort();
}

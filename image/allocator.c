/*
 * Doug Lea's malloc for the interpreter and every module that it loads. musl's own returns each freed group of blocks
 * to the kernel at once, and maps it again for the next one: a fifth of the time of a program's start.
 */
#define _GNU_SOURCE
#include <stdint.h>
#include <sys/mman.h>
#include <unistd.h>

#define PAGE_MOST (64 * 1024)
/* musl has a few pages of its own at the program break, and moves it without a look at others. */
#define GAP (16 * 1024 * 1024)

/* Moves the end of the heap as sbrk does, which musl lacks. After a failure, malloc maps its memory anywhere. */
static void *move_end(intptr_t change) {
  static char *end;
  if (!end)
    end = (char *)(((uintptr_t)sbrk(0) + GAP) & ~(uintptr_t)(PAGE_MOST - 1));
  if (change > 0) {
    void *added = mmap(end, change, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (added != end) {
      if (added != MAP_FAILED)
        munmap(added, change);
      return MAP_FAILED;
    }
  } else if (change < 0 && munmap(end + change, -change) != 0)
    return MAP_FAILED;
  end += change;
  return end - change;
}

#define MORECORE move_end
#define HAVE_MREMAP 1
#define MALLOC_ALIGNMENT ((size_t)16)
#define DEFAULT_GRANULARITY ((size_t)256 * 1024)
#define DEFAULT_TRIM_THRESHOLD ((size_t)1024 * 1024)
/* Above the 256 kB that asyncio asks for at each read of a socket. */
#define DEFAULT_MMAP_THRESHOLD ((size_t)512 * 1024)
#define USE_LOCKS 1
#define USE_SPIN_LOCKS 0
#define LOCK_AT_FORK 1
#define NO_MALLINFO 1
#define NO_MALLOC_STATS 1
#define USE_DL_PREFIX
#define DLMALLOC_EXPORT static
/* Debian has the source in that of wasi-libc, which keeps its own changes apart. */
#define __wasilibc_unmodified_upstream 1
#include "dlmalloc/src/malloc.c"

void *malloc(size_t size) { return dlmalloc(size); }
void *calloc(size_t count, size_t size) { return dlcalloc(count, size); }
void *realloc(void *memory, size_t size) { return dlrealloc(memory, size); }
void free(void *memory) { dlfree(memory); }
void *aligned_alloc(size_t alignment, size_t size) { return dlmemalign(alignment, size); }
void *memalign(size_t alignment, size_t size) { return dlmemalign(alignment, size); }
int posix_memalign(void **memory, size_t alignment, size_t size) { return dlposix_memalign(memory, alignment, size); }
size_t malloc_usable_size(void *memory) { return dlmalloc_usable_size(memory); }

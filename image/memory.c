/*
 * memset, memcmp and bcmp that work on words. zig links its own into every program and module, before those of the
 * C library, and they go byte by byte: a sixth of a Python program's time. musl's memcmp does so too.
 */
#include <stddef.h>
#include <stdint.h>

typedef unsigned char block __attribute__((vector_size(16)));

#define COPY(to, from, type) __builtin_memcpy(to, from, sizeof(type))
/* Fills the first and the last bytes; the two stores may overlap. */
#define FILL_ENDS(type) (COPY(bytes, &pattern, type), COPY(bytes + count - sizeof(type), &pattern, type))

void *memset(void *memory, int value, size_t count) {
  unsigned char *bytes = memory;
  const block pattern = (block){0} + (unsigned char)value;
  if (count >= sizeof(block)) {
    for (size_t at = sizeof(block); at + sizeof(block) < count; at += sizeof(block))
      COPY(bytes + at, &pattern, block);
    FILL_ENDS(block);
  } else if (count >= sizeof(uint64_t))
    FILL_ENDS(uint64_t);
  else if (count >= sizeof(uint32_t))
    FILL_ENDS(uint32_t);
  else if (count)
    bytes[0] = bytes[count / 2] = bytes[count - 1] = value;
  return memory;
}

int memcmp(const void *left, const void *right, size_t count) {
  const unsigned char *one = left, *other = right;
  for (size_t word, other_word; count >= sizeof word; one += sizeof word, other += sizeof word, count -= sizeof word) {
    COPY(&word, one, word), COPY(&other_word, other, word);
    if (word != other_word)
      break;
  }
  for (; count; one++, other++, count--)
    if (*one != *other)
      return *one - *other;
  return 0;
}

int bcmp(const void *left, const void *right, size_t count) { return memcmp(left, right, count); }

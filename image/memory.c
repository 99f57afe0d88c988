/*
 * memcpy, memmove, memset, memcmp and bcmp that work on words. zig links its own into every program and module, before
 * those of the C library, and they go byte by byte: a sixth of a Python program's time. musl's memcmp does so too.
 */
#include <stddef.h>
#include <stdint.h>

typedef unsigned char block __attribute__((vector_size(16)));

#define COPY(to, from, type) __builtin_memcpy(to, from, sizeof(type))
/* Fills the first and the last bytes; the two stores may overlap. */
#define FILL_ENDS(type) (COPY(bytes, &pattern, type), COPY(bytes + count - sizeof(type), &pattern, type))

/* Reads the first and the last bytes before it writes any, so the ranges may overlap. */
#define MOVE_ENDS(type)                                                                                                \
  do {                                                                                                                 \
    type first, last;                                                                                                  \
    COPY(&first, from, type), COPY(&last, from + count - sizeof(type), type);                                          \
    COPY(to, &first, type), COPY(to + count - sizeof(type), &last, type);                                              \
  } while (0)

/* Moves more than two blocks, in the direction in which no byte is written before it was read. */
static void move_blocks(unsigned char *to, const unsigned char *from, size_t count) {
  const size_t last_at = count - sizeof(block);
  block first, last, next;
  COPY(&first, from, block), COPY(&last, from + last_at, block);
  if ((uintptr_t)to - (uintptr_t)from >= count)
    for (size_t at = sizeof(block); at < last_at; at += sizeof(block))
      COPY(&next, from + at, block), COPY(to + at, &next, block);
  else
    for (size_t end = last_at; end > sizeof(block); end -= sizeof(block))
      COPY(&next, from + end - sizeof(block), block), COPY(to + end - sizeof(block), &next, block);
  COPY(to, &first, block), COPY(to + last_at, &last, block);
}

static inline void *move(unsigned char *to, const unsigned char *from, size_t count) {
  if (count > 2 * sizeof(block))
    move_blocks(to, from, count);
  else if (count >= sizeof(block))
    MOVE_ENDS(block);
  else if (count >= sizeof(uint64_t))
    MOVE_ENDS(uint64_t);
  else if (count >= sizeof(uint32_t))
    MOVE_ENDS(uint32_t);
  else if (count >= sizeof(uint16_t))
    MOVE_ENDS(uint16_t);
  else if (count)
    *to = *from;
  return to;
}

void *memmove(void *to, const void *from, size_t count) { return move(to, from, count); }
void *memcpy(void *to, const void *from, size_t count) { return move(to, from, count); }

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

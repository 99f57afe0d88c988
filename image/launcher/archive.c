/*
 * Reads the archive of a one-file program, which image/program.py writes: one zlib stream of entries. Each entry is
 * a head of HEAD_BYTES, "KIND SIZE PATH" filled up with zeros, and then SIZE bytes. An entry of the kind '.' is the last.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>
#include <zlib.h>

#include "launcher.h"

#define HEAD_BYTES 256
#define LOADER "lib/libc.so"

enum kind { DIRECTORY = 'd', LINK = 'l', PLAIN = 'f', EXECUTABLE = 'x', INTERPRETER = 'i', LAST = '.' };

const unsigned char *map_archive(const char *file, const struct payload *payload, const char **problem) {
  struct stat status;
  const size_t size = payload->offset + payload->size;
  const int descriptor = open(file, O_RDONLY | O_CLOEXEC);
  if (descriptor < 0 || fstat(descriptor, &status) != 0) {
    *problem = "cannot be read";
    return NULL;
  }
  if ((size_t)status.st_size < size) {
    *problem = "is cut off";
    return NULL;
  }
  const unsigned char *whole = mmap(NULL, size, PROT_READ, MAP_PRIVATE, descriptor, 0);
  close(descriptor);
  if (whole == MAP_FAILED)
    *problem = "cannot be read";
  else if (crc32(0, whole + payload->offset, payload->size) != payload->crc)
    *problem = "was altered";
  else
    return whole + payload->offset;
  return NULL;
}

/* Fills `bytes` with the next `count` bytes of the archive. */
static bool take(z_stream *archive, void *bytes, size_t count) {
  archive->next_out = bytes;
  archive->avail_out = count;
  while (archive->avail_out && inflate(archive, Z_NO_FLUSH) == Z_OK)
    continue;
  errno = EBADMSG;
  return archive->avail_out == 0;
}

static bool write_all(int file, const char *bytes, size_t count) {
  for (ssize_t written; count; bytes += written, count -= written)
    if ((written = write(file, bytes, count)) < 0)
      return false;
  return true;
}

/* Writes the end of an interpreter in `root`: the path of its C library, filled up with zeros. */
static bool name_loader(char *loader, const char *root) {
  memset(loader, 0, LOADER_BYTES);
  errno = ENAMETOOLONG;
  return snprintf(loader, LOADER_BYTES, "%s/" LOADER, root) < LOADER_BYTES;
}

/* Syncs and closes; returns whether that worked, and everything before it. */
static bool finish(int file, bool is_written) {
  is_written = is_written && fsync(file) == 0;
  const int cause = errno;
  close(file);
  errno = cause;
  return is_written;
}

static bool write_file(z_stream *archive, enum kind kind, const char *path, size_t size, const char *root) {
  static char piece[64 * 1024];
  const int file = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, kind == PLAIN ? 0644 : 0755);
  if (file < 0)
    return false;
  bool is_written = true;
  for (size_t count; is_written && size; size -= count) {
    count = size < sizeof piece ? size : sizeof piece;
    is_written = take(archive, piece, count) && write_all(file, piece, count);
  }
  if (is_written && kind == INTERPRETER)
    is_written = name_loader(piece, root) && write_all(file, piece, LOADER_BYTES);
  return finish(file, is_written);
}

/* A directory's entry comes twice: before its content, which makes it, and after that, which syncs it. */
static bool make_or_sync_directory(const char *path) {
  if (mkdir(path, 0755) == 0)
    return true;
  const int directory = errno == EEXIST ? open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC) : -1;
  return directory >= 0 && finish(directory, true);
}

static bool write_entries(z_stream *archive, const char *draft, const char *root) {
  for (;;) {
    char head[HEAD_BYTES + 1] = "", name[HEAD_BYTES], target[HEAD_BYTES] = "", path[PATH_MAX], kind;
    size_t size;
    if (!take(archive, head, HEAD_BYTES) || sscanf(head, "%c %zu %255s", &kind, &size, name) != 3)
      return false;
    if (kind == LAST)
      return make_or_sync_directory(draft);
    if (!make_path(path, "%s/%s", draft, name))
      return false;
    const bool is_written =
        kind == DIRECTORY ? make_or_sync_directory(path)
        : kind == LINK    ? size < sizeof target && take(archive, target, size) && symlink(target, path) == 0
                          : write_file(archive, kind, path, size, root);
    if (!is_written)
      return false;
  }
}

bool unpack(const unsigned char *archive, const struct payload *payload, const char *draft, const char *root) {
  z_stream stream = {.next_in = (unsigned char *)archive, .avail_in = payload->size};
  errno = ENOMEM;
  if (inflateInit(&stream) != Z_OK)
    return false;
  const bool is_written = write_entries(&stream, draft, root);
  const int cause = errno;
  inflateEnd(&stream);
  errno = cause;
  return is_written;
}

bool is_unpacked(const char *root) {
  char path[PATH_MAX], expected[LOADER_BYTES], found[LOADER_BYTES];
  if (!make_path(path, "%s/" PYTHON, root) || !name_loader(expected, root) || access(path, X_OK) != 0)
    return false;
  const int file = open(path, O_RDONLY | O_CLOEXEC);
  if (file < 0)
    return false;
  const bool is_read = lseek(file, -LOADER_BYTES, SEEK_END) >= 0 && read(file, found, LOADER_BYTES) == LOADER_BYTES;
  close(file);
  return is_read && memcmp(expected, found, LOADER_BYTES) == 0;
}

/* What the parts of the launcher share. PROGRAM is given by the build: swarmlet or stratoswarm. */
#ifndef LAUNCHER_H
#define LAUNCHER_H

#include <limits.h>
#include <stdbool.h>
#include <stddef.h>

/* The interpreter below the directory of a version. */
#define PYTHON "bin/python3"
/* Bytes at the end of an unpacked interpreter that name its C library; image/program.py makes the kernel read them. */
#define LOADER_BYTES 1024

/* The archive behind the launcher in a one-file program. */
struct payload {
  /* Program, version and a part of the archive's digest: the name of its directory. */
  char name[80];
  /* Where the archive begins in the file, its bytes there and unpacked, and its CRC-32. */
  unsigned long offset, size, unpacked, crc;
};

/* Writes the text of a path of at most PATH_MAX bytes; returns false, with errno set, when it is longer. */
__attribute__((format(printf, 2, 3))) bool make_path(char *path, const char *format, ...);

/* archive.c: maps the archive of `file`; returns NULL, and the reason in `problem`, when it is not whole. */
const unsigned char *map_archive(const char *file, const struct payload *payload, const char **problem);
/* archive.c: unpacks into the empty directory `draft`, for use as `root`; returns false with errno set. */
bool unpack(const unsigned char *archive, const struct payload *payload, const char *draft, const char *root);
/* archive.c: returns whether `root` holds an interpreter that was unpacked for this path. */
bool is_unpacked(const char *root);

/* places.c: writes the directory of the payload into `root`, and unpacks it first if necessary; or says why not. */
bool find_or_unpack(const char *file, const struct payload *payload, char *root);

/* waiter.c: ends as the child in SWARMLET_WAIT_FOR does; returns when there is none, or when it asks for a restart. */
void wait_if_asked(void);

#endif

/*
 * Starts the interpreter with the program: the one in the image, or the one in the archive behind this launcher, which
 * is unpacked once. Says in one line when this device cannot run it.
 *
 * It is linked statically and compiled for the oldest processor of its family (ARMv6 where the rest needs ARMv7), so
 * that it still runs where the interpreter would die of an illegal instruction. Whatever the program can find out
 * itself is found out there.
 */
#define _GNU_SOURCE
#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/auxv.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "launcher.h"

/* image/program.py writes "NAME OFFSET SIZE UNPACKED CRC" behind the mark. In an image nothing stands there. */
#define MARK "swarmlet-payload:"
static volatile char description[192] = MARK;

static bool is_one_file(void) { return description[sizeof MARK - 1] != '\0'; }

static bool read_description(struct payload *payload) {
  char text[sizeof description];
  for (size_t index = 0; index < sizeof text; index++)
    text[index] = description[index];
  return sscanf(text + sizeof MARK - 1, "%79s %lu %lu %lu %lu", payload->name, &payload->offset, &payload->size,
                &payload->unpacked, &payload->crc) == 5;
}

bool make_path(char *path, const char *format, ...) {
  va_list values;
  va_start(values, format);
  const int length = vsnprintf(path, PATH_MAX, format, values);
  va_end(values);
  if (length >= 0 && length < PATH_MAX)
    return true;
  errno = ENAMETOOLONG;
  return false;
}

/* What Docker Engine itself asks for; below it nobody has tried. */
#define KERNEL_MAJOR 3
#define KERNEL_MINOR 10

static int refuse(const char *why, const char *have, const char *next) {
  const char *subject = is_one_file() ? "program" : "image";
  fprintf(stderr, PROGRAM ": this %s %s (this is %s); nothing was started.  next: %s\n", subject, why, have, next);
  return 1;
}

#if defined(__arm__)
/* arch/arm/include/uapi/asm/hwcap.h: VFPv3 with 32 registers, or with 16. */
#define HAS_VFP3 (1UL << 13 | 1UL << 14)

static int processor_is_too_old(void) {
  /* "v6l", "v7l", "v8l": the version of the instruction set, then the byte order. */
  const char *platform = (const char *)getauxval(AT_PLATFORM);
  const char *next = "use a Raspberry Pi 2 or newer, or any other ARMv7 or ARM64 device";
  if (platform && platform[0] == 'v' && atoi(platform + 1) < 7)
    return refuse("needs an ARMv7 processor", platform[1] == '6' ? "ARMv6" : platform, next);
  if (!(getauxval(AT_HWCAP) & HAS_VFP3))
    return refuse("needs a processor with VFPv3 floating point", platform ? platform : "one without", next);
  return 0;
}
#else
/* Everything is compiled for the first x86-64 and the first ARMv8 processor: there is no older one. */
static int processor_is_too_old(void) { return 0; }
#endif

static int kernel_is_too_old(void) {
  struct utsname system;
  int major = 0, minor = 0;
  if (uname(&system) != 0 || sscanf(system.release, "%d.%d", &major, &minor) != 2)
    return 0; /* A release nobody can read is no reason to refuse. */
  if (major > KERNEL_MAJOR || (major == KERNEL_MAJOR && minor >= KERNEL_MINOR))
    return 0;
  return refuse("needs Linux 3.10 or newer", system.release, "update this device's system");
}

/* Writes the path of this file, without links. */
static bool find_own_file(char *file) {
  const char *started = (const char *)getauxval(AT_EXECFN);
  return realpath("/proc/self/exe", file) || (started && realpath(started, file));
}

/* Becomes the interpreter below `root`; returns when that fails. swarmlet/system/installation.py reads the -X options. */
static void start(const char *root, const char *file, int argc, char **argv) {
  static char python[PATH_MAX], application[PATH_MAX], program[PATH_MAX];
  /* Isolated (-I), without site packages (-S), optimised (-OO): no variable and no folder of the user's changes it. */
  char *const fixed[] = {python, "-ISOO", program, "-Xname=" PROGRAM, is_one_file() ? "-Xone-file" : "-Ximage", application};
  const size_t before = sizeof fixed / sizeof *fixed, given = argc > 1 ? (size_t)argc - 1 : 0;
  char **words = calloc(before + given + 1, sizeof *words);
  if (!words || !make_path(python, "%s/" PYTHON, root) || !make_path(application, "%s/lib/swarmlet/app.zip", root) ||
      !make_path(program, "-Xprogram=%s", file))
    return;
  memcpy(words, fixed, sizeof fixed);
  if (given)
    memcpy(words + before, argv + 1, given * sizeof *words);
  execv(python, words);
}

int main(int argc, char **argv) {
  static char file[PATH_MAX], root[PATH_MAX] = "/usr";
  struct payload payload;
  wait_if_asked();
  if (processor_is_too_old() || kernel_is_too_old())
    return 1;
  if (!find_own_file(file) || (is_one_file() && !read_description(&payload))) {
    fputs(PROGRAM ": this program cannot read its own file.  next: download or copy it again\n", stderr);
    return 1;
  }
  if (is_one_file()) {
    if (!find_or_unpack(file, &payload, root))
      return 1;
    unsetenv("LD_PRELOAD"); /* It names libraries for the device's C library, which is not the interpreter's. */
  }
  start(root, file, argc, argv);
  fprintf(stderr, PROGRAM ": cannot start %s/" PYTHON ": %s.  next: ", root, strerror(errno));
  if (is_one_file())
    fprintf(stderr, "remove %s, which the next start unpacks again\n", root);
  else
    fputs("pull the image again\n", stderr);
  return 1;
}

/*
 * Chooses where a one-file program is unpacked. A version's directory gets its name only when it is whole and on the
 * disk, and loses the name before it is removed: a power cut leaves at most a draft, which the next start removes.
 */
#define _GNU_SOURCE
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "launcher.h"

#define MOST_PLACES 5
#define DRAFT ".draft"
/* In each version's directory: a link to the file that it came from. */
#define ORIGIN "origin"

struct places {
  char paths[MOST_PLACES][PATH_MAX];
  size_t count;
  /* The first one that this user may write: those before it are root's. */
  size_t first_own;
};

/* Lists the directories that may hold versions, best first. */
static void list_places(const char *file, struct places *places) {
#define ADD(...) (places->count += make_path(places->paths[places->count], __VA_ARGS__))
  const char *chosen = getenv("SWARMLET_UNPACK_DIR"), *home = getenv("HOME"), *data = getenv("XDG_DATA_HOME");
  if (getenv("SWARMLET_INSTALLED")) { /* This is an update, in a directory of its own (swarmlet/updates/store.py). */
    ADD("%.*s", (int)(strrchr(file, '/') - file), file);
    return;
  }
  if (chosen && *chosen) {
    ADD("%s", chosen);
    return;
  }
  ADD("/usr/local/lib/swarmlet");
  ADD("/var/cache/swarmlet");
  if (geteuid() != 0) {
    places->first_own = places->count;
    if (data && *data == '/')
      ADD("%s/swarmlet", data);
    else if (home && *home == '/')
      ADD("%s/.local/share/swarmlet", home);
  }
  ADD("/var/tmp/swarmlet-%u", geteuid());
  ADD("/tmp/swarmlet-%u", geteuid());
#undef ADD
}

static bool has_trusted_owner(const struct stat *status) { return status->st_uid == 0 || status->st_uid == geteuid(); }

/* Writes the path of `place` without links into `real`; returns why no program may be started from there, or NULL. */
static const char *resolve(const char *place, char *real) {
  struct stat link, directory;
  if (lstat(place, &link) != 0 || !realpath(place, real) || stat(real, &directory) != 0)
    return strerror(errno);
  if (!has_trusted_owner(&link) || !has_trusted_owner(&directory) || directory.st_mode & (S_IWGRP | S_IWOTH))
    return "other users can write there";
  return NULL;
}

static bool make_directories(const char *place) {
  char path[PATH_MAX];
  if (!make_path(path, "%s/", place))
    return false;
  for (char *slash = strchr(path + 1, '/'); slash; slash = strchr(slash + 1, '/')) {
    *slash = '\0';
    if (access(path, F_OK) != 0 && mkdir(path, 0755) != 0 && errno != EEXIST)
      return false;
    *slash = '/';
  }
  return true;
}

static int remove_entry(const char *path, const struct stat *status, int kind, struct FTW *walk) {
  (void)status, (void)kind, (void)walk;
  remove(path);
  return 0;
}

static void remove_tree(const char *path) { nftw(path, remove_entry, 16, FTW_DEPTH | FTW_PHYS | FTW_MOUNT); }

static void remove_version(const char *root, const char *draft) {
  if (rename(root, draft) == 0)
    remove_tree(draft);
}

/* Returns whether nothing runs the version in `root`, and its file is gone or was replaced by `file`. */
static bool is_superseded(const char *root, const char *file) {
  char path[PATH_MAX], origin[PATH_MAX] = "";
  if (!make_path(path, "%s/" ORIGIN, root) || readlink(path, origin, sizeof origin - 1) < 0)
    return false;
  if (strcmp(origin, file) != 0 && access(origin, F_OK) == 0)
    return false;
  /* The kernel lets nobody write to a program that runs. */
  const int python = make_path(path, "%s/" PYTHON, root) ? open(path, O_WRONLY | O_CLOEXEC) : -1;
  return python >= 0 && close(python) == 0;
}

static void remove_superseded(const char *place, const char *file, const char *draft) {
  char root[PATH_MAX];
  DIR *entries = opendir(place);
  if (!entries)
    return;
  for (const struct dirent *entry; (entry = readdir(entries));)
    if (strncmp(entry->d_name, PROGRAM "-", sizeof PROGRAM) == 0 && make_path(root, "%s/%s", place, entry->d_name) &&
        is_superseded(root, file))
      remove_version(root, draft);
  closedir(entries);
}

/* Unpacks into `root` below the locked directory `place`; returns why that failed, or NULL. */
static const char *fill(const char *place, const char *root, const char *file, const struct payload *payload,
                        const unsigned char *archive) {
  char draft[PATH_MAX], origin[PATH_MAX];
  if (is_unpacked(root)) /* Another start was quicker. */
    return NULL;
  if (!make_path(draft, "%s/" DRAFT, place) || !make_path(origin, "%s/" ORIGIN, draft))
    return strerror(errno);
  remove_tree(draft);
  remove_version(root, draft); /* It was unpacked for another path, and moved here. */
  remove_superseded(place, file, draft);
  if (mkdir(draft, 0755) == 0 && symlink(file, origin) == 0 && unpack(archive, payload, draft, root) &&
      rename(draft, root) == 0)
    return NULL;
  const int cause = errno;
  remove_tree(draft);
  return strerror(cause);
}

/* Unpacks below `place` and writes the version's directory into `root`; returns why that failed, or NULL. */
static const char *unpack_in(const char *place, char *root, const char *file, const struct payload *payload,
                             const unsigned char *archive) {
  char real[PATH_MAX];
  struct statvfs disk;
  if (!make_directories(place))
    return strerror(errno);
  const char *problem = resolve(place, real);
  if (problem)
    return problem;
  if (statvfs(real, &disk) == 0 && disk.f_flag & ST_NOEXEC)
    return "mounted noexec";
  const int directory = open(real, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (directory < 0 || !make_path(root, "%s/%s", real, payload->name))
    return strerror(errno);
  flock(directory, LOCK_EX); /* Without locks, of two starts at once one may have to take the next place. */
  problem = fill(real, root, file, payload, archive);
  fsync(directory);
  close(directory);
  return problem;
}

bool find_or_unpack(const char *file, const struct payload *payload, char *root) {
  static struct places places;
  char real[PATH_MAX];
  list_places(file, &places);
  for (size_t index = 0; index < places.count; index++)
    if (!resolve(places.paths[index], real) && make_path(root, "%s/%s", real, payload->name) && is_unpacked(root))
      return true;

  const char *problem, *problems[MOST_PLACES];
  const unsigned char *archive = map_archive(file, payload, &problem);
  if (!archive) {
    fprintf(stderr, PROGRAM ": the file %s %s; nothing was started.  next: download or copy it again\n", file, problem);
    return false;
  }
  const mode_t mask = umask(022); /* Workloads and other users run the same interpreter. */
  size_t index = places.first_own;
  for (; index < places.count; index++) {
    if (!(problems[index] = unpack_in(places.paths[index], root, file, payload, archive)))
      break;
    if (!getenv("SWARMLET_UNPACK_DIR"))
      rmdir(places.paths[index]);
  }
  umask(mask);
  if (index < places.count)
    return true;

  fprintf(stderr, PROGRAM ": there is no place to unpack %lu MB (", payload->unpacked / 1000000 + 1);
  for (index = places.first_own; index < places.count; index++)
    fprintf(stderr, "%s%s: %s", index > places.first_own ? "; " : "", places.paths[index], problems[index]);
  fputs("); nothing was started.  next: make room there, or name another directory in SWARMLET_UNPACK_DIR\n", stderr);
  return false;
}

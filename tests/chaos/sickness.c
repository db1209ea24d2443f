/* Makes the host of one process sick, if it is loaded with LD_PRELOAD. A fault lasts while the file $SICKNESS.FAULT
   exists:

   slow-dns     each look-up takes 5 s, as if the first name server were off
   silent-dns   each look-up fails after 20 s
   stalled-log  writes to standard error hang
   hung-disk    fsync hangs
   hung-files   opening or examining any file outside /proc, /sys and /dev hangs
   hung-links   reading a symbolic link hangs

   The name ADDRESS.test stands for that address. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <limits.h>
#include <netdb.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { FOREVER = 86400 };

/* Waits while a fault lasts. Returns true if it has lasted for all these seconds. */
static int suffer(const char *fault, int seconds) {
  char flag[PATH_MAX];
  snprintf(flag, sizeof flag, "%s.%s", getenv("SICKNESS"), fault);
  for (int tenth = 0; tenth < 10 * seconds; tenth++) {
    if (access(flag, F_OK) != 0) return 0;
    usleep(100000);
  }
  return 1;
}

static void touch(const char *path) {
  if (path && *path && strncmp(path, "/proc/", 6) && strncmp(path, "/sys/", 5) && strncmp(path, "/dev/", 5)) {
    suffer("hung-files", FOREVER);
  }
}

int getaddrinfo(const char *name, const char *service, const struct addrinfo *hints, struct addrinfo **found) {
  __typeof__(getaddrinfo) *real = dlsym(RTLD_NEXT, "getaddrinfo");
  char address[NI_MAXHOST];
  const char *suffix = name ? strstr(name, ".test") : NULL;
  if (suffix) {
    snprintf(address, sizeof address, "%.*s", (int)(suffix - name), name);
    name = address;
  }
  suffer("slow-dns", 5);
  return suffer("silent-dns", 20) ? EAI_AGAIN : real(name, service, hints, found);
}

ssize_t write(int file, const void *bytes, size_t length) {
  if (file == STDERR_FILENO) suffer("stalled-log", FOREVER);
  return syscall(SYS_write, file, bytes, length);
}

int fsync(int file) {
  suffer("hung-disk", FOREVER);
  return syscall(SYS_fsync, file);
}

int open64(const char *path, int flags, ...) {
  va_list more;
  va_start(more, flags);
  int mode = (flags & O_CREAT) || (flags & O_TMPFILE) == O_TMPFILE ? va_arg(more, int) : 0;
  va_end(more);
  touch(path);
  return syscall(SYS_openat, AT_FDCWD, path, flags, mode);
}

int statx(int folder, const char *path, int flags, unsigned mask, struct statx *about) {
  touch(path);
  return syscall(SYS_statx, folder, path, flags, mask, about);
}

ssize_t readlink(const char *path, char *target, size_t length) {
  suffer("hung-links", FOREVER);
  return syscall(SYS_readlinkat, AT_FDCWD, path, target, length);
}

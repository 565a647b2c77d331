/* An LD_PRELOAD library that kills its process at the step of an upgrade that CRASH_AT names. See conversion.py. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static int crashes_at(const char *step) {
    const char *chosen = getenv("CRASH_AT");
    return chosen && strcmp(chosen, step) == 0;
}

static int has_path(int fd, const char *pattern) {
    char link[32];
    char path[PATH_MAX] = {0};
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    return readlink(link, path, sizeof path - 1) > 0 && fnmatch(pattern, path, 0) == 0;
}

/* Whether this is the write of a job to the WAL that CRASH_AFTER counts to. */
static int is_last_job_write(int fd, const void *bytes, size_t n) {
    static int count;
    if (!memmem(bytes, n, "job", 3) || !has_path(fd, "*.seg")) return 0;
    return __atomic_add_fetch(&count, 1, __ATOMIC_RELAXED) >= atoi(getenv("CRASH_AFTER"));
}

/* Whether the rename makes a head the snapshot of an auction shard. */
static int installs_head(const char *from, const char *to) {
    if (fnmatch("*.snap", to, 0) != 0 || strstr(to, "shard-0000")) return 0;
    char header[9];
    int fd = open(from, O_RDONLY);
    if (fd < 0) return 0;
    ssize_t length = read(fd, header, sizeof header);
    close(fd);
    return length == sizeof header && memcmp(header, "RUSHSNAP\4", sizeof header) == 0;
}

ssize_t pwrite64(int fd, const void *bytes, size_t n, off64_t at) {
    static ssize_t (*real)(int, const void *, size_t, off64_t);
    if (!real) real = dlsym(RTLD_NEXT, "pwrite64");
    if (crashes_at("inside-block") && n > 128 && has_path(fd, "*/blocks/*.pack")) {
        real(fd, bytes, n / 2, at);
        raise(SIGKILL);
    }
    ssize_t written = real(fd, bytes, n, at);
    if (crashes_at("job-write") && is_last_job_write(fd, bytes, n)) raise(SIGKILL);
    return written;
}

int rename(const char *from, const char *to) {
    int is_head = installs_head(from, to);
    if (is_head && crashes_at("before-head")) raise(SIGKILL);
    int result = renameat(AT_FDCWD, from, AT_FDCWD, to);
    if (is_head && crashes_at("after-head")) raise(SIGKILL);
    return result;
}

/* An LD_PRELOAD library that fails reads of one range of one file with EIO. sector.rs defines the BAD_ macros. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/types.h>

/* Not from unistd.h, which may define read inline. */
off64_t lseek64(int, off64_t, int);

static int is_bad_file(int fd) {
    struct stat file;
    return fstat(fd, &file) == 0 && file.st_dev == BAD_DEVICE && file.st_ino == BAD_INODE;
}

static int overlaps(off64_t at, size_t n) { return at < BAD_TO && at + (off64_t)n > BAD_FROM; }

ssize_t read(int fd, void *out, size_t n) {
    static ssize_t (*real)(int, void *, size_t);
    if (!real) real = dlsym(RTLD_NEXT, "read");
    if (!is_bad_file(fd) || !overlaps(lseek64(fd, 0, SEEK_CUR), n)) return real(fd, out, n);
    errno = EIO;
    return -1;
}

ssize_t pread64(int fd, void *out, size_t n, off64_t at) {
    static ssize_t (*real)(int, void *, size_t, off64_t);
    if (!real) real = dlsym(RTLD_NEXT, "pread64");
    if (!is_bad_file(fd) || !overlaps(at, n)) return real(fd, out, n, at);
    errno = EIO;
    return -1;
}

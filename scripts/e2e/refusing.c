// Calls of the C library that fail as on machines that tests do not have; loaded before it (LD_PRELOAD). The file that
// PATINA_REFUSALS names says what is refused at present, one letter each:
//   q  writes to files: the quota is used up
//   d  writes to files: the disk is full, and other programs take whatever space is freed
//   l  second names for files: the file system has none
//   f  writes to files, as long as the room that was kept beside the database was not given up: the disk is full
//   g  the same, until nearly all of that room was given up
//   r  writes to the reservation of version numbers: the quota is used up
//   i  writes to the index of a write-ahead log: the disk is full when it grows
//   s  the sync of a write-ahead log after the words "refused at the sync" were written to it: the disk is full
//   t  the same, and all its later syncs
//   l  nothing, but behind such a sync the write lock is not taken again; NAME.waiting is there once it is wanted
//   w  nothing, but syncs wait; NAME.waiting is there once one does
//   m  datagrams of more than 1,400 bytes, and batches of such: the interface takes no larger ones
// It is looked up at each call, so a test changes it while the agent runs. Batches that pass are counted in NAME.batches, a byte each.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/udp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

enum { LARGEST_DATAGRAM = 1400, SPARE_ROOM = 8 << 20, WRITE_LOCK = 120 };

static int refuses(char what) {
    const char *name = getenv("PATINA_REFUSALS");
    char letters[16] = {0};
    int file = name ? open(name, O_RDONLY | O_CLOEXEC) : -1;
    if (file < 0) return 0;
    ssize_t count = read(file, letters, sizeof letters - 1);
    close(file);
    return count > 0 && strchr(letters, what) != NULL;
}

static int is_full(void) {
    if (refuses('d')) return 1;
    int needs_more = refuses('g');
    if (!needs_more && !refuses('f')) return 0;
    char name[4096];
    snprintf(name, sizeof name, "%s", getenv("PATINA_REFUSALS"));
    char *end = strrchr(name, '/');
    if (!end) return 1;
    snprintf(end, sizeof name - (end - name), "/patina.db-spare");
    struct stat spare;
    return stat(name, &spare) < 0 || spare.st_size >= (needs_more ? SPARE_ROOM / 2 : SPARE_ROOM);
}

static int has_suffix(int file, const char *suffix) {
    char link[64], name[4096];
    snprintf(link, sizeof link, "/proc/self/fd/%d", file);
    ssize_t count = readlink(link, name, sizeof name);
    size_t length = strlen(suffix);
    return count > (ssize_t)length && memcmp(name + count - length, suffix, length) == 0;
}

int statvfs(const char *path, struct statvfs *status) {
    static int (*real)(const char *, struct statvfs *);
    if (!real) real = dlsym(RTLD_NEXT, "statvfs");
    int result = real(path, status);
    if (result == 0 && is_full()) status->f_bavail = 0;
    return result;
}

// Of the thread that commits: the one that makes checkpoints syncs the log too, whenever it likes.
static _Thread_local int has_refused_words, has_failed_sync;

static void wait_while(char what) {
    while (refuses(what)) {
        char name[4096];
        snprintf(name, sizeof name, "%s.waiting", getenv("PATINA_REFUSALS"));
        close(open(name, O_WRONLY | O_CREAT | O_CLOEXEC, 0600));
        usleep(20000);
    }
}

static int sync_by(const char *call, int file) {
    wait_while('w');
    if (has_refused_words && has_suffix(file, "-wal")) {
        has_refused_words = refuses('t');
        has_failed_sync = 1;
        errno = ENOSPC;
        return -1;
    }
    return ((int (*)(int))dlsym(RTLD_NEXT, call))(file);
}

int fsync(int file) { return sync_by("fsync", file); }
int fdatasync(int file) { return sync_by("fdatasync", file); }

int fcntl64(int file, int command, ...) {
    static int (*real)(int, int, ...);
    if (!real) real = dlsym(RTLD_NEXT, "fcntl64");
    va_list rest;
    va_start(rest, command);
    struct flock *lock = va_arg(rest, struct flock *);
    va_end(rest);
    if (has_failed_sync && command == F_SETLK && lock->l_type == F_WRLCK && lock->l_start == WRITE_LOCK) wait_while('l');
    return real(file, command, lock);
}

ssize_t pwrite64(int file, const void *bytes, size_t count, off64_t place) {
    static ssize_t (*real)(int, const void *, size_t, off64_t);
    if (!real) real = dlsym(RTLD_NEXT, "pwrite64");
    if (refuses('q') || (refuses('r') && has_suffix(file, ".reservation"))) {
        errno = EDQUOT;
        return -1;
    }
    if (is_full() || (refuses('i') && has_suffix(file, "-shm"))) {
        errno = ENOSPC;
        return -1;
    }
    static const char words[] = "refused at the sync";
    if (memmem(bytes, count, words, sizeof words - 1) && (refuses('s') || refuses('t')) && has_suffix(file, "-wal")) has_refused_words = 1;
    return real(file, bytes, count, place);
}

int link(const char *from, const char *to) {
    static int (*real)(const char *, const char *);
    if (!real) real = dlsym(RTLD_NEXT, "link");
    if (refuses('l')) {
        errno = EPERM;
        return -1;
    }
    return real(from, to);
}

static void count_batch(void) {
    char name[4096];
    snprintf(name, sizeof name, "%s.batches", getenv("PATINA_REFUSALS"));
    int file = open(name, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
    if (file < 0) return;
    if (write(file, "b", 1) < 0) { /* The test finds too few. */ }
    close(file);
}

ssize_t sendmsg(int socket, const struct msghdr *message, int flags) {
    static ssize_t (*real)(int, const struct msghdr *, int);
    if (!real) real = dlsym(RTLD_NEXT, "sendmsg");
    size_t segment = 0, total = 0;
    for (size_t index = 0; index < message->msg_iovlen; index++) total += message->msg_iov[index].iov_len;
    struct msghdr *headers = (struct msghdr *)message;
    for (struct cmsghdr *each = CMSG_FIRSTHDR(headers); each; each = CMSG_NXTHDR(headers, each)) {
        uint16_t value;
        if (each->cmsg_level != IPPROTO_UDP || each->cmsg_type != UDP_SEGMENT) continue;
        memcpy(&value, CMSG_DATA(each), sizeof value);
        segment = value;
    }
    if (message->msg_name && refuses('m')) {
        if ((segment ? segment : total) > LARGEST_DATAGRAM) {
            errno = segment ? EINVAL : EMSGSIZE;
            return -1;
        }
        if (segment) count_batch();
    }
    return real(socket, message, flags);
}

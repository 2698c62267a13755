// Plants faults that kill or stop an agent; loaded before SQLite and the C library (LD_PRELOAD). The file that PATINA_FAULT names holds
// the fault's name. It is read at each call, so a test changes it while the agent runs. These strike on a text with the word POISON:
//   segv abort trap bus overflow kill   when it is bound to a statement
//   corrupt ioerror                     the same, but the statement then fails with that error
//   commit                              when it is written to the write-ahead log
//   query                               when a query returns it
//   elsewhere                           when it is bound, but another thread crashes
//   wait                                when it is bound, the thread stops; FILE.waiting is there then
// And these need no text:
//   function                            the SQL function cosh crashes on the number 13
//   render                              a template's thread crashes when it opens a file whose name has POISON
//   patina-node patina-http             that thread stops before it waits for events; FILE.waiting is there then
// With PATINA_OTHER_SQLITE in the environment, SQLite claims to be another release.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

#define NEXT(name) ((__typeof__(&name))dlsym(RTLD_NEXT, #name))

enum { SQLITE_IOERR = 10, SQLITE_CORRUPT = 11 };

static __thread int next_step_fails_with;

__attribute__((constructor)) static void write_no_core_files(void) { setrlimit(RLIMIT_CORE, &(struct rlimit){0, 0}); }

static int is_planted(const char *fault) {
    char found[32] = {0};
    int file = syscall(SYS_openat, AT_FDCWD, getenv("PATINA_FAULT"), O_RDONLY | O_CLOEXEC);
    if (file < 0) return 0;
    ssize_t count = read(file, found, sizeof found - 1);
    close(file);
    return count > 0 && strcmp(found, fault) == 0;
}

static int is_poison(const void *bytes, size_t count) { return bytes && memmem(bytes, count, "POISON", 6); }

static void *crash(void *nothing) {
    *(volatile int *)nothing = 1;
    return 0;
}

static int overflow(int depth) {
    volatile char frame[1024] = {depth};
    return depth < 0 ? 0 : overflow(depth + 1) + frame[0];
}

static void wait_while_planted(const char *fault) {
    if (!is_planted(fault)) return;
    char name[4096];
    snprintf(name, sizeof name, "%s.waiting", getenv("PATINA_FAULT"));
    close(creat(name, 0600));
    while (is_planted(fault)) usleep(10000);
}

int sqlite3_bind_text64(void *statement, int index, const char *text, unsigned long long count, void *release, unsigned char encoding) {
    if (is_poison(text, count)) {
        if (is_planted("segv")) crash(0);
        if (is_planted("abort")) abort();
        if (is_planted("trap")) __builtin_trap();
        if (is_planted("bus")) raise(SIGBUS);
        if (is_planted("overflow")) overflow(0);
        if (is_planted("kill")) raise(SIGKILL);
        if (is_planted("corrupt")) next_step_fails_with = SQLITE_CORRUPT;
        if (is_planted("ioerror")) next_step_fails_with = SQLITE_IOERR;
        pthread_t other;
        if (is_planted("elsewhere") && pthread_create(&other, 0, crash, 0) == 0) pthread_join(other, 0);
        wait_while_planted("wait");
    }
    return NEXT(sqlite3_bind_text64)(statement, index, text, count, release, encoding);
}

int sqlite3_step(void *statement) {
    int error = next_step_fails_with;
    next_step_fails_with = 0;
    return error ? error : NEXT(sqlite3_step)(statement);
}

static void crash_on_result(const char *text, int count) {
    if (is_poison(text, count) && is_planted("query")) crash(0);
}

const char *sqlite3_value_text(void *value) {
    const char *text = NEXT(sqlite3_value_text)(value);
    crash_on_result(text, text ? strlen(text) : 0);
    return text;
}

const char *sqlite3_column_text(void *statement, int column) {
    const char *text = NEXT(sqlite3_column_text)(statement, column);
    crash_on_result(text, text ? strlen(text) : 0);
    return text;
}

double cosh(double number) {
    if (number == 13 && is_planted("function")) crash(0);
    return NEXT(cosh)(number);
}

const char *sqlite3_sourceid(void) { return getenv("PATINA_OTHER_SQLITE") ? "another release" : NEXT(sqlite3_sourceid)(); }

ssize_t pwrite(int file, const void *bytes, size_t count, off_t offset) {
    if (is_poison(bytes, count) && is_planted("commit")) crash(0);
    return syscall(SYS_pwrite64, file, bytes, count, offset);
}

ssize_t pwrite64(int file, const void *bytes, size_t count, off_t offset) { return pwrite(file, bytes, count, offset); }

int open(const char *path, int flags, ...) {
    __builtin_va_list rest;
    __builtin_va_start(rest, flags);
    int mode = __builtin_va_arg(rest, int);
    __builtin_va_end(rest);
    if (is_poison(path, strlen(path)) && is_planted("render")) crash(0);
    return syscall(SYS_openat, AT_FDCWD, path, flags, mode);
}

static void stop_named_thread(void) {
    char name[16] = {0};
    prctl(PR_GET_NAME, name);
    wait_while_planted(name);
}

int epoll_wait(int poll, void *events, int capacity, int milliseconds) {
    stop_named_thread();
    return NEXT(epoll_wait)(poll, events, capacity, milliseconds);
}

int epoll_pwait2(int poll, void *events, int capacity, const void *time, const void *signals) {
    stop_named_thread();
    return NEXT(epoll_pwait2)(poll, events, capacity, time, signals);
}

#ifndef PATINA_CLINUX_H
#define PATINA_CLINUX_H

// Debian 13 declares that epoll takes no null pointers, Debian 12 does not; for Swift these would be two types. Here both are silent.
#include <features.h>
#pragma push_macro("__nonnull")
#undef __nonnull
#define __nonnull(parameters)
#include <sys/epoll.h>
#pragma pop_macro("__nonnull")

// What else Swift's Glibc module leaves out.
#include <errno.h>
#include <fcntl.h>
#ifdef __GLIBC__
#include <malloc.h>
#endif
#include <signal.h>
#include <sys/eventfd.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/types.h>
#include <sys/wait.h>
#include <sys/xattr.h>
#include <time.h>
#include <unistd.h>

// Hidden without _GNU_SOURCE.
extern int accept4(int descriptor, struct sockaddr *address, socklen_t *length, int flags);
extern pid_t gettid(void);
extern int pipe2(int descriptors[2], int flags);
extern int execvpe(const char *file, char *const arguments[], char *const variables[]);
extern pid_t vfork(void);
extern int fallocate(int descriptor, int mode, off_t start, off_t length);

// glibc declares pthread_self() const, so the optimiser keeps its value over an `await` that changed the thread. This declaration of
// the same function does not lie.
extern unsigned long patina_this_thread(void) __asm__("pthread_self");

// Lets all threads share so many pools of malloc(), of which each keeps what was freed in it. Pieces of `large` bytes and more go back to
// the system at once.
static inline void patina_bound_memory_pools(int count, int large) {
#ifdef M_ARENA_MAX
    mallopt(M_ARENA_MAX, count);
    mallopt(M_MMAP_THRESHOLD, large);
    // glibc adapts neither once one is set. With the 128 KiB that it begins with, smaller pieces would go back and forth each time.
    mallopt(M_TRIM_THRESHOLD, 2 * large);
#else
    (void)count;
    (void)large;
#endif
}

// Has malloc() take back pieces of up to 152 bytes, in place of 120, without the lock of their pool.
static inline void patina_free_small_pieces_unlocked(void) {
#ifdef M_MXFAST
    mallopt(M_MXFAST, 20 * sizeof(size_t));
#endif
}

// sched_getattr(2) and sched_setattr(2), for which glibc has no functions before 2.41. `words`: the six of `struct sched_attr`.
static inline long patina_get_scheduling(pid_t thread, uint64_t *words) { return syscall(SYS_sched_getattr, thread, words, 48, 0); }
static inline long patina_set_scheduling(pid_t thread, uint64_t *words) { return syscall(SYS_sched_setattr, thread, words, 0); }

// Gives the system all whole pages that are free in the pools of malloc().
static inline void patina_return_freed_memory(void) {
#ifdef __GLIBC__
    malloc_trim(0);
#endif
}

// posix_spawnp() for a program in a process group of its own, with no signal blocked or ignored, that may open `files` files: a limit is
// what posix_spawn() cannot set. A descriptor of -1 is inherited, a limit of 0 too. Gives an error number, or 0.
static inline __attribute__((noinline)) int patina_spawn(
    pid_t *child, const char *program, char *const arguments[], char *const variables[], int input, int output, unsigned long files) {
    sigset_t all, none, before;
    sigfillset(&all);
    sigemptyset(&none);
    // The child shares our memory until it is another program: none of our handlers may run in it.
    sigprocmask(SIG_BLOCK, &all, &before);
    volatile int failure = 0;
    pid_t process = vfork();
    if (process == 0) {
        struct sigaction standard = {.sa_handler = SIG_DFL};
        for (int number = 1; number <= SIGRTMAX; number++) sigaction(number, &standard, 0);
        int wanted[3] = {input, output, output};
        for (int place = 0; place < 3; place++) {
            if (wanted[place] == place) fcntl(place, F_SETFD, 0);
            else if (wanted[place] >= 0 && dup2(wanted[place], place) < 0) goto failed;
        }
        struct rlimit limit;
        if (files > 0 && getrlimit(RLIMIT_NOFILE, &limit) == 0) {
            limit.rlim_cur = files;
            setrlimit(RLIMIT_NOFILE, &limit);
        }
        setpgid(0, 0);
        sigprocmask(SIG_SETMASK, &none, 0);
        execvpe(program, arguments, variables);
    failed:
        failure = errno;
        _exit(127);
    }
    if (process < 0) failure = errno;
    int result = failure;
    sigprocmask(SIG_SETMASK, &before, 0);
    if (process > 0 && result != 0) while (waitpid(process, 0, 0) < 0 && errno == EINTR) {}
    if (result == 0) *child = process;
    return result;
}

#endif

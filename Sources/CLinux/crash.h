#ifndef PATINA_CRASH_H
#define PATINA_CRASH_H

// Records what a thread was doing when it crashed. This is C because a signal handler must not allocate or lock, and Swift's runtime may
// do both. The state is static, so only CrashRecorder.swift may call these functions: another file would get its own copy.

#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <stdint.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

enum { PATINA_NOTE_WORDS = 4, PATINA_RECORD_WORDS = 3 + PATINA_NOTE_WORDS, PATINA_SIGNAL_STACK_BYTES = 64 << 10 };

// Swift emits only the static variables that have an initializer.
static struct {
    int is_installed;
    int is_recorded;
    int descriptor;
    uint64_t build;
    pthread_key_t stack_key;
    struct sigaction previous[32];
    uint64_t shared_note[PATINA_NOTE_WORDS];
} patina_crash = {0};

static __thread uint64_t patina_crash_own_note[PATINA_NOTE_WORDS] = {0};
// The note that applies to this thread, or null. A note whose first word is 0 names no work.
static __thread volatile uint64_t *patina_crash_note = 0;

// Writes build, milliseconds since 1970, cause and the calling thread's note. Only the first record of a process counts.
static inline void patina_crash_record(int cause) {
    volatile uint64_t *note = patina_crash_note;
    if (!note || note[0] == 0 || __atomic_exchange_n(&patina_crash.is_recorded, 1, __ATOMIC_SEQ_CST)) return;
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    uint64_t record[PATINA_RECORD_WORDS] = {patina_crash.build, (uint64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000, (uint64_t)cause};
    for (int index = 0; index < PATINA_NOTE_WORDS; index++) record[3 + index] = note[index];
    while (pwrite(patina_crash.descriptor, record, sizeof record, 0) < 0 && errno == EINTR) {}
}

static inline void patina_crash_handle(int number, siginfo_t *info, void *context) {
    (void)context;
    int is_fault = info->si_code > 0;
    // Work is not to blame for a signal from another process, nor for an unreadable block of a mapped file or of memory.
    int is_own = is_fault || (info->si_code == SI_TKILL && info->si_pid == getpid());
    int is_hardware = number == SIGBUS && is_fault && info->si_code != BUS_ADRALN;
    if (is_own && !is_hardware) patina_crash_record(number);
    // A fault recurs when the handler returns, so the previous handler (Swift's backtracer, for one) sees the original context.
    sigaction(number, &patina_crash.previous[number], 0);
    if (!is_fault || number == SIGTRAP || info->si_code == SI_KERNEL) raise(number);
}

static inline void patina_crash_free_stack(void *stack) {
    stack_t none = {.ss_flags = SS_DISABLE};
    sigaltstack(&none, 0);
    free(stack);
}

// Takes over `descriptor`. Calling it again replaces the file.
static inline void patina_crash_install(int descriptor, uint64_t build) {
    if (patina_crash.is_installed) close(patina_crash.descriptor);
    else if (pthread_key_create(&patina_crash.stack_key, patina_crash_free_stack) != 0) return;
    patina_crash.descriptor = descriptor;
    patina_crash.build = build;
    patina_crash.is_recorded = 0;
    patina_crash.is_installed = 1;
    struct sigaction action = {.sa_sigaction = patina_crash_handle, .sa_flags = SA_SIGINFO | SA_ONSTACK}, before;
    sigfillset(&action.sa_mask);
    const int numbers[] = {SIGSEGV, SIGILL, SIGABRT, SIGBUS, SIGTRAP, SIGFPE};
    for (unsigned index = 0; index < sizeof numbers / sizeof *numbers; index++) {
        if (sigaction(numbers[index], &action, &before) == 0 && before.sa_sigaction != patina_crash_handle) {
            patina_crash.previous[numbers[index]] = before;
        }
    }
}

static inline uint64_t *patina_crash_shared_note(void) { return patina_crash.shared_note; }

// Returns the note that applies to the calling thread from now on. The thread gets a signal stack, or a stack overflow would kill the
// process before the handler runs.
static inline uint64_t *patina_crash_watch_thread(int shares_note) {
    uint64_t *note = shares_note ? patina_crash.shared_note : patina_crash_own_note;
    if (!patina_crash.is_installed) return note;
    patina_crash_note = note;
    if (!pthread_getspecific(patina_crash.stack_key)) {
        stack_t stack = {.ss_sp = malloc(PATINA_SIGNAL_STACK_BYTES), .ss_size = PATINA_SIGNAL_STACK_BYTES};
        if (stack.ss_sp && sigaltstack(&stack, 0) == 0) pthread_setspecific(patina_crash.stack_key, stack.ss_sp);
        else free(stack.ss_sp);
    }
    return note;
}

#endif

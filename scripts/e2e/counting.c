// Counts what /proc does not show; loaded before the C library (LD_PRELOAD). Each connection to the Unix socket that PATINA_COUNTS names
// receives two numbers: the keys for thread-specific data that exist, and the bytes that malloc() has handed out.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <malloc.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

static atomic_int keys;
static int listener;

int pthread_key_create(pthread_key_t *key, void (*destructor)(void *)) {
    int (*create)(pthread_key_t *, void (*)(void *)) = dlsym(RTLD_NEXT, "pthread_key_create");
    int code = create(key, destructor);
    if (code == 0) keys++;
    return code;
}

int pthread_key_delete(pthread_key_t key) {
    int (*delete)(pthread_key_t) = dlsym(RTLD_NEXT, "pthread_key_delete");
    int code = delete(key);
    if (code == 0) keys--;
    return code;
}

static void *serve(void *unused) {
    for (int client; (client = accept4(listener, NULL, NULL, SOCK_CLOEXEC)) >= 0; close(client)) {
        struct mallinfo2 heap = mallinfo2();
        dprintf(client, "%d %zu\n", keys, heap.uordblks + heap.hblkhd);
    }
    return unused;
}

__attribute__((constructor)) static void start(void) {
    const char *path = getenv("PATINA_COUNTS");
    if (!path) return;
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    snprintf(address.sun_path, sizeof address.sun_path, "%s", path);
    listener = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    // This fails in a child process, which inherits the environment.
    if (bind(listener, (struct sockaddr *)&address, sizeof address) != 0 || listen(listener, 1) != 0) return;
    // The thread must not receive the signals that the agent waits for.
    sigset_t all, before;
    sigfillset(&all);
    pthread_sigmask(SIG_BLOCK, &all, &before);
    pthread_t thread;
    pthread_create(&thread, NULL, serve, NULL);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
}

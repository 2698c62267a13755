// Linked into the executable that has its own C library, so that it needs nothing of the root that it runs in.
// Each __wrap_NAME here is called in place of NAME (scripts/packages/linking.py).
#include <nss.h>
#include <stdbool.h>
#include <stddef.h>
#include <unistd.h>

extern void _swift_stdlib_overrideUnsafeArgvArgc(char **arguments, int count);
extern void __real__dispatch_workq_worker_register(void *queue);
extern void __real__dispatch_workq_worker_unregister(void *queue);

static bool has_proc;

__attribute__((constructor)) static void begin(int count, char **arguments) {
    // For most sources that /etc/nsswitch.conf can name, the C library would load a module of the host, which was made for the host's
    // C library and may end the process. These two sources are built in.
    __nss_configure_lookup("hosts", "files dns");
    __nss_configure_lookup("passwd", "files");
    __nss_configure_lookup("group", "files");
    __nss_configure_lookup("services", "files");

    // Left to itself, Swift's runtime finds no arguments where /proc is not mounted.
    _swift_stdlib_overrideUnsafeArgvArgc(arguments, count);
    has_proc = access("/proc/self/stat", R_OK) == 0;
}

// Before main(), Swift's runtime looks beside its own file for the program that prints backtraces. There is none, and without /proc
// the search ends the process.
char *__wrap_swift_copyAuxiliaryExecutablePath(const char *name) {
    (void)name;
    return NULL;
}

// Whenever tasks wait at its tick, Dispatch reads in /proc whether its threads are blocked, and ends the process if it cannot. It does not
// ask about threads that it was not told of.
void __wrap__dispatch_workq_worker_register(void *queue) {
    if (has_proc) __real__dispatch_workq_worker_register(queue);
}

void __wrap__dispatch_workq_worker_unregister(void *queue) {
    if (has_proc) __real__dispatch_workq_worker_unregister(queue);
}

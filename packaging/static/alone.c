// Linked into the static executable, so that it depends on nothing in the root file system.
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
    // For most sources that /etc/nsswitch.conf can name, the C library would load an NSS module, which was built for the host's
    // C library and may crash the process. These two sources are built in.
    __nss_configure_lookup("hosts", "files dns");
    __nss_configure_lookup("passwd", "files");
    __nss_configure_lookup("group", "files");
    __nss_configure_lookup("services", "files");

    // Otherwise Swift's runtime finds no arguments if /proc is not mounted.
    _swift_stdlib_overrideUnsafeArgvArgc(arguments, count);
    has_proc = access("/proc/self/stat", R_OK) == 0;
}

// Before main(), Swift's runtime looks next to the executable for the program that prints backtraces. There is none, and without /proc
// the search aborts the process.
char *__wrap_swift_copyAuxiliaryExecutablePath(const char *name) {
    (void)name;
    return NULL;
}

// While tasks are queued, Dispatch periodically reads /proc to find blocked threads, and aborts the process if it cannot. It checks only
// threads that are registered.
void __wrap__dispatch_workq_worker_register(void *queue) {
    if (has_proc) __real__dispatch_workq_worker_register(queue);
}

void __wrap__dispatch_workq_worker_unregister(void *queue) {
    if (has_proc) __real__dispatch_workq_worker_unregister(queue);
}

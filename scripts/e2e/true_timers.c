// Loaded before libfaketime (LD_PRELOAD), which shifts the deadline of every timerfd by its offset, even on a monotonic clock that it
// leaves alone. `Task.sleep` would then never return, or spin.
#define _GNU_SOURCE
#include <sys/syscall.h>
#include <sys/timerfd.h>
#include <unistd.h>

int timerfd_settime(int descriptor, int flags, const struct itimerspec *new, struct itimerspec *old) {
    return (int)syscall(SYS_timerfd_settime, descriptor, flags, new, old);
}

import Glibc

/// Resets the signal mask and standard descriptors that this process inherited from its parent.
public enum InheritedState {
    /// Unblocks all signals, and opens /dev/null for any standard descriptor that is closed. Otherwise the next file or socket would get
    /// that number and receive the output meant for standard error. Call it at startup.
    public static func reset() {
        var none = sigset_t()
        sigemptyset(&none)
        sigprocmask(SIG_SETMASK, &none, nil)
        for descriptor in STDIN_FILENO...STDERR_FILENO where fcntl(descriptor, F_GETFD) < 0 {
            // `open` returns the lowest free descriptor.
            _ = open("/dev/null", descriptor == STDIN_FILENO ? O_RDONLY : O_WRONLY)
        }
    }
}

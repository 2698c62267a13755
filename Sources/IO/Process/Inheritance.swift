import Glibc

/// What a process has from whoever started it and cannot work with.
public enum Inheritance {
    /// Lets every signal through, and has something in the place of standard input, output and error where they are closed: the next file
    /// or connection would get their number, and what is written to standard error. To be called at the start.
    public static func settle() {
        var none = sigset_t()
        sigemptyset(&none)
        sigprocmask(SIG_SETMASK, &none, nil)
        for descriptor in STDIN_FILENO...STDERR_FILENO where fcntl(descriptor, F_GETFD) < 0 {
            // The system gives the lowest free number.
            _ = open("/dev/null", descriptor == STDIN_FILENO ? O_RDONLY : O_WRONLY)
        }
    }
}

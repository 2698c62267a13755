import Glibc

/// A failed system call, with its `errno`.
public struct SystemError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The call that failed, and the file that it was about, if any: `open /etc/patina.toml`.
    public let call: String
    /// `errno`
    public let code: CInt
    /// The maximum file size in bytes, if Patina imposed the limit and not the system.
    private var limit: Int?

    public init(_ call: String, code: CInt = errno) {
        self.call = call
        self.code = code
    }

    /// EFBIG, for a file that is larger than Patina accepts.
    public init(_ call: String, exceeding limit: Int) {
        self.init(call, code: EFBIG)
        self.limit = limit
    }

    /// The `strerror` text, or the limit that was exceeded.
    public var reason: String {
        guard let limit else { return String(cString: strerror(code)) }
        let rounded = limit % (1 << 20) == 0 ? " (\(limit >> 20) MiB)" : limit % (1 << 10) == 0 ? " (\(limit >> 10) KiB)" : ""
        return "the file is larger than the limit of \(limit) bytes\(rounded)"
    }

    public var description: String { "\(call): \(reason)" }
}

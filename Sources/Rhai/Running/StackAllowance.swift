import Glibc

/// A part of the current thread's stack, counted from where it is created. Recursion that no count bounds stops at its end.
struct StackAllowance {
    /// The size of a thread's stack, which follows `ulimit -s`.
    static let threadBytes: Int = {
        var attributes = pthread_attr_t()
        var size = 0
        pthread_attr_init(&attributes)
        defer { pthread_attr_destroy(&attributes) }
        pthread_attr_getstacksize(&attributes, &size)
        return size
    }()

    private let bytes: Int
    private let start = StackAllowance.address()

    init(bytes: Int) { self.bytes = bytes }

    var isExhausted: Bool { start - Self.address() > bytes }

    /// As `ScriptError.limit`.
    var setting: String { "stack = \(bytes)" }

    @inline(never)
    private static func address() -> Int {
        var marker = 0
        return withUnsafeMutablePointer(to: &marker) { Int(bitPattern: $0) }
    }
}

import Glibc

/// A limit on the current thread's stack usage, measured from where this value is created. It stops recursion that no other limit bounds.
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

    /// The name and value of this limit, for `ScriptError.limit`.
    var setting: String { "stack = \(bytes)" }

    @inline(never)
    private static func address() -> Int {
        var marker = 0
        return withUnsafeMutablePointer(to: &marker) { Int(bitPattern: $0) }
    }
}

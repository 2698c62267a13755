#if canImport(Darwin)
    import Darwin
#elseif canImport(Musl)
    import Musl
#else
    import Glibc
#endif

/// How often the simulator checks a node's invariants. The checks change no state, so this has no effect on a trace.
package enum InvariantChecks {
    /// The number of events from one check to the next, a power of two. Tests set `PATINA_CHECK_INVARIANTS=1`, which checks after every
    /// event as a debug build does.
    package static let stride: UInt64 = {
        #if DEBUG
            1
        #else
            getenv("PATINA_CHECK_INVARIANTS").map { String(cString: $0) } == "1" ? 1 : 256
        #endif
    }()
}

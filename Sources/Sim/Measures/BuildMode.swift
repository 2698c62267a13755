/// How this program was compiled. `make demo` and debug builds do not optimise, which distorts every wall-clock timing.
package enum BuildMode {
    package static let isOptimised = !_isDebugAssertConfiguration()

    /// The note that accompanies a timing. It is nil in an optimised build.
    package static let timingNote = isOptimised ? nil : "this is an unoptimised build, several times slower than that of `make release`"
}

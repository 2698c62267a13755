import PatinaIO

/// The command line of this process.
package enum ProgramArguments {
    /// The program's name and its arguments; empty if /proc is not mounted.
    ///
    /// Swift finds them next to the initial environment. That fails if a preloaded library, such as libfaketime, has set a variable.
    package static let all: [String] = {
        guard CommandLine.arguments.isEmpty, let bytes = try? Files.read("/proc/self/cmdline") else { return CommandLine.arguments }
        // Every argument ends with a NUL, and may be empty.
        return bytes.split(separator: 0, omittingEmptySubsequences: false).dropLast().map { String(decoding: $0, as: UTF8.self) }
    }()
}

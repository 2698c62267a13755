import PatinaSimMeasures
import PatinaSimScenario

#if canImport(Darwin)
    import Darwin
#elseif canImport(Musl)
    import Musl
#else
    import Glibc
#endif

/// What a long command asks of its paths before it begins, so that its work is not lost at its end.
package enum Places {
    /// Makes the folder of a file that is to be written.
    package static func prepare(file: String) throws(ScenarioError) {
        guard !FileAccess.isDirectory(file) else { throw ScenarioError(file: file, line: nil, message: "this is a folder; name a file") }
        if access(file, F_OK) == 0 { try requireWritable(file) } else { try SimulationCommand.prepare(parent(of: file)) }
    }

    /// Of a path that is not there yet, the nearest folder above it that is.
    static func requireWritable(_ path: String) throws(ScenarioError) {
        var nearest = path
        while access(nearest, F_OK) != 0, parent(of: nearest) != nearest { nearest = parent(of: nearest) }
        guard access(nearest, W_OK) != 0 else { return }
        let reason = String(cString: strerror(errno))
        throw ScenarioError(file: path, line: nil, message: "nothing can be written there: \(reason); name another place with --out")
    }

    /// Each worker reads the scenario for itself. A pipe is empty by then, and a worker's standard input is its requests.
    static func requireRereadable(_ file: String) throws(ScenarioError) {
        var status = stat()
        let isPipe = stat(file, &status) == 0 && status.st_mode & S_IFMT == S_IFIFO
        guard isPipe || ["/dev/stdin", "/dev/fd/", "/proc/self/"].contains(where: { file.hasPrefix($0) }) else { return }
        throw ScenarioError(file: file, line: nil, message: "several processes read the scenario: write it to a file, and name that")
    }

    private static func parent(of path: String) -> String {
        guard let slash = path.lastIndex(of: "/") else { return "." }
        return slash == path.startIndex ? "/" : String(path[..<slash])
    }
}

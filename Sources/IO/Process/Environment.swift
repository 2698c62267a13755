import Glibc

/// What a process is told when it starts.
public enum Environment {
    /// The variables. Read it once at the start: it copies all of them.
    public static var variables: [String: String] {
        var result: [String: String] = [:]
        var next = environ
        while let entry = next.pointee {
            let text = String(cString: entry)
            if let mark = text.firstIndex(of: "=") { result[String(text[..<mark])] = String(text[text.index(after: mark)...]) }
            next += 1
        }
        return result
    }

    /// The token for agents that the command line calls.
    public static let tokenVariable = "PATINA_API_TOKEN"

    /// Whether a variable holds a token of this program's, such as `API__AUTHORIZATION__BEARER_TOKEN`. What it runs does not need it, and
    /// may print it.
    public static func isSecret(_ variable: String) -> Bool {
        let name = variable.lowercased()
        guard ["api__", "consul__", "telemetry__"].contains(where: name.hasPrefix) else { return name == tokenVariable.lowercased() }
        return ["token", "bearer", "auth"].contains { name.contains($0) }
    }

    /// Whether a variable is addressed by systemd to this process alone. A child that saw it could notify systemd in the agent's name, or
    /// expect a watchdog or descriptors that it does not have.
    package static func isForMainProcess(_ variable: String) -> Bool { mainProcessVariables.contains(variable) }

    private static let mainProcessVariables: Set<String> = [
        "NOTIFY_SOCKET", "WATCHDOG_USEC", "WATCHDOG_PID", "LISTEN_FDS", "LISTEN_FDNAMES", "LISTEN_PID", "LISTEN_PIDFDID", "FDSTORE",
        "SYSTEMD_EXEC_PID", "MEMORY_PRESSURE_WATCH", "MEMORY_PRESSURE_WRITE",
    ]

    /// An absolute path, or `.` when the directory is gone.
    public static var workingDirectory: String {
        guard let path = getcwd(nil, 0) else { return "." }
        defer { free(path) }
        return String(cString: path)
    }

    /// The name that the system gives this machine; nil when it has none.
    public static var hostName: String? {
        // Linux allows 64 bytes.
        var name = [CChar](repeating: 0, count: 256)
        guard gethostname(&name, name.count - 1) == 0 else { return nil }
        let text = String(decoding: name.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
        return text.isEmpty ? nil : text
    }

    /// Names that the machine's own list leads to loopback (hosts(5)): on Debian its name with the domain, which `hostName` lacks. Long
    /// lists are of something else, and passed over.
    public static var loopbackNames: [String] {
        guard let bytes = try? Files.read("/etc/hosts", limit: 64 * 1_024) else { return [] }
        var names: [String] = []
        for line in String(decoding: bytes, as: UTF8.self).split(whereSeparator: { $0.isNewline }) {
            let words = line.prefix { $0 != "#" }.split(whereSeparator: { $0.isWhitespace })
            guard let address = words.first, address.hasPrefix("127.") || address == "::1" else { continue }
            names += words.dropFirst().map { String($0) }
        }
        return names
    }

    /// The absolute path of the running program.
    public static var executable: String {
        (try? Files.linkTarget("/proc/self/exe")) ?? CommandLine.arguments.first ?? "patina"
    }
}

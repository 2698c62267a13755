import Glibc

/// The environment of this process: variables, working directory, host name and executable.
public enum Environment {
    /// The environment variables. Each access copies all of them, so read this once at startup.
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

    /// Holds the API token that the command line sends to an agent.
    public static let tokenVariable = "PATINA_API_TOKEN"

    /// Whether a variable holds one of Patina's tokens, such as `API__AUTHORIZATION__BEARER_TOKEN`. Child processes do not need it and
    /// might print it.
    public static func isSecret(_ variable: String) -> Bool {
        let name = variable.lowercased()
        if name == "otel_exporter_otlp_headers" || name == "otel_exporter_otlp_traces_headers" { return true }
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

    /// An absolute path, or `.` if the directory was deleted.
    public static var workingDirectory: String {
        guard let path = getcwd(nil, 0) else { return "." }
        defer { free(path) }
        return String(cString: path)
    }

    /// The machine's host name; nil if it has none.
    public static var hostName: String? {
        // Linux allows 64 bytes.
        var name = [CChar](repeating: 0, count: 256)
        guard gethostname(&name, name.count - 1) == 0 else { return nil }
        let text = String(decoding: name.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
        return text.isEmpty ? nil : text
    }

    /// The names that /etc/hosts maps to loopback. On Debian these include the fully qualified name, which `hostName` lacks. A very large
    /// file, such as a block list, is ignored.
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

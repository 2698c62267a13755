import PatinaJSON

/// What the engine reports about one container.
struct Container: Sendable {
    enum State: Equatable, Sendable {
        /// Running or paused, with its health.
        case up(CheckResult)
        case crashed(String)
        /// It was stopped, is being stopped, or has not started.
        case stopped
    }

    /// Linux's numbers of the signals that images use to stop.
    private static let signals: [Substring: Int64] = [
        "HUP": 1, "INT": 2, "QUIT": 3, "KILL": 9, "USR1": 10, "USR2": 12, "TERM": 15, "WINCH": 28, "PWR": 30, "RTMIN+3": 37,
    ]

    let name: String
    let image: String
    var state: State
    /// Tells the runs of one container apart. It is never compared with a clock.
    let startedAt: String
    let stopSignal: Int64?
    let labels: ServiceLabels
    let exposedPorts: [ContainerPort]
    var network: ContainerNetwork
    /// The network namespace that it shares with another container.
    var sharedNamespace: String?

    /// Parses the response of `GET /containers/ID/json`.
    init(_ document: JSONValue) throws(ContainerError) {
        guard let state = document["State"], let status = state["Status"]?.string, let configuration = document["Config"],
            let name = document["Name"]?.string.map({ String($0.trimmingPrefix("/")) }), Self.isIdentifier(name)
        else { throw ContainerError("the response does not describe a container") }
        (self.name, image, startedAt) = (name, configuration["Image"]?.string ?? "", state["StartedAt"]?.string ?? "")
        let signal = configuration["StopSignal"]?.string ?? ""
        stopSignal = Self.signal(signal.isEmpty ? "TERM" : signal)
        labels = ServiceLabels(configuration)
        exposedPorts = configuration.entries(of: "ExposedPorts").compactMap { ContainerPort($0.key) }
        network = ContainerNetwork(document)
        self.state = Self.state(status, state, stopSignal: stopSignal)
    }

    var isUp: Bool { if case .up = state { true } else { false } }

    /// A run stays in the namespace that it has joined. When the owner gets a new one, engines report that for both containers.
    mutating func stay(in namespace: String) {
        guard isUp else { return }
        if let sharedNamespace, sharedNamespace != namespace {
            state = .up(CheckResult(.critical, "The container whose network it shares has restarted: restart this one too"))
        }
        sharedNamespace = namespace
    }

    /// The output of the engine's health check is left out, because it would be replicated and may contain secrets.
    private static func state(_ status: String, _ state: JSONValue, stopSignal: Int64?) -> State {
        switch status {
        case "running":
            switch state["Health"]?["Status"]?.string ?? "" {
            case "", "none", "healthy": return .up(CheckResult(.passing, ""))
            case "starting": return .up(CheckResult(.critical, "The container's health check has not passed yet"))
            default: return .up(CheckResult(.critical, "The container's health check fails"))
            }
        case "paused": return .up(CheckResult(.critical, "The container is paused"))
        case "restarting": return .crashed("The container is restarting")
        case "stopping", "removing": return .stopped
        default:
            let code = state["ExitCode"]?.integer ?? 0
            if code == 0 || code == stopSignal.map({ 128 + $0 }) { return .stopped }
            return .crashed("The container " + (state["OOMKilled"] == .boolean(true) ? "ran out of memory" : "exited with code \(code)"))
        }
    }

    /// Parses `15`, `TERM` or `SIGTERM`.
    static func signal(_ text: String) -> Int64? { UInt8(text).map { Int64($0) } ?? signals[text.uppercased().trimmingPrefix("SIG")] }

    /// Whether this can be the ID or name of a container. It is then safe in a path.
    static func isIdentifier(_ text: String) -> Bool {
        1...255 ~= text.utf8.count && !text.hasPrefix(".") && text.utf8.allSatisfy { MetaEntry.isKeyLetter($0) || $0 == UInt8(ascii: ".") }
    }
}

extension JSONValue {
    /// The members of a nested object. Engines send null for an empty one.
    func entries(of key: String) -> [Member] { if case .object(let members)? = self[key] { members } else { [] } }
}

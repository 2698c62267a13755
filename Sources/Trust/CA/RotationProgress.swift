import PatinaJSON
import PatinaProtocol

/// What a host tells the agent that drives a rotation.
struct RotationReport: Hashable, Sendable {
    /// The most hosts in `down`.
    static let downLimit = 10

    struct DownHost: Hashable, Sendable {
        let actor: String
        let label: String
    }

    /// `ClusterCA.leadingRoot` and `ClusterCA.completed`, as far as the host's connections use them.
    var leading: PublicKeyID?
    var completed: PublicKeyID?
    /// The roots that its certificates depend on and that it issues under, except foreign ones.
    var dependencies: [PublicKeyID] = []
    /// It has recently admitted a host with older roots or an older certificate, which may not be a member yet.
    var awaitsJoiner = false
    /// Its HTTP API uses the cluster's CA.
    var servesAPI = false
    var problem: String?
    /// The members that it lists as down. A host that joined after they failed does not know of them.
    var down: [DownHost] = []

    var json: JSONValue {
        func text(_ key: PublicKeyID?) -> JSONValue { key.map { .string("\($0)") } ?? .null }
        return .members(
            ("leading", text(leading)), ("completed", text(completed)), ("dependencies", .array(dependencies.map(text))),
            ("awaits_joiner", .boolean(awaitsJoiner)), ("serves_api", .boolean(servesAPI)),
            ("problem", problem.map(JSONValue.string) ?? .null),
            ("down", .array(down.map { .members(("actor", .string($0.actor)), ("host", .string($0.label))) })))
    }
}

extension RotationReport {
    init?(_ json: JSONValue) {
        guard let listed = json["dependencies"]?.array else { return nil }
        self.init(
            leading: json["leading"]?.keyID, completed: json["completed"]?.keyID, dependencies: listed.compactMap(\.keyID),
            awaitsJoiner: json["awaits_joiner"] == .boolean(true), servesAPI: json["serves_api"] == .boolean(true),
            problem: json["problem"]?.string.map { String($0.prefix(500)) })
        for host in (json["down"]?.array ?? []).prefix(Self.downLimit) {
            guard let actor = host["actor"]?.string, let label = host["host"]?.string else { continue }
            down.append(DownHost(actor: actor, label: String(label.prefix(MemberAttributes.textLimit))))
        }
    }
}

/// Which hosts have completed a step of a rotation. It is kept in memory only: after an interruption the hosts are asked again.
struct RotationProgress: Hashable, Sendable {
    enum Step: String, Sendable {
        /// The host trusts the new root.
        case trust
        /// It depends on no other root.
        case renew
        /// It has stopped trusting the old roots.
        case retire
    }

    let root: PublicKeyID
    let step: Step
    private var done = Set<ActorID>()
    private var reasons: [ActorID: String] = [:]
    /// Whether a host's HTTP API uses the cluster's CA.
    private(set) var affectsAPI = false

    init(root: PublicKeyID, step: Step) { (self.root, self.step) = (root, step) }

    /// The hosts that the step waits for.
    func waiting(among hosts: [KnownHost]) -> [(host: KnownHost, reason: String)] {
        hosts.indispensable.filter { !done.contains($0.actor) }.compactMap { host -> (host: KnownHost, reason: String)? in
            if host.isPresent { return (host, reasons[host.actor] ?? "it has not answered yet") }
            guard step != .retire else { return nil }
            return (host, "it is down; start it, or run `patina cluster remove \(host.label)`")
        }
    }

    /// - Parameter members: the hosts that `waiting` decides on by itself.
    mutating func record(_ report: RotationReport, of host: ActorID, among members: [KnownHost] = []) {
        affectsAPI = affectsAPI || report.servesAPI
        reasons[host] = obstacle(in: report).map { reason in report.problem.map { "\(reason): \($0)" } ?? reason }
        // This reason comes first, because a host without a witness cannot adopt the new root either.
        let listed = report.down.isEmpty ? [] : Set(members.map(\.actor.description))
        if step != .retire, let label = report.down.first(where: { !listed.contains($0.actor) })?.label {
            reasons[host] = "it lists \(label) as down; start that host, or run `patina cluster remove \(label)`"
        }
        if reasons[host] == nil { done.insert(host) }
    }

    mutating func record(failure: String, of host: ActorID) { reasons[host] = failure }

    mutating func forget(allBut hosts: [KnownHost]) {
        let known = Set(hosts.map(\.actor))
        (done, reasons) = (done.intersection(known), reasons.filter { known.contains($0.key) })
    }

    private func obstacle(in report: RotationReport) -> String? {
        if step == .retire { return report.completed == root ? nil : "it still trusts the old root" }
        // A host that knows of a later rotation never confirms this one, so two rotations cannot both go on.
        guard report.leading == root else { return "it has not adopted the new root yet" }
        if step == .renew, report.dependencies.contains(where: { $0 != root }) { return "it still depends on the old root" }
        return report.awaitsJoiner ? "it has just admitted a host, which needs time to start" : nil
    }
}

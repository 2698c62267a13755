import PatinaHost
import PatinaProtocol
import PatinaTOML

/// Decides which host a removal is about, and which of its keys can be revoked without locking out another host.
package struct RemovalPlan {
    package struct Request {
        /// A host name, an address or an actor ID.
        let name: String
        /// The actor ID that `name` spells, if any.
        let actor: ActorID?
        let isForced: Bool
        /// Keys to revoke in addition to those that the node knows.
        let keys: [PublicKeyID]

        package init(name: String, actor: ActorID?, isForced: Bool, keys: [PublicKeyID] = []) {
            (self.name, self.actor, self.isForced, self.keys) = (name, actor, isForced, keys)
        }
    }

    /// The cluster as the host that runs the command sees it.
    package struct Cluster {
        let actor: ActorID
        var directory: HostDirectory
        /// The actors whose versions the node has.
        let writers: [ActorID]
        let removals: [ClusterRecord]
        let revocations: RevocationList
        /// This host itself was removed.
        let wasRemoved: Bool

        package init(
            actor: ActorID, directory: HostDirectory, writers: [ActorID], removals: [ClusterRecord], revocations: RevocationList,
            wasRemoved: Bool
        ) {
            (self.actor, self.directory, self.writers) = (actor, directory, writers)
            (self.removals, self.revocations, self.wasRemoved) = (removals, revocations, wasRemoved)
        }
    }

    /// Why a removal is refused.
    package struct Refusal: Error {
        package let text: String
        package var code = ErrorCode.badRequest
    }

    /// A host that a name may refer to.
    package struct Candidate {
        package let actor: ActorID
        package var name: String?
        package var address: Address?
        /// Nil for a host that is no longer a member.
        var fate: HostFate?
        var keys: [PublicKeyID] = []
        var keysInUse: [PublicKeyID] = []
        /// The keys that it advertises and has also used in a connection with this node.
        var provenKeys: [PublicKeyID] = []
        var metAt: Int64 = 0
        /// Its earliest permanent removal.
        package var removal: HostRemoval?

        var isPresent: Bool { fate == .alive || fate == .suspect }
        var label: String { name ?? address?.description ?? "\(actor)" }

        /// It is a member, or is expected to return as one.
        fileprivate var isExpected: Bool { fate != nil && fate != .replaced }

        /// Whether this host would be locked out unintentionally if its key were revoked together with another host.
        ///
        /// - Parameter isExplicit: the operator has passed the certificate with this key.
        fileprivate func isHarmed(byRevoking key: PublicKeyID, of removed: Candidate?, isExplicit: Bool) -> Bool {
            guard actor != removed?.actor, keysInUse.contains(key) else { return false }
            if isPresent || fate == .unheard { return true }
            if removal != nil || isExplicit && !isExpected { return false }
            if let removed, name != nil, name == removed.name {
                // A reinstalled host may keep its certificate. Only the later installation needs it.
                return isExpected == removed.isExpected ? metAt >= removed.metAt : isExpected
            }
            // A forgotten host may return too, unless the removed host has taken over its certificate. Advertising a key does not prove
            // that, and neither does a key that was seen at a reused address.
            return isExpected || removed?.provenKeys.contains(where: keysInUse.contains) != true
        }

        fileprivate var summary: String {
            let state = fate.map { "\($0)" } ?? (removal == nil ? "forgotten" : "removed")
            return "\(actor) (\([name, address?.description, state].compactMap(\.self).joined(separator: ", ")))"
        }
    }

    /// The most hosts that an error lists.
    private static let listedLimit = 10
    /// The shortest abbreviation of an actor ID. `patina status` shows this many digits.
    private static let prefixLength = 8

    /// Nil if only the keys of an unknown host are revoked.
    package let host: Candidate?
    package private(set) var revoked: [PublicKeyID] = []
    /// The keys that stay valid, each with the other hosts that use it.
    package private(set) var spared: [(key: PublicKeyID, users: [String])] = []
    /// Absent hosts with the same name and another key, which stay admitted. Only the operator knows whether they were the same machine.
    package private(set) var namesakes: [ActorID] = []

    /// The host's earlier actor IDs, which are removed with it because they had only the revoked keys.
    private(set) var predecessors: [ActorID] = []

    /// - Parameter admitted: the admission register, which also has hosts that this node never met.
    init(_ request: Request, cluster: Cluster, admitted: [Admission] = []) throws(Refusal) {
        let (status, candidates) = (cluster.directory, Self.candidates(cluster, admitted))
        let host = try Self.choose(request, among: candidates)
        self.host = host
        if let host, !request.isForced, host.actor == cluster.actor {
            throw Refusal(text: "\(host.label) is this host: add --force to remove it, or stop it and run the command on another host")
        }
        if let host, !request.isForced, host.isPresent || host.fate == .unheard {
            let state = host.fate == .alive ? "is alive" : "may still be alive"
            throw Refusal(
                text: "\(host.label) \(state): stop its agent first, so that it hands over its writes, or add --force. "
                    + "A host that has just failed counts as down after a few seconds")
        }
        if let key = request.keys.first(where: status.register.caKeys.contains) {
            throw Refusal(text: "the key \(key) belongs to a CA of this cluster: pass the host's own certificate")
        }
        var seen = status.register.caKeys
        for key in (host?.keys ?? []) + request.keys where seen.insert(key).inserted {
            let users = candidates.filter { $0.isHarmed(byRevoking: key, of: host, isExplicit: request.keys.contains(key)) }.map(\.label)
            if users.isEmpty { revoked.append(key) } else { spared.append((key, Array(users.prefix(Self.listedLimit)))) }
        }
        predecessors = candidates.filter { other in
            other.actor != host?.actor && other.name != nil && other.name == host?.name && other.removal == nil && !other.isExpected
                && !other.keysInUse.isEmpty && other.keysInUse.allSatisfy(revoked.contains)
        }.map(\.actor)
        // A host that was met later may be the successor, which must not be suggested for removal.
        let metAt = host?.metAt ?? 0
        let current: [Candidate] = candidates.filter { $0.isPresent || (metAt > 0 && $0.metAt > metAt) }
        let accounted = seen.union(current.flatMap(\.keysInUse))
        let others = admitted.filter { $0.name == host?.name && !$0.keys.allSatisfy(accounted.contains) }
        namesakes = others.compactMap { $0.member?.actor }.suffix(Self.listedLimit)
    }

    private static func candidates(_ cluster: Cluster, _ admitted: [Admission]) -> [Candidate] {
        let (status, removals) = (cluster.directory, cluster.removals.compactMap { HostRemoval($0) })
        // A writer that this node never met can still be removed by its actor ID.
        var all = Dictionary(cluster.writers.map { ($0, Candidate(actor: $0)) }) { first, _ in first }
        for host in status.register.hosts {
            all[host.record.actor] = Candidate(
                actor: host.record.actor, name: host.name, address: host.record.address, keys: host.keys, keysInUse: host.keysInUse,
                provenKeys: host.advertisedKeys.filter(host.observedKeys.contains), metAt: host.metAt)
        }
        for entry in admitted {
            guard let member = entry.member else { continue }
            var host = all[member.actor] ?? Candidate(actor: member.actor)
            if host.name == nil, !entry.name.isEmpty { host.name = entry.name }
            if host.keysInUse.isEmpty { host.keysInUse = entry.keys }
            let unknown = (entry.keys + entry.formerKeys).filter { !host.keys.contains($0) }
            (host.address, host.keys) = (host.address ?? member.address, host.keys + unknown)
            all[member.actor] = host
        }
        for removal in removals.sorted(by: { $0.time > $1.time }) {
            var host = all[removal.actor] ?? Candidate(actor: removal.actor)
            if host.name == nil, !removal.name.isEmpty { host.name = removal.name }
            if removal.isPermanent { (host.removal, host.keys) = (removal, host.keys + removal.keys) }
            all[removal.actor] = host
        }
        for report in status.hosts {
            let member = report.member.member
            var host = all[member.record.actor] ?? Candidate(actor: member.record.actor)
            (host.name, host.address, host.fate) = (member.attributes.host ?? host.name, member.record.address, report.fate)
            if report.isSelf { (host.keys, host.keysInUse) = (status.register.ownKeys, status.register.ownKeys) }
            all[host.actor] = host
        }
        return all.values.sorted { ($1.metAt, $0.actor) < ($0.metAt, $1.actor) }
    }

    /// - Parameter candidates: the most recently met first.
    private static func choose(_ request: Request, among candidates: [Candidate]) throws(Refusal) -> Candidate? {
        let (text, lowered) = (request.name, request.name.lowercased())
        let (actor, address) = (request.actor, Address(text))
        let rules: [(Candidate) -> Bool] = [
            { $0.actor == actor }, { $0.name == text }, { $0.name?.lowercased() == lowered },
            { address != nil && $0.address == address || $0.address?.host == text },
            { lowered.count >= Self.prefixLength && $0.actor.description.hasPrefix(lowered) },
        ]
        let shown = String(text.prefix(200))
        guard let matches = rules.map({ candidates.filter($0) }).first(where: { !$0.isEmpty }) else {
            if !request.keys.isEmpty { return nil }
            let names = candidates.filter { $0.fate != nil }.compactMap(\.name) + candidates.compactMap(\.name)
            let advice =
                Spelling.nearest(to: shown, among: names).map { "did you mean '\($0)'?" }
                ?? "`patina status --all` lists the hosts. If it is long gone, ask a host that knew it, or pass its certificate with --cert"
            throw Refusal(text: "no host has the name, address or actor ID '\(shown)': \(advice)", code: .notFound)
        }
        let (members, remaining) = (matches.filter { $0.fate != nil }, matches.filter { $0.removal == nil })
        // Repeating the command must not go on to an earlier host with the same name.
        if members.isEmpty, matches[0].removal != nil { return matches[0] }
        if remaining.count <= 1 { return remaining.first ?? matches[0] }
        // Of several installations of one host, the operator means the current one if it has failed, and may mean any otherwise.
        let isOneHost = remaining.allSatisfy { $0.name == remaining[0].name }
        if isOneHost, members.count == 1, members[0].fate == .down { return members[0] }
        // Those with the same keys can only be removed together.
        let (keys, expected) = (Set(remaining[0].keysInUse), remaining.filter(\.isExpected))
        if isOneHost, expected.count == 1, !keys.isEmpty, remaining.allSatisfy({ Set($0.keysInUse) == keys }) { return expected[0] }
        let list = remaining.prefix(listedLimit).map(\.summary).joined(separator: ", ")
        throw Refusal(text: "'\(shown)' matches \(remaining.count) hosts; use the actor ID of one: \(list)")
    }
}

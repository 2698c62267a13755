import PatinaProtocol
import PatinaStore

/// The health problems of hosts that are down, and of a host that waits for its peers.
extension Symptom {
    /// One symptom for each host with the fate `down`, most recent first.
    ///
    /// - Parameter wall: milliseconds since 1970.
    static func down(among hosts: [HostReport], wall: Int64) -> [Symptom] {
        let down = hosts.filter { $0.fate == .down }.map(\.member)
            .sorted { ($1.since ?? 0, $0.member.record.actor) < ($0.since ?? 0, $1.member.record.actor) }
        let symptoms = down.map { report -> Symptom in
            let record = report.member.record
            let name = report.member.attributes.host ?? "the member \(record.actor)"
            return Symptom(
                .cutOff,
                "\(name) has been down since \(utcText(unixMilliseconds: report.since ?? 0)): it does not respond at \(record.address); "
                    + "start its agent, check the network between the two hosts, or retire it with `patina cluster remove`",
                about: "\(record.actor)", age: .milliseconds(max(0, wall - (report.since ?? wall))))
        }
        return limited(symptoms, more: "more members are down")
    }

    static let lacksWitness = Symptom(
        .cutOff,
        "this host is not ready, because none of the peers that it reaches has caught up with the cluster: start a permanent host that is "
            + "down, or retire those hosts with `patina cluster remove` and take them out of gossip.bootstrap", about: "no witness")

    package static let catchingUpSubject = "catching up"

    /// Nil while the time since the start is within the tolerated lag.
    static func catchingUp(for time: Duration, _ settings: HealthSettings) -> Symptom? {
        guard time >= settings.behind else { return nil }
        let text =
            "this host is not ready, because it is still catching up more than \(words(settings.behind)) after its start: if its lag in "
            + "`patina status` does not end, check its other problems, its disk and its network"
        return Symptom(.behind, text, about: catchingUpSubject, age: time)
    }

    /// Names the actor, because the host may have a new one by now.
    static func awaited(_ member: Member) -> Symptom {
        let actor = member.record.actor
        let text =
            "this host waits for \(member.attributes.host ?? "a host"), which was stopped and may have newer data: start its agent, or "
            + "retire it with `patina cluster remove \(actor)`"
        return Symptom(.cutOff, text, about: "\(actor)")
    }

    static func stopped(_ host: RememberedHost) -> Symptom {
        let text =
            "this host cannot catch up, because \(host.name ?? "the host \(host.record.actor)") was stopped and may have newer data: "
            + "start its agent, or retire it with `patina cluster remove`"
        return Symptom(.cutOff, text, about: "stopped \(host.record.actor)")
    }

    static func unreachable(_ member: Member) -> Symptom {
        let (record, name) = (member.record, member.attributes.host ?? "the member \(member.record.actor)")
        let text = "this host cannot sync with \(name) at \(record.address): check that host's status, and UDP connectivity between the two"
        return Symptom(.cutOff, text, about: "link to \(record.actor)")
    }
}

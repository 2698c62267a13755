import PatinaProtocol

/// Health problems in which this host's rows may differ from those of other hosts until an operator acts.
extension Symptom {
    /// An update that overtakes the insert of its row is refused for a second or two, which is not a problem.
    static let refusalDelay = Duration.seconds(5)

    private static let expiredTombstone =
        "that host changed a row that is not here. Either its insert has not arrived yet, or its tombstone has expired while that host was "
        + "offline too long. If this lasts although all hosts are up and in sync, stop that host, restore it from a backup of another "
        + "one (`patina restore --self-actor-id`), and repeat the writes that only it had"

    /// A deferred transaction fits the schema by now, and the store refuses it.
    static func outdatedWrite(of writer: ActorID, age: Duration) -> Symptom? {
        guard age >= refusalDelay else { return nil }
        let text = "this host cannot merge a waiting transaction from \(writer), so its rows differ from that host's: \(expiredTombstone)"
        return Symptom(.differingRows, text, about: "outdated \(writer)", age: age)
    }

    /// One symptom for each writer whose transactions the store refuses.
    ///
    /// - Parameter isWaitingNamed: another problem already reports that transactions wait for a schema or a paused table.
    static func refusals(
        _ writes: [RefusedWrites], among members: [Member], isWaitingNamed: Bool, now: Instant
    ) -> [Symptom] {
        let symptoms = writes.compactMap { each -> Symptom? in
            let (actor, cause) = (each.example.id.actor, each.example.cause)
            // The quarantine reports its versions itself.
            guard now - each.since >= refusalDelay, cause != .quarantined, cause != .deferralLimit || !isWaitingNamed else { return nil }
            let writer = members.first { $0.record.actor == actor }?.attributes.host.map { "\($0) (\(actor))" } ?? "\(actor)"
            let count = each.versions == 1 ? "1 transaction" : "\(each.versions) transactions"
            let text = "this host refuses \(count) from \(writer), so its rows differ from that host's: \(explanation(each.example))"
            return Symptom(
                cause == .forgottenDeletion ? .differingRows : .unapplied, text, about: "refused \(actor)", age: now - each.since)
        }
        return limited(symptoms, more: "more hosts whose transactions this host refuses")
    }

    private static func explanation(_ refusal: RefusedChunk) -> String {
        switch refusal.cause {
        case .forgottenDeletion: expiredTombstone
        case .deferralLimit:
            "\(refusal.reason). Give this host the schema files of the others and run `patina reload`, or resume the paused table"
        case .incomplete, .quarantined, .unknownPause, .other:
            // The reason can quote a value, and health problems reach tokens that may not read its table.
            "see \"a change was refused\" in the agent's log for the reason. Fix the cause; sync retries the transactions within 5 minutes"
        }
    }

    /// - Parameter writes: `Node.withheldWrites(at:)`.
    static func withholding(_ writes: (versions: UInt64, since: Instant)?, now: Instant) -> Symptom? {
        guard let writes, now - writes.since >= refusalDelay else { return nil }
        let count = writes.versions == 1 ? "1 transaction" : "\(writes.versions) transactions"
        return Symptom(
            .unapplied,
            "this host withholds \(count), so rows of any table may be out of date here: a transaction that it cannot apply yet may have "
                + "overwritten a part of them. Resume the paused table, or give this host the schema files of the others and run "
                + "`patina reload`. To take a rollout back, drop its tables and columns on the hosts that have them",
            about: "withheld", age: now - writes.since)
    }

    /// The agent was not running for more than half of a tombstone retention.
    static func longAbsence(_ absence: Duration) -> Symptom {
        Symptom(
            .differingRows,
            "this host was offline for \(words(absence)), more than half of the tombstone retention, so it may keep rows that "
                + "other hosts have deleted, and they may refuse its writes. Run `patina cluster audit` here; if it lists rows, "
                + "restore this host from a backup of another one (`patina restore --self-actor-id`)",
            about: "absence")
    }
}

import PatinaHost
import PatinaProtocol

/// What keeps the stored results of this host's checks from being current.
struct CheckBacklog {
    struct Withdrawal {
        /// The ID of the check that stands for it.
        let check: String
        let watch: Task<Void, Never>
        /// It is taking long, so the peers are told.
        var isOverdue = false
    }

    /// The checks whose result from before the start is stale, and that have no new one in the table or in `unstored`.
    var unverified: Set<String> = []
    /// The checks whose latest result could not be stored, or is taking long, and whether that result is worse than the stored one.
    var unstored: [String: Bool] = [:]
    /// The checks that were unverified, and are too slow to wait for. Their stored status holds until `verifyingEnd`.
    var awaited: Set<String> = []
    var verifyingEnd = Instant.zero
    /// The drains and deregistrations that are under way, by the number of the request.
    var withdrawals: [UInt64: Withdrawal] = [:]
    var withdrawalCount: UInt64 = 0
    /// The latest stored changes for the worse that still hold, oldest first.
    var setbacks: [(check: String, setback: CheckEvidence.Setback, isReplaced: Bool)] = []
    /// The version of the last setback that has dropped off that list.
    var forgottenVersion: UInt64 = 0
    /// The sync from a Consul agent cannot store its rows.
    var hasUnstoredCopies = false
    /// The last version that the registry has written.
    var version: UInt64 = 0
    var reported: OwnChecks?
    var isRetrying = false
    var leaves = false

    var state: CheckEvidence.State {
        !unverified.isEmpty ? .verifying : hasUnstoredCopies || unstored.values.contains(true) ? .unpublished : .current
    }

    var reportedSetbacks: [CheckEvidence.Setback] {
        let mark = CheckEvidence.Setback(tag: CheckEvidence.Setback.forgottenTag, version: forgottenVersion)
        return (forgottenVersion > 0 && setbacks.count < CheckEvidence.failureLimit ? [mark] : []) + setbacks.map(\.setback)
    }

    mutating func note(_ status: ServiceHealth, of check: String, in version: UInt64, isReplaced: Bool = false) {
        setbacks.removeAll { $0.check == check }
        guard status != .passing else { return }
        if setbacks.count == CheckEvidence.failureLimit { forgottenVersion = setbacks.removeFirst().setback.version }
        setbacks.append((check, .init(tag: CheckEvidence.tag(ofCheck: check, status: status.rawValue), version: version), isReplaced))
    }
}

/// Tells the host whether the tables have the results of its checks, which it passes on to its peers as `CheckEvidence`.
extension ServiceRegistry {
    static let missingResult = CheckResult(.critical, "No result since the agent started")

    /// Takes over the results from before the start that are still fresh. The other checks must run again before the host is trusted.
    func judgeStoredResults(_ times: CheckTimes?) {
        let (now, wall) = (backend.now, backend.wall)
        backlog.verifyingEnd = now + (times?.timeToVerify(wall: wall, within: restartTime) ?? .zero)
        for id in checks.keys.sorted() {
            guard let check = checks[id]?.definition else { continue }
            let lifetime = CheckTimes.lifetime(of: check)
            let isHeartbeat = if case .heartbeat = check.probe { true } else { false }
            // Without the file, a whole TTL keeps an upgrade from failing the check.
            let rest = times?.remainingTime(of: check, wall: wall) ?? (isHeartbeat ? lifetime : .zero)
            checks[id]?.heardAt = now - lifetime + rest
            checks[id]?.graceEnd = times?.grace(of: check, wall: wall).map { now + $0 }
            // A container with a check of its own follows that check until it can be read.
            let isCovered = mirrorsContainer(check) && checkIDs[check.serviceID]?.count != 1
            guard rest <= .zero, checks[id]?.graceEnd == nil, !isCovered else { continue }
            if isHeartbeat { checks[id]?.found = Self.expiredResult }
            backlog.unverified.insert(id)
        }
        reportEvidence()
    }

    /// Fails the checks that have not produced a result in time, such as those whose packets are dropped. The host's other instances do
    /// not wait for them.
    func failUnverifiedChecks() async {
        guard !backlog.unverified.isEmpty, await backend.sleep(for: CheckSchedule.beginning(among: checks.count) + Limits.verifyingTime)
        else { return }
        for id in backlog.unverified.sorted() where backlog.unverified.contains(id) && !isEnding {
            guard checks[id]?.found == nil, backend.now < backlog.verifyingEnd else {
                await giveUp(on: id)
                continue
            }
            backlog.unverified.remove(id)
            backlog.awaited.insert(id)
        }
        guard !backlog.awaited.isEmpty else { return }
        reportEvidence()
        guard await backend.sleep(for: max(.zero, backlog.verifyingEnd - backend.now)) else { return }
        for id in backlog.awaited.sorted() where backlog.awaited.contains(id) && !isEnding { await giveUp(on: id) }
    }

    /// Call before a stop. The peers trust this host again, and would let its stale results stand for a whole further restart.
    func failAwaitedChecks() async {
        for id in backlog.awaited.sorted() { backend.start { await self.giveUp(on: id) } }
        let deadline = backend.now + Limits.storingTime
        while !backlog.awaited.isEmpty, backend.now < deadline, await backend.sleep(for: Limits.storingTime / 100) {}
    }

    private func giveUp(on id: String) async {
        guard let check = checks[id] else { return }
        checks[id]?.isProvisional = check.found == nil && check.result.status < .critical
        try? await take(check.found ?? Self.missingResult, of: id)
    }

    /// The table has the check's latest result, or the check is gone.
    func settle(_ id: String) {
        backlog.awaited.remove(id)
        let (wasUnverified, wasUnstored) = (backlog.unverified.remove(id) != nil, backlog.unstored.removeValue(forKey: id) != nil)
        if wasUnverified || wasUnstored { reportEvidenceSoon() }
    }

    /// The table lacks the check's latest result. It is written again until that succeeds.
    func noteUnstored(_ id: String) {
        guard let check = checks[id], !isEnding else { return }
        guard check.result.status != check.written?.status else { return settle(id) }
        // The check has a new result. If that is an improvement, its peers need not know.
        backlog.unverified.remove(id)
        backlog.awaited.remove(id)
        backlog.unstored[id] = check.result.status > check.written?.status ?? .passing
        reportEvidenceSoon()
        guard !backlog.isRetrying else { return }
        backlog.isRetrying = true
        backend.start { await self.retryUnstored() }
    }

    /// Call before a drain or a deregistration waits for anything. If that takes long, its instances drop out before it is stored.
    ///
    /// - Returns: the argument for `endWithdrawal`.
    func beginWithdrawal(_ check: String) async -> UInt64 {
        await restore()
        backlog.withdrawalCount += 1
        let number = backlog.withdrawalCount
        let watch = backend.start { [self] in if await backend.sleep(for: Limits.storingTime) { await noteOverdue(number) } }
        backlog.withdrawals[number] = .init(check: check, watch: watch)
        return number
    }

    private func noteOverdue(_ withdrawal: UInt64) {
        backlog.withdrawals[withdrawal]?.isOverdue = true
        reportEvidence()
    }

    func endWithdrawal(_ number: UInt64) {
        guard let withdrawal = backlog.withdrawals.removeValue(forKey: number) else { return }
        withdrawal.watch.cancel()
        if withdrawal.isOverdue { reportEvidence() }
    }

    /// The registry has written this version, which it announces to its peers.
    func noteWritten(_ changes: [ServiceRowChange], as version: UInt64) {
        for change in changes where change.place.node == rows.host {
            if let (check, status) = change.verdict {
                if change.table == .checks || status != .passing {
                    backlog.note(status, of: check, in: version)
                } else if backlog.setbacks.contains(where: { $0.check == check && !$0.isReplaced }) {
                    // A new instance may have another address, so the deregistered one stays out wherever the new row is missing.
                    backlog.note(.critical, of: check, in: version, isReplaced: true)
                }
            }
            if let service = change.outdatedService {
                backlog.note(.critical, of: HealthCheck.deregistrationID(of: service), in: version, isReplaced: true)
            }
        }
        backlog.version = max(backlog.version, version)
        if backlog.reported != nil { reportEvidenceSoon() }
    }

    /// Call after each attempt to write the rows that are synced from a Consul agent.
    package func noteCopies(areStored: Bool) async {
        await restore()
        backlog.hasUnstoredCopies = !areStored
        reportEvidence()
    }

    /// Makes the agent stop, and its instances drop out at once. The registrations are kept for its next start.
    package func leaveCluster() async {
        await restore()
        backlog.leaves = true
        reportEvidence()
    }

    private func retryUnstored() async {
        defer { backlog.isRetrying = false }
        while !backlog.unstored.isEmpty, await backend.sleep(for: Limits.retryPause), !isEnding {
            reportEvidence()
            for id in backlog.unstored.keys.sorted() {
                do throws(RegistryError) { try await store(id, isShown: false) } catch { break }
            }
        }
    }

    /// A report takes time in proportion to the unstored results, so many of them wait for the next retry.
    private func reportEvidenceSoon() {
        if backlog.unstored.count <= Limits.promptResults { reportEvidence() }
    }

    private func reportEvidence() {
        var own = OwnChecks(CheckEvidence(backlog.state, version: backlog.version))
        (own.evidence.leaves, own.evidence.setbacks) = (backlog.leaves, backlog.reportedSetbacks)
        // unordered: a dictionary.
        for id in backlog.unstored.keys {
            own.unstored[id] = checks[id].map { OwnChecks.Result(status: $0.result.status.rawValue, output: $0.result.output) }
        }
        // unordered: a dictionary.
        for withdrawal in backlog.withdrawals.values where withdrawal.isOverdue {
            own.unstored[withdrawal.check] = OwnChecks.Result(status: ServiceHealth.critical.rawValue, output: HealthCheck.unstoredOutput)
        }
        let failures = own.unstored.filter { backlog.unstored[$0.key] != false }.map { CheckEvidence.tag(ofCheck: $0, status: $1.status) }
        if failures.count > CheckEvidence.failureLimit {
            // An empty list in a current report would withdraw those that were named before.
            if own.evidence.isCurrent { own.evidence.state = .unpublished }
        } else if !backlog.hasUnstoredCopies {
            own.evidence.failures = failures.sorted()
        }
        guard own != backlog.reported else { return }
        backlog.reported = own
        backend.report(own)
    }

    // MARK: The times of the checks

    /// Runs until the task is cancelled.
    func keepTimes() async {
        repeat { await saveTimes(hasStopped: false) } while await backend.sleep(for: CheckTimes.period)
        await saveTimes(hasStopped: true)
    }

    /// The file is left to age while the tables lack results, and a failed write has the same effect.
    func saveTimes(hasStopped: Bool) async {
        guard !checks.isEmpty, backlog.state == .current, backlog.awaited.isEmpty else { return }
        let (now, wall) = (backend.now, backend.wall)
        var times = CheckTimes(runningAt: wall, hasStopped: hasStopped, hasLeft: backlog.leaves)
        // unordered: a dictionary.
        for (id, check) in checks {
            // The next result of a slow probe is due that much later.
            times.expiries[id] = wall + (check.heardAt + CheckTimes.lifetime(of: check.definition) + check.probeTime - now).milliseconds
        }
        await backend.runBlocking { [times, timesFile] in try? timesFile.replace(with: times.bytes, isDurable: false) }
    }
}

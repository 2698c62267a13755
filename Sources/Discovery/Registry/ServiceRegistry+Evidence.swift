import PatinaHost
import PatinaProtocol

/// What keeps the stored results of this host's checks from being current.
struct CheckBacklog {
    /// The checks whose result from before the start is stale, and that have no new one in the table or in `unstored`.
    var unverified: Set<String> = []
    /// The checks whose latest result could not be stored, or is taking long, and whether that result is worse than the stored one.
    var unstored: [String: Bool] = [:]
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
}

/// Tells the host whether the tables have the results of its checks, which it passes on to its peers as `CheckEvidence`.
extension ServiceRegistry {
    /// Takes over the results from before the start that are still fresh. The other checks must run again before the host is trusted.
    func judgeStoredResults(_ times: CheckTimes?) {
        let (now, wall) = (backend.now, backend.wall)
        for id in checks.keys.sorted() {
            guard let check = checks[id]?.definition else { continue }
            let rest = times?.remainingTime(of: check, wall: wall)
            if case .heartbeat(let timeout) = check.probe {
                // Without the file, a whole TTL keeps an upgrade from failing the check.
                checks[id]?.heardAt = now - timeout + (rest ?? timeout)
                checks[id]?.graceEnd = times?.grace(of: check, wall: wall).map { now + $0 }
                guard rest == .zero, checks[id]?.graceEnd == nil else { continue }
                checks[id]?.found = Self.expiredResult
            } else if rest ?? .zero > .zero {
                continue
            }
            backlog.unverified.insert(id)
        }
        reportEvidence()
    }

    /// Fails the checks that have not produced a result in time, such as those whose packets are dropped.
    func failUnverifiedChecks() async {
        guard !backlog.unverified.isEmpty, await backend.sleep(for: CheckSchedule.beginning(among: checks.count) + Limits.verifyingTime)
        else { return }
        for id in backlog.unverified.sorted() where backlog.unverified.contains(id) && !isEnding {
            try? await take(checks[id]?.found ?? CheckResult(.critical, "No result since the agent started"), of: id)
        }
    }

    /// The table has the check's latest result, or the check is gone.
    func settle(_ id: String) {
        let (wasUnverified, wasUnstored) = (backlog.unverified.remove(id) != nil, backlog.unstored.removeValue(forKey: id) != nil)
        if wasUnverified || wasUnstored { reportEvidenceSoon() }
    }

    /// The table lacks the check's latest result. It is written again until that succeeds.
    func noteUnstored(_ id: String) {
        guard let check = checks[id], !isEnding else { return }
        guard check.result.status != check.written?.status else { return settle(id) }
        // The check has a new result. If that is an improvement, its peers need not know.
        backlog.unverified.remove(id)
        backlog.unstored[id] = check.result.status > check.written?.status ?? .passing
        reportEvidenceSoon()
        guard !backlog.isRetrying else { return }
        backlog.isRetrying = true
        backend.start { await self.retryUnstored() }
    }

    /// The registry has written this version, which it announces to its peers.
    func noteWritten(_ version: UInt64) {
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
        own.evidence.leaves = backlog.leaves
        // unordered: a dictionary.
        for id in backlog.unstored.keys {
            own.unstored[id] = checks[id].map { OwnChecks.Result(status: $0.result.status.rawValue, output: $0.result.output) }
        }
        let failures = own.unstored.filter { backlog.unstored[$0.key] == true }.map { CheckEvidence.tag(ofCheck: $0, status: $1.status) }
        if !backlog.hasUnstoredCopies, failures.count <= CheckEvidence.failureLimit { own.evidence.failures = failures.sorted() }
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
        guard !checks.isEmpty, backlog.state == .current else { return }
        let (now, wall) = (backend.now, backend.wall)
        var times = CheckTimes(runningAt: wall, hasStopped: hasStopped)
        // unordered: a dictionary.
        for (id, check) in checks {
            if case .heartbeat(let timeout) = check.definition.probe {
                times.expiries[id] = wall + (check.heardAt + timeout - now).milliseconds
            }
        }
        await backend.runBlocking { [times, timesFile] in try? timesFile.replace(with: times.bytes, isDurable: false) }
    }
}

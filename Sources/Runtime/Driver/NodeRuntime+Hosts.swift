import PatinaAccess
import PatinaIO
import PatinaProtocol
import PatinaStore

/// Collects the cluster's hosts and their replication lag for operators.
extension NodeRuntime {
    /// How long a request waits for members to report their lag, and how often it polls for their responses.
    private static let lagTimeout = Duration.milliseconds(400)
    private static let lagPollInterval = Duration.milliseconds(20)

    package func hosts(withLags: Bool) async -> [HostReport] {
        if withLags {
            await ask { $0.send(.requestLags) }
            while let asked = await ask({ $0.running?.node.awaitsLagsSince }) ?? nil, Instant.now - asked < Self.lagTimeout {
                guard (try? await Task.sleep(for: Self.lagPollInterval)) != nil else { break }
            }
        }
        return await ask { $0.hosts() } ?? []
    }

    /// Starts gossiping this node's health report.
    func reporting() -> NodeRuntime {
        let find: @Sendable () async -> OwnHealth.Findings? = { [weak self] in await self?.findings() }
        driver.loop.execute { [driver] in driver.keepReporting(find: find) }
        return self
    }

    private func findings() async -> OwnHealth.Findings {
        var findings = OwnHealth.Findings()
        findings.healthProblems = await healthProblems()
        if case .file(let path) = driver.configuration.location { findings.freeBytes = Files.freeBytes(at: path) }
        return findings
    }
}

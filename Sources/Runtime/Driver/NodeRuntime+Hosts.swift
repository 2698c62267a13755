import PatinaAccess
import PatinaIO
import PatinaProtocol
import PatinaStore

extension NodeRuntime {
    /// How long a look waits for members that were just asked for their lags, and how often it sees whether they have answered.
    private static let lagPatience = Duration.milliseconds(400)
    private static let lagLook = Duration.milliseconds(20)

    package func hosts(withLags: Bool) async -> [HostReport] {
        if withLags {
            await ask { $0.send(.requestLags) }
            while let asked = await ask({ $0.running?.node.awaitsLagsSince }) ?? nil, Instant.now - asked < Self.lagPatience {
                guard (try? await Task.sleep(for: Self.lagLook)) != nil else { break }
            }
        }
        return await ask { $0.hosts() } ?? []
    }

    /// From now on the other members hear how this one is.
    func reporting() -> NodeRuntime {
        let find: @Sendable () async -> OwnCondition.Findings? = { [weak self] in await self?.findings() }
        driver.loop.execute { [driver] in driver.keepReporting(find: find) }
        return self
    }

    private func findings() async -> OwnCondition.Findings {
        var findings = OwnCondition.Findings()
        findings.healthProblems = await healthProblems()
        if case .file(let path) = driver.configuration.location { findings.freeBytes = Files.freeBytes(at: path) }
        return findings
    }
}

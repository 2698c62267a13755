import PatinaHost
import PatinaProtocol
import PatinaStore

/// Runs a client's transaction that may turn out to be a migration, with the retries of an agent.
struct LeasedTransaction {
    private static let (attemptLimit, retryDelay) = (4, Duration.milliseconds(200))

    unowned let simulation: Simulation
    unowned let host: SimulatedHost
    unowned let process: Process
    /// Commits the transaction, and announces it.
    let body: () throws(StoreError) -> Void
    let failed: (StoreError) -> Void

    func run(attempt: Int = 1) {
        let pending = process.agent?.migration
        do throws(StoreError) { try body() } catch {
            guard let pending, let claim = pending.claim.take() else { return failed(error) }
            // An agent has one writer, so a second migration would wait for the first.
            guard pending.resume == nil, pending.grant == nil else { return failed(error) }
            pending.resume = { resume(with: $0, claim, attempt: attempt) }
            notify(.migrationClaimed(claim))
        }
    }

    private func resume(with decision: Result<MigrationClaim.Grant, StoreError>?, _ claim: MigrationClaim, attempt: Int) {
        guard let pending = process.agent?.migration, let store = process.store else { return }
        // The process may end while the transaction runs.
        withExtendedLifetime(process) {
            switch decision {
            case nil: if process.acceptsCommands { run(attempt: attempt + 1) } else { simulation.refuse(at: host) }
            case .failure(let error):
                guard error.isMigrationConflict, attempt < Self.attemptLimit else { return failed(error) }
                simulation.agents?.outcome.migrationRetries += 1
                pending.resume = { resume(with: $0, claim, attempt: attempt) }
                simulation.schedule(.migrationRetry, at: host, simulation.clock.now + Self.retryDelay)
            case .success(let lease):
                simulation.agents?.outcome.migrationLeases += 1
                pending.grant = (claim.tables, lease)
                if process.acceptsCommands { run(attempt: attempt) } else { simulation.refuse(at: host) }
                pending.grant = nil
                if host.process === process { notify(.migrationEnded(version: store.ledger.head(of: store.actor))) }
            }
        }
    }

    private func notify(_ input: ControllerInput) {
        process.core.handle(input, now: simulation.clock.now)
        simulation.performOutputs(of: process, at: host)
    }
}

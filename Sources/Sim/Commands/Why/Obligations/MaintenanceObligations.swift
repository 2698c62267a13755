import PatinaProtocol
import PatinaSimEngine
import PatinaSimScenario
import PatinaStore

/// Checks a store's background work: it must continue pending schema work, and must not collect a tombstone before its retention ends.
struct MaintenanceObligations {
    private enum Turn {
        case schemaWork(SimulatedHost)
        case maintenance(SimulatedHost, forgotten: Int64)
    }

    private var turn: Turn?

    /// Called before a step. Events for a slow or paused node may be deferred, so they are not checked.
    mutating func expect(_ pending: SimulatorEvent, in simulation: Simulation) {
        turn = nil
        guard let host = simulation.node(at: pending).map({ simulation.hosts[$0] }), !host.isStalled else { return }
        switch pending {
        case .schemaWork(_, host.processID): turn = .schemaWork(host)
        case .storeMaintains(_, host.processID): turn = Self.newestForgotten(at: host).map { .maintenance(host, forgotten: $0) }
        default: break
        }
    }

    func violation(in simulation: Simulation) -> String? {
        switch turn {
        case .schemaWork(let host):
            guard host.process?.store?.needsUpkeep == true, !host.hasFailingDisk,
                !simulation.awaits({ if case .schemaWork(host.index, host.processID) = $0 { true } else { false } })
            else { return nil }
            return "the store of node:\(host.index) has deferred versions or held values, and has stopped processing them"
        case .maintenance(let host, let before):
            guard let newest = Self.newestForgotten(at: host), newest > before else { return nil }
            let age = Duration.nanoseconds(host.wall.nanoseconds - newest)
            guard host.settings.machine.tombstoneRetention.map({ age < $0 }) ?? true else { return nil }
            return "the store of node:\(host.index) collected a tombstone that was \(age.milliseconds) ms old, before its retention ended"
        case nil: return nil
        }
    }

    /// The time of the newest deletion whose tombstone was collected, in nanoseconds since 1970, or 0 if there is none.
    private static func newestForgotten(at host: SimulatedHost) -> Int64? {
        let query = Statement("SELECT coalesce(max(value), 0) FROM __patina_meta WHERE key LIKE 'collected-newest-%'")
        return host.look { reader in
            if case .integer(let time)? = (try? reader.prepare(query).next())?.first { time } else { nil }
        }
    }
}

extension Simulation {
    /// True if a matching event is scheduled.
    func awaits(_ isMeant: (SimulatorEvent) -> Bool) -> Bool {
        var coming = timeline.heap
        while let entry = coming.pop() { if isMeant(entry.payload) { return true } }
        return false
    }
}

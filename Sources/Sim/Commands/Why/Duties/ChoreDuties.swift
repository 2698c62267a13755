import PatinaProtocol
import PatinaSimEngine
import PatinaSimScenario
import PatinaStore

/// What a store owes when nobody asks: it goes on with what a new schema has left to do, and forgets no deletion before its time.
struct ChoreDuties {
    private enum Turn {
        case upkeep(Host)
        case maintenance(Host, forgotten: Int64)
    }

    private var turn: Turn?

    /// Before a step. What comes to a machine that is slow or stands still may have to wait, and is not judged.
    mutating func expect(_ pending: SimulatorEvent, in simulation: Simulation) {
        turn = nil
        guard let host = simulation.node(at: pending).map({ simulation.hosts[$0] }), !host.isStalled else { return }
        switch pending {
        case .schemaWork(_, host.processID): turn = .upkeep(host)
        case .storeMaintains(_, host.processID): turn = Self.newestForgotten(at: host).map { .maintenance(host, forgotten: $0) }
        default: break
        }
    }

    func lapse(in simulation: Simulation) -> String? {
        switch turn {
        case .upkeep(let host):
            guard host.process?.store?.needsUpkeep == true, !host.hasFailingDisk,
                !simulation.awaits({ if case .schemaWork(host.index, host.processID) = $0 { true } else { false } })
            else { return nil }
            return "the store of node:\(host.index) has versions or values that wait for it to take them, and does not go on with them"
        case .maintenance(let host, let before):
            guard let newest = Self.newestForgotten(at: host), newest > before else { return nil }
            let age = Duration.nanoseconds(host.wall.nanoseconds - newest)
            guard host.settings.machine.tombstoneRetention.map({ age < $0 }) ?? true else { return nil }
            return "the store of node:\(host.index) forgot a deletion that was \(age.milliseconds) ms old, sooner than its retention allows"
        case nil: return nil
        }
    }

    /// When the youngest deletion happened whose tombstone is gone, in nanoseconds since 1970; 0 when none is.
    private static func newestForgotten(at host: Host) -> Int64? {
        let query = Statement("SELECT coalesce(max(value), 0) FROM __patina_meta WHERE key LIKE 'collected-newest-%'")
        return host.look { reader in
            if case .integer(let time)? = (try? reader.prepare(query).next())?.first { time } else { nil }
        }
    }
}

extension Simulation {
    /// Whether such a thing is going to happen.
    func awaits(_ isMeant: (SimulatorEvent) -> Bool) -> Bool {
        var coming = timeline.heap
        while let entry = coming.pop() { if isMeant(entry.payload) { return true } }
        return false
    }
}

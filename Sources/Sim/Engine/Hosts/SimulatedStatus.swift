import PatinaHost
import PatinaProtocol
import PatinaSimDisk
import PatinaStore

/// Feeds a process's `HealthMonitor`, as an agent does for `patina status`.
struct SimulatedStatus {
    private var monitor: HealthMonitor
    private var backlog = StoreBacklog.empty

    init(_ settings: HealthSettings, now: Instant) { monitor = HealthMonitor(settings, now: now) { _, _, _ in } }

    /// Takes a sample, and returns the health problems.
    mutating func read(at host: SimulatedHost, now: Instant) -> [Symptom] {
        guard let process = host.process, let store = process.store, let controllers = process.core.controllers else { return [] }
        if !store.isPausing {
            backlog = StoreBacklog(of: store, paused: nil)
        } else if !host.isLeased, host.disk.map({ !$0.isDead && $0.faults == SimulatedDisk.Faults() }) ?? true,
            let paused = try? store.tableReplication()
        {
            backlog = StoreBacklog(of: store, paused: paused)
        }
        controllers.health.measureLag(process.node.lack, now: now)
        var sample = controllers.sampleHealth(controllers.observation(backlog: backlog), others: [], hasLeft: false, now: now)
        sample.clocks = ClockJumpDetector.read({ host.wall.nanoseconds }, against: { now.nanoseconds })
        if host.disk?.faults.capacity != nil { sample.disk = (SimulatedHost.databasePath, 0) }
        _ = monitor.take(sample)
        return monitor.reported
    }
}

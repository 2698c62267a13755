import PatinaProtocol
import PatinaSim

/// How exact a live run was: numbers that no simulated one has.
enum LiveMetrics {
    static let all = delayError.metrics + numbers

    static let delayError = DistributionDefinition<LiveRun.Evidence>(
        "live.delay_error", "the relay should pass a datagram on … it does", [.p50, .p99, .max]
    ) { $0.relay.delayError }

    static let numbers: [MetricDefinition<LiveRun.Evidence>] = [
        MetricDefinition("live.socket_drops", "datagrams that the kernel dropped") { Double($0.relay.socketDrops) },
        MetricDefinition("live.transactions.late", "transactions that were sent more than 10 ms after they were due") {
            Double($0.workload.late)
        },
        MetricDefinition("live.transactions.lateness.p99_ms", "by how much 99 of 100 transactions were late at most", unit: .milliseconds) {
            $0.workload.lateness.value(of: .p99)
        },
        MetricDefinition(
            "live.transactions.unknown",
            "transactions whose connection broke before the answer came; their rows are left out of `no-acked-write-lost`"
        ) { Double($0.workload.entries.count { if case .unknown = $0.outcome { true } else { false } }) },
        MetricDefinition(
            "live.faults.lateness_max_ms", "by how much the latest fault of a process missed its time", unit: .milliseconds
        ) { Double($0.faultLateness.nanoseconds / 1_000) / 1_000 },
        MetricDefinition(
            "live.machine_busy_percent", "of the run's processors, by whatever; above 80 the agents wait for each other", unit: .percent
        ) { $0.busyShare.map { ($0 * 1_000).rounded() / 10 } },
    ]
}

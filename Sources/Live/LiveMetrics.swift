import PatinaProtocol
import PatinaSim

/// The metrics that describe the timing accuracy of a live run. Simulated runs do not have them.
enum LiveMetrics {
    static let all = delayError.metrics + numbers

    static let delayError = DistributionDefinition<LiveRun.Evidence>(
        "live.delay_error", "the relay should forward a datagram … it actually does", [.p50, .p99, .max]
    ) { $0.relay.delayError }

    static let numbers: [MetricDefinition<LiveRun.Evidence>] = [
        MetricDefinition("live.socket_drops", "datagrams that the kernel dropped") { Double($0.relay.socketDrops) },
        MetricDefinition("live.transactions.late", "transactions that were sent more than 10 ms after they were due") {
            Double($0.workload.late)
        },
        MetricDefinition(
            "live.transactions.lateness.p99_ms", "the 99th percentile of the delay in sending transactions", unit: .milliseconds
        ) {
            $0.workload.lateness.value(of: .p99)
        },
        MetricDefinition(
            "live.transactions.unknown",
            "transactions whose connection broke before the response; `no-acked-write-lost` ignores their rows"
        ) { Double($0.workload.entries.count { if case .unknown = $0.outcome { true } else { false } }) },
        MetricDefinition(
            "live.faults.lateness_max_ms", "the largest delay in injecting a process fault", unit: .milliseconds
        ) { Double($0.faults.lateness.nanoseconds / 1_000) / 1_000 },
        MetricDefinition(
            "live.machine_busy_percent", "the utilisation of the run's CPUs by all processes; above 80, agents wait for each other",
            unit: .percent
        ) { $0.busyShare.map { ($0 * 1_000).rounded() / 10 } },
    ]
}

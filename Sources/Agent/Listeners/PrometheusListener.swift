import PatinaIO
import PatinaLogging
import PatinaPostgres
import PatinaProtocol
import PatinaServices
import PatinaWeb

/// The listener for Prometheus scrapes, configured in `[telemetry.prometheus]`.
struct PrometheusListener: FrontEndListener {
    private let server: WebServer
    private let address: Address

    /// A bind failure is not fatal, because older releases accepted this key without listening. Nor is it retried: the usual port is
    /// Prometheus's own, and the agent would grab it whenever Prometheus restarts.
    static func open(_ context: ListenerContext) async throws(AgentError) -> PrometheusListener? {
        let (configuration, logger) = (context.configuration, context.log.logger(label: "patina.metrics"))
        guard let address = configuration.metrics.address else { return nil }
        let collector = ScrapeCollector(context.node, configuration) { [certificates = context.certificates] in certificates.inUse }
        let handler = ScrapeHandler(token: configuration.metrics.token) {
            [postgres = context.postgresStatistics, containers = context.containers, spans = context.node.tracer?.queue] in
            guard var facts = await collector.facts() else { return nil }
            if !configuration.postgres.listeners.isEmpty { facts.postgres = postgres.snapshot }
            facts.containers = containers.status
            facts.spans = spans?.counters
            return PrometheusMetric.text(facts)
        }
        var limits = WebLimits()
        (limits.headBytes, limits.streams) = (ScrapeHandler.Limits.headBytes, ScrapeHandler.Limits.streams)
        limits.guestConnections = ScrapeHandler.Limits.connections
        limits.queuedBytes = MemoryBudget(configuration).answerBytes
        let names = ServerNames(own: configuration.gossip.ownNames, allowed: configuration.api.allowedHosts, setting: "api.allowed_hosts")
        // With a token the Host header needs no check, because a foreign web page does not know the token.
        let server = WebServer(
            limits: limits, handler: handler, names: configuration.metrics.token == nil ? names : nil, loop: context.loop, logger: logger)
        do throws(SystemError) {
            let opened = PrometheusListener(server: server, address: try server.start(on: address))
            if configuration.metrics.exportsTables == nil, !configuration.exportsTableMetrics {
                logger.notice(
                    """
                    per-table metrics are disabled, because the HTTP API requires authentication and the metrics port does not: add token \
                    = "a long random string", or tables = true, under [telemetry.prometheus]
                    """)
            }
            return opened
        } catch {
            let problem =
                "metrics are disabled: cannot listen on \(address) (telemetry.prometheus.bind_addr): \(error.reason). Choose "
                + "another port or remove the key, and restart the agent"
            logger.error("\(problem)")
            context.failedListeners.add(problem)
            return nil
        }
    }

    func addAddresses(to addresses: inout AgentAddresses) { addresses.others["metrics"] = address }

    /// A dropped scrape is harmless, so the grace period is short.
    func close(grace: Duration) async { await server.shutdown(grace: min(grace, AgentListeners.Grace.readers)) }
}

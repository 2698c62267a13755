import PatinaIO
import PatinaLogging
import PatinaProtocol
import PatinaWeb

/// `[telemetry.prometheus]`
struct PrometheusListener: FrontEndListener {
    private let server: WebServer
    private let address: Address

    /// An address that cannot be had ends no agent: earlier versions ran with this key and did not listen, and nothing else needs the port.
    /// Nor is it tried again. The usual one is that of Prometheus itself, which would find it taken after each of its restarts.
    static func open(_ context: ListenerContext) async throws(AgentError) -> PrometheusListener? {
        let (configuration, logger) = (context.configuration, context.log.logger(label: "patina.metrics"))
        guard let address = configuration.metrics.address else { return nil }
        let collector = ScrapeCollector(context.node, configuration) { [certificates = context.certificates] in certificates.inUse }
        let handler = ScrapeHandler(token: configuration.metrics.token) { await collector.facts().map { PrometheusMetric.text($0) } }
        var limits = WebLimits()
        (limits.headBytes, limits.streams) = (ScrapeHandler.Limits.headBytes, ScrapeHandler.Limits.streams)
        limits.guestConnections = ScrapeHandler.Limits.connections
        limits.queuedBytes = MemoryBudget(configuration).answerBytes
        let names = ServerNames(own: configuration.gossip.ownNames, allowed: configuration.api.allowedHosts, setting: "api.allowed_hosts")
        // No page of a stranger has the token.
        let server = WebServer(
            limits: limits, handler: handler, names: configuration.metrics.token == nil ? names : nil, loop: context.loop, logger: logger)
        do throws(SystemError) {
            let opened = PrometheusListener(server: server, address: try server.start(on: address))
            if configuration.metrics.tellsTables == nil, !configuration.metricsTellTables {
                logger.notice(
                    """
                    metrics tell nothing of tables, because the HTTP API asks who is there and their port does not: add token = "a long \
                    random text", or tables = true, under [telemetry.prometheus]
                    """)
            }
            return opened
        } catch {
            let problem =
                "there are no metrics, because nothing can listen on \(address) (telemetry.prometheus.bind_addr): \(error.reason). Give it "
                + "another port, or take the key out, and start the agent again"
            logger.error("\(problem)")
            context.failedListeners.add(problem)
            return nil
        }
    }

    func addAddresses(to addresses: inout AgentAddresses) { addresses.others["metrics"] = address }

    /// Nothing is lost with a scrape.
    func close(grace: Duration) async { await server.shutdown(grace: min(grace, AgentListeners.Patience.readers)) }
}

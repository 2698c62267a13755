import PatinaAccess
import PatinaIO
import PatinaLogging
import PatinaPostgres
import PatinaProtocol
import PatinaWeb

/// The listeners for PostgreSQL clients, configured in `[api.pg]`.
struct PostgresListener: FrontEndListener {
    private let server: PostgresServer
    private let addresses: [Address]

    /// A listener that cannot open is a health problem and not fatal, because older releases accepted the section without listening.
    static func open(_ context: ListenerContext) async throws(AgentError) -> PostgresListener? {
        let (configuration, logger) = (context.configuration, context.log.logger(label: "patina.postgres"))
        var problems = configuration.postgres.problems
        defer {
            for problem in problems {
                logger.error("\(problem)")
                context.failedListeners.add(problem)
            }
        }
        guard !configuration.postgres.listeners.isEmpty else { return nil }
        let node = context.node
        let server: PostgresServer
        do {
            try await node.prepareSessions()
            let identities = try await IdentityService.start(node, configuration, statistics: context.postgresStatistics)
            server = try PostgresServer(
                node: node, identities: identities,
                memoryBytes: MemoryBudget(configuration).requestBytes,
                statistics: context.postgresStatistics, logger: logger)
        } catch {
            problems.append("the PostgreSQL port is closed: \(error)")
            return nil
        }
        var addresses: [Address] = []
        for (index, listener) in configuration.postgres.listeners.enumerated() {
            do throws(AgentError) { addresses.append(try listen(listener, .postgres(index), on: server, context)) } catch {
                problems.append("the PostgreSQL port at \(listener.address) is closed: \(error)")
            }
        }
        return PostgresListener(server: server, addresses: addresses)
    }

    private static func listen(
        _ listener: PostgresConfiguration.Listener, _ section: TLSSection, on server: PostgresServer, _ context: ListenerContext
    ) throws(AgentError) -> Address {
        let api = context.configuration.api
        let verifiesClients = (listener.tls ?? api.tls)?.verifiesClients == true
        guard listener.address.isLoopback || listener.isAnonymous || api.demandsToken || verifiesClients else {
            throw .configuration(
                key: "api.pg",
                reason: "anyone who can reach this address could use the database without a password. Set api.require_token = true, "
                    + "bind to 127.0.0.1, or allow it with api.pg.anonymous = true; then restart the agent")
        }
        var endpoint = PostgresEndpoint(address: listener.address)
        (endpoint.dialect, endpoint.isReadOnly) = (listener.dialect, listener.isReadOnly)
        endpoint.databases = listener.databases
        endpoint.tracer = context.node.tracer
        endpoint.maximumConnections = listener.maximumConnections
        if let timeout = listener.leaseTimeout { endpoint.leaseTimeout = timeout }
        if !listener.isAnonymous { (endpoint.sharedToken, endpoint.namedTokens) = (api.bearerToken, context.tokens) }
        endpoint.identity =
            try context.certificates.openIdentity(of: section, context.configuration, node: context.node) ?? context.identity
        endpoint.requiresTLS = listener.requiresTLS || verifiesClients
        guard endpoint.identity != nil || !endpoint.requiresTLS else {
            throw .configuration(key: "api.pg.require_tls", reason: "there is no certificate: add [api.pg.tls] or [api.tls]")
        }
        do throws(SystemError) { return try server.listen(endpoint) } catch {
            throw .cannotListen(on: listener.address, key: "api.pg.bind_addr", error)
        }
    }

    func addAddresses(to all: inout AgentAddresses) {
        for (index, address) in addresses.enumerated() { all.others[index == 0 ? "pg" : "pg\(index + 1)"] = address }
    }

    func close(grace: Duration) async {
        await server.stop(grace: grace)
    }
}

import PatinaIO
import PatinaLogging
import PatinaServices
import PatinaStore

/// Creates the service tables when they are needed, and keeps the service catalog in step with them.
enum ServiceTableMaintenance {
    /// Returns the background task, which runs until it is cancelled.
    static func start(_ context: ListenerContext, on discovery: NodeDiscoveryHost) async -> Task<Void, Never> {
        let (node, log) = (context.node, context.log)
        // The Consul sync writes to the tables right away, so create them first.
        let areWanted = context.configuration.consul.isCopied
        let areThere = areWanted ? await provideTables(node, log) : false
        let feed = CatalogueFeed(discovery, into: context.catalogue, mirrors: [PreparedQueryMirror(context.catalogue)])
        let roundTrips = RoundTripFeed(node, into: context.catalogue)
        let firstQuery = OneShot<Void>()
        let onlyPassing = context.configuration.services.dnsSettings.onlyPassing
        node.show(services: InstanceRows(context.catalogue, onlyPassing: onlyPassing) { firstQuery.complete(()) })
        guard context.configuration.services.areOffered else {
            return Task {
                await withTaskGroup(of: Void.self) { group in
                    if areWanted, !areThere { group.addTask { await provideTablesLater(node, log) } }
                    // The catalog takes memory, so without a listener it is loaded only once SQL or a template reads it.
                    group.addTask { if await firstQuery.wait() != nil { await feed.run() } }
                }
            }
        }
        await context.registry.show(by: feed)
        let areDue = !areThere && (areWanted || context.configuration.services.createsTables)
        return Task {
            let unsubscribe = BarrierAnchor.subscribe(at: discovery)
            defer { unsubscribe() }
            let isDone = areDue ? await provideTables(node, log, isFirst: !areWanted) : true
            await withTaskGroup(of: Void.self) { group in
                if !isDone { group.addTask { await provideTablesLater(node, log) } }
                group.addTask { await feed.run() }
                group.addTask { await roundTrips.run() }
            }
        }
    }

    /// Creates the tables, so that service discovery needs no schema file.
    ///
    /// - Returns: whether they exist.
    private static func provideTables(_ node: any AgentNode, _ log: AgentLog, isFirst: Bool = true) async -> Bool {
        let logger = log.logger(label: "patina.services")
        do throws(StoreError) {
            let names = try await ServiceTables.provide(node)
            if !names.isEmpty {
                logger.notice("created the service tables", metadata: ["tables": "\(names.joined(separator: ", "))"])
            }
            return true
        } catch {
            if isFirst {
                logger.warning(
                    "failed to create the service tables: `patina consul schema` prints their definitions", metadata: ["reason": "\(error)"]
                )
            }
            return false
        }
    }

    /// The interval for retrying the creation.
    private static let pause: Duration = .seconds(5)

    /// Retries, because the cause may be temporary, such as a full disk.
    private static func provideTablesLater(_ node: any AgentNode, _ log: AgentLog) async {
        while !Task.isCancelled {
            try? await Task.sleep(for: pause)
            if await provideTables(node, log, isFirst: false) { return }
        }
    }
}

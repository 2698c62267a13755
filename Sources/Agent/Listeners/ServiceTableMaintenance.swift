import PatinaLogging
import PatinaServices
import PatinaStore

/// Sees to it that the tables for services are there, and keeps the catalogue that doors answer from in step with them.
enum ServiceTableMaintenance {
    /// Returns what goes on until it is cancelled.
    static func start(_ context: ListenerContext) async -> Task<Void, Never> {
        let (node, log) = (context.node, context.log)
        // Whoever writes to them at once finds them there.
        let areWanted = context.configuration.consul.isCopied
        let areThere = areWanted ? await provideTables(node, log) : false
        guard context.configuration.services.areOffered else {
            return Task {
                if areWanted, !areThere { await provideTablesLater(node, log) }
                await provideTablesWhenWanted(node, log)
            }
        }
        let feed = CatalogueFeed(node, into: context.catalogue, logger: log.logger(label: "patina.services"))
        await context.registry.show(by: feed)
        return Task {
            let areThere = areThere ? true : await provideTables(node, log, isFirst: !areWanted)
            await withTaskGroup(of: Void.self) { group in
                if !areThere { group.addTask { await provideTablesLater(node, log) } }
                group.addTask { await feed.run() }
            }
        }
    }

    /// Who finds services needs no schema file for their tables.
    ///
    /// - Returns: whether they are there.
    private static func provideTables(_ node: any AgentNode, _ log: AgentLog, isFirst: Bool = true) async -> Bool {
        let logger = log.logger(label: "patina.services")
        do throws(StoreError) {
            let names = try await ServiceTables.provide(node)
            if !names.isEmpty {
                logger.notice("tables for services were created", metadata: ["tables": "\(names.joined(separator: ", "))"])
            }
            return true
        } catch {
            if isFirst {
                logger.warning("there are no tables for services: `patina consul schema` prints them", metadata: ["reason": "\(error)"])
            }
            return false
        }
    }

    /// How often it is tried again to make the tables, and how often a host without such a door looks whether rows wait for them.
    private static let pause: Duration = .seconds(5)

    /// What was in the way may be gone by then: a full disk, for example.
    private static func provideTablesLater(_ node: any AgentNode, _ log: AgentLog) async {
        while !Task.isCancelled {
            try? await Task.sleep(for: pause)
            if await provideTables(node, log, isFirst: false) { return }
        }
    }

    /// Other hosts may offer services while this one does not. Their rows would wait here, and others could not get them from this host.
    private static func provideTablesWhenWanted(_ node: any AgentNode, _ log: AgentLog) async {
        var isFirst = true
        while !Task.isCancelled {
            try? await Task.sleep(for: pause)
            guard let status = await node.snapshot() else { return }
            guard status.waitingVersions > 0, status.missingTables.contains(where: { $0.hasPrefix("consul_") }) else { continue }
            _ = await provideTables(node, log, isFirst: isFirst)
            isFirst = false
        }
    }
}

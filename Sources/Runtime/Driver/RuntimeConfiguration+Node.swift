import PatinaHost
import PatinaIO
import PatinaProtocol
import PatinaStore

extension RuntimeConfiguration {
    /// The path of the subscription log's database.
    var subscriptionsFile: String? {
        guard case .file(let path) = location else { return nil }
        guard let subscriptionsPath else { return path + "-subscriptions" }
        try? Files.makeDirectory(subscriptionsPath)
        return subscriptionsPath + "/subscriptions.db"
    }

    var host: HostSettings {
        var host = HostSettings()
        (host.membership, host.broadcast, host.sync, host.limits) = (membership, broadcast, sync, limits)
        (host.availability, host.store, host.schema, host.health) = (availability, store, schema, healthSettings)
        host.followsMigrationRule = followsMigrationRule
        // Only an agent prepares, and every agent has a service registry.
        host.runsServices = awaitsPreparation
        host.attributes = attributes.with(features: [.surveys, .compression, .packedDigits, .sessionDictionaries])
        if ExpressionFunctions.areProvided { host.attributes = host.attributes.with(features: .storedExpressions) }
        if tracer != nil { host.attributes = host.attributes.with(features: .traceContexts) }
        return host
    }
}

import PatinaAccess
import PatinaStore

/// The bearer of a named token at a door for services. The catalogue is made of all tables of services, so a right counts only for all.
package struct ServiceCaller: Sendable {
    /// In whose name the registry writes for the present task; nil: in the agent's own.
    @TaskLocal static var writer: String?

    private static let tables = [CatalogueTable.services, .checks, .nodes].map(\.rawValue)
    private let bearer: TokenBearer

    package init(_ bearer: TokenBearer) { self.bearer = bearer }

    /// Why it may not read the catalogue, or change it; nil when it may.
    package func refusal(isWriting: Bool) -> String? {
        let allowed = isWriting ? bearer.rights.write : bearer.rights.read
        let lacking = Self.tables.filter { !allowed.covers(table: $0) }
        guard !lacking.isEmpty else { return nil }
        return "the token \(bearer.rights.name) lacks the right \(isWriting ? "write" : "read") for \(lacking.joined(separator: ", "))"
    }

    /// As `TokenBearer.watch`.
    package func watch(_ body: @escaping @Sendable () -> Void) -> @Sendable () -> Void { bearer.watch(body) }

    /// What the registry writes for `body` stands in the log of writes by the token's name.
    ///
    /// - Parameter caller: nil: it has the token for everything.
    package static func writing(for caller: ServiceCaller?, _ body: @Sendable () async throws -> Void) async throws {
        try await $writer.withValue((caller?.bearer.rights ?? .everything).name) { try await body() }
    }

    /// For tasks that outlive the request which starts them: they would go on writing in its name.
    static func leavingBehind<Result>(_ start: () -> Result) -> Result { $writer.withValue(nil, operation: start) }
}

extension ServiceRegistry {
    /// SQL access for the registry's writes. The listener has already authorized the caller and the statements are the registry's own,
    /// so only the caller's name is passed on.
    var writingAccess: any SQLAccess { backend.sql(for: ServiceCaller.writer.map { .unrestricted(name: $0) } ?? .anonymous) }
}

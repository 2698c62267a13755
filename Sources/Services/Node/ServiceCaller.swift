import PatinaAccess
import PatinaStore

/// A client of the Consul API that has presented a named token. The catalog combines all service tables, so the token needs its right on
/// all of them.
package struct ServiceCaller: Sendable {
    /// The name under which the current task's writes are logged; nil for the agent itself.
    @TaskLocal static var writer: String?

    private static let tables = ServiceTables.names
    private let bearer: TokenBearer

    package init(_ bearer: TokenBearer) { self.bearer = bearer }

    /// Why the caller may not read or change the catalog, or nil if it may.
    ///
    /// - Parameter tables: the tables of the request, if they are not those of the catalog.
    package func refusal(isWriting: Bool, tables: [String]? = nil) -> String? {
        let allowed = isWriting ? bearer.rights.write : bearer.rights.read
        let lacking = (tables ?? Self.tables).filter { !allowed.covers(table: $0) }
        guard !lacking.isEmpty else { return nil }
        return "the token \(bearer.rights.name) lacks the right \(isWriting ? "write" : "read") for \(lacking.joined(separator: ", "))"
    }

    /// Why the caller may not change the cluster's members, or nil if it may.
    package var refusalToAdminister: String? {
        bearer.rights.administers ? nil : "the token \(bearer.rights.name) lacks the right administer"
    }

    /// See `TokenBearer.delay`.
    package func delay(_ resume: @escaping @Sendable () -> Void) -> Bool { bearer.delay(resume) }

    /// See `TokenBearer.watch`.
    package func watch(_ body: @escaping @Sendable () -> Void) -> @Sendable () -> Void { bearer.watch(body) }

    /// Runs `body` so that the registry's writes are logged under the caller's token name.
    ///
    /// - Parameter caller: nil for the shared token.
    package static func writing(for caller: ServiceCaller?, _ body: @Sendable () async throws -> Void) async throws {
        try await $writer.withValue(name(of: caller)) { try await body() }
    }

    /// - Parameter caller: nil for the shared token.
    package static func name(of caller: ServiceCaller?) -> String { (caller?.bearer.rights ?? .everything).name }

    /// Starts tasks that outlive the current request, without letting them inherit the caller's name.
    static func leavingBehind<Result>(_ start: () -> Result) -> Result { $writer.withValue(nil, operation: start) }
}

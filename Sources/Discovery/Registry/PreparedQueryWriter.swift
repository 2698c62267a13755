import PatinaCore
import PatinaJSON
import PatinaStore

/// Creates, updates and deletes prepared queries in `consul_queries`.
package struct PreparedQueryWriter: Sendable {
    private let registry: ServiceRegistry
    private let catalogue: ServiceCatalogue

    package init(_ registry: ServiceRegistry, _ catalogue: ServiceCatalogue) {
        self.registry = registry
        self.catalogue = catalogue
    }

    /// - Returns: the new query's ID.
    package func create(_ document: JSONValue) async throws -> String {
        var query = try PreparedQuery(document)
        guard query.id.isEmpty else { throw PreparedQueryError(.invalid, "ID must be empty when creating a new prepared query") }
        guard catalogue.queries.count < PreparedQuerySet.limit else {
            throw PreparedQueryError(.invalid, "the cluster has \(PreparedQuerySet.limit) prepared queries: delete some, or use a template")
        }
        query.id = ActorID(high: registry.backend.seed(), low: registry.backend.seed()).description
        try await write(query, replacing: [])
        return query.id
    }

    package func update(_ id: String, _ document: JSONValue) async throws {
        let keys = try keys(ofID: id)
        var query = try PreparedQuery(document)
        query.id = id.lowercased()
        try await write(query, replacing: keys)
    }

    package func delete(_ id: String) async throws {
        try await registry.writeQueries(try keys(ofID: id).map(Self.deletion))
    }

    private func keys(ofID id: String) throws(PreparedQueryError) -> [String] {
        let keys = catalogue.queries.keys(ofID: id)
        guard !keys.isEmpty else { throw PreparedQueryError(.invalid, "Cannot modify non-existent prepared query: '\(id)'") }
        return keys
    }

    private static func deletion(_ key: String) -> Statement {
        Statement("DELETE FROM consul_queries WHERE name = ?", .positional([.text(key)]))
    }

    /// - Parameter old: the keys of the rows that hold the query now.
    private func write(_ query: PreparedQuery, replacing old: [String]) async throws {
        if query.isTemplate { _ = try QueryTemplate(query) }
        guard catalogue.queries.entry(id: query.name) == nil else {
            throw PreparedQueryError(.invalid, "name '\(query.name)' aliases an existing query ID")
        }
        let (key, json) = (query.name.lowercased(), JSONValue.object(query.members).json())
        guard json.count <= PreparedQuerySet.definitionBytes else {
            throw PreparedQueryError(.malformed, "the definition is larger than the limit of \(PreparedQuerySet.definitionBytes) bytes")
        }
        // For a new name, the primary key decides between concurrent requests at this host.
        let conflict = old.containsBytewise(key) ? " ON CONFLICT (name) DO UPDATE SET definition = excluded.definition" : ""
        let put = Statement(
            "INSERT INTO consul_queries (name, definition) VALUES (?, ?)\(conflict)", .positional([.text(key), .text(json)]))
        do throws(StoreError) {
            try await registry.writeQueries(old.filter { $0 !== key }.map(Self.deletion) + [put])
        } catch {
            guard error.code == .constraintFailed else { throw error }
            throw PreparedQueryError(
                .invalid,
                key.isEmpty ? "a query template with an empty name already exists" : "name '\(query.name)' aliases an existing query name")
        }
    }
}

extension ServiceRegistry {
    /// Returns when the catalog shows the change, so that the client can use the query at once.
    fileprivate func writeQueries(_ statements: [Statement]) async throws(StoreError) {
        if let refusal = backend.availability.current.writeRefusal { throw refusal }
        _ = try await backend.transact(statements)
        await feed?.refresh()
    }
}

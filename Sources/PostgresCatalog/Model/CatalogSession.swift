import PatinaPostgresTypes

/// What the catalogue needs to know about the client.
package struct CatalogSession: Sendable {
    package var user: String
    package var database: String
    /// The entries of the setting `search_path`.
    package var searchPath = ["$user", "public"]
    /// Takes the name of a table.
    package var mayWrite: @Sendable (String) -> Bool = { _ in true }
    package var mayRead: @Sendable (String) -> Bool = { _ in true }
    package var mayChangeSchema = true
    /// Whether every host can evaluate `ExpressionFunctions`.
    package var allowsExpressionFunctions = false
    /// Throws if those functions cannot compile an encoded `ExpressionDefinition`.
    package var checkExpression: @Sendable (String) throws -> Void = { _ in }
    package var sequences: SessionSequences?
    /// Takes the key of a sequence, and blocks while another session's open transaction has restarted it.
    package var awaitSequence: @Sendable (String) throws -> Void = { _ in }
    /// Supplies the rows of `pg_settings`, `pg_stat_activity`, `pg_stat_ssl` and `pg_locks`, by the name of the view.
    package var sessionRows: @Sendable (String) -> [CatalogRow] = { _ in [] }
    /// The functions, if the session has added some to `FunctionLibrary.withCatalog`.
    package var library: FunctionLibrary?

    package init(user: String, database: String) { (self.user, self.database) = (user, database) }

    /// The client appears as the owner of everything that it can see.
    var roleOID: UInt32 { user == "postgres" ? CatalogOID.systemRole : CatalogOID.sessionRole }

    var roles: [(name: String, oid: UInt32)] {
        user == "postgres" ? [(user, roleOID)] : [("postgres", CatalogOID.systemRole), (user, roleOID)]
    }

    /// The schemas of the search path that exist.
    func schemas(includingImplicit: Bool) -> [String] {
        var names: [String] = []
        for name in searchPath where !names.contains(name) && CatalogOID.namespaces.contains(where: { $0.name == name }) {
            names.append(name)
        }
        return includingImplicit && !names.contains("pg_catalog") ? ["pg_catalog"] + names : names
    }
}

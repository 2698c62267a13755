import PatinaAccess
import PatinaProtocol
import PatinaServices
import PatinaStore
import PatinaTOML

/// Warns of tables in tokens that are not there. It is no error, because a right may be given before its table is made; but a misspelt
/// name would show only as a refusal.
package enum UnknownTables {
    /// Tables that are named; the rest are counted.
    static let namedLimit = 10
    /// For the names of the database's tables. Without them nothing is said.
    private static let patience = Duration.seconds(10)

    /// By the schema files, for commands: no agent need run. None where there are no files, or they cannot be read.
    package static func warnings(of grants: [TokenGrant], _ configuration: AgentConfiguration) -> [String] {
        guard let files = try? SchemaFiles.load(configuration.database.schemaPaths), !files.isEmpty else { return [] }
        return warnings(of: grants.map(\.rights), among: files.flatMap(\.tableNames), place: "no schema file has")
    }

    /// By the database, which has the tables and views of other programs too.
    static func warnings(of tokens: TokenKeeper?, at backend: any SQLProvider) async -> [String] {
        guard let rights = tokens?.rights, rights.contains(where: { !named(in: $0).isEmpty }) else { return [] }
        var names: [String] = []
        do throws(StoreError) {
            let query = Statement("SELECT name FROM sqlite_schema WHERE type IN ('table', 'view')")
            let batches = try await backend.sql(for: .anonymous).query(query, timeout: patience)
            while let rows = try await batches.next() {
                for case .text(let name) in rows.joined() { names.append(String(decoding: name, as: UTF8.self)) }
            }
        } catch { return [] }
        return warnings(of: rights, among: names, place: "the database does not have")
    }

    private static func warnings(of tokens: [Rights], among tables: [String], place: String) -> [String] {
        // Those of services are made when they are first needed.
        let known = Set((tables + ServiceTables.files.flatMap(\.tableNames)).map(folded))
        let candidates = known.filter { !$0.contains("__patina") }.sorted()
        let unknown = tokens.flatMap { token in named(in: token).subtracting(known).sorted().map { (token: token.name, table: $0) } }
        let lines = unknown.prefix(namedLimit).map { token, table in
            let advice = Spelling.nearest(to: table, among: candidates).map { "; did you mean \($0)?" } ?? ""
            return NamedToken.withoutSecrets("the token \(token) names the table \(table), which \(place)\(advice)")
        }
        return lines + (unknown.count > namedLimit ? ["tokens name \(unknown.count - namedLimit) more tables which \(place)"] : [])
    }

    private static func named(in rights: Rights) -> Set<String> { Set(rights.tableRights.flatMap(\.tables)).subtracting(["*"]) }
}

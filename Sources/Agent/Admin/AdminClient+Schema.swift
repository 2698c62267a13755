import PatinaJSON
import PatinaStore

extension AdminClient {
    /// The agent's own tables, without the built-in ones.
    package func schema() async throws(Failure) -> (tables: DeclaredSchema, isShared: Bool) {
        let shown = try await SchemaRequest.show.send(to: self)
        let statements = (shown["tables"]?.array ?? []).flatMap { ($0["annotated_statements"] ?? $0["statements"])?.array ?? [] }
            .compactMap(\.string)
        return (DeclaredSchema(describing: statements), shown["shared"] == .boolean(true))
    }

    /// True for releases up to 0.4, which have neither the schema commands nor the shared schema.
    package func lacksSchemaCommands() async -> Bool { await lacks(SchemaRequest.show.json) }
}

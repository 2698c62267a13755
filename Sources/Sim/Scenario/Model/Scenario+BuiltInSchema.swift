extension Scenario {
    /// Used when a scenario names no schema.
    static let builtInSchema = builtInSchema(adding: "")
    /// The same with a further column of `items`, which no workload writes.
    static let builtInSchemaWithZone = builtInSchema(adding: ", zone TEXT NOT NULL DEFAULT ''")

    private static func builtInSchema(adding columns: String) -> String {
        """
        CREATE TABLE items (
            id INTEGER NOT NULL PRIMARY KEY,
            name TEXT NOT NULL DEFAULT '',
            amount INTEGER NOT NULL DEFAULT 0,
            payload BLOB NOT NULL DEFAULT x''\(columns)
        );
        CREATE TABLE services (
            node TEXT NOT NULL,
            id TEXT NOT NULL,
            name TEXT NOT NULL DEFAULT '',
            port INTEGER NOT NULL DEFAULT 0,
            meta TEXT NOT NULL DEFAULT '{}',
            PRIMARY KEY (node, id)
        );
        """
    }
}

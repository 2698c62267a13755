extension Scenario {
    /// Used when a scenario names no schema.
    static let builtInSchema = """
        CREATE TABLE items (
            id INTEGER NOT NULL PRIMARY KEY,
            name TEXT NOT NULL DEFAULT '',
            amount INTEGER NOT NULL DEFAULT 0,
            payload BLOB NOT NULL DEFAULT x''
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

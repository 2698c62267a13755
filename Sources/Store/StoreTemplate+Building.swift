import CSQLite
import PatinaCore

/// Builds the template database from schema files.
extension StoreTemplate {
    /// A placeholder for the actor that each database gets.
    private static let placeholderActor = ActorID(high: 0, low: 0)

    /// A placeholder that can be located in the pages. Its bytes are not valid UTF-8, so no schema contains them.
    private static let markerActor = ActorID(high: 0xFF70_6174_696E_61FE, low: 0xFD73_6974_6530_31FC)

    /// Throws `StoreError.schema` for what `Store.applySchema` refuses.
    public convenience init(_ schema: [SchemaFile]) throws(StoreError) {
        var options = StoreOptions()
        options.simulated = true
        options.guardsTables = false
        options.wallClock = { 0 }
        options.identity = StoreTemplate.placeholderActor
        let store = try Store(.memory(name: StoreLocation.uniqueName("template")), options: options)
        defer { store.close() }
        _ = try store.applySchema(schema)
        while store.needsUpkeep { _ = try store.upkeep() }
        // Generation 0 marks a database that was never opened.
        try Bookkeeping.writeMeta(store.connection, "generation", 0)
        let tables = store.catalog.tables.map(\.description)
        let keyings = store.catalog.keyings
        let schemaVersion = store.catalog.schemaVersion
        let image = try StoreTemplate.pages(of: store.connection)
        _ = try StoreTemplate.begin(store.connection, as: StoreTemplate.markerActor)
        try store.connection.execute("DROP VIEW __patina_unapplied")
        try store.connection.execute("PRAGMA schema_version = \(schemaVersion)")
        let bytes = try StoreTemplate.pages(of: store.connection)
        self.init(
            image: image, opened: (bytes, StoreTemplate.places(of: StoreTemplate.markerActor.bytes, in: bytes)), tables: tables,
            keyings: keyings,
            schemaVersion: schemaVersion)
    }

    private static func pages(of connection: Connection) throws(StoreError) -> [UInt8] {
        var size: Int64 = 0
        guard let bytes = sqlite3_serialize(connection.handle, "main", &size, 0) else {
            throw .sqlite(code: SQLITE_NOMEM, message: "the template's pages cannot be copied", sql: nil)
        }
        defer { sqlite3_free(bytes) }
        return Array(UnsafeBufferPointer(start: bytes, count: Int(size)))
    }

    private static func places(of part: [UInt8], in bytes: [UInt8]) -> [Int] {
        bytes.withUnsafeBytes { all in
            guard let base = all.baseAddress else { return [] }
            var (places, start): ([Int], Int) = ([], 0)
            while let found = memmem(base + start, all.count - start, part, part.count) {
                places.append(UnsafeRawPointer(found) - base)
                start = UnsafeRawPointer(found) - base + part.count
            }
            return places
        }
    }
}

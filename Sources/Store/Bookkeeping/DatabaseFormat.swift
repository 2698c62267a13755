import PatinaCore

/// The layout of our tables in a database, and what brings an older one up to date.
enum DatabaseFormat {
    /// The number that stands in `__patina_meta`.
    static let current: Int64 = 6
    /// The oldest layout that is still read. 5 added the tables of `HeldTables`; in 6 the members to find the cluster by are called
    /// `__patina_contacts`, and `__patina_members` is for queries.
    static let oldest: Int64 = 4

    /// The layout of a database. Throws for one that this build does not read.
    static func read(_ connection: Connection) throws(StoreError) -> Int64 {
        guard let format = try Bookkeeping.readMeta(connection, "format") else {
            throw .corrupt(message: "\(connection.name): the database has lost its identity (a row of __patina_meta is missing)")
        }
        guard (oldest...current).contains(format) else {
            throw .corrupt(message: "\(connection.name): written in format \(format); this version of Patina reads format \(current)")
        }
        return format
    }

    /// Brings a database up to date, within the open transaction. Does nothing where it is.
    static func migrate(_ connection: Connection) throws(StoreError) {
        let format = try read(connection)
        guard format < current else { return }
        var made = ["__patina_contacts", "__patina_members"]
        if format < 5 {
            for definition in HeldTables.definitions() { try connection.execute(definition) }
            made += ["__patina_held", "__patina_held_rows"]
        }
        try connection.execute(Bookkeeping.contacts)
        try connection.execute("INSERT INTO __patina_contacts SELECT actor, address, generation FROM __patina_members")
        try connection.execute("DROP TABLE __patina_members")
        try connection.execute(MembersTable.definition)
        for table in made { try connection.makeGuards(table) }
        try Bookkeeping.writeMeta(connection, "format", current)
    }

    /// Lets a connection that cannot write see an older database as if it were up to date.
    static func bridge(_ connection: Connection) throws(StoreError) {
        let format = try read(connection)
        guard format < current else { return }
        if format < 5 { for definition in HeldTables.definitions(temporary: true) { try connection.execute(definition) } }
        try connection.execute(MembersTable.temporary)
    }
}

import PatinaCore

/// The program that created a database, as far as its tables show.
enum DatabaseOrigin {
    case new, patina, corrosion, other

    init(_ connection: Connection) throws(StoreError) {
        let tables = try connection.prepareUncached(
            "SELECT count(*), sum(name = '__patina_meta'), sum(name = 'crsql_master' OR name = 'crsql_site_id') FROM sqlite_schema")
        _ = try tables.step()
        self = tables.integer(0) == 0 ? .new : tables.integer(1) > 0 ? .patina : tables.integer(2) == 2 ? .corrosion : .other
    }
}

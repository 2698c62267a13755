// Goal: the cache of decoded records gives what decoding all of them gives, whatever it has seen before.
// Method: it gets the records of every pair of states of one schema, so they also go back, as after a rollback.

import PatinaProtocol
import Testing

@testable import PatinaStore

@Suite struct SchemaRecordCacheTests {
    @Test("schema record cache: the result does not depend on earlier records")
    func anyOrder() throws {
        let store = try StoreHarness("record-cache").shared(1)
        let states = try [
            "CREATE TABLE c (id INTEGER PRIMARY KEY, p REFERENCES p)", "CREATE TABLE p (id INTEGER PRIMARY KEY, a)",
            "ALTER TABLE p RENAME a TO b", "ALTER TABLE p RENAME b TO a", "CREATE INDEX i ON p (a)", "ALTER TABLE p RENAME TO q",
            "DROP TABLE q", "CREATE TABLE q (id INTEGER PRIMARY KEY)", "ALTER TABLE c DROP p",
        ].map { sql in
            try store.run(sql)
            return try (schema: store.clusterRecords(of: .schema), history: store.clusterRecords(of: .schemaHistory))
        }
        var cache = SchemaRecordCache()
        for state in states.flatMap({ first in states.flatMap { [first, $0] } }) {
            let (found, fresh) = (cache.declarations(of: state.schema), SchemaDeclarations(records: state.schema))
            #expect(found.schema == fresh.schema)
            for name in ["c", "p", "q"] { #expect(found.table(named: name) == fresh.table(named: name)) }
            let history = cache.history(of: state.history)
            #expect(history == SchemaHistory(records: state.history))
        }
    }
}

import PatinaCore
import PatinaPostgresTypes
import Testing

@Suite struct QuantifiedArrayTests {
    @Test(
        "ANY and ALL: an array that is the same for all rows is read once",
        arguments: [("id <> ALL($1)", true), ("NOT id + 1 = ANY($1)", true), ("id <> ALL(ARRAY[age])", false), ("id < ALL($1)", false)])
    func readOnce(condition: String, isReadOnce: Bool) throws {
        let database = try SampleDatabase()
        let steps = try database.rows(database.translate("SELECT id FROM people WHERE \(condition)"), prefix: "EXPLAIN QUERY PLAN ")
        #expect(try steps.contains { try $0[3].asBytes().starts(with: "LIST SUBQUERY".utf8) } == isReadOnce)
    }
}

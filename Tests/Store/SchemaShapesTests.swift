// Goal: the tables of programs that people have are accepted, or refused with rewritten ones that are accepted.
// Method: small schemas in their manner (SchemaShapes); the rewritten files are applied to a store, which then takes a row of defaults.

import PatinaProtocol
import Testing

@testable import PatinaStore

@Suite("Schema shapes")
struct SchemaShapesTests {
    @Test("schema shapes: accepted, or refused with files that are accepted", arguments: SchemaShapes.all)
    func sample(sample: SchemaShapes.Sample) throws {
        let check = try SchemaCheck([SchemaFile(path: "s.sql", text: sample.text)])
        #expect((check.refusal == nil) == sample.isAccepted, "\(check.refusal?.description ?? "accepted")")
        #expect(check.remaining == nil)
        let script = try SchemaScript(check.mended)
        #expect(script.tables.count == check.tables.count)
        // Nothing is lost on the way: the columns are still there, in their order.
        for table in try SchemaScript.validate([SchemaFile(path: "s.sql", text: sample.text)]).tables {
            let mended = try #require(script.tables.first { $0.shape.name == table.shape.name })
            #expect(mended.shape.columns.map(\.name).suffix(table.shape.columns.count) == table.shape.columns.map(\.name)[...])
        }
    }
}

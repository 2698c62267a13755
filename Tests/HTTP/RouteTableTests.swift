// Goal: the route declarations match what clients and readers are given.

import Foundation
import PatinaAccess
import PatinaProtocol
import Testing

@testable import PatinaHTTP

@Suite struct RouteTableTests {
    @Test("routes: the documentation has their table")
    func table() throws {
        let page = URL(fileURLWithPath: #filePath).deletingLastPathComponent().appendingPathComponent("../../docs/reference/http-api.md")
        let isThere = try String(contentsOf: page.standardized, encoding: .utf8).contains(Route.table)
        #expect(isThere, "write this:\n\(Route.table)")
    }

    @Test("measures: the documentation has their table, and no name stands twice")
    func measures() throws {
        let page = URL(fileURLWithPath: #filePath).deletingLastPathComponent().appendingPathComponent("../../docs/reference/http-api.md")
        let isThere = try String(contentsOf: page.standardized, encoding: .utf8).contains(StatusMetric.table)
        #expect(isThere, "write this:\n\(StatusMetric.table)")
        let names = StatusMetric.members(StatusMetric.status, of: TelemetrySnapshot(actor: ActorID(high: 1, low: 1))).map(\.key)
        #expect(Set(names).count == names.count && names.contains("audit"))
    }

    @Test("routes: the description is JSON, has each operation, and refers to nothing that it lacks")
    func description() throws {
        let bytes = OpenAPI.document(of: Route.all)
        let document = try #require(try JSONSerialization.jsonObject(with: Data(bytes)) as? [String: Any])
        let paths = try #require(document["paths"] as? [String: [String: Any]])
        let declared = Route.all.map { ("\($0.path)", Set($0.operations.map(\.method))) }
        #expect(paths.mapValues { Set($0.keys) } == Dictionary(uniqueKeysWithValues: declared))
        let components = try #require(document["components"] as? [String: [String: Any]])
        let references = String(decoding: bytes, as: UTF8.self).components(separatedBy: "#/components/").dropFirst()
        #expect(references.count > declared.count)
        for reference in references {
            let names = reference.prefix { $0 != "\"" }.components(separatedBy: "/")
            #expect(components[names[0]]?[names[1]] != nil, "\(names)")
        }
    }
}

// Goal: services and checks of a Consul agent become the rows that programs know from Corrosion.
// Method: what a real agent said, state after state, beside the rows that Corrosion's bridge had written then.

import Foundation
import PatinaJSON
import Testing

@testable import PatinaConsul

@Suite struct ConsulServicesTests {
    private static let file = URL(filePath: #filePath).deletingLastPathComponent().appending(path: "Vectors/bridge.jsonl")

    private func members(_ value: JSONValue?) -> [JSONValue.Member] {
        guard case .object(let members)? = value else { return [] }
        return members
    }

    private func rows(_ value: JSONValue?) -> [JSONValue] {
        guard case .array(let rows)? = value else { return [] }
        return rows.filter { $0["source"] == .null && $0["node"]?.string == "this-host" }
    }

    @Test("consul services: every recorded state gives the recorded rows")
    func recorded() throws {
        var states = 0
        for line in try String(contentsOf: Self.file, encoding: .utf8).split(separator: "\n") {
            let recording = try JSONValue(json: Array(line.utf8))
            // In the others Corrosion's sync had stopped, or another writer had changed its rows.
            guard ["bridge-shapes", "bridge-life"].contains(recording["id"]?.string), case .array(let all)? = recording["states"] else {
                continue
            }
            for state in all where state["agent_services"] != .null {
                states += 1
                let found = ConsulServices(services: members(state["agent_services"]), checks: members(state["agent_checks"]))
                let about = Comment(rawValue: state["about"]?.string ?? "")
                #expect(found.oddities == [], about)
                let services = rows(state["consul_services"]).map { row in
                    ["id", "name", "tags", "meta", "port", "address"].map { row[$0] ?? .null }
                }
                #expect(
                    Set(
                        found.services.map {
                            [.string($0.id), .string($0.name), .string($0.tags), .string($0.meta), .integer($0.port), .string($0.address)]
                        })
                        == Set(services), about)
                let checks = rows(state["consul_checks"]).map { row in
                    ["id", "service_id", "service_name", "name", "status"].map { row[$0]?.string ?? "" }
                }
                #expect(Set(found.checks.map { [$0.id, $0.serviceID, $0.serviceName, $0.name, $0.status] }) == Set(checks), about)
            }
        }
        #expect(states > 15)
    }

    @Test("consul services: what cannot be a row is left out and named, and keeps nothing else out")
    func odd() throws {
        let services = try JSONValue(
            json: Array(
                #"{"a":{"Service":"a","Port":70000},"b":{"Service":"b","Port":80},"c":7,"d":{"Port":1},"e":{"Service":"e","Tags":[1]}}"#
                    .utf8))
        let checks = try JSONValue(json: Array(#"{"x":{"Status":"odd"},"y":{"Status":"passing"}}"#.utf8))
        let found = ConsulServices(services: members(services), checks: members(checks))
        #expect(found.services.map(\.id) == ["b"])
        #expect(found.checks.map(\.id) == ["y"])
        #expect(found.oddities.count == 5)
    }
}

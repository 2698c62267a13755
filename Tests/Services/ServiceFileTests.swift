// Goal: a file means what it means to Consul, whichever editor saved it.

import PatinaJSON
import PatinaProtocol
import Testing

@testable import PatinaDiscovery
@testable import PatinaServices

@Suite struct ServiceFileTests {
    private func ids(_ file: ServiceFile) throws -> [[String]] {
        [try file.services.map { try ServiceDefinition($0).id }, try file.checks.map { try CheckDefinition($0).id }]
    }

    @Test(
        "service files: what is in one",
        arguments: [
            (#"{"name":"a","check":{"ttl":"5s"}}"#, [["a"], []]), (#"{"service":{"name":"a"}}"#, [["a"], []]),
            (#"{"Services":[{"id":"a","name":"x"},{"name":"b"}],"Check":{"name":"c","ttl":"5s"}}"#, [["a", "b"], ["c"]]),
            (#"{"checks":[{"name":"c","ttl":"5s"},{"name":"d","ttl":"5s"}]}"#, [[], ["c", "d"]]),
            (#"{"Service":"a","Check":{"TTL":"5s"}}"#, [["a"], []]), ("name = \"a\"\nport = 80", [["a"], []]),
            ("service { name = \"a\" }\nservice { name = \"b\" }\ncheck {\n name = \"c\"\n ttl = \"5s\"\n}", [["a", "b"], ["c"]]),
        ])
    func content(text: String, wanted: [[String]]) throws {
        #expect(try ids(try ServiceFile(Array(text.utf8))) == wanted)
        // As Windows saves it.
        let units = Array("\u{FEFF}\(text.replacing("\n", with: "\r\n"))".utf16)
        #expect(try ids(try ServiceFile(units.flatMap { [UInt8($0 & 0xFF), UInt8($0 >> 8)] })) == wanted)
    }

    @Test("service files: thousands of checks go to their services, in their order", arguments: [1, 5_000])
    func manyChecks(services count: Int) throws {
        let services = (0..<count).map { "service { name = \"s\($0)\" }\n" }
        let checks = (0..<5_000).map { "check { name = \"c\($0)\", service_id = \"s\($0 % count)\" }\n" }
        let file = try ServiceFile(Array((services + checks).joined().utf8))
        #expect(file.checks.isEmpty)
        let names = file.services.flatMap { $0["checks"]?.array ?? [] }.map { $0["name"]?.string }
        #expect(names == (0..<5_000).map { "c\($0)" })
    }

    @Test("service files: several blocks of checks are several checks, and settings of Consul's agent are named")
    func blocks() throws {
        let text =
            "server = true\nservice {\n name = \"a\"\n check { ttl = \"5s\" }\n check { ttl = \"6s\" }\n checks = [{ ttl = \"7s\" }]\n}"
        let file = try ServiceFile(Array(text.utf8))
        #expect(file.others == ["server"])
        let service = try ServiceDefinition(try #require(file.services.first))
        #expect(service.checks.map(\.probe) == [5, 6, 7].map { .heartbeat(within: .seconds($0)) })
    }

    @Test("service files: what an earlier release accepted without obeying it still loads, with a warning")
    func formerFields() throws {
        let text = """
            {"service":{"name":"a","namespace":"team","partition":"default","proxy":{"destination_service_name":"b"},"meta":[],
              "connect":{"native":true,"sidecar_service":{}},"weights":{"passing":70000},"check":{"ttl":"5s","tcp":"a:1"}},
             "check":{"name":"c","namespace":"team","ttl":"5s"}}
            """
        let file = try ServiceFile(Array(text.utf8))
        let service = try ServiceDefinition(file.services[0])
        for check in service.checks + [try CheckDefinition(file.checks[0])] { try check.validate(for: .owner) }
        #expect(service.checks.map(\.probe) == [.tcp("a:1")])
        #expect(service.details.weights.passing == 65_535 && service.details["Connect"] != nil)
        let subjects = file.warnings.map { String($0.split(separator: " ")[1]) }
        #expect(subjects == ["Namespace:", "Proxy:", "Connect.sidecar_service:", "Weights", "TTL"])
        // No release has accepted a proxy as a service of its own.
        let proxy = try ServiceFile(Array(#"{"name":"a","kind":"connect-proxy"}"#.utf8))
        #expect(throws: RegistryError.self) { try ServiceDefinition(proxy.services[0]) }
    }

    @Test("service files: no bytes end the process")
    func mutations() throws {
        let samples = [
            "service {\n name = \"a\"\n meta { a = \"1\" }\n check {\n  args = [\"a\", <<-E\n  x\n  E\n  ]\n  interval = \"1m\"\n }\n}",
            #"{"services":[{"name":"a","port":"80","weights":{"passing":2},"check":{"http":"http://a/"}}],"check":{"ttl":"5s"}}"#,
        ]
        var random = Random(seed: 1)
        var outcomes = (read: 0, refused: 0)
        for _ in 0..<4_000 {
            var bytes = Array(samples[Int(random.next() % 2)].utf8)
            for _ in 0...random.next() % 3 {
                let place = Int(random.next() % UInt64(bytes.count))
                switch random.next() % 3 {
                case 0: bytes[place] = UInt8(truncatingIfNeeded: random.next())
                case 1: bytes.remove(at: place)
                default: bytes.insert(contentsOf: bytes[place...].prefix(Int(random.next() % 20)), at: place)
                }
            }
            do throws(RegistryError) {
                let file = try ServiceFile(bytes)
                for service in file.services { _ = try ServiceDefinition(service) }
                for check in file.checks { _ = try CheckDefinition(check) }
                outcomes.read += 1
            } catch {
                #expect(!error.description.isEmpty)
                outcomes.refused += 1
            }
        }
        #expect(outcomes.read > 100 && outcomes.refused > 100)
    }
}

import PatinaCore
import PatinaHost
import PatinaJSON

@testable import PatinaAgent
@testable import PatinaConsul
@testable import PatinaDNS
@testable import PatinaDiscovery
@testable import PatinaServices
@testable import PatinaWeb

/// What programs ask of an agent.
let requestTargets = [
    Target(name: "http") { bytes in
        let client = MemoryClient(ScriptedHandler(bodyLimit: 10_000))
        // The first byte says where the rest is cut.
        let middle = min(bytes.count, 1 + Int(bytes.first ?? 0))
        client.send(Array(bytes.dropFirst().prefix(middle)))
        client.send(Array(bytes.dropFirst().dropFirst(middle)))
        client.leave()
        precondition(client.budget.bytes == 0, "a connection that is gone holds no bytes")
    },
    Target(name: "statements") { bytes in
        _ = try? StatementDecoder.statements(bytes)
        _ = try? StatementDecoder.statement(bytes)
        if let value = try? JSONValue(json: bytes) {
            precondition((try? JSONValue(json: value.json())) != nil, "what is read is written as JSON")
        }
    },
    Target(name: "admin") { bytes in
        _ = try? AdminCommand(json: bytes)
        var decoder = AdminFrame.Decoder()
        decoder.append(bytes.prefix(bytes.count / 2))
        while let frame = (try? decoder.next()) ?? nil { _ = try? AdminCommand(json: frame) }
        decoder.append(bytes.dropFirst(bytes.count / 2))
        while let frame = (try? decoder.next()) ?? nil { _ = try? AdminCommand(json: frame) }
    },
    Target(name: "keys") { requestKeys($0) },
    Target(name: "dns") { bytes in
        bytes.withUnsafeBytes { packet in
            if let query = try? DNSQuery(packet) { precondition(query.name.bytes.count <= 255) }
        }
        if bytes.count >= 12 { precondition(DNSAnswerReader(bytes).addresses().count <= 64) }
    },
]

/// Reads the bytes as a stored cell, and as the target of a request below `/v1/kv` at a store that has this cell under two keys.
private func requestKeys(_ bytes: [UInt8]) {
    let cell = KeyValueCell(stored: .blob(bytes))
    precondition(cell.flatMap { KeyValueCell(stored: $0.stored) } == cell, "a cell is read as it was stored")
    let parts = bytes.split(separator: UInt8(ascii: "?"), maxSplits: 1, omittingEmptySubsequences: false)
        .map { String(decoding: $0, as: UTF8.self) }
    let path = QueryPairs.decoded(("/v1/kv" + parts[0])[...])
    guard KeyValueRequest.covers(path) else { return }
    if let target = KeyValueRequest.redirection(of: path) {
        precondition(target.hasPrefix("/") && !target.hasPrefix("//"), "a redirect stays on this host")
        precondition(target == "/v1/kv" || KeyValueRequest.redirection(of: QueryPairs.decoded(target[...])) == nil, "redirects end")
        return
    }
    let query = QueryPairs(parts.count > 1 ? parts[1] : nil)
    _ = try? KeyValueRequest(.put, path: path, query)
    _ = try? KeyValueRequest(.delete, path: path, query)
    guard let request = try? KeyValueRequest(.get, path: path, query) else { return }
    guard case .read(let topic, let form) = request else { preconditionFailure("a GET only reads") }
    let key = Array(path.utf8.dropFirst("/v1/kv/".utf8.count))
    var index = KeyValueIndex(KeyValueIndex.Limits(valueBytes: 1 << 20), index: 1)
    for name in [key, key + bytes] { _ = index.set(name, to: cell) }
    var document = KeyValueDocument(topic, form, isPretty: query["pretty"] != nil)
    for entry in index.listing(of: topic).entries { document.add(entry, entry.cell) }
    let body = document.finish()
    precondition(!document.isEmpty, "a stored key is found")
    precondition(form == .raw ? body == cell?.value : (try? JSONValue(json: body)) != nil, "a response is the value or JSON")
}

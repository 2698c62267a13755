/// The tables of the service catalog and the key-value store. Versions that write only to them never wait for other tables
/// (`docs/internals/anti-entropy.md`, "Built-in tables").
package enum BuiltInTableNames {
    /// Their places are part of the wire format.
    package static let all = ["consul_checks", "consul_details", "consul_kv", "consul_nodes", "consul_queries", "consul_services"]

    /// Whether a chunk body names built-in tables and no others.
    package static func areAll(in body: [UInt8]) -> Bool { !places(in: body).isEmpty }

    /// The places of the tables that a chunk body names; empty if it names any other table.
    package static func places(in body: [UInt8]) -> [Int] {
        var (reader, places) = (ByteReader(body), [Int]())
        do throws(MalformedInput) {
            guard try reader.readByte() == ChangesetCodec.format else { return [] }
            for _ in 0..<(try reader.readVarint()) {
                let name = try reader.readBytes()
                guard let place = all.firstIndex(where: { $0.utf8.elementsEqual(name) }) else { return [] }
                places.append(place)
                for _ in 0..<(try reader.readVarint()) { _ = try reader.readBytes() }
            }
            return places
        } catch {
            return []
        }
    }
}

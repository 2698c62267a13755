/// The tables of the service catalog and the key-value store. Versions that write only to them never wait for other tables
/// (`docs/internals/anti-entropy.md`, "Built-in tables").
package enum BuiltInTableNames {
    package static let all = ["consul_checks", "consul_details", "consul_kv", "consul_nodes", "consul_queries", "consul_services"]

    /// Whether a chunk body names built-in tables and no others.
    package static func areAll(in body: [UInt8]) -> Bool {
        var reader = ByteReader(body)
        do throws(MalformedInput) {
            guard try reader.readByte() == ChangesetCodec.format else { return false }
            let tables = try reader.readVarint()
            for _ in 0..<tables {
                let name = try reader.readBytes()
                guard all.contains(where: { $0.utf8.elementsEqual(name) }) else { return false }
                for _ in 0..<(try reader.readVarint()) { _ = try reader.readBytes() }
            }
            return tables > 0
        } catch {
            return false
        }
    }
}

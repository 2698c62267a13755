/// Configuration errors that are fatal in Corrosion but harmless in Patina. When called as `corrosion`, the program rejects them too, so
/// that testing a file gives the same verdict.
enum CorrosionValidation {
    static func check(_ reader: ConfigurationReader) throws(ConfigurationError) {
        if let method = reader.tree[["gossip", "broadcast"]], let name = method.asText, name != "gossip" {
            throw reader.invalid("gossip.broadcast", method, "\"gossip\", or the table [gossip.broadcast.plumtree]")
        }
        let ratios = "gossip.broadcast.plumtree.eager_ratios"
        let shares = try ["near-pct", "mid-pct", "far-pct"].map { (name) throws(ConfigurationError) in
            try reader.integer("\(ratios).\(name)", in: 0...100)
        }.compactMap(\.self)
        if shares.count == 3, shares.reduce(0, +) != 100 {
            throw reader.unusable(ratios, "the three values must sum to 100, not \(shares.reduce(0, +))")
        }
        if let source = reader.tree[["telemetry", "open-telemetry"]], let name = source.asText, name != "from-env" {
            throw reader.invalid("telemetry.open-telemetry", source, "\"from-env\", or a table with an exporter")
        }
        for key in ["api.pg", "telemetry.prometheus"] {
            let value = reader.tree[KnownKeys.parts(key)]
            let listeners: [ConfigurationValue?] = if case .array(let elements)? = value { elements } else { [value] }
            for case .table(let table)? in listeners where table["bind_addr"] == nil && table["addr"] == nil {
                throw reader.missing("\(key).bind_addr", example: "bind_addr = \"127.0.0.1:5470\"")
            }
        }
        for table in try ReaperTables(reader, "reaper.tables").tables where table.retention == nil {
            throw reader.missing("reaper.tables.\(table.name).retention", example: "retention = \"7d\"")
        }
    }
}

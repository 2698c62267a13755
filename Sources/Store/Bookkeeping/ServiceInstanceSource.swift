import PatinaCore

/// Supplies the rows of `__patina_services`, the table through which queries read the agent's in-memory service catalog.
package protocol ServiceInstanceSource: Sendable {
    /// The instances, with the values of `ServiceInstanceSchema.columns`.
    ///
    /// - Parameters:
    ///   - service: the only service that is needed, in any case; nil for all.
    ///   - tag: only instances with this tag. It matters to the source, which falls back to the last known instances if none is healthy.
    ///   - mayWait: whether the calling thread may block briefly while the catalog loads.
    /// - Throws: `StoreError.rowsUnavailable` while the instances are unknown, which is different from there being none.
    func rows(of service: String?, tag: String?, mayWait: Bool) throws(StoreError) -> [[Value]]
}

/// The declaration of `__patina_services`.
package enum ServiceInstanceSchema {
    package static let name = "__patina_services"
    /// The first two columns are the key.
    static let columns: [(name: String, type: String)] = [
        ("node", "TEXT"), ("id", "TEXT"), ("name", "TEXT COLLATE NOCASE"), ("address", "TEXT"), ("port", "INTEGER"), ("endpoint", "TEXT"),
        ("weight", "INTEGER"), ("status", "TEXT"), ("healthy", "INTEGER"), ("tags", "TEXT"), ("meta", "TEXT"), ("region", "TEXT"),
    ]
    static let serviceColumn = 2
    /// The hidden column `tag`, which follows the others and takes a parameter.
    static let tagColumn = columns.count
    package static let tagName = "tag"
    /// A token needs its right on all of these, as for the Consul API.
    static let sources = ["consul_services", "consul_checks", "consul_nodes"]

    /// The columns as in CREATE TABLE.
    static var definitions: String { columns.map { "\($0.name) \($0.type)" }.joined(separator: ", ") + ", \(tagName) HIDDEN" }
}

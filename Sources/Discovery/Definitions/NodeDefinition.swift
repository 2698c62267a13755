import PatinaJSON

/// What an agent's configuration says about its host in the catalog. If it is empty, the host needs no row in `consul_nodes`.
package struct NodeDefinition: Hashable, Sendable {
    /// The address of the host, and of its services that have none. Empty stands for the gossip address.
    package let address: String
    /// Sorted by key.
    package let meta: [MetaEntry]

    package init(address: String = "", meta: [MetaEntry] = []) {
        self.address = address
        self.meta = meta.sorted { $0.key.utf8.lexicographicallyPrecedes($1.key.utf8) }
    }

    var isEmpty: Bool { address.isEmpty && meta.isEmpty }
    var metaDocument: JSONValue { .object(meta.map { .init($0.key, .string($0.value)) }) }

    /// The canonical form of an address. Nil unless it is an IP address or a host name that clients can connect to, without a port.
    package static func address(_ text: String) -> String? {
        switch ServiceAddress(text) {
        case .ip(let address): return address.isUnspecified ? nil : address.host
        case .hostName(let name):
            let labels = name.dropLast(name.hasSuffix(".") ? 1 : 0).split(separator: ".", omittingEmptySubsequences: false)
            let areValid = labels.allSatisfy { 1...63 ~= $0.utf8.count && !$0.hasPrefix("-") && $0.utf8.allSatisfy(MetaEntry.isKeyLetter) }
            // A name that ends in a number is a mistyped IPv4 address.
            return areValid && name.utf8.count <= 253 && labels.last?.allSatisfy(\.isNumber) == false ? name : nil
        case .unknown: return nil
        }
    }

    /// Applies Consul's rules for `node_meta`.
    package static func validate(meta: [MetaEntry]) throws(RegistryError) {
        guard meta.count <= MetaEntry.countLimit else { throw RegistryError(MetaEntry.countFault) }
        for entry in meta {
            let reserved = entry.key.hasPrefix("consul-") ? "Key prefix 'consul-' is reserved for internal use" : nil
            if let fault = entry.fault ?? reserved { throw RegistryError("\(entry.key.debugDescription): \(fault)") }
        }
    }
}

/// Consul's rules for the metadata of services and hosts, in its words.
extension MetaEntry {
    static let countLimit = 64
    static let countFault = "Node metadata cannot contain more than \(countLimit) key/value pairs"

    var fault: String? {
        guard !key.isEmpty, key.utf8.allSatisfy(Self.isKeyLetter) else { return "Key contains invalid characters" }
        guard key.utf8.count <= 128 else { return "Key is too long (limit: 128 characters)" }
        return value.utf8.count <= 512 ? nil : "Value is too long (limit: 512 characters)"
    }

    static func isKeyLetter(_ byte: UInt8) -> Bool {
        (byte | 0x20) &- UInt8(ascii: "a") < 26 || byte &- UInt8(ascii: "0") < 10 || byte == UInt8(ascii: "-") || byte == UInt8(ascii: "_")
    }
}

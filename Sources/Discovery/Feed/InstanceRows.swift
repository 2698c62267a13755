import PatinaCore
import PatinaJSON
import PatinaStore

/// Presents the catalog's instances as the rows of `__patina_services`, for SQL and templates.
package struct InstanceRows: ServiceInstanceSource {
    private let catalogue: ServiceCatalogue
    /// The worst status of a healthy instance.
    private let worst: ServiceHealth
    private let load: @Sendable (_ mayWait: Bool) -> Void

    /// - Parameters:
    ///   - onlyPassing: as for DNS, whether an instance with a warning is unhealthy.
    ///   - load: called while the catalog is not loaded.
    package init(_ catalogue: ServiceCatalogue, onlyPassing: Bool, load: @escaping @Sendable (_ mayWait: Bool) -> Void) {
        self.catalogue = catalogue
        worst = onlyPassing ? .passing : .warning
        self.load = load
    }

    package func rows(of service: String?, tag: String?, mayWait: Bool) throws(StoreError) -> [[Value]] {
        // A catalog that loads on demand must not start earlier, because the node would not wait for it.
        guard catalogue.availability.mayServeCatalog else {
            throw .rowsUnavailable("this node has not synced with its cluster yet: try again later")
        }
        if !catalogue.isLoaded { load(mayWait) }
        guard catalogue.isLoaded else { throw .rowsUnavailable("the service catalog is not ready on this node: try again later") }
        let tag = tag?.lowercased()
        var (rows, isAnyHealthy) = ([[Value]](), false)
        for view in service.map({ catalogue.service($0).map { [$0] } ?? [] }) ?? catalogue.views() {
            let found = view.instances(upTo: worst) {
                tag == nil || $0.service.tags.contains { $0.lowercased() === tag }
            }
            guard let found else {
                throw .rowsUnavailable("this node is cut off or has just started, so the health of a service is unknown")
            }
            rows += found.map(row)
            isAnyHealthy = isAnyHealthy || found.contains { $0.health <= worst }
        }
        guard isAnyHealthy || catalogue.availability.mayAnswerEmpty else {
            throw .rowsUnavailable("this node's copy of the service catalog is out of date, and has no healthy instance: try again later")
        }
        return rows
    }

    private func row(_ instance: ServiceView.Instance) -> [Value] {
        func text(_ text: String?) -> Value { text.map { .text($0) } ?? .null }
        let service = instance.service
        let address = Self.address(instance.address)
        let endpoint = address.flatMap { Self.endpoint($0, port: service.port) }
        let isHealthy = endpoint != nil && instance.health <= worst
        let tags = JSONValue.array(service.tags.map { .string($0) })
        let meta = JSONValue.object(service.meta.map { .init($0.key, .string($0.value)) })
        return [
            text(service.node), text(service.id), text(service.name), text(address), .integer(service.port), text(endpoint),
            .integer(instance.weight), text(instance.health.rawValue), .integer(isHealthy ? 1 : 0), .text(tags.json()),
            .text(meta.json()), text(instance.node.region),
        ]
    }

    /// Nil unless it is an IP address or a valid host name. Templates can therefore write it into any file without escaping.
    private static func address(_ address: ServiceAddress) -> String? {
        switch address {
        case .ip(let address): return address.host
        case .hostName(let name):
            func isLetter(_ byte: UInt8) -> Bool { byte &- 0x30 < 10 || (byte | 0x20) &- 0x61 < 26 || byte == UInt8(ascii: "_") }
            let bytes = name.utf8
            let isValid =
                bytes.count <= 254 && bytes.prefix(1).allSatisfy(isLetter) && bytes.allSatisfy { isLetter($0) || ".-".utf8.contains($0) }
            return isValid ? name : nil
        case .unknown: return nil
        }
    }

    /// Port 0 means that the service has none.
    private static func endpoint(_ address: String, port: Int64) -> String? {
        guard (0...65_535).contains(port) else { return nil }
        return (address.contains(":") ? "[\(address)]" : address) + (port == 0 ? "" : ":\(port)")
    }
}

import PatinaWeb

extension CheckDefinition {
    /// Validates all of a definition, as the registry does.
    package func validate(for registrar: ServiceRegistry.Registrar) throws(RegistryError) {
        try validateKind(allowsCommands: registrar == .owner)
        try validateTarget(isStrict: registrar == .owner)
    }

    /// - Parameter isStrict: like Consul, the API accepts a bad target and lets the check fail. An operator at the command line gets the
    ///   error at once.
    func validateTarget(isStrict: Bool) throws(RegistryError) {
        do throws(HTTPClientError) {
            switch probe {
            case .http(let url, let method, let fields, let body):
                let request = try ProbeRequest(url, method, fields, body)
                if isStrict { _ = try request.place() }
            case .tcp(let place), .ping(let place), .grpc(let place, _):
                guard place.utf8.allSatisfy({ $0 > 0x20 && $0 != 0x7F }) else {
                    throw .unsendable(reason: "the check's target must be a host and a port, not \(place.debugDescription)")
                }
                if isStrict { _ = try CheckTarget(place) }
            case .script, .heartbeat, .alias: break
            }
        } catch {
            throw RegistryError("Invalid check '\(id)': \(error)")
        }
    }
}

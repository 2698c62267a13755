/// A section of the configuration that gives a listener a certificate. Renewal, rotation and monitoring treat all of them alike.
enum TLSSection: Hashable, Sendable {
    case api
    /// The position among the PostgreSQL listeners, from 0.
    case postgres(Int)

    /// Its name in messages, such as `api.tls` or `api.pg2.tls`.
    var key: String { self == .api ? "api.tls" : "api.\(name).tls" }

    /// Its name in file names.
    var name: String {
        switch self {
        case .api: "api"
        case .postgres(let index): index == 0 ? "pg" : "pg\(index + 1)"
        }
    }

    var listener: String {
        switch self {
        case .api: "the HTTP API"
        case .postgres: "the PostgreSQL port"
        }
    }
}

extension AgentConfiguration {
    /// The sections that are configured.
    var tlsSections: [(section: TLSSection, tls: TLS)] {
        let all = [TLSSection.api] + postgres.listeners.indices.map(TLSSection.postgres)
        return all.compactMap { section in self[section].map { (section, $0) } }
    }

    subscript(section: TLSSection) -> TLS? {
        get {
            switch section {
            case .api: api.tls
            case .postgres(let index): postgres.listeners[index].tls
            }
        }
        set {
            switch section {
            case .api: api.tls = newValue
            case .postgres(let index): postgres.listeners[index].tls = newValue
            }
        }
    }
}

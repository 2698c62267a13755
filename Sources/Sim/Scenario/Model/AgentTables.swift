import PatinaDiscovery
import PatinaHost
import PatinaStore

/// The built-in tables of a simulated agent. The first write creates each.
package enum AgentTables {
    package static let all: [BuiltInTable] = [.keyValues] + IdentityWidth.allCases.map(serial)

    /// The tables of service discovery and of the key-value store.
    package static let ofConsul = ServiceTables.files + [BuiltInTable.details, .keyValues].map(\.file)

    /// The table of the fault `random-serial`.
    package static func serial(_ width: IdentityWidth) -> BuiltInTable {
        let name = "serial_\(width.rawValue)"
        return BuiltInTable(name: name, sql: "CREATE TABLE \(name) (id INTEGER NOT NULL PRIMARY KEY, writer TEXT);\n")
    }
}

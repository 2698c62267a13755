import PatinaCore

/// A session's portals by name. Nearly every statement uses the unnamed one, so that one needs no hashing.
struct PortalTable {
    private var unnamed: Portal?
    private var named: [Bytewise<String>: Portal] = [:]

    var count: Int { named.count + (unnamed == nil ? 0 : 1) }
    var all: [Portal] { (unnamed.map { [$0] } ?? []) + named.values }

    subscript(name: String) -> Portal? {
        get { name.isEmpty ? unnamed : named[name] }
        set { if name.isEmpty { unnamed = newValue } else { named[name] = newValue } }
    }

    mutating func keep(where isKept: (Portal) -> Bool) {
        if let portal = unnamed, !isKept(portal) { unnamed = nil }
        if !named.isEmpty { named = named.filter { isKept($0.value) } }
    }

    mutating func removeNamed() { named = [:] }
}

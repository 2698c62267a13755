import PatinaServices

/// The set of parent domains of all host names, such as `example.com` and `com` for `web-1.example.com`. It identifies empty non-terminals,
/// and is rebuilt when the list of hosts changes.
struct HostNameSuffixes {
    /// The catalog's index for hosts when the set was built; 0 if it has not been built.
    private var index: UInt64 = 0
    private var ends: Set<String> = []

    /// - Parameter end: in lower case.
    mutating func contain(_ end: String, _ catalogue: ServiceCatalogue) -> Bool {
        let present = catalogue.index(of: .nodes)
        if index != present {
            ends = []
            for node in catalogue.nodes() {
                var rest = node.name.lowercased()[...]
                while let dot = rest.firstIndex(of: ".") {
                    rest = rest[rest.index(after: dot)...]
                    ends.insert(String(rest))
                }
            }
            index = present
        }
        return ends.contains(end)
    }
}

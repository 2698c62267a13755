import PatinaJSON
import Synchronization

/// Stores the definitions of this host's services and checks in a file: one JSON document with all of them, followed by one line for each
/// later change.
///
/// The cost of a change is therefore independent of the number of definitions. Each line is a document of the same form, with the new
/// definitions and, under `gone`, the IDs of removed ones. It contains commands to run, and possibly tokens in headers.
/// All methods are thread-safe and block.
final class ServiceJournal: Sendable {
    enum Limits {
        /// The maximum size of the file.
        static let fileBytes = 64 << 20
        /// The file is compacted when the appended lines exceed both this size and that of the first document.
        static let lineBytes = 64 << 10
    }

    /// The kind of a definition. The raw values are the keys in the file.
    enum Kind: String, CaseIterable {
        /// A service with the checks that were registered as part of it.
        case service = "services"
        /// A standalone check registered over HTTP.
        case check = "checks"
        /// A standalone check registered through the admin socket. It may run commands.
        case ownCheck = "own_checks"
        /// The maintenance mode of a service, or with an empty ID of the host. Older releases ignore it.
        case maintenance
    }

    struct Key: Hashable, Sendable {
        var kind: Kind
        var id: String
    }

    /// A definition, or nil for a removal.
    typealias Entry = (key: Key, value: JSONValue?)

    /// A row of `consul_nodes`.
    struct NodeRow: Hashable, Sendable {
        var name: String
        var node: NodeDefinition
    }

    private struct Contents {
        /// The definitions, as JSON.
        var entries: [Key: [UInt8]] = [:]
        /// The current and previous names of this host in the tables.
        var hosts: [String] = []
        /// Whether rows were synced from Consul under these names.
        var hasCopies = false
        /// Whether another host was using the current name at the last check.
        var isShared = false
        var nodeRows: [NodeRow] = []
        /// The total size of `entries`.
        var entryBytes = 0
        /// The file's size after this process last wrote it; nil if it must be rewritten.
        var fileBytes: Int?
        var documentBytes = 0
        /// The file has a change that was taken back.
        var needsRepair = false
    }

    let file: any LocalFile
    private let fileBytes: Int
    private let contents = Mutex(Contents())

    /// - Parameter fileBytes: the maximum size of the file.
    init(_ file: any LocalFile, fileBytes: Int = Limits.fileBytes) {
        self.file = file
        self.fileBytes = fileBytes
    }

    // MARK: Reading

    /// Call once, before any write. A last line that a crash truncated is ignored, because it was never acknowledged.
    func load() throws(FileFailure) -> [(key: Key, value: JSONValue)] {
        guard file.size != nil else { return [] }
        let bytes = try file.read(limit: fileBytes)
        var found: [Key: JSONValue] = [:]
        var reader = JSONReader(bytes)
        var (documentBytes, isCut, hosts, hasCopies) = (0, false, [] as [String], false)
        var (isShared, nodeRows) = (false, [] as [NodeRow])
        while let start = bytes[reader.position...].firstIndex(where: { !Self.isSpace($0) }) {
            let document: JSONValue
            do throws(JSONError) { document = try JSONValue(&reader) } catch {
                isCut = documentBytes > 0 && !bytes[start...].contains(UInt8(ascii: "\n"))
                guard isCut else { throw FileFailure(error.description) }
                break
            }
            for kind in Kind.allCases {
                for id in document["gone"]?[kind.rawValue]?.array ?? [] { found[Key(kind: kind, id: id.string ?? "")] = nil }
                for value in document[kind.rawValue]?.array ?? [] { found[Key(kind: kind, id: Self.id(of: value, kind))] = value }
            }
            if let names = document["hosts"]?.array { hosts = names.compactMap(\.string) }
            if let copies = document["copies"] { hasCopies = copies == .boolean(true) }
            if let shared = document["shared"] { isShared = shared == .boolean(true) }
            if let nodes = document["nodes"]?.array { nodeRows = nodes.map(Self.nodeRow) }
            if documentBytes == 0 { documentBytes = reader.position }
        }
        contents.withLock { [hosts, hasCopies, isShared, nodeRows] contents in
            contents.nodeRows = nodeRows
            (contents.hosts, contents.hasCopies, contents.isShared) = (hosts, hasCopies, isShared)
            contents.entries = found.mapValues { $0.json() }
            contents.entryBytes = contents.entries.values.reduce(0) { $0 + $1.count }
            contents.documentBytes = documentBytes
            contents.fileBytes = isCut ? nil : bytes.count
        }
        return found.sorted { ($0.key.kind.rawValue, $0.key.id) < ($1.key.kind.rawValue, $1.key.id) }.map { ($0.key, $0.value) }
    }

    /// Derives the ID in the same way as the definition types.
    private static func id(of value: JSONValue, _ kind: Kind) -> String {
        let names = kind == .service ? ["ID", "Name", "Service"] : ["CheckID", "ID", "Name"]
        return names.lazy.compactMap { value[$0]?.string }.first { !$0.isEmpty } ?? ""
    }

    private static func nodeRow(_ value: JSONValue) -> NodeRow {
        let node = NodeDefinition(address: value["address"]?.string ?? "", meta: MetaEntry.list(json: value["meta"]?.json() ?? []))
        return NodeRow(name: value["name"]?.string ?? "", node: node)
    }

    private static func isSpace(_ byte: UInt8) -> Bool { byte == 0x20 || 0x09...0x0D ~= byte }

    /// The names under which this host may have rows.
    var hosts: [String] { contents.withLock { $0.hosts } }
    /// Whether rows were synced from Consul under these names.
    var hasCopies: Bool { contents.withLock { $0.hasCopies } }
    /// Whether another host was using the current name at the last check.
    var isShared: Bool { contents.withLock { $0.isShared } }
    /// The rows that this agent has written from its configuration, and that may still exist.
    var nodeRows: [NodeRow] { contents.withLock { $0.nodeRows } }

    // MARK: Writing

    /// Stores the names durably. No file is created unless rows exist under them.
    func write(hosts: [String], hasCopies: Bool, isShared: Bool) throws(FileFailure) {
        try contents.withLock { contents throws(FileFailure) in
            guard (contents.hosts, contents.hasCopies, contents.isShared) != (hosts, hasCopies, isShared) else { return }
            (contents.hosts, contents.hasCopies, contents.isShared) = (hosts, hasCopies, isShared)
            if contents.fileBytes != nil || !contents.entries.isEmpty || hasCopies || isShared { try replace(&contents) }
        }
    }

    /// Stores the rows durably. After a failure, `nodeRows` is unchanged.
    func write(nodeRows: [NodeRow]) throws(FileFailure) {
        try contents.withLock { contents throws(FileFailure) in
            var new = contents
            new.nodeRows = nodeRows
            try replace(&new)
            contents = new
        }
    }

    /// Stores the changes durably, skipping those that change nothing.
    ///
    /// - Returns: the entries that undo them.
    /// - Throws: if they cannot be stored. The file is then unchanged.
    func write(_ entries: [Entry]) throws(FileFailure) -> [Entry] {
        try contents.withLock { contents throws(FileFailure) in
            var (previous, changed): ([Entry], [Entry]) = ([], [])
            // unordered: the parameter is an array.
            for (key, value) in entries {
                let (old, new) = (contents.entries[key], value?.json())
                guard old != new else { continue }
                previous.insert((key, old.flatMap { try? JSONValue(json: $0) }), at: 0)
                changed.append((key, value))
                contents.entries[key] = new
                contents.entryBytes += (new?.count ?? 0) - (old?.count ?? 0)
            }
            guard !changed.isEmpty else { return [] }
            do throws(FileFailure) {
                // Leave space for the document and as many bytes of lines: a file over the limit could not be read back.
                let isNew = changed.contains { $0.value != nil }
                // Nor could JSON that is nested too deeply.
                for (_, value) in changed
                where value.map({ JSONReader.syntaxError(in: JSONValue.array([.array([$0])]).json()) != nil }) == true {
                    throw FileFailure("the definition is nested too deeply")
                }
                guard !isNew || 2 * contents.entryBytes < fileBytes - Limits.lineBytes else {
                    throw FileFailure("the definitions would have more than \(fileBytes / 2) bytes")
                }
                try keep(changed, &contents)
            } catch {
                Self.restore(previous, in: &contents)
                throw error
            }
            return previous
        }
    }

    /// Takes back a change whose rows could not be written. If the disk refuses that too, `tidy` or the next write stores it.
    ///
    /// - Parameter entries: the result of `write`.
    func undo(_ entries: [Entry]) {
        guard (try? write(entries)) == nil else { return }
        contents.withLock { contents in
            Self.restore(entries, in: &contents)
            (contents.fileBytes, contents.needsRepair) = (nil, true)
        }
    }

    var needsRepair: Bool { contents.withLock { $0.needsRepair } }

    private static func restore(_ previous: [Entry], in contents: inout Contents) {
        for (key, value) in previous { contents.entries[key] = value?.json() }
        contents.entryBytes = contents.entries.values.reduce(0) { $0 + $1.count }
    }

    /// Compacts the file into a single document, which older releases can read too.
    func tidy() throws(FileFailure) {
        try contents.withLock { contents throws(FileFailure) in
            // The size is nil if a crash truncated the last line.
            let isThere = contents.documentBytes > 0 || !contents.entries.isEmpty
            if isThere, contents.fileBytes != contents.documentBytes { try replace(&contents) }
        }
    }

    private func keep(_ changed: [Entry], _ contents: inout Contents) throws(FileFailure) {
        let line = [UInt8(ascii: "\n")] + Self.line(changed).json()
        // The file may have been moved or replaced.
        guard let size = contents.fileBytes, size > 0, file.size == size,
            size + line.count - contents.documentBytes <= max(Limits.lineBytes, contents.documentBytes)
        else { return try replace(&contents) }
        do throws(FileFailure) { try file.append(line) } catch {
            // Part of the line may have been written.
            if !file.truncate(to: size) { contents.fileBytes = nil }
            throw error
        }
        contents.fileBytes = size + line.count
    }

    private static func line(_ changed: [Entry]) -> JSONValue {
        var (gone, members): ([JSONValue.Member], [JSONValue.Member]) = ([], [])
        for kind in Kind.allCases {
            let own = changed.filter { $0.key.kind == kind }
            let ids = own.filter { $0.value == nil }.map { JSONValue.string($0.key.id) }
            if !ids.isEmpty { gone.append(.init(kind.rawValue, .array(ids))) }
            let values = own.compactMap(\.value)
            if !values.isEmpty { members.append(.init(kind.rawValue, .array(values))) }
        }
        return .object((gone.isEmpty ? [] : [.init("gone", .object(gone))]) + members)
    }

    private func replace(_ contents: inout Contents) throws(FileFailure) {
        var bytes: [UInt8] = []
        for kind in Kind.allCases {
            let entries = contents.entries.filter { $0.key.kind == kind }.sorted { $0.key.id < $1.key.id }.map(\.value)
            if kind == .maintenance, entries.isEmpty { continue }
            bytes += Array("\(bytes.isEmpty ? "{" : ",\n")\"\(kind.rawValue)\":[".utf8)
            // unordered: sorted above.
            for (number, entry) in entries.enumerated() { bytes += Array(number == 0 ? "\n".utf8 : ",\n".utf8) + entry }
            bytes.append(UInt8(ascii: "]"))
        }
        bytes += Array(",\n\"hosts\":".utf8) + JSONValue.array(contents.hosts.map { .string($0) }).json()
        let nodes = contents.nodeRows.map {
            JSONValue.members(("name", .string($0.name)), ("address", .string($0.node.address)), ("meta", $0.node.metaDocument))
        }
        if !nodes.isEmpty { bytes += Array(",\n\"nodes\":".utf8) + JSONValue.array(nodes).json() }
        if contents.isShared { bytes += Array(",\n\"shared\":true".utf8) }
        bytes += Array((contents.hasCopies ? ",\n\"copies\":true}" : "}").utf8)
        try file.replace(with: bytes, isDurable: true)
        (contents.fileBytes, contents.documentBytes, contents.needsRepair) = (bytes.count, bytes.count, false)
    }
}

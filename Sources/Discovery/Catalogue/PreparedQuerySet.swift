import PatinaCore
import PatinaJSON

/// The prepared queries of the cluster: the rows of `consul_queries`, parsed.
///
/// A row's key is the query's name, and one cell holds the whole definition with its ID. If two hosts create the same name at once, the
/// merge therefore keeps one complete definition everywhere.
package struct PreparedQuerySet: Sendable {
    package struct Entry: Sendable {
        package var query: PreparedQuery
        package var createIndex: UInt64
        package var modifyIndex: UInt64
        /// The row's key, and its definition.
        var key: String
        fileprivate var json: [UInt8]
        fileprivate var template: QueryTemplate?
    }

    /// The maximum number of queries, and the maximum size of one as JSON.
    static let limit = 10_000
    static let definitionBytes = 16 << 10

    /// By lower-case name.
    private var entries: NameTable<Entry> = [:]
    /// Rows that were written with SQL or by a later release and cannot be parsed. Their names give an error, not another query's result.
    private var unreadable: NameTable<PreparedQueryError> = [:]
    private var namesByID: NameTable<String> = [:]
    /// The names of the templates, longest first.
    private var prefixes: [String] = []

    init() {}

    /// - Parameters:
    ///   - rows: definitions by name.
    ///   - index: for the definitions that differ from those in `previous`.
    init(_ rows: NameTable<[UInt8]>, after previous: PreparedQuerySet, index: UInt64) {
        for (key, json) in rows.sortedEntries {
            do throws(PreparedQueryError) {
                var entry = previous.entries[key]
                if entry?.json != json { entry = try Self.parse(json, key: key, previous, index) }
                entries[key] = entry
                if let id = entry?.query.id.lowercased(), namesByID[id] == nil { namesByID[id] = key }
                if entry?.template != nil { prefixes.append(key) }
            } catch {
                unreadable[key] = PreparedQueryError(.invalid, "the row '\(key)' of consul_queries is invalid: \(error.text)")
            }
        }
        prefixes.sort { $0.utf8.count > $1.utf8.count }
    }

    private static func parse(
        _ json: [UInt8], key: String, _ previous: PreparedQuerySet, _ index: UInt64
    ) throws(PreparedQueryError) -> Entry {
        guard json.count <= definitionBytes, let document = try? JSONValue(json: json) else {
            throw PreparedQueryError(.invalid, "the definition must be JSON of at most \(definitionBytes) bytes")
        }
        let query = try PreparedQuery(document)
        guard query.name.lowercased() === key, !query.id.isEmpty else {
            throw PreparedQueryError(.invalid, "the definition needs an ID, and the row's name must be its Name in lower case")
        }
        return Entry(
            query: query, createIndex: previous.entry(id: query.id)?.createIndex ?? index, modifyIndex: index, key: key, json: json,
            template: query.isTemplate ? try QueryTemplate(query) : nil)
    }

    var count: Int { entries.count }

    /// In the order of their IDs.
    package var all: [Entry] { entries.values.sorted { ($0.query.id, $0.key) < ($1.query.id, $1.key) } }

    package func entry(id: String) -> Entry? { namesByID[id.lowercased()].flatMap { entries[$0] } }

    /// The keys of the rows with this ID. There are several after two hosts have renamed a query at the same time.
    func keys(ofID id: String) -> [String] { entries.values.filter { $0.query.id.lowercased() === id.lowercased() }.map(\.key) }

    /// Whether a name that ends with these DNS labels may exist.
    ///
    /// - Parameter suffix: in lower case; empty for any name.
    package func hasNames(below suffix: String) -> Bool {
        // `_web._tcp` has a protocol label.
        if suffix.isEmpty || suffix.hasPrefix("_") && !suffix.contains(".") { return !entries.isEmpty }
        let ending = "." + suffix
        return entries.keys.contains { $0.hasSuffix(ending) }
    }

    /// Finds a query by its ID, by its name, or by the longest name of a template that the text starts with. A template is filled in.
    package func resolve(_ text: String) throws(PreparedQueryError) -> Entry {
        guard !text.isEmpty, text.utf8.count <= PreparedQuery.nameBytes else { throw .notFound }
        if let entry = entry(id: text) {
            guard entry.template == nil else {
                throw PreparedQueryError(.invalid, "prepared query templates can only be resolved up by name, not by ID")
            }
            return entry
        }
        let name = text.lowercased()
        if let error = unreadable[name] { throw error }
        guard var entry = entries[name] ?? prefixes.first(where: { name.utf8.starts(with: $0.utf8) }).flatMap({ entries[$0] }) else {
            throw .notFound
        }
        if let template = entry.template { entry.query = template.rendered(for: text) }
        return entry
    }
}

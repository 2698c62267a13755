import PatinaCore
import PatinaPostgresTypes

/// Records the `QueryBindings` of a new view.
extension Translation {
    private var recordsBindings: Bool { bindings != nil && viewDepth == 0 }

    func bind(_ node: ParseNode, to relation: Relation) {
        if recordsBindings { bindings?.relations.append((node, relation)) }
    }

    func bind(constant term: Term) -> Term {
        guard recordsBindings, let value = term.constant, let position = term.position else { return term }
        let type = term.type.element ?? term.type
        // BETWEEN can read one literal as two types, and only a `timestamptz` is printed with all its parts.
        if bindings?.constants[position]?.type.kind == .timestamptz { return term }
        if type == .regclass || [.date, .time, .timestamp, .timestamptz].contains(type.kind) {
            bindings?.constants[position] = (value, term.type)
        }
        return term
    }

    func bind(used columns: [RangeEntry.Column]) {
        guard recordsBindings else { return }
        for origin in columns.compactMap(\.origin) { bindings?.usedColumns[origin.tableOID, default: []].insert(origin.number) }
    }

    /// Notes that a column is determined by the primary key of its table.
    func bind(grouped term: Term, in level: QueryLevel) {
        guard recordsBindings, let origin = level.entries.flatMap(\.columns).first(where: { $0.term.matches(term) })?.origin else { return }
        bindings?.groupedTables.insert(origin.tableOID)
    }

    func bind(_ reference: ParseNode, to column: RangeEntry.Column, in level: QueryLevel) {
        guard recordsBindings else { return }
        bind(used: [column])
        bindings?.references.append((reference, Self.spelling(of: column, in: level)))
    }

    func bind(star: ParseNode, to entries: [RangeEntry], in level: QueryLevel) {
        guard recordsBindings else { return }
        let texts = entries.flatMap { entry -> [String] in
            let columns = entry.visibleColumns
            bind(used: columns)
            // Only `*` can select columns that share a name. A subquery never gains a column, so it may stay.
            if entry.isQuery, let name = entry.name, BytewiseSet(columns.map(\.name)).count < columns.count {
                return [PostgresIdentifier.quoted(name) + ".*"]
            }
            return columns.map { Self.spelling(of: $0, in: level) }
        }
        bindings?.references.append((star, texts.joined(separator: ", ")))
    }

    /// A column that a join has merged may belong to no named item.
    private static func spelling(of column: RangeEntry.Column, in level: QueryLevel) -> String {
        let qualifiers = sequence(first: level) { $0.parent }.flatMap(\.entries).compactMap(\.name)
        let qualifier = qualifiers.first { name in
            let found = level.entry(named: name)?.columns.filter { $0.name === column.name } ?? []
            return found.count == 1 && found[0].term.matches(column.term) && found[0].term.type == column.term.type
        }
        return (qualifier.map { PostgresIdentifier.quoted($0) + "." } ?? "") + PostgresIdentifier.quoted(column.name)
    }
}

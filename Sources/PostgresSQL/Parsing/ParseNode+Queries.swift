import PatinaCore

/// Questions that the analysis asks about subtrees.
extension ParseNode {
    /// The name of a column reference without a qualifier.
    var simpleName: String? { kind == "ColumnRef" && nodes("fields").count == 1 ? strings("fields").first : nil }

    func first(where predicate: (ParseNode) -> Bool) -> ParseNode? {
        if predicate(self) { return self }
        for child in children { if let found = child.first(where: predicate) { return found } }
        return nil
    }

    /// This node and all below it.
    package var subtree: [ParseNode] {
        var (nodes, next) = ([self], 0)
        while next < nodes.count {
            nodes += nodes[next].children
            next += 1
        }
        return nodes
    }

    var hasWriteInWith: Bool { node("withClause")?.nodes("ctes").contains { $0.node("ctequery")?.kind != "SelectStmt" } ?? false }

    func mentionsTable(_ name: String) -> Bool {
        contains { $0.kind == "RangeVar" && !$0.has("schemaname") && $0.string("relname") === name }
    }

    /// Whether the trees are equal apart from their positions.
    func hasSameText(as other: ParseNode) -> Bool {
        kind == other.kind
            && fields.elementsEqual(other.fields) { mine, theirs in
                guard mine.name == theirs.name else { return false }
                return switch (mine.value, theirs.value) {
                case (.text(let a), .text(let b)): a.utf8.elementsEqual(b.utf8)
                case (.integer(let a), .integer(let b)): a == b
                case (.flag(let a), .flag(let b)): a == b
                case (.node(let a), .node(let b)): a.hasSameText(as: b)
                case (.list(let a), .list(let b)): a.elementsEqual(b) { $0.hasSameText(as: $1) }
                default: false
                }
            }
    }

    func replacing(_ name: String, with nodes: [ParseNode]) -> ParseNode {
        ParseNode(kind: kind, location: location, position: position, fields: fields.map { $0.name == name ? (name, .list(nodes)) : $0 })
    }
}

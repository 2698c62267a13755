import PatinaCore
import PatinaPostgresTypes

/// Resolves the names and types of expressions by PostgreSQL's rules.
struct ExpressionAnalyzer {
    /// The clauses that allow no subquery.
    static let (defaultClause, storedClause) = ("DEFAULT expressions", "checks, indexes and generated columns")

    let translation: Translation
    let level: QueryLevel
    /// The clause in messages, such as `WHERE`.
    let clause: String
    /// Which of aggregates, window functions and set-returning functions the clause allows.
    var allowed: Term.Traits = []

    var emitter: TermEmitter { translation.emitter }

    /// - Parameter isFilter: Whether NULL has the same effect as false, as it has in WHERE.
    func term(_ node: ParseNode, isFilter: Bool = false) throws -> Term {
        let isConditional = ["CaseExpr", "CoalesceExpr", "BoolExpr", "SubLink"].contains(node.kind) || level.depth > 0
        if isConditional { translation.conditionalDepth += 1 }
        defer { if isConditional { translation.conditionalDepth -= 1 } }
        let term = translation.folded(try dispatch(node, isFilter: isFilter))
        try emitter.checkSize()
        guard term.size <= Term.maximumSize else {
            throw failure("54001", "the expression is too complex", hint: "Split the statement.", at: node.position)
        }
        let position = [node.position, term.position, term.arguments.first?.position].compactMap { $0 }.min()
        return position == term.position ? term : term.with(at: position)
    }

    func terms(_ nodes: [ParseNode]) throws -> [Term] { try nodes.map { try term($0) } }

    func condition(_ node: ParseNode, of construct: String? = nil, isFilter: Bool = true) throws -> Term {
        try translation.argument(term(node, isFilter: isFilter), of: construct ?? clause, as: .bool)
    }

    private func dispatch(_ node: ParseNode, isFilter: Bool) throws -> Term {
        switch node.kind {
        case "A_Const": try constant(node)
        case "ParamRef": try parameter(node)
        case "ColumnRef": try column(node).term
        case "TypeCast": try cast(node)
        case "A_Expr": try operation(node, isFilter: isFilter)
        case "BoolExpr": try connective(node, isFilter: isFilter)
        case "NullTest": try nullTest(node)
        case "BooleanTest": try booleanTest(node)
        case "CaseExpr": try caseExpression(node)
        case "CoalesceExpr": try coalesce(node)
        case "MinMaxExpr": try extreme(node)
        case "FuncCall": try functionCall(node)
        case "SQLValueFunction": try valueFunction(node)
        case "SubLink": try subquery(node)
        case "A_ArrayExpr": try array(node, as: nil)
        case "A_Indirection": try indirection(node)
        case "RowExpr": try row(node)
        case "CollateClause": try collate(node)
        case "SetToDefault": throw failure("42601", "DEFAULT is not allowed in this context", at: node.position)
        case "GroupingFunc", "GroupingSet": throw node.unsupported("GROUPING SETS, ROLLUP or CUBE")
        case "CurrentOfExpr": throw node.unsupported("WHERE CURRENT OF")
        default: throw node.unsupported("an expression of the kind \(node.kind)")
        }
    }

    private func constant(_ node: ParseNode) throws -> Term {
        if node.flag("isnull") { return Term(.null, .unknown, at: node.position) }
        if let number = node.integerValue { return Term(.integer(Int64(number)), .int4, at: node.position) }
        if let text = node.stringValue { return Term(.text(text), .unknown, at: node.position) }
        if let flag = node.booleanValue { return Term(.boolean(flag), .bool, at: node.position) }
        guard let digits = node.decimalValue else { throw node.unsupported("a bit string") }
        if let number = Int64(digits) { return Term(.integer(number), Int32(exactly: number) == nil ? .int8 : .int4, at: node.position) }
        return try translation.convert(Term(.text(digits), .unknown, at: node.position), to: .numeric)
    }

    private func parameter(_ node: ParseNode) throws -> Term {
        let number = node.integer("number")
        guard let count = translation.parameterTypes?.count, number > 0 else {
            throw failure("42P02", "there is no parameter $\(number)", at: node.position)
        }
        guard number <= Translation.maximumParameters else {
            throw failure("54023", "a statement can have at most \(Translation.maximumParameters) parameters", at: node.position)
        }
        if number > count { translation.parameterTypes? += Array(repeating: .unknown, count: number - count) }
        return Term(.parameter(number), type: translation.parameterTypes?[number - 1] ?? .unknown, at: node.position)
    }

    /// Resolves a `ColumnRef` to a column or a whole row.
    func column(_ node: ParseNode) throws -> SelectPlan.Output {
        let names = node.strings("fields")
        guard let name = names.last else { throw failure("42601", "\"*\" is not allowed in this context", at: node.position) }
        if node.nodes("fields").last?.kind == "A_Star" { return try wholeRow(level.entry(qualifiedBy: names, at: node.position), node) }
        var found: RangeEntry.Column?
        if names.count == 1 {
            found = try level.column(named: name, at: node.position)
            if found == nil, let entry = level.entry(named: name) { return try wholeRow(entry, node) }
        } else {
            let matches = try level.entry(qualifiedBy: names.dropLast(), at: node.position).columns.filter { $0.name === name }
            guard matches.count <= 1 else { throw failure("42702", "column reference \"\(name)\" is ambiguous", at: node.position) }
            found = matches.first
        }
        guard let found else {
            let label = names.count == 1 ? "\"\(name)\"" : names.suffix(2).joined(separator: ".")
            if ["ctid", "xmin", "xmax", "cmin", "cmax", "tableoid"].contains(name) { throw node.unsupported("the system column \(name)") }
            throw failure("42703", "column \(label) does not exist", at: node.position)
        }
        translation.bind(node, to: found, in: level)
        return SelectPlan.Output(name: name, term: level.use(found.term, at: node.position), origin: found.origin)
    }

    private func wholeRow(_ entry: RangeEntry, _ node: ParseNode) throws -> SelectPlan.Output {
        let values = entry.visibleColumns.map { level.use($0.term, at: node.position) }
        var row = entry.isScalar ? values[0] : Term(row: values, names: entry.visibleColumns.map(\.name))
        if entry.isOptional, !entry.isScalar {
            guard let presence = entry.presence else {
                throw node.unsupported("a whole-row reference to the nullable side of an outer join that has no NOT NULL column")
            }
            row = Term(sql: "CASE WHEN \(presence.unchecked) IS NOT NULL THEN \(row) END", .record, fields: row.fields)
        }
        return SelectPlan.Output(name: entry.name ?? "", term: row)
    }

    /// The values of a list entry: several for `*`, `t.*` and `(record).*`, and otherwise one.
    func expand(_ node: ParseNode) throws -> [SelectPlan.Output] {
        if node.kind == "A_Indirection", node.nodes("indirection").last?.kind == "A_Star" {
            let record = try indirection(node, droppingLast: true)
            guard let fields = record.fields else { throw failure("42809", "type \(record.type) is not composite", at: node.start) }
            guard !record.traits.contains(.volatile) || record.isRow else { throw node.unsupported("expanding a volatile record") }
            return fields.indices.map { SelectPlan.Output(name: fields[$0].name, term: field($0, of: record, fields)) }
        }
        guard node.kind == "ColumnRef" else { return [SelectPlan.Output(name: OutputName.of(node), term: try term(node))] }
        guard node.nodes("fields").last?.kind == "A_Star" else { return [try column(node)] }
        let names = node.strings("fields")
        guard !names.isEmpty || !level.entries.isEmpty else {
            throw failure("42601", "SELECT * with no tables specified is not valid", at: node.position)
        }
        let entries = names.isEmpty ? level.entries.filter { !$0.needsQualifier } : [try level.entry(qualifiedBy: names, at: node.position)]
        translation.bind(star: node, to: entries, in: level)
        return entries.flatMap(\.visibleColumns).map {
            SelectPlan.Output(name: $0.name, term: level.use($0.term, at: node.position), origin: $0.origin)
        }
    }

    /// Analyses a select list or a RETURNING list.
    func outputs(_ targets: [ParseNode]) throws -> [SelectPlan.Output] {
        var outputs: [SelectPlan.Output] = []
        for target in targets {
            try target.allow("name", "val")
            var expanded = try expand(target.child("val"))
            if let name = target.string("name"), expanded.count == 1 { expanded[0].name = name }
            outputs += expanded
            guard outputs.count <= Translation.maximumOutputs else {
                throw failure("54011", "target lists can have at most \(Translation.maximumOutputs) entries")
            }
        }
        return outputs
    }

    private func cast(_ node: ParseNode) throws -> Term {
        let (operand, typeName) = (try node.child("arg"), try node.child("typeName"))
        if let interval = try intervalWithUnit(operand, typeName) { return interval }
        let target = try PostgresType(typeName: typeName, translation.context)
        let source = operand.kind == "A_ArrayExpr" && target.isArray ? try array(operand, as: target.base) : try term(operand)
        if operand.kind == "A_ArrayExpr", let vector = FunctionLibrary.vectorConstructor(target) { return Term(calling: vector, [source]) }
        return try explicitCast(source, to: target, at: node.position ?? typeName.position)
    }

    func explicitCast(_ source: Term, to target: PostgresType, at position: Int?) throws -> Term {
        if let result = try translation.cast(source, to: target, .explicit) { return result }
        if target.kind == .opaque { throw PostgresError.unsupported("the type \(target)", position: position) }
        throw failure("42846", "cannot cast type \(source.type) to \(target)", at: position)
    }

    /// `INTERVAL '3' DAY`.
    private func intervalWithUnit(_ operand: ParseNode, _ typeName: ParseNode) throws -> Term? {
        let units: [Int: String] = [2: "month", 4: "year", 8: "day", 1024: "hour", 2048: "minute", 4096: "second"]
        let modifiers = typeName.nodes("typmods")
        guard typeName.strings("names").last == "interval", !typeName.has("arrayBounds"), modifiers.count == 1,
            let unit = modifiers[0].integerValue.flatMap({ units[$0] }), let count = operand.stringValue.flatMap({ Int($0) })
        else { return nil }
        return try translation.convert(Term(.text("\(count) \(unit)"), .unknown, at: operand.position), to: .interval)
    }

    private func collate(_ node: ParseNode) throws -> Term {
        let value = try term(node.child("arg"))
        let name = node.strings("collname").last ?? ""
        guard ["C", "POSIX", "default", "ucs_basic"].contains(name) else { throw node.unsupported("the collation \"\(name)\"") }
        guard value.isUntyped || (value.type.facts?.collationOID ?? 0) != 0 else {
            throw failure("42804", "collations are not supported by type \(value.type)", at: node.position)
        }
        return value
    }
}

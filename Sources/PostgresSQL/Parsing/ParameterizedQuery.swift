/// A statement in which parameters stand for those literals that are only data: the values that it compares, inserts or assigns.
///
/// All other literals may shape the plan, as in `ORDER BY 1`, `LIMIT 1`, `varchar(8)` or the indexed expression `data ->> 'name'`.
package struct ParameterizedQuery {
    private static let comparisons: Set = ["=", "<>", "<", "<=", ">", ">=", "@>", "BETWEEN", "NOT BETWEEN"]
    /// These are cheap for all values, so that they can be computed before the statement's timeout applies.
    private static let operators: Set = ["+", "-", "||"]
    private static let functions: Set = ["lower", "upper"]

    private(set) var node: ParseNode
    /// For each parameter, the index of its literal.
    package private(set) var literalIndices: [Int] = []
    let literals: [QueryShape.Literal]
    private let indicesByLocation: [Int: Int]

    package init(_ statement: ParseNode, _ shape: QueryShape) {
        (node, literals) = (statement, shape.literals)
        indicesByLocation = Dictionary(zip(shape.literals.map(\.location), shape.literals.indices)) { first, _ in first }
        node = clauses(of: statement)
    }

    /// Select lists and sort keys stay as they are, because the analysis compares their expressions with each other.
    private mutating func clauses(of parent: ParseNode, assigns: Bool = false) -> ParseNode {
        parent.mappingChildren { name, child in
            switch name {
            case "whereClause", "quals": condition(child)
            case "valuesLists": value(child)
            case "targetList" where assigns || parent.kind == "UpdateStmt": value(child)
            case "onConflictClause": clauses(of: child, assigns: true)
            case "fromClause", "usingClause", "withClause", "ctes", "ctequery", "larg", "rarg", "subquery", "subselect", "selectStmt":
                clauses(of: child)
            default: child
            }
        }
    }

    private mutating func condition(_ test: ParseNode) -> ParseNode {
        func hasColumn(_ operand: ParseNode) -> Bool { operand.contains { $0.kind == "ColumnRef" } }
        switch test.kind {
        case "BoolExpr": return test.mappingChildren { condition($1) }
        case "SubLink": return clauses(of: test)
        case "A_Expr" where Self.comparisons.contains(test.strings("name").last ?? "") && hasColumn(test):
            // The left side of IN or BETWEEN is used several times, and a literal can have another type each time.
            let isBinary = test.string("kind") == "AEXPR_OP"
            return test.mappingChildren { name, operand in
                operand.kind == "SubLink"
                    ? clauses(of: operand) : hasColumn(operand) || name == "lexpr" && !isBinary ? operand : value(operand)
            }
        default: return test
        }
    }

    private mutating func value(_ expression: ParseNode) -> ParseNode {
        switch expression.kind {
        case "A_Const": return parameter(for: expression) ?? expression
        // The unit in `interval '3' day` changes how the literal is read.
        case "TypeCast" where expression.node("typeName")?.has("typmods") == false: break
        case "A_Expr" where Self.operators.contains(expression.strings("name").last ?? ""): break
        case "FuncCall" where Self.functions.contains(expression.strings("funcname").last ?? ""): break
        case "List", "RowExpr", "A_ArrayExpr", "ResTarget": break
        default: return expression
        }
        return expression.mappingChildren { value($1) }
    }

    /// Nil unless the parser has read the same literal as `QueryShape`. It joins strings across lines, for example.
    private mutating func parameter(for constant: ParseNode) -> ParseNode? {
        guard let index = constant.location.flatMap({ indicesByLocation[$0] }) else { return nil }
        let literal = literals[index]
        if let number = constant.integerValue {
            guard literal.integer == Int64(number) else { return nil }
        } else {
            guard (constant.stringValue ?? constant.decimalValue)?.utf8.elementsEqual(literal.text) == true else { return nil }
        }
        literalIndices.append(index)
        return ParseNode(
            kind: "ParamRef", location: constant.location, position: constant.position, fields: [("number", .integer(literalIndices.count))]
        )
    }
}

extension ParseNode {
    fileprivate func mappingChildren(_ transform: (_ field: String, ParseNode) -> ParseNode) -> ParseNode {
        let mapped = fields.map { field -> (name: String, value: Field) in
            switch field.value {
            case .node(let node): (field.name, .node(transform(field.name, node)))
            case .list(let nodes): (field.name, .list(nodes.map { transform(field.name, $0) }))
            default: field
            }
        }
        return ParseNode(kind: kind, location: location, position: position, fields: mapped)
    }
}

import PatinaCore
import PatinaPostgresSQL
import PatinaPostgresTypes
import PatinaSQLite

/// Prints an expression as `pg_get_expr` does: with typed constants, explicit casts and normalised operators. The result parses back to an
/// expression with the same meaning, so it is also the form in which the port stores expressions.
struct ExpressionPrinter {
    let library: FunctionLibrary
    let context: FunctionContext
    /// Leaves out the parentheses that precedence makes unnecessary.
    var isPretty = false
    /// The context in which constants are printed, if that is not the one in which they are read.
    var output: FunctionContext?
    var column: (String) -> CatalogColumn? = { _ in nil }

    private enum Level: Comparable { case or, and, not, operation, sum, product, atom }

    private struct Printed {
        var text: String
        var type: PostgresType
        var level = Level.atom
        /// The content of a string constant whose type is still open.
        var literal: String?
    }

    /// - Parameter type: the type to which the result is assigned. It gives an untyped constant its type.
    func text(_ node: ParseNode, as type: PostgresType? = nil) throws -> String {
        let result = try print(node)
        if type == .bool, let number = node.integerValue, number == 0 || number == 1 { return number == 1 ? "true" : "false" }
        return result.type == .unknown ? constant(result.literal, type?.base ?? .text).text : result.text
    }

    private func print(_ node: ParseNode) throws -> Printed {
        switch node.kind {
        case "A_Const": return try constant(node)
        case "ColumnRef":
            guard let found = node.strings("fields").last.flatMap(column) else { throw node.unsupported("this column reference") }
            return Printed(text: PostgresIdentifier.quoted(found.name), type: found.type)
        case "TypeCast":
            let (argument, type) = (try node.child("arg"), try PostgresType(typeName: node.child("typeName"), context))
            if argument.kind == "A_ArrayExpr", argument.nodes("elements").isEmpty {
                return Printed(text: "ARRAY[]::\(type.enumeration == nil ? type.sqlName : name(of: type))", type: type)
            }
            if argument.kind == "A_ArrayExpr", let element = type.element?.base,
                argument.nodes("elements").allSatisfy({ $0.kind == "A_Const" && $0.stringValue != nil })
            {
                // The literals are read as that type now, and not as texts that each session converts.
                return cast(try array(argument.nodes("elements").map { cast(try print($0), to: element) }), to: type)
            }
            return cast(try print(argument), to: type)
        case "A_Expr": return try operation(node)
        case "BoolExpr":
            let operands = try node.nodes("args").map { coerce(try print($0), to: .bool) }
            if node.string("boolop") == "NOT_EXPR" {
                return compound("NOT " + operands.map { wrap($0, below: .not) }.joined(), .bool, .not)
            }
            return joined(operands, node.string("boolop") == "OR_EXPR" ? .or : .and)
        case "NullTest", "BooleanTest":
            let test = String((node.string("nulltesttype") ?? node.string("booltesttype") ?? "IS_NULL").map { $0 == "_" ? " " : $0 })
            return compound("\(wrap(try print(node.child("arg")), below: .atom)) \(test)", .bool, .operation)
        case "FuncCall": return try call(node)
        case "CoalesceExpr", "MinMaxExpr":
            let name = node.kind == "CoalesceExpr" ? "COALESCE" : node.string("op") == "IS_LEAST" ? "LEAST" : "GREATEST"
            let (texts, type) = try unified(node.nodes("args").map(print))
            return Printed(text: "\(name)(\(texts.joined(separator: ", ")))", type: type)
        case "A_ArrayExpr": return try array(node.nodes("elements").map(print))
        case "A_Indirection": return try subscripted(node)
        case "CaseExpr": return try choice(node)
        case "SQLValueFunction": return valueFunction(node)
        case "CollateClause":
            let argument = coerce(try print(node.child("arg")), to: .text)
            return Printed(
                text: "(\(argument.text) COLLATE \(PostgresIdentifier.quoted(node.strings("collname").last ?? "C")))", type: argument.type)
        default: throw node.unsupported("\(node.kind) in a table definition")
        }
    }

    private func constant(_ node: ParseNode) throws -> Printed {
        if node.flag("isnull") { return Printed(text: "NULL", type: .unknown) }
        if let flag = node.booleanValue { return Printed(text: flag ? "true" : "false", type: .bool) }
        if let number = node.integerValue { return constant(String(number), .int4) }
        if let digits = node.decimalValue { return constant(digits, Int64(digits) == nil ? .numeric : .int8) }
        // SQLite's blob literal is a bit string to PostgreSQL's parser.
        if let bits = node.node("bsval")?.string("bsval"), bits.first == "x" { return constant("\\" + bits, .bytea) }
        guard let text = node.stringValue else { throw node.unsupported("this constant") }
        return Printed(text: quotedText(text), type: .unknown, literal: text)
    }

    private func constant(_ literal: String?, _ type: PostgresType) -> Printed {
        let name = name(of: type)
        guard var text = literal else { return Printed(text: "NULL::\(name)", type: type) }
        // Release 0.5.0 stored the name of a sequence without its schema.
        let spellings = type == .regclass ? [text, "public." + text] : type.kind == .objectName ? [] : [text]
        let values = spellings.compactMap { try? type.parse(text: Array($0.utf8), context) }
        if let value = values.first, let bytes = try? type.text(value, output ?? context) {
            text = String(decoding: bytes, as: UTF8.self)
        }
        if type == .bool, text == "t" || text == "f" { return Printed(text: text == "t" ? "true" : "false", type: type) }
        let isBare = text.first?.isNumber == true && (type == .int4 || (type == .numeric && text.contains(".")))
        return Printed(text: isBare ? text : "\(quotedText(text))::\(name)", type: type)
    }

    /// `character` without a length would mean `character(1)`.
    private func name(of type: PostgresType) -> String {
        if type.enumeration != nil, let name = context.objectNames?.name(of: type.oid, as: .regtype) { return name }
        return type == .bpchar ? "bpchar" : type.element == .bpchar ? "bpchar[]" : type.sqlName
    }

    private func cast(_ value: Printed, to type: PostgresType) -> Printed {
        if value.type == .unknown { return constant(value.literal, type) }
        if value.type == type { return value }
        return Printed(text: "\(isPretty ? wrap(value, below: .atom) : "(\(value.text))")::\(name(of: type))", type: type)
    }

    /// Adds the cast that resolution implies, except between types for which PostgreSQL has mixed operators.
    private func coerce(_ value: Printed, to type: PostgresType) -> Printed {
        let isMixed = value.type.kind == type.kind && (type.kind == .integer || type.kind == .float)
        return value.type.oid == type.oid || isMixed || type.category == "P" ? value : cast(value, to: type.base)
    }

    private func wrap(_ value: Printed, below level: Level) -> String { value.level < level ? "(\(value.text))" : value.text }

    private func compound(_ text: String, _ type: PostgresType, _ level: Level) -> Printed {
        isPretty ? Printed(text: text, type: type, level: level) : Printed(text: "(\(text))", type: type)
    }

    private func joined(_ operands: [Printed], _ level: Level) -> Printed {
        compound(operands.map { wrap($0, below: level) }.joined(separator: level == .or ? " OR " : " AND "), .bool, level)
    }

    private func unified(_ values: [Printed]) throws -> (texts: [String], type: PostgresType) {
        let type = try FunctionLibrary.commonType(values.map(\.type), construct: "the expression").base
        return (values.map { coerce($0, to: type).text }, type)
    }

    private func array(_ elements: [Printed]) throws -> Printed {
        let (texts, type) = try unified(elements)
        return Printed(text: "ARRAY[\(texts.joined(separator: ", "))]", type: type.array ?? type)
    }

    private func binary(_ name: String, _ left: Printed, _ right: Printed, spelled: String? = nil) throws -> Printed {
        let function = try library.resolve(operator: name, left.type, right.type)
        let (left, right) = (coerce(left, to: function.argumentTypes[0]), coerce(right, to: function.argumentTypes[1]))
        let level: Level = name == "+" || name == "-" ? .sum : ["*", "/", "%"].contains(name) ? .product : .operation
        let first = wrap(left, below: level == .operation ? .atom : level)
        return compound("\(first) \(spelled ?? name) \(wrap(right, below: level == .sum ? .product : .atom))", function.resultType, level)
    }

    private func quantified(_ name: String, _ left: Printed, _ array: Printed, isAll: Bool) throws -> Printed {
        let types = try library.resolve(operator: name, left.type, array.type.element ?? .unknown).argumentTypes
        let isKept = array.type.element.map { $0.kind == .integer && types[1].kind == .integer } ?? false
        let right = isKept ? array : coerce(array, to: types[1].array ?? array.type)
        return compound(
            "\(wrap(coerce(left, to: types[0]), below: .atom)) \(name) \(isAll ? "ALL" : "ANY") (\(right.text))", .bool, .operation)
    }

    /// Only the items without columns get a common type, and only if there are several. The others are compared one by one.
    private func membership(_ name: String, _ left: Printed, _ items: [Printed], nodes: [ParseNode]) throws -> Printed {
        let hasColumns = nodes.map { node in node.contains { $0.kind == "ColumnRef" } }
        let fixed = items.indices.filter { !hasColumns[$0] }.map { items[$0] }
        var tests = try items.indices.filter { hasColumns[$0] || fixed.count == 1 }.map { try binary(name, left, items[$0]) }
        if fixed.count > 1 {
            let type = try FunctionLibrary.commonType([left.type] + fixed.map(\.type), construct: "IN").base
            let list = try array(fixed.map { $0.type.oid == type.oid ? $0 : cast($0, to: type) })
            tests.insert(try quantified(name, left, list, isAll: name == "<>"), at: 0)
        }
        return tests.count == 1 ? tests[0] : joined(tests, name == "<>" ? .and : .or)
    }

    private func operation(_ node: ParseNode) throws -> Printed {
        let (name, kind) = (node.strings("name").last ?? "", node.string("kind") ?? "AEXPR_OP")
        guard let left = try node.node("lexpr").map(print) else {
            let operand = try print(node.child("rexpr"))
            let function = try library.resolve(operator: name, nil, operand.type)
            return compound(
                "\(name) \(wrap(coerce(operand, to: function.argumentTypes[0]), below: .atom))", function.resultType, .operation)
        }
        let list = try node.nodes("rexpr").map(print)
        switch kind {
        case "AEXPR_IN": return try membership(name, left, list, nodes: node.nodes("rexpr"))
        case "AEXPR_BETWEEN" where list.count == 2: return joined([try binary(">=", left, list[0]), try binary("<=", left, list[1])], .and)
        case "AEXPR_NOT_BETWEEN" where list.count == 2:
            return joined([try binary("<", left, list[0]), try binary(">", left, list[1])], .or)
        default: break
        }
        let right = try print(node.child("rexpr"))
        switch kind {
        case "AEXPR_OP", "AEXPR_LIKE", "AEXPR_ILIKE", "AEXPR_SIMILAR": return try binary(name, left, right)
        case "AEXPR_OP_ANY", "AEXPR_OP_ALL": return try quantified(name, left, right, isAll: kind == "AEXPR_OP_ALL")
        case "AEXPR_DISTINCT": return try binary(name, left, right, spelled: "IS DISTINCT FROM")
        case "AEXPR_NOT_DISTINCT": return compound("NOT " + (try binary(name, left, right, spelled: "IS DISTINCT FROM").text), .bool, .not)
        case "AEXPR_NULLIF":
            let types = try library.resolve(operator: "=", left.type, right.type).argumentTypes
            return Printed(text: "NULLIF(\(coerce(left, to: types[0]).text), \(coerce(right, to: types[1]).text))", type: types[0])
        default: throw node.unsupported("this operator in a table definition")
        }
    }

    private func call(_ node: ParseNode) throws -> Printed {
        try node.allow("funcname", "args", "funcformat")
        let (name, arguments) = (node.strings("funcname").last ?? "", try node.nodes("args").map(print))
        // `date(x)` is a cast.
        if arguments.count == 1, library.functions(named: name).isEmpty, let type = PostgresType(name: name) {
            return Printed(text: "\(PostgresIdentifier.quoted(name))(\(arguments[0].text))", type: type)
        }
        let function = try library.resolve(function: name, arguments.map(\.type))
        let texts = zip(arguments, function.argumentTypes).map { coerce($0, to: $1).text }
        // In PostgreSQL, this function belongs to an extension.
        let qualified = name == "uuid_generate_v4" ? context.objectNames?.publicName(name) : nil
        return Printed(text: "\(qualified ?? PostgresIdentifier.quoted(name))(\(texts.joined(separator: ", ")))", type: function.resultType)
    }

    private func subscripted(_ node: ParseNode) throws -> Printed {
        let (argument, steps) = (try node.child("arg"), node.nodes("indirection"))
        let container = try print(argument)
        let subscripts = try steps.map { step in
            guard step.kind == "A_Indices" else { throw node.unsupported("a field of a record in a table definition") }
            let bounds = try ["lidx", "uidx"].map {
                try step.node($0).map { try text($0, as: container.type.isArray ? .int4 : .text) } ?? ""
            }
            return "[\(bounds.joined(separator: step.flag("is_slice") ? ":" : ""))]"
        }
        let type = steps.contains { $0.flag("is_slice") } ? container.type : container.type.element ?? container.type
        return Printed(text: (argument.kind == "ColumnRef" ? container.text : "(\(container.text))") + subscripts.joined(), type: type)
    }

    private func choice(_ node: ParseNode) throws -> Printed {
        let (branches, subject) = (node.nodes("args"), try node.node("arg").map(print))
        let fallback = try node.node("defresult").map(print) ?? Printed(text: "NULL", type: .unknown)
        let (results, type) = try unified(branches.map { try print($0.child("result")) } + [fallback])
        var lines = ["\nCASE" + (subject.map { " " + $0.text } ?? "")]
        for (branch, result) in zip(branches, results) {
            let condition = try print(branch.child("expr"))
            let typed = condition.type == .unknown ? cast(condition, to: subject?.type.base ?? .bool) : condition
            lines.append("    WHEN \(typed.text) THEN \(result)")
        }
        return Printed(text: (lines + ["    ELSE \(results.last ?? "NULL")", "END"]).joined(separator: "\n"), type: type)
    }

    private func valueFunction(_ node: ParseNode) -> Printed {
        var name = String((node.string("op") ?? "SVFOP_CURRENT_DATE").dropFirst("SVFOP_".count))
        let hasPrecision = name.hasSuffix("_N")
        if hasPrecision { name.removeLast(2) }
        let types: [String: PostgresType] = [
            "CURRENT_DATE": .date, "CURRENT_TIMESTAMP": .timestamptz, "LOCALTIMESTAMP": .timestamp, "LOCALTIME": .time,
            "CURRENT_TIME": .time,
        ]
        return Printed(text: name + (hasPrecision ? "(\(node.integer("typmod")))" : ""), type: types[name] ?? .name)
    }
}

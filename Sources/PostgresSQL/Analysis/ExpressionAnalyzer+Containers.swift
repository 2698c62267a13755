import PatinaCore
import PatinaPostgresTypes

/// Arrays and records.
extension ExpressionAnalyzer {
    /// - Parameter target: The array type of an enclosing cast, to which the elements are cast directly.
    func array(_ node: ParseNode, as target: PostgresType?) throws -> Term {
        var elements = try node.nodes("elements").map { $0.kind == "A_ArrayExpr" ? try array($0, as: target) : try term($0) }
        let type: PostgresType
        if let target, let element = target.element {
            type = elements.contains { $0.type.isArray } ? target : element
            elements = try elements.map { try explicitCast($0, to: type, at: $0.position) }
        } else {
            guard !elements.isEmpty else {
                throw failure(
                    "42P18", "cannot determine type of empty array",
                    hint: "Explicitly cast to the desired type, for example ARRAY[]::integer[].", at: node.position)
            }
            elements = try translation.unify(elements, construct: "ARRAY")
            type = elements[0].type
        }
        let constructor = try positioned(at: node.position) { try FunctionLibrary.arrayConstructor(of: type) }
        return translation.folded(Term(calling: constructor, elements, at: node.position))
    }

    func row(_ node: ParseNode) throws -> Term {
        let values = try node.nodes("args").flatMap(expand).map(\.term)
        guard values.count <= Translation.maximumOutputs else {
            throw failure("54011", "ROW expressions can have at most \(Translation.maximumOutputs) entries", at: node.position)
        }
        return Term(row: values, names: values.indices.map { "f\($0 + 1)" })
    }

    /// Subscripts and field selections.
    func indirection(_ node: ParseNode, droppingLast: Bool = false) throws -> Term {
        var value = try term(node.child("arg"))
        var steps = node.nodes("indirection").dropLast(droppingLast ? 1 : 0)
        guard steps.count <= ParseTree.maximumDepth else { throw NestingScanner.tooDeep }
        while let step = steps.first {
            let subscripts = Array(steps.prefix { $0.kind == "A_Indices" })
            steps = steps.dropFirst(max(subscripts.count, 1))
            if !subscripts.isEmpty {
                value = try element(of: value, subscripts)
                continue
            }
            guard let name = step.stringValue else { throw node.unsupported("row expansion with \"*\" in this place") }
            guard value.type == .record else {
                throw failure(
                    "42809", "column notation .\(name) applied to type \(value.type), which is not a composite type", at: value.position)
            }
            guard let fields = value.fields, let index = fields.firstIndex(where: { $0.name === name }) else {
                throw failure("42703", "could not identify column \"\(name)\" in record data type", at: value.position)
            }
            value = field(index, of: value, fields)
        }
        return value
    }

    func field(_ index: Int, of record: Term, _ fields: [PostgresFunction.Column]) -> Term {
        if record.isRow { return record.arguments[index] }
        let function = BoundFunction("field \(index)", [.record], fields[index].type) { call in
            let values = try PostgresRecord(decoding: call[0]).fields
            // The records of one column may differ, as in a UNION, and functions rely on the range of their argument's type.
            guard index < values.count, values[index].type.oid == fields[index].type.oid else {
                throw failure("42804", "field \(index + 1) of the record is not of type \(fields[index].type)")
            }
            return values[index].value
        }
        return Term(calling: function, [record], at: record.position)
    }

    private func element(of container: Term, _ subscripts: [ParseNode]) throws -> Term {
        let isSlice = subscripts.contains { $0.flag("is_slice") }
        if container.type == .jsonb, !isSlice {
            let path = try subscripts.map { step in
                let key = try translation.typed(term(step.child("uidx")))
                guard key.type.kind == .text || key.type == .int4 || key.type == .int2 else {
                    throw failure("42804", "subscript type \(key.type) is not supported", at: key.position)
                }
                return try explicitCast(key, to: .text, at: key.position)
            }
            return try apply("#>", container, Term(calling: FunctionLibrary.arrayConstructor(of: .text), path), at: container.position)
        }
        guard container.type.isArray || container.type == .name && subscripts.count == 1 && !isSlice else {
            throw failure(
                "42804", "cannot subscript type \(container.type) because it does not support subscripting", at: container.position)
        }
        func bound(_ node: ParseNode?, or omitted: Int32) throws -> Term {
            guard let value = try node.map({ try term($0) }) else { return Term(.integer(Int64(omitted)), .int4) }
            guard let index = try translation.cast(value, to: .int4, .assignment) else {
                throw failure("42804", "array subscript must have type integer", at: value.position)
            }
            return index
        }
        var arguments = [container]
        for step in subscripts {
            if isSlice { arguments.append(try bound(step.node("lidx"), or: step.flag("is_slice") ? .min : 1)) }
            arguments.append(try bound(step.node("uidx"), or: .max))
        }
        if container.type == .name {
            // A name is 64 bytes, padded with zeros and counted from 0.
            let byte = BoundFunction("name subscript", [.name, .int4], .char) { call in
                let index = try call.int(1)
                return (0..<64).contains(index) ? .text(Array(try call.bytes(0).dropFirst(index).prefix(1))) : .null
            }
            return Term(calling: byte, arguments)
        }
        return Term(calling: FunctionLibrary.arraySubscript(of: container.type, isSlice: isSlice), arguments)
    }
}

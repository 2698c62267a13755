import PatinaPostgresTypes

extension PostgresType {
    /// The type that a `TypeName` node names, with its modifier.
    package init(typeName node: ParseNode, _ context: FunctionContext) throws {
        try node.allow("names", "typmods", "typemod", "arrayBounds")
        let names = node.strings("names")
        let (schema, name) = (Array(names.dropLast()), names.last ?? "")
        if schema == ["information_schema"] { throw node.unsupported("a type of information_schema") }
        var found = schema.isEmpty || schema == ["pg_catalog"] ? PostgresType(name: name) : nil
        if found == nil, schema.isEmpty || schema == ["public"] {
            found = try positioned(at: node.position) { try context.objectNames?.userType(named: name) }
        }
        guard let named = found else {
            throw failure("42704", "type \"\(names.joined(separator: "."))\" does not exist", at: node.position)
        }
        let modifiers = try node.nodes("typmods").map { modifier in
            guard let number = modifier.integerValue ?? modifier.stringValue.flatMap({ Int($0) }) else {
                throw failure("42601", "type modifiers must be integer constants", at: node.position)
            }
            return number
        }
        let type = try positioned(at: node.position) { try named.with(modifiers: modifiers) }
        guard let result = node.has("arrayBounds") ? type.array : type else {
            throw failure("42704", "type \"\(type)[]\" does not exist", at: node.position)
        }
        self = result
    }
}

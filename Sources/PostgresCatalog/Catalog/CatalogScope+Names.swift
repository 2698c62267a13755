import PatinaCore
import PatinaPostgresTypes

extension CatalogScope: ObjectNames {
    package func name(of oid: UInt32, as type: PostgresType) -> String? {
        switch type.name {
        case "regclass": relationName(oid).map { qualified($0.name, in: $0.schema) }
        case "regtype": typeName(PostgresType(oid: oid))
        case "regnamespace": CatalogOID.namespaces.first { $0.oid == oid }?.name
        case "regrole": session.roles.first { $0.oid == oid }.map { PostgresIdentifier.quoted($0.name) }
        case "regcollation": CatalogOID.collations.first { $0.oid == oid }.map { PostgresIdentifier.quoted($0.name) }
        case "regproc": SystemProcedure.byOID[oid]?.name
        case "regprocedure": SystemProcedure.byOID[oid].map { "\($0.name)(\($0.parameters.map(\.sqlName).joined(separator: ",")))" }
        default: nil
        }
    }

    package func oid(named name: String, as type: PostgresType) throws -> UInt32 {
        if let oid = try UInt32(name) ?? findOID(named: name, as: type) { return oid }
        let shown = (try? PostgresName.parts(of: name).joined(separator: ".")) ?? name
        switch type.name {
        case "regclass": throw PostgresError("42P01", "relation \"\(shown)\" does not exist")
        case "regnamespace": throw PostgresError("3F000", "schema \"\(shown)\" does not exist")
        case "regproc", "regprocedure": throw PostgresError("42883", "function \"\(shown)\" does not exist")
        default: throw PostgresError("42704", "\(type.name.dropFirst(3)) \"\(shown)\" does not exist")
        }
    }

    /// It ignores the search path, so that stored definitions find their types in every session.
    package func userType(named name: String) throws -> PostgresType? {
        if let type = catalog.enumeration(named: name) { return type }
        guard catalog.type(named: name) == nil, relationOID(schema: "pg_catalog", name: name) == nil else {
            throw PostgresError.unsupported("a value of the composite type \(name)", hint: "Use separate columns, or jsonb.")
        }
        return name.hasPrefix("_") ? catalog.enumeration(named: String(name.dropFirst()))?.array : nil
    }

    package func userType(oid: UInt32) -> PostgresType? {
        guard case .type(let table, let isArray) = catalog.objects[oid], table.kind == .enumeration else { return nil }
        return catalog.enumeration(named: table.name).flatMap { isArray ? $0.array : $0 }
    }

    package func publicName(_ name: String) -> String { qualified(name) }

    /// Returns nil if there is no such object.
    func findOID(named text: String, as type: PostgresType) throws -> UInt32? {
        if type.base == .regtype { return typeOID(named: text) }
        let parts = try PostgresName.parts(of: type.name == "regprocedure" ? String(text.prefix { $0 != "(" }) : text)
        let (name, schema) = (parts.last ?? "", parts.dropLast().last)
        switch type.name {
        case "regclass": return relationOID(schema: schema, name: name)
        case "regnamespace": return CatalogOID.namespaces.first { $0.name == name }?.oid
        case "regrole": return session.roles.first { $0.name === name }?.oid
        case "regcollation": return CatalogOID.collations.first { $0.name == name }?.oid
        case "regproc": return SystemProcedure.byName[name]?.first?.oid
        case "regprocedure":
            let parameters = text.drop { $0 != "(" }.dropFirst().dropLast().split(separator: ",").map {
                PostgresType(sqlName: String($0))?.oid
            }
            return SystemProcedure.byName[name]?.first { $0.parameters.map(\.oid) == parameters }?.oid
        default: throw PostgresError.unsupported("the type \(type)")
        }
    }

    private func typeOID(named text: String) -> UInt32? {
        if let type = PostgresType(sqlName: text) { return type.oid }
        let isArray = text.hasSuffix("[]")
        guard let parts = try? PostgresName.parts(of: isArray ? String(text.dropLast(2)) : text), let name = parts.last else { return nil }
        let schema = parts.dropLast().last
        if schema.map({ $0 == "public" }) ?? isOnPath("public"), let table = catalog.type(named: name) {
            return isArray ? table.arrayTypeOID : table.typeOID
        }
        return SystemRelation.byName[name].flatMap { !isArray && $0.schema == schema ?? "pg_catalog" ? $0.typeOID : nil }
    }

    /// The name as `format_type` prints it.
    func typeName(_ type: PostgresType) -> String? {
        if type.facts != nil { return type.sqlName }
        if case .type(let table, let isArray) = catalog.objects[type.oid] {
            let isShadowed = PostgresType(name: table.name) != nil
            return (isShadowed ? "public." + PostgresIdentifier.quoted(table.name) : qualified(table.name)) + (isArray ? "[]" : "")
        }
        return SystemRelation.all.first { $0.typeOID == type.oid }.map { qualified($0.name, in: $0.schema) }
    }
}

import PatinaCore
import PatinaPostgresTypes
import PatinaSchema

extension CatalogRowSource {
    func addInformationSchema(to rows: inout SystemRows) {
        let database = session.database
        switch rows.relation.name {
        case "information_schema_catalog_name": rows.add(["catalog_name": database])
        case "enabled_roles": rows.add(["role_name": session.user])
        case "character_sets": rows.add(["character_set_name": "UTF8", "character_repertoire": "UCS", "form_of_use": "UTF8"])
        case "collations":
            for (name, _) in CatalogOID.collations {
                rows.add([
                    "collation_catalog": database, "collation_schema": "pg_catalog", "collation_name": name, "pad_attribute": "NO PAD",
                ])
            }
        case "schemata":
            for (name, _) in CatalogOID.namespaces.reversed() where name != "pg_toast" {
                rows.add(["catalog_name": database, "schema_name": name, "schema_owner": name == "public" ? session.user : "postgres"])
            }
        case "tables", "views": addRelations(to: &rows)
        case "columns": addColumns(to: &rows)
        case "sequences":
            for sequence in catalog.sequences where sequence.identity.isEmpty {
                rows.add(["sequence_catalog": database, "sequence_schema": "public", "sequence_name": sequence.name, "cycle_option": "NO"])
                rows.amend(["start_value": String(sequence.start), "minimum_value": "1", "increment": String(sequence.increment)])
                rows.amend(["maximum_value": String(sequence.width.typeMaximum)])
                describe(sequence.width.type, in: &rows)
            }
        case "table_privileges", "role_table_grants", "column_privileges": addPrivileges(to: &rows)
        case "view_table_usage":
            for view in views {
                for table in view.declared.annotations.names(.list).compactMap(catalog.table(named:)) {
                    addRow(about: table.name, to: &rows)
                    rows.amend(["view_catalog": database, "view_schema": "public", "view_name": view.name])
                }
            }
        case let name where name.split(separator: "_").contains { $0.hasPrefix("constraint") } || name == "key_column_usage":
            for table in tables { addConstraintViews(of: table, to: &rows) }
        default: break
        }
    }

    private func addRow(about table: String, in schema: String = "public", to rows: inout SystemRows) {
        rows.add(["table_catalog": session.database, "table_schema": schema, "table_name": table])
    }

    private func word(_ flag: Bool) -> String { flag ? "YES" : "NO" }

    private func addRelations(to rows: inout SystemRows) {
        func add(_ name: String, in schema: String, isView: Bool, definition: String?) {
            guard isView || rows.relation.name == "tables" else { return }
            addRow(about: name, in: schema, to: &rows)
            rows.amend(["table_type": isView ? "VIEW" : "BASE TABLE", "is_insertable_into": word(!isView), "is_typed": "NO"])
            rows.amend(["view_definition": definition, "check_option": "NONE", "is_updatable": "NO", "is_trigger_updatable": "NO"])
            rows.amend(["is_trigger_deletable": "NO", "is_trigger_insertable_into": "NO"])
        }
        for table in tables + views { add(table.name, in: "public", isView: table.kind == .view, definition: definitions.view(table)) }
        for relation in SystemRelation.all { add(relation.name, in: relation.schema, isView: relation.isView, definition: nil) }
    }

    private func addColumns(to rows: inout SystemRows) {
        func add(_ name: String, number: Int, type: PostgresType, isNotNull: Bool) {
            rows.amend(["column_name": name, "ordinal_position": number, "is_nullable": word(!isNotNull), "dtd_identifier": String(number)])
            rows.amend(["udt_catalog": session.database, "udt_schema": "pg_catalog", "udt_name": type.name, "is_self_referencing": "NO"])
            rows.amend(["is_identity": "NO", "identity_cycle": "NO", "is_generated": "NEVER", "is_updatable": "NO"])
            describe(type, in: &rows)
            if type.enumeration != nil { rows.amend(["udt_schema": "public", "data_type": type.isArray ? "ARRAY" : "USER-DEFINED"]) }
        }
        for table in tables + views {
            for column in table.columns {
                addRow(about: table.name, to: &rows)
                add(column.name, number: column.number, type: column.type, isNotNull: column.isNotNull)
                rows.amend(["is_updatable": word(table.kind == .table), "collation_name": column.declared.annotations[.collation]])
                let text = definitions.columnDefault(column, of: table)
                rows.amend(
                    column.declared.generated == nil ? ["column_default": text] : ["is_generated": "ALWAYS", "generation_expression": text])
                guard let sequence = column.sequence, !sequence.identity.isEmpty else { continue }
                rows.amend(["is_identity": "YES", "identity_generation": sequence.identity == "a" ? "ALWAYS" : "BY DEFAULT"])
                rows.amend(["identity_start": String(sequence.start), "identity_increment": String(sequence.increment)])
                rows.amend(["identity_maximum": String(sequence.width.typeMaximum), "identity_minimum": "1"])
            }
        }
        for relation in SystemRelation.all {
            for (position, column) in relation.columns.enumerated() {
                addRow(about: relation.name, in: relation.schema, to: &rows)
                add(column.name, number: position + 1, type: column.type, isNotNull: column.isNotNull)
            }
        }
    }

    private func describe(_ type: PostgresType, in rows: inout SystemRows) {
        let facts = TypeMeasures(type)
        rows.amend(["data_type": type.isArray ? "ARRAY" : type.description, "character_maximum_length": type.characterLimit])
        rows.amend(["character_octet_length": facts.octets, "numeric_precision": facts.precision, "numeric_precision_radix": facts.radix])
        rows.amend(["numeric_scale": facts.scale, "datetime_precision": facts.fractionDigits])
    }

    private func addPrivileges(to rows: inout SystemRows) {
        let isPerColumn = rows.relation.name == "column_privileges"
        for table in tables + views {
            let writing = isPerColumn ? ["INSERT", "UPDATE"] : ["INSERT", "UPDATE", "DELETE", "TRUNCATE"]
            for privilege in ["SELECT"] + (table.kind == .table && session.mayWrite(table.name) ? writing : []) {
                for column in isPerColumn ? table.columns.map(\.name) : [""] {
                    addRow(about: table.name, to: &rows)
                    rows.amend(["grantor": session.user, "grantee": session.user, "column_name": column, "privilege_type": privilege])
                    rows.amend(["is_grantable": "NO", "with_hierarchy": word(privilege == "SELECT")])
                }
            }
        }
    }

    private func addConstraintViews(of table: CatalogTable, to rows: inout SystemRows) {
        let view = rows.relation.name
        func add(_ name: String, about table: CatalogTable) {
            addRow(about: table.name, to: &rows)
            rows.amend(["constraint_catalog": session.database, "constraint_schema": "public", "constraint_name": name])
            rows.amend(["constraint_type": "CHECK", "is_deferrable": "NO", "initially_deferred": "NO", "enforced": "YES"])
        }
        for constraint in catalog.constraints(of: table) {
            let (key, code) = (constraint.foreignKey, constraint.typeCode)
            let parent = key.flatMap(catalog.parent)
            switch (view, constraint.kind) {
            case ("table_constraints", _):
                add(constraint.name, about: table)
                rows.amend(["constraint_type": ["p": "PRIMARY KEY", "u": "UNIQUE", "f": "FOREIGN KEY"][code]])
                rows.amend(["is_deferrable": key.map { word($0.deferral != .notDeferrable) }, "nulls_distinct": code == "u" ? "YES" : nil])
                rows.amend(["initially_deferred": word(key?.deferral == .initiallyDeferred)])
            case ("check_constraints", .check(let check)):
                add(constraint.name, about: table)
                rows.amend(["check_clause": "(\(definitions.expression(check, of: table)))"])
            case ("referential_constraints", .foreignKey(let key)):
                add(constraint.name, about: table)
                rows.amend(["match_option": "NONE", "update_rule": key.onUpdate.rawValue, "delete_rule": key.onDelete.rawValue])
                guard let index = parent?.index, index.isConstraint else { continue }
                rows.amend(["unique_constraint_catalog": session.database, "unique_constraint_schema": "public"])
                rows.amend(["unique_constraint_name": index.name])
            case ("key_column_usage", _) where code != "c":
                for (position, name) in table.names(of: constraint.columns).enumerated() {
                    let referenced = parent?.columns.dropFirst(position).first
                    add(constraint.name, about: table)
                    rows.amend(["column_name": name, "ordinal_position": position + 1])
                    rows.amend(["position_in_unique_constraint": parent?.index?.terms.firstIndex { $0.column == referenced }.map { $0 + 1 }]
                    )
                }
            case ("constraint_column_usage", _):
                for name in (parent?.table ?? table).names(of: parent?.columns ?? constraint.columns) {
                    add(constraint.name, about: parent?.table ?? table)
                    rows.amend(["column_name": name])
                }
            case ("constraint_table_usage", _) where code != "c": add(constraint.name, about: parent?.table ?? table)
            default: break
            }
        }
        guard view == "table_constraints" || view == "check_constraints" else { return }
        for column in table.columns where column.isNotNull {
            add("\(CatalogOID.publicNamespace)_\(table.oid)_\(column.number)_not_null", about: table)
            rows.amend(["check_clause": "\(column.name) IS NOT NULL"])
        }
    }
}

/// The sizes of a type, as the SQL standard describes them.
struct TypeMeasures {
    var octets: Int?
    var precision: Int?
    var radix: Int?
    var scale: Int?
    var fractionDigits: Int?

    init(_ type: PostgresType) {
        switch type.kind {
        case .text where type.length == -1: octets = type.characterLimit.map { $0 * 4 } ?? 1 << 30
        case .integer: (precision, radix, scale) = (Int(type.length) * 8, 2, 0)
        case .float: (precision, radix) = (type.length == 4 ? 24 : 53, 2)
        case .numeric: (precision, radix, scale) = (type.numericLimits?.precision, 10, type.numericLimits?.scale)
        case .date: fractionDigits = 0
        case .time, .timestamp, .timestamptz, .interval: fractionDigits = type.typmod < 0 ? 6 : min(Int(type.typmod & 0xFFFF), 6)
        default: break
        }
    }
}

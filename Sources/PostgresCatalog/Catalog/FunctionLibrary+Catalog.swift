import PatinaCore
import PatinaPostgresSQL
import PatinaPostgresTypes
import PatinaSQLite

extension FunctionArguments {
    /// An argument of the type oid or of a reg* type.
    func oid(_ index: Int) throws -> UInt32 { UInt32(truncatingIfNeeded: try integer(index)) }
}

extension FunctionLibrary {
    /// The standard functions, and those that read the catalogue or use sequences.
    package static let withCatalog: FunctionLibrary = {
        var library = FunctionLibrary.standard
        library.addSessionFacts()
        library.addLookups()
        library.addDefinitions()
        library.addPrivilegeChecks()
        library.addAbsentFeatures()
        library.addSequenceFunctions()
        library.addCatalogSets()
        library.addInformationSchemaHelpers()
        return library
    }()

    /// Adds a stable function whose nil result is NULL.
    mutating func addCatalog(
        _ signature: String, _ body: @escaping @Sendable (CatalogScope, FunctionArguments) throws -> (any CatalogValue)?
    ) {
        add(signature + (signature.hasSuffix(" volatile") ? "" : " stable")) { try body(.of($0.context), $0)?.cell ?? .null }
    }

    private mutating func addSessionFacts() {
        for name in ["current_user", "session_user", "current_role", "getpgusername"] {
            addCatalog("\(name)() name") { scope, _ in scope.session.user }
        }
        addCatalog("current_database() name") { scope, _ in scope.session.database }
        addCatalog("current_schema() name") { scope, _ in scope.session.schemas(includingImplicit: false).first }
        addCatalog("current_schemas(bool) _name") { scope, call in scope.session.schemas(includingImplicit: try call.bool(0)) }
        addCatalog("pg_encoding_to_char(int4) name") { _, call in [0: "SQL_ASCII", 6: "UTF8", 8: "LATIN1"][try call.int(0)] ?? "" }
        addCatalog("pg_char_to_encoding(name) int4") { _, call in try call.string(0).uppercased() == "UTF8" ? 6 : -1 }
        for name in ["getdatabaseencoding", "pg_client_encoding"] { addCatalog("\(name)() name") { _, _ in "UTF8" } }
        addCatalog("pg_get_userbyid(oid) name") { scope, call in
            let oid = try call.oid(0)
            return scope.session.roles.first { $0.oid == oid }?.name ?? "unknown (OID=\(oid))"
        }
    }

    private mutating func addLookups() {
        for name in ["regclass", "regtype", "regnamespace", "regrole", "regproc", "regprocedure", "regcollation"] {
            addCatalog("to_\(name)(text) \(name)") { scope, call in try scope.findOID(named: call.string(0), as: call.resultType) }
        }
        addCatalog("format_type(oid, int4) text lax") { scope, call in
            guard call[0] != .null else { return nil }
            let type = PostgresType(oid: try call.oid(0), typmod: call[1] == .null ? -1 : Int32(truncatingIfNeeded: try call.integer(1)))
            return type.oid == 0 ? "-" : type == .bpchar && call[1] != .null ? "bpchar" : scope.typeName(type) ?? "???"
        }
        addCatalog("oidvectortypes(oidvector) text") { scope, call in
            let oids = try call.array(0).elements.map { UInt32(truncatingIfNeeded: try $0.asInteger()) }
            return oids.map { scope.typeName(PostgresType(oid: $0)) ?? "???" }.joined(separator: ", ")
        }
        addCatalog("pg_table_is_visible(oid) bool") { scope, call in scope.relationName(try call.oid(0)).map { scope.isOnPath($0.schema) } }
        addCatalog("pg_type_is_visible(oid) bool") { scope, call in
            let oid = try call.oid(0)
            if PostgresType(oid: oid).facts != nil { return true }
            if case .type = scope.catalog.objects[oid] { return scope.isOnPath("public") }
            return SystemRelation.all.first { $0.typeOID == oid }.map { scope.isOnPath($0.schema) }
        }
        let kinds = "function collation operator opclass opfamily conversion statistics_obj ts_config ts_dict ts_parser ts_template"
        for kind in kinds.split(separator: " ") { addCatalog("pg_\(kind)_is_visible(oid) bool") { _, _ in true } }
        addCatalog("obj_description(oid, name?) text") { scope, call in scope.comment(on: try call.oid(0)) }
        addCatalog("col_description(oid, int4) text") { scope, call in
            try scope.catalog.table(oid: call.oid(0))?.column(number: call.int(1))?.declared.annotations[.comment]
        }
        addCatalog("pg_relation_is_publishable(regclass) bool") { scope, call in scope.catalog.table(oid: try call.oid(0))?.kind == .table }
        addCatalog("pg_relation_filenode(regclass) oid") { scope, call in scope.relationName(try call.oid(0)) == nil ? nil : call[0] }
        addCatalog("pg_index_column_has_property(regclass, int4, text) bool") { scope, call in
            let position = try call.int(1)
            guard case .index(let index, _) = scope.catalog.objects[try call.oid(0)], position >= 1, position <= index.keyCount else {
                return nil
            }
            let term = index.terms[position - 1]
            let properties = ["asc": !term.isDescending, "desc": term.isDescending, "nulls_first": term.nullsFirst]
            return properties.merging(["nulls_last": !term.nullsFirst, "orderable": true, "returnable": true]) { $1 }[try call.string(2)]
        }
        addCatalog("pg_indexam_has_property(oid, text) bool") { _, call in try call.oid(0) == 403 }
    }

    private mutating func addDefinitions() {
        @Sendable func texts(_ scope: CatalogScope, _ call: FunctionArguments, pretty index: Int) -> DefinitionText {
            DefinitionText(scope: scope, context: call.context, isPretty: call[index] == .boolean(true))
        }
        addCatalog("pg_get_expr(pg_node_tree, oid, bool?) text") { scope, call in
            guard call[2] == .boolean(true) else { return call[0] }
            return try texts(scope, call, pretty: 2).expression(
                CatalogExpression(call.string(0)), of: scope.catalog.table(oid: call.oid(1)))
        }
        addCatalog("pg_get_constraintdef(oid, bool?) text") { scope, call in
            guard case .constraint(let constraint, let table) = scope.catalog.objects[try call.oid(0)] else { return nil }
            return texts(scope, call, pretty: 1).constraint(constraint, of: table)
        }
        addCatalog("pg_get_indexdef(oid, int4?, bool?) text") { scope, call in
            guard case .index(let index, let table) = scope.catalog.objects[try call.oid(0)] else { return nil }
            let (texts, position) = (texts(scope, call, pretty: 2), call.count > 1 ? try call.int(1) : 0)
            if position == 0 { return texts.index(index, of: table) }
            return index.terms.indices.contains(position - 1) ? texts.term(index.terms[position - 1], of: table) : ""
        }
        for parameters in ["oid, bool?", "oid, int4", "text, bool?"] {
            addCatalog("pg_get_viewdef(\(parameters)) text") { scope, call in
                let oid = try call.types[0] == .text ? scope.oid(named: call.string(0), as: .regclass) : call.oid(0)
                return scope.catalog.table(oid: oid).flatMap(texts(scope, call, pretty: 1).view)
            }
        }
        for name in ["pg_get_function_arguments", "pg_get_function_identity_arguments"] {
            addCatalog("\(name)(oid) text") { _, call in
                SystemProcedure.byOID[try call.oid(0)]?.parameters.map(\.sqlName).joined(separator: ", ")
            }
        }
        addCatalog("pg_get_function_result(oid) text") { _, call in
            SystemProcedure.byOID[try call.oid(0)].map { ($0.returnsSet ? "SETOF " : "") + $0.result.sqlName }
        }
    }

    /// A client sees only what it may read, so the checks decide between reading and writing.
    private mutating func addPrivilegeChecks() {
        @Sendable func grants(_ call: FunctionArguments, writing: Bool, defining: Bool) throws -> Bool {
            try call.string(call.count - 1).uppercased().split(separator: ",").contains { entry in
                let words = entry.split(separator: " ")
                switch words.first ?? "" {
                case "SELECT", "USAGE", "CONNECT", "EXECUTE": return words.count == 1
                case "INSERT", "UPDATE", "DELETE", "TRUNCATE": return words.count == 1 && writing
                case "CREATE", "REFERENCES": return words.count == 1 && defining
                case "TRIGGER", "TEMP", "TEMPORARY": return false
                default: throw PostgresError("22023", "unrecognized privilege type: \"\(entry)\"")
                }
            }
        }
        for role in ["", "name, ", "oid, "] {
            let first = role.isEmpty ? 0 : 1
            for object in ["text", "oid"] {
                for (kind, column) in [("table", ""), ("any_column", ""), ("sequence", ""), ("column", "text, "), ("column", "int2, ")] {
                    addCatalog("has_\(kind)_privilege(\(role)\(object), \(column)text) bool") { scope, call in
                        let oid = try object == "text" ? scope.oid(named: call.string(first), as: .regclass) : call.oid(first)
                        guard let (schema, name) = scope.relationName(oid) else { return nil }
                        var table = name
                        if case .sequence(let sequence) = scope.catalog.objects[oid] { table = sequence.storedTable }
                        return try grants(
                            call, writing: schema == "public" && scope.session.mayWrite(table), defining: scope.session.mayChangeSchema)
                    }
                }
                for kind in ["schema", "database", "function", "type", "language", "tablespace", "server", "foreign_data_wrapper"] {
                    addCatalog("has_\(kind)_privilege(\(role)\(object), text) bool") { scope, call in
                        let isPublic =
                            kind == "schema" && (call[first] == .text("public") || call[first] == CatalogOID.publicNamespace.cell)
                        return try grants(call, writing: false, defining: isPublic && scope.session.mayChangeSchema)
                    }
                }
            }
            for other in ["name", "oid"] {
                addCatalog("pg_has_role(\(role)\(other), text) bool") { scope, call in
                    call[first] == .text(scope.session.user) || call[first] == scope.session.roleOID.cell
                }
            }
        }
        addCatalog("acldefault(char, oid) _aclitem") { scope, call in
            let owner = scope.name(of: try call.oid(1), as: .regrole) ?? ""
            let rights: [String: String] = ["r": "arwdDxt", "s": "rwU", "n": "UC", "d": "CTc", "f": "X", "t": "C", "c": ""]
            return ["\(owner)=\(rights[try call.string(0)] ?? "U")/\(owner)"]
        }
    }

    /// Functions about objects that Patina does not have, or about quantities that it does not measure.
    private mutating func addAbsentFeatures() {
        let unknown = """
            pg_get_triggerdef(oid, bool?) text;pg_get_ruledef(oid, bool?) text;pg_get_partkeydef(oid) text;pg_get_functiondef(oid) text
            pg_get_partition_constraintdef(oid) text;pg_get_statisticsobjdef(oid) text;pg_get_statisticsobjdef_columns(oid) text
            pg_get_function_sqlbody(oid) text;pg_get_function_arg_default(oid, int4) text;shobj_description(oid, name) text
            pg_relation_size(regclass, text?) int8;pg_table_size(regclass) int8;pg_indexes_size(regclass) int8
            pg_total_relation_size(regclass) int8;pg_database_size(name) int8;pg_database_size(oid) int8;pg_tablespace_size(name) int8
            pg_tablespace_size(oid) int8;pg_relation_filepath(regclass) text;pg_partition_root(regclass) regclass
            pg_get_replica_identity_index(regclass) regclass;pg_stat_get_numscans(oid) int8;pg_stat_get_live_tuples(oid) int8
            pg_current_wal_lsn() pg_lsn;pg_last_wal_receive_lsn() pg_lsn;pg_last_wal_replay_lsn() pg_lsn
            pg_wal_lsn_diff(pg_lsn, pg_lsn) numeric;pg_last_xact_replay_timestamp() timestamptz
            """
        for signature in unknown.split(whereSeparator: { $0 == ";" || $0 == "\n" }) { addCatalog(String(signature)) { _, _ in nil } }
        for signature in ["pg_is_in_recovery()", "pg_is_wal_replay_paused()", "pg_is_other_temp_schema(oid)", "row_security_active(oid)"] {
            addCatalog(signature + " bool") { _, _ in false }
        }
        addCatalog("pg_my_temp_schema() oid") { _, _ in 0 }
        addCatalog("age(xid) int4") { _, _ in 0 }
        addCatalog("pg_tablespace_location(oid) text") { _, _ in "" }
        addCatalog("pg_blocking_pids(int4) _int4") { _, _ in [Int]() }
    }

    private mutating func addSequenceFunctions() {
        @Sendable func find(_ scope: CatalogScope, _ call: FunctionArguments, changes: Bool) throws -> (SessionSequences, CatalogSequence) {
            let oid = try call.oid(0)
            guard case .sequence(let sequence) = scope.catalog.objects[oid] else {
                if let other = scope.relationName(oid) { throw PostgresError("42809", "\"\(other.name)\" is not a sequence") }
                throw PostgresError("42P01", "relation with OID \(oid) does not exist")
            }
            // A dump restores a serial column as a separate sequence with OWNED BY, which the table's writers need.
            guard !changes || [sequence.storedTable, sequence.owner?.table].contains(where: { $0.map(scope.session.mayWrite) ?? false })
            else {
                throw PostgresError("42501", "permission denied for sequence \(sequence.name)")
            }
            guard let sequences = scope.session.sequences else { throw PostgresError.unsupported("a sequence in this session") }
            if changes { try scope.session.awaitSequence(sequence.key) }
            return (sequences, sequence)
        }
        addCatalog("nextval(regclass) int8 volatile") { scope, call in
            let (sequences, sequence) = try find(scope, call, changes: true)
            return try sequences.next(sequence)
        }
        addCatalog("currval(regclass) int8 volatile") { scope, call in
            let (sequences, sequence) = try find(scope, call, changes: false)
            return try sequences.current(sequence)
        }
        addCatalog("setval(regclass, int8, bool?) int8 volatile") { scope, call in
            let (sequences, sequence) = try find(scope, call, changes: true)
            try sequences.set(sequence, to: call.integer(1), isCalled: call[2] != .boolean(false))
            return call[1]
        }
        addCatalog("pg_sequence_last_value(regclass) int8 volatile") { scope, call in
            let (sequences, sequence) = try find(scope, call, changes: false)
            return sequences.last(sequence)
        }
        addCatalog("lastval() int8 volatile") { scope, _ in try scope.session.sequences?.last() }
        addCatalog("pg_get_serial_sequence(text, text) text") { scope, call in
            let (oid, name) = (try scope.oid(named: call.string(0), as: .regclass), try call.string(1))
            guard let table = scope.catalog.table(oid: oid) else { return nil }
            guard let column = table.column(named: name) else {
                throw PostgresError("42703", "column \"\(name)\" of relation \"\(table.name)\" does not exist")
            }
            let sequence =
                column.sequence ?? scope.catalog.sequences.first { $0.owner?.tableOID == oid && $0.owner?.columnNumber == column.number }
            return sequence.map { "public." + PostgresIdentifier.quoted($0.name) }
        }
        // DDL checks the existing rows with a query that calls this for the first offending one.
        addCatalog("patina_raise(text, text) bool volatile") { _, call in
            let code = try call.string(0)
            let isValid = code.utf8.count == 5 && code.utf8.allSatisfy { (48...57).contains($0) || (65...90).contains($0) }
            throw PostgresError(isValid ? code : "22023", try call.string(1))
        }
    }

    private mutating func addCatalogSets() {
        addRows("pg_get_keywords() word:text catcode:char barelabel:bool catdesc:text baredesc:text stable") { _ in
            PostgresKeywords.all.map {
                [
                    $0.word.cell, $0.category.cell, $0.isBareLabel.cell, $0.description.cell,
                    .text($0.isBareLabel ? "can be bare label" : "requires AS"),
                ]
            }
        }
        addRows("pg_partition_ancestors(regclass) relid:regclass stable") { _ in [] }
        addRows("pg_options_to_table(_text) option_name:text option_value:text") { call in
            try call.array(0).elements.map { option in
                let parts = try option.asBytes().split(separator: UInt8(ascii: "="), maxSplits: 1, omittingEmptySubsequences: false)
                return [.text(Array(parts[0])), parts.count > 1 ? .text(Array(parts[1])) : .null]
            }
        }
        // Grants to PUBLIC are left out. The catalogue has them only for schemas and template databases.
        addRows("aclexplode(_aclitem) grantor:oid grantee:oid privilege_type:text is_grantable:bool stable") { call in
            let names: [Character: String] = [
                "a": "INSERT", "r": "SELECT", "w": "UPDATE", "d": "DELETE", "D": "TRUNCATE", "x": "REFERENCES", "t": "TRIGGER",
                "X": "EXECUTE",
                "U": "USAGE", "C": "CREATE", "T": "TEMPORARY", "c": "CONNECT",
            ]
            return try call.array(0).elements.flatMap { item -> [[Value]] in
                let parts = String(decoding: try item.asBytes(), as: UTF8.self).split { $0 == "=" || $0 == "/" }
                guard parts.count == 3, let role = try CatalogScope.of(call.context).findOID(named: String(parts[0]), as: .regrole) else {
                    return []
                }
                return parts[1].compactMap { names[$0] }.map { [role.cell, role.cell, $0.cell, .boolean(false)] }
            }
        }
        guard let settings = SystemRelation.byName["pg_settings"] else { return }
        addRows("pg_show_all_settings() \(settings.columns.map { "\($0.name):\($0.type.name)" }.joined(separator: " ")) stable") { call in
            try CatalogRowSource(scope: .of(call.context), context: call.context).rows(of: settings)
        }
    }

    private mutating func addInformationSchemaHelpers() {
        let measures: [(String, @Sendable (PostgresType) -> Int?)] = [
            ("char_max_length", { $0.characterLimit }), ("char_octet_length", { TypeMeasures($0).octets }),
            ("numeric_precision", { TypeMeasures($0).precision }), ("numeric_precision_radix", { TypeMeasures($0).radix }),
            ("numeric_scale", { TypeMeasures($0).scale }), ("datetime_precision", { TypeMeasures($0).fractionDigits }),
        ]
        for (name, measure) in measures {
            addCatalog("information_schema._pg_\(name)(oid, int4) int4") { _, call in
                measure(PostgresType(oid: try call.oid(0), typmod: Int32(truncatingIfNeeded: try call.integer(1))))
            }
        }
    }
}

import PatinaCore
import PatinaPostgresTypes
import PatinaSchema

/// The rows of `pg_catalog` for declared objects. A column of the type `pg_node_tree` holds the text that `pg_get_expr` returns.
extension CatalogRowSource {
    private static let systemColumns: [(name: String, type: UInt32)] = [
        ("ctid", 27), ("xmin", 28), ("cmin", 29), ("xmax", 28), ("cmax", 29), ("tableoid", 26),
    ]

    private var classes: [CatalogTable] { catalog.tables.filter { $0.kind != .sequence && $0.kind != .enumeration } }

    func addClasses(to rows: inout SystemRows) {
        func options(_ annotations: [Annotation]) -> [String]? { annotations[.options] == nil ? nil : annotations.names(.options) }
        for table in classes {
            rows.addClass(table.oid, table.name, kind: table.kind.relkind, columnCount: table.columns.count, owner: session.roleOID)
            rows.amend(["reltype": table.typeOID, "relhasindex": !table.indexes.isEmpty, "relhastriggers": hasTriggers(table)])
            rows.amend(["relchecks": table.constraints.count { $0.typeCode == "c" }, "reloptions": options(table.declared.annotations)])
            for index in table.indexes {
                rows.addClass(index.oid, index.name, kind: "i", columnCount: index.terms.count, owner: session.roleOID)
                rows.amend([
                    "relam": OperatorClass.methods.first { $0.name == index.method }?.oid, "reloptions": options(index.annotations),
                ])
                rows.amend(["relpages": 1, "reltuples": 0.0])
            }
        }
        for sequence in catalog.sequences { rows.addClass(sequence.oid, sequence.name, kind: "S", columnCount: 3, owner: session.roleOID) }
    }

    func addAttributes(to rows: inout SystemRows) {
        for table in classes {
            for (offset, column) in Self.systemColumns.enumerated().reversed() where table.kind == .table {
                rows.addAttribute(of: table.oid, column.name, number: -1 - offset, type: PostgresType(oid: column.type), isNotNull: true)
            }
            for column in table.columns {
                rows.addAttribute(of: table.oid, column.name, number: column.number, type: column.type, isNotNull: column.isNotNull)
                rows.amend(["atthasdef": column.defaultOID != 0, "attidentity": column.identity, "attcollation": column.collationOID])
                rows.amend(["attgenerated": definitions.showsAsGenerated(column, of: table) ? "s" : ""])
            }
            for index in table.indexes {
                for (position, term) in index.terms.enumerated() {
                    let column = table.column(number: term.column)
                    rows.addAttribute(
                        of: index.oid, column?.name ?? "expr", number: position + 1, type: column?.type ?? .text, isNotNull: false)
                }
            }
        }
        for sequence in catalog.sequences {
            for column in CatalogScope.sequenceColumns {
                rows.addAttribute(of: sequence.oid, column.name, number: column.number, type: column.type, isNotNull: true)
            }
        }
    }

    func addDefaults(to rows: inout SystemRows) {
        for table in tables {
            for column in table.columns {
                guard let text = definitions.columnDefault(column, of: table) else { continue }
                rows.add(["oid": column.defaultOID, "adrelid": table.oid, "adnum": column.number, "adbin": text])
            }
        }
    }

    func addIndexes(to rows: inout SystemRows) {
        for table in tables {
            for index in table.indexes {
                let keys = index.terms.prefix(index.keyCount)
                let expressions = index.terms.compactMap(\.expression).map { definitions.expression($0, of: table) }
                let classes = keys.map { OperatorClass.oid(named: $0.operatorClass, for: table.column(number: $0.column)?.type ?? .text) }
                let options: [Int] = keys.map { ($0.isDescending ? 1 : 0) + ($0.nullsFirst ? 2 : 0) }
                rows.add(["indexrelid": index.oid, "indrelid": table.oid, "indnatts": index.terms.count, "indnkeyatts": index.keyCount])
                rows.amend(["indisunique": index.isUnique, "indisprimary": index.isPrimary, "indimmediate": true, "indisvalid": true])
                rows.amend(["indisready": true, "indislive": true, "indkey": index.terms.map(\.column).vector, "indclass": classes.vector])
                rows.amend([
                    "indcollation": keys.map { table.column(number: $0.column)?.collationOID ?? 0 }.vector, "indoption": options.vector,
                ])
                rows.amend(["indexprs": expressions.isEmpty ? nil : expressions.joined(separator: ", ")])
                rows.amend(["indpred": index.predicate.map { definitions.expression($0, of: table) }])
            }
        }
    }

    func addConstraints(to rows: inout SystemRows) {
        let codes: [DeclaredForeignKey.Action: String] = [.noAction: "a", .restrict: "r", .cascade: "c", .setNull: "n", .setDefault: "d"]
        for table in tables {
            for constraint in catalog.constraints(of: table) {
                rows.add([
                    "oid": constraint.oid, "conname": constraint.name, "connamespace": CatalogOID.publicNamespace, "convalidated": true,
                ])
                rows.amend(["contype": constraint.typeCode, "conrelid": table.oid, "conindid": constraint.indexOID, "conislocal": true])
                rows.amend(["confupdtype": " ", "confdeltype": " ", "confmatchtype": " ", "connoinherit": constraint.typeCode != "c"])
                rows.amend(["conkey": constraint.columns.isEmpty ? nil : constraint.columns])
                if case .check(let check) = constraint.kind { rows.amend(["conbin": definitions.expression(check, of: table)]) }
                guard let key = constraint.foreignKey, let parent = catalog.parent(of: key) else { continue }
                rows.amend(["condeferrable": key.deferral != .notDeferrable, "condeferred": key.deferral == .initiallyDeferred])
                rows.amend(["confrelid": parent.table.oid, "confkey": parent.columns, "conindid": parent.index?.oid, "confmatchtype": "s"])
                rows.amend(["confupdtype": codes[key.onUpdate], "confdeltype": codes[key.onDelete]])
            }
        }
    }

    /// A view depends on other objects through its rule. OIDs are unique only within a catalogue, so the rule has that of the view.
    func addRules(to rows: inout SystemRows) {
        for view in views {
            rows.add(["oid": view.oid, "rulename": "_RETURN", "ev_class": view.oid, "ev_type": "1", "ev_enabled": "O", "is_instead": true])
        }
    }

    /// The dependencies by which pg_dump orders objects, and through which clients find a column's sequence and a constraint's index.
    func addDependencies(to rows: inout SystemRows) {
        let (relation, constraints) = (CatalogOID.pgClass, CatalogOID.pgConstraint)
        func add(_ object: (UInt32, UInt32), on other: (UInt32, UInt32), column: Int = 0, _ kind: String) {
            rows.add([
                "classid": object.0, "objid": object.1, "refclassid": other.0, "refobjid": other.1, "refobjsubid": column, "deptype": kind,
            ])
        }
        for sequence in catalog.sequences {
            guard let owner = sequence.owner else { continue }
            add((relation, sequence.oid), on: (relation, owner.tableOID), column: owner.columnNumber, sequence.identity.isEmpty ? "a" : "i")
        }
        for view in views {
            let definition = ViewBinder(scope: scope, context: context).definition(of: view) ?? ViewDefinition(of: view)
            let rule = (CatalogOID.pgRewrite, view.oid)
            add(rule, on: (relation, view.oid), "i")
            for source in definition.sources {
                guard let table = catalog.table(named: source.name) else { continue }
                let numbers = source.usedColumns.compactMap { table.column(named: $0)?.number }
                for number in numbers.isEmpty ? [0] : numbers { add(rule, on: (relation, table.oid), column: number, "n") }
                guard definition.groupedTables.containsBytewise(table.name), let key = table.primaryKey else { continue }
                add(rule, on: (constraints, key.oid), "n")
            }
            for oid in definition.namedRelations.compactMap(catalog.relationOID(named:)) { add(rule, on: (relation, oid), "n") }
        }
        for table in tables {
            add((relation, table.oid), on: (CatalogOID.pgNamespace, CatalogOID.publicNamespace), "n")
            add((CatalogOID.pgType, table.typeOID), on: (relation, table.oid), "i")
            for column in table.columns where column.defaultOID != 0 {
                add((CatalogOID.pgAttrdef, column.defaultOID), on: (relation, table.oid), column: column.number, "a")
                for oid in column.sequence.map({ [$0.oid] }) ?? catalog.relations(inDefaultOf: column) {
                    add((CatalogOID.pgAttrdef, column.defaultOID), on: (relation, oid), "n")
                }
            }
            for constraint in catalog.constraints(of: table) {
                for column in constraint.columns { add((constraints, constraint.oid), on: (relation, table.oid), column: column, "a") }
                if constraint.indexOID != 0 { add((relation, constraint.indexOID), on: (constraints, constraint.oid), "i") }
                guard let index = constraint.foreignKey.flatMap(catalog.parent)?.index else { continue }
                add((constraints, constraint.oid), on: (relation, index.oid), "n")
            }
            for index in table.indexes where !index.isConstraint {
                for term in index.terms { add((relation, index.oid), on: (relation, table.oid), column: term.column, "a") }
            }
        }
    }

    func addDescriptions(to rows: inout SystemRows) {
        func add(_ oid: UInt32, in catalog: UInt32 = CatalogOID.pgClass, column: Int = 0, _ text: String?) {
            if let text { rows.add(["objoid": oid, "classoid": catalog, "objsubid": column, "description": text]) }
        }
        add(CatalogOID.publicNamespace, in: CatalogOID.pgNamespace, scope.comment(on: CatalogOID.publicNamespace))
        for entry in catalog.extensions { add(entry.oid, in: CatalogOID.pgExtension, entry.comment) }
        for table in catalog.tables {
            let isType = table.kind == .enumeration || table.kind == .composite
            add(isType ? table.typeOID : table.oid, in: isType ? CatalogOID.pgType : CatalogOID.pgClass, table.comment)
            for column in table.columns { add(table.oid, column: column.number, column.declared.annotations[.comment]) }
            for index in table.indexes { add(index.oid, index.annotations[.comment]) }
            for constraint in catalog.constraints(of: table) { add(constraint.oid, in: CatalogOID.pgConstraint, constraint.comment) }
        }
    }

    func addTypes(to rows: inout SystemRows) {
        for table in catalog.tables where table.kind != .sequence {
            let isEnumeration = table.kind == .enumeration
            rows.addType(table.typeOID, table.name, functions: isEnumeration ? "enum_" : "record_", owner: session.roleOID)
            rows.amend(["typarray": table.arrayTypeOID, "typtype": "c", "typcategory": "C", "typrelid": table.oid])
            if isEnumeration { rows.amend(["typtype": "e", "typcategory": "E", "typrelid": 0, "typlen": 4, "typbyval": true]) }
            rows.addType(table.arrayTypeOID, "_" + table.name, functions: "array_", owner: session.roleOID, element: table.typeOID)
            rows.amend(["typtype": "b", "typcategory": "A"])
        }
    }

    func addLabels(to rows: inout SystemRows) {
        var oids = CatalogOID()
        for table in catalog.tables where table.kind == .enumeration {
            for (position, label) in table.declared.annotations.names(.list).enumerated() {
                let oid = oids.make(table.declared.id, "label", label)
                rows.add(["oid": oid, "enumtypid": table.typeOID, "enumsortorder": Double(position + 1), "enumlabel": label])
            }
        }
    }

    func addSequences(to rows: inout SystemRows) {
        for sequence in catalog.sequences {
            let (type, maximum) = (sequence.width.type.oid, sequence.width.typeMaximum)
            rows.add(["seqrelid": sequence.oid, "seqtypid": type, "seqstart": sequence.start, "seqincrement": sequence.increment])
            rows.amend(["seqmax": maximum, "seqmin": 1, "seqcache": 1, "schemaname": "public", "sequencename": sequence.name])
            rows.amend([
                "sequenceowner": session.user, "data_type": type, "start_value": sequence.start, "min_value": 1, "max_value": maximum,
            ])
            rows.amend(["increment_by": sequence.increment, "cycle": false, "cache_size": 1])
            rows.amend(["last_value": session.sequences?.last(sequence)])
        }
    }
}

extension CatalogScope {
    /// The comment on an object. OIDs of different kinds of declared objects never coincide.
    func comment(on oid: UInt32) -> String? {
        switch catalog.objects[oid] {
        case .table(let table), .type(let table, isArray: false): table.comment
        case .index(let index, _): index.annotations[.comment]
        case .sequence(let sequence): sequence.comment
        case .constraint(let constraint, _): constraint.comment
        default: oid == CatalogOID.publicNamespace ? "standard public schema" : catalog.extensions.first { $0.oid == oid }?.comment
        }
    }
}

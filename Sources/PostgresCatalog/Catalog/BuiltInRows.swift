import PatinaCore
import PatinaPostgresTypes

/// The rows of system relations that are the same for every client. The large sets are computed once.
enum BuiltInRows {
    private static let owner = CatalogOID.systemRole
    private static let namespace = CatalogOID.systemNamespace

    static func rows(of relation: SystemRelation) -> [[Value]] {
        switch relation.name {
        case "pg_class": classes
        case "pg_attribute": attributes
        case "pg_type": types
        case "pg_proc": procedures
        case "pg_cast": casts
        default: make(relation.name, addSmallSets)
        }
    }

    private static func make(_ name: String, _ body: (inout SystemRows) -> Void) -> [[Value]] {
        guard var rows = SystemRelation.byName[name].map({ SystemRows($0) }) else { return [] }
        body(&rows)
        return rows.rows
    }

    private static let classes = make("pg_class") { rows in
        for relation in SystemRelation.all {
            rows.addClass(relation.oid, relation.name, kind: relation.isView ? "v" : "r", columnCount: relation.columns.count, owner: owner)
            rows.amend(["relnamespace": relation.namespace, "reltype": relation.typeOID])
        }
    }

    private static let attributes = make("pg_attribute") { rows in
        for relation in SystemRelation.all {
            for (position, column) in relation.columns.enumerated() {
                rows.addAttribute(of: relation.oid, column.name, number: position + 1, type: column.type, isNotNull: column.isNotNull)
            }
        }
    }

    private static let types = make("pg_type") { rows in
        for type in PostgresTypeFacts.all {
            rows.addType(type.oid, type.name, functions: type.functionPrefix, owner: owner, element: type.elementOID)
            rows.amend(["typnamespace": namespace, "typlen": Int(type.length), "typbyval": [1, 2, 4, 8].contains(type.length)])
            rows.amend(["typtype": type.typeClass, "typcategory": type.category, "typispreferred": type.isPreferred])
            rows.amend([
                "typarray": type.arrayOID, "typalign": type.alignment, "typstorage": type.storage, "typcollation": type.collationOID,
            ])
            // box and its array.
            if type.oid == 603 || type.oid == 1020 { rows.amend(["typdelim": ";"]) }
        }
        for relation in SystemRelation.all {
            rows.addType(relation.typeOID, relation.name, functions: "record_", owner: owner)
            rows.amend(["typnamespace": relation.namespace, "typtype": "c", "typcategory": "C", "typrelid": relation.oid])
        }
    }

    private static let procedures = make("pg_proc") { rows in
        for procedure in SystemProcedure.all {
            let volatility = procedure.function?.volatility ?? .immutable
            rows.add(["oid": procedure.oid, "proname": procedure.name, "pronamespace": namespace, "proowner": owner, "prolang": 12])
            rows.amend(["procost": 1.0, "prokind": procedure.isAggregate ? "a" : "f", "proisstrict": procedure.function?.isStrict ?? true])
            rows.amend([
                "proretset": procedure.returnsSet, "provolatile": volatility == .immutable ? "i" : volatility == .stable ? "s" : "v",
            ])
            rows.amend(["proparallel": "s", "pronargs": procedure.parameters.count, "prorettype": procedure.result.oid])
            rows.amend(["proargtypes": procedure.parameters.map(\.oid).vector, "prosrc": procedure.name])
        }
    }

    private static let casts = make("pg_cast") { rows in
        let types = PostgresTypeFacts.all.map { PostgresType(oid: $0.oid) }
        for source in types {
            for target in types {
                guard let context = FunctionLibrary.listedCast(from: source, to: target) else { continue }
                let code = context == .implicit ? "i" : context == .assignment ? "a" : "e"
                // pg_dump leaves out objects whose OIDs are below 16384.
                rows.add([
                    "oid": 10_000 + rows.rows.count, "castsource": source.oid, "casttarget": target.oid, "castcontext": code,
                    "castmethod": "i",
                ])
            }
        }
    }

    private static func addSmallSets(to rows: inout SystemRows) {
        switch rows.relation.name {
        case "pg_am":
            rows.add(["oid": 2, "amname": "heap", "amtype": "t"])
            for (name, oid) in OperatorClass.methods { rows.add(["oid": oid, "amname": name, "amtype": "i"]) }
        case "pg_opclass":
            for entry in OperatorClass.all {
                rows.add(["oid": entry.oid, "opcmethod": entry.method, "opcname": entry.name, "opcnamespace": namespace, "opcowner": owner])
                rows.amend(["opcfamily": entry.family, "opcintype": entry.inputType, "opcdefault": entry.isDefault])
            }
        case "pg_collation":
            for (name, oid) in CatalogOID.collations {
                let locale = oid == 100 ? nil : oid == 951 ? name : "C"
                rows.add([
                    "oid": oid, "collname": name, "collnamespace": namespace, "collowner": owner, "collprovider": oid == 100 ? "d" : "c",
                ])
                rows.amend(["collisdeterministic": true, "collencoding": -1, "collcollate": locale, "collctype": locale])
            }
        case "pg_language":
            for (offset, name) in ["internal", "c", "sql"].enumerated() {
                rows.add(["oid": 12 + offset, "lanname": name, "lanowner": owner, "lanpltrusted": name == "sql"])
            }
        case "pg_tablespace":
            rows.add(["oid": CatalogOID.defaultTablespace, "spcname": "pg_default", "spcowner": owner])
            rows.add(["oid": 1664, "spcname": "pg_global", "spcowner": owner])
        case "pg_range":
            let ranges: [[Int]] = [
                [3904, 23, 4451], [3906, 1700, 4532], [3908, 1114, 4533], [3910, 1184, 4534], [3912, 1082, 4535], [3926, 20, 4536],
            ]
            for range in ranges { rows.add(["rngtypid": range[0], "rngsubtype": range[1], "rngmultitypid": range[2]]) }
        case "pg_timezone_names", "pg_timezone_abbrevs":
            rows.add(["name": "UTC", "abbrev": "UTC", "utc_offset": Value.blob([UInt8](repeating: 0, count: 16)), "is_dst": false])
        case "pg_tables", "pg_views":
            for relation in SystemRelation.all where relation.isView == (rows.relation.name == "pg_views") {
                rows.add(["schemaname": relation.schema, "tablename": relation.name, "viewname": relation.name, "tableowner": "postgres"])
                rows.amend(["viewowner": "postgres", "hasindexes": false, "hasrules": false, "hastriggers": false, "rowsecurity": false])
            }
        default: break
        }
    }
}

/// The cells that built-in and declared objects have in common.
extension SystemRows {
    mutating func addClass(_ oid: UInt32, _ name: String, kind: String, columnCount: Int, owner: UInt32) {
        add(["oid": oid, "relname": name, "relnamespace": CatalogOID.publicNamespace, "relowner": owner, "relam": kind == "r" ? 2 : 0])
        amend(["relfilenode": kind == "v" || kind == "c" ? 0 : oid, "reltuples": -1.0, "relpersistence": "p", "relkind": kind])
        amend(["relnatts": columnCount, "relhasrules": kind == "v", "relispopulated": true, "relreplident": kind == "r" ? "d" : "n"])
    }

    mutating func addAttribute(of relation: UInt32, _ name: String, number: Int, type: PostgresType, isNotNull: Bool) {
        let facts = type.facts
        add([
            "attrelid": relation, "attname": name, "atttypid": type.oid, "attstattarget": -1, "attlen": Int(type.length), "attnum": number,
        ])
        amend([
            "attndims": type.isArray ? 1 : 0, "attcacheoff": -1, "atttypmod": Int(type.typmod), "attbyval": (1...8).contains(type.length),
        ])
        amend(["attalign": facts?.alignment, "attstorage": facts?.storage, "attnotnull": isNotNull, "attislocal": true])
        amend(["attcollation": facts?.collationOID])
    }

    mutating func addType(_ oid: UInt32, _ name: String, functions prefix: String, owner: UInt32, element: UInt32 = 0) {
        add([
            "oid": oid, "typname": name, "typnamespace": CatalogOID.publicNamespace, "typowner": owner, "typlen": -1, "typisdefined": true,
        ])
        amend(["typdelim": ",", "typelem": element, "typsubscript": element == 0 ? 0 : SystemProcedure.oid("array_subscript_handler")])
        amend(["typinput": SystemProcedure.oid(prefix + "in"), "typoutput": SystemProcedure.oid(prefix + "out"), "typalign": "d"])
        amend(["typreceive": SystemProcedure.oid(prefix + "recv"), "typsend": SystemProcedure.oid(prefix + "send"), "typstorage": "x"])
        amend(["typtypmod": -1])
    }
}

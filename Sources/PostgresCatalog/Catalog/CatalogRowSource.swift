import PatinaCore
import PatinaPostgresTypes

/// Computes the rows of the system relations. A relation that describes a feature which Patina lacks has none.
struct CatalogRowSource {
    let scope: CatalogScope
    let context: FunctionContext

    var catalog: SchemaCatalog { scope.catalog }
    var session: CatalogSession { scope.session }
    var definitions: DefinitionText { DefinitionText(scope: scope, context: context) }
    var tables: [CatalogTable] { catalog.tables.filter { $0.kind == .table } }
    var views: [CatalogTable] { catalog.tables.filter { $0.kind == .view } }

    func rows(of relation: SystemRelation) -> [[Value]] {
        var rows = SystemRows(relation)
        if relation.namespace == CatalogOID.informationSchema {
            addInformationSchema(to: &rows)
            return rows.rows
        }
        switch relation.name {
        case "pg_class": addClasses(to: &rows)
        case "pg_attribute": addAttributes(to: &rows)
        case "pg_attrdef": addDefaults(to: &rows)
        case "pg_index": addIndexes(to: &rows)
        case "pg_constraint": addConstraints(to: &rows)
        case "pg_depend": addDependencies(to: &rows)
        case "pg_rewrite": addRules(to: &rows)
        case "pg_description": addDescriptions(to: &rows)
        case "pg_type": addTypes(to: &rows)
        case "pg_enum": addLabels(to: &rows)
        case "pg_sequence", "pg_sequences": addSequences(to: &rows)
        case "pg_settings", "pg_stat_activity", "pg_stat_ssl", "pg_locks": rows.add(supplied: session.sessionRows(relation.name))
        default:
            addServerRows(to: &rows)
            addSummaries(to: &rows)
        }
        return BuiltInRows.rows(of: relation) + rows.rows
    }

    /// The relations that describe the server, its roles and its databases.
    private func addServerRows(to rows: inout SystemRows) {
        let system = CatalogOID.systemRole
        switch rows.relation.name {
        case "pg_namespace":
            for (name, oid) in CatalogOID.namespaces {
                rows.add(["oid": oid, "nspname": name, "nspowner": oid == CatalogOID.publicNamespace ? session.roleOID : system])
                // Without the grant to PUBLIC, pg_dump would revoke it.
                let owner = oid == CatalogOID.publicNamespace ? PostgresIdentifier.quoted(session.user) : "postgres"
                if name != "pg_toast" { rows.amend(["nspacl": ["\(owner)=UC/\(owner)", "=U/\(owner)"]]) }
            }
        case "pg_database":
            for (name, oid) in databases {
                let isTemplate = name != session.database && name != "postgres"
                rows.add(["oid": oid, "datname": name, "datdba": oid == CatalogOID.database ? session.roleOID : system, "encoding": 6])
                rows.amend(["datlocprovider": "c", "datistemplate": isTemplate, "datallowconn": !isTemplate, "datconnlimit": -1])
                rows.amend(["dattablespace": CatalogOID.defaultTablespace, "datcollate": "C.UTF-8", "datctype": "C.UTF-8"])
                rows.amend(["datlastsysoid": 16383, "datacl": isTemplate ? ["=c/postgres", "postgres=CTc/postgres"] : nil])
            }
        case "pg_roles", "pg_authid":
            for (name, oid) in session.roles {
                rows.add(["oid": oid, "rolname": name, "rolsuper": name != session.user, "rolinherit": true, "rolcreaterole": false])
                rows.amend(["rolcreatedb": false, "rolcanlogin": name == session.user, "rolreplication": false, "rolbypassrls": false])
                rows.amend(["rolconnlimit": -1, "rolpassword": rows.relation.isView ? "********" : nil])
            }
        case "pg_extension":
            for entry in catalog.extensions {
                let isCreated = entry.declared != nil
                rows.add([
                    "oid": entry.oid, "extname": entry.name, "extowner": isCreated ? session.roleOID : system, "extversion": entry.version,
                ])
                rows.amend([
                    "extnamespace": isCreated ? CatalogOID.publicNamespace : CatalogOID.systemNamespace, "extrelocatable": isCreated,
                ])
            }
        case "pg_available_extensions", "pg_available_extension_versions":
            for entry in CatalogExtension.available {
                let installed = catalog.extensions.first { $0.name == entry.name }?.version
                rows.add(["name": entry.name, "default_version": entry.version, "version": entry.version, "comment": entry.comment])
                rows.amend(["installed_version": installed, "installed": installed != nil])
            }
        case "pg_user", "pg_shadow":
            rows.add(["usename": session.user, "usesysid": session.roleOID, "usecreatedb": false, "usesuper": false, "userepl": false])
            rows.amend(["usebypassrls": false, "passwd": "********"])
        case "pg_stat_database", "pg_stat_database_conflicts": rows.add(["datid": CatalogOID.database, "datname": session.database])
        case "pg_stat_gssapi":
            rows.add(
                supplied: session.sessionRows("pg_stat_ssl").map { row in
                    var row = row
                    row.cells += [("gss_authenticated", .boolean(false)), ("encrypted", .boolean(false))]
                    return row
                })
        case "pg_stat_archiver", "pg_stat_bgwriter": rows.add([:])
        case "patina_identity_ranges":
            let ranges = session.sequences?.allocator.allRanges ?? []
            let (own, neighbors) = (session.sequences?.allocator.ownRanges.first?.node, Dictionary(grouping: ranges, by: \.block))
            for range in ranges {
                rows.add(["node": range.node.description, "data_type": range.width.type.oid, "first_value": range.values.lowerBound])
                rows.amend(["last_value": range.values.upperBound, "is_local": range.node == own, "is_retired": range.isRetired])
                rows.amend(["is_overlapping": neighbors[range.block]?.contains(where: range.overlaps)])
            }
        default: break
        }
    }

    /// Tools expect the maintenance database and the templates. Every name leads to the same data.
    var databases: [(name: String, oid: UInt32)] {
        let standard: [(name: String, oid: UInt32)] = [("postgres", 5), ("template1", 1), ("template0", 4)]
        return standard.filter { $0.name != session.database } + [(session.database, CatalogOID.database)]
    }

    /// The views that list tables and indexes. Patina keeps none of PostgreSQL's statistics, so those columns are NULL.
    private func addSummaries(to rows: inout SystemRows) {
        switch rows.relation.name {
        case "pg_tables", "pg_stat_all_tables", "pg_stat_user_tables", "pg_statio_all_tables", "pg_statio_user_tables":
            for table in tables {
                rows.add(["relid": table.oid, "schemaname": "public", "relname": table.name, "tablename": table.name])
                rows.amend(["tableowner": session.user, "hasindexes": !table.indexes.isEmpty, "hasrules": false, "rowsecurity": false])
                rows.amend(["hastriggers": hasTriggers(table)])
            }
        case "pg_indexes", "pg_stat_all_indexes", "pg_stat_user_indexes", "pg_statio_all_indexes", "pg_statio_user_indexes":
            for table in tables {
                for index in table.indexes {
                    rows.add(["relid": table.oid, "indexrelid": index.oid, "schemaname": "public", "relname": table.name])
                    rows.amend(["tablename": table.name, "indexname": index.name, "indexrelname": index.name])
                    if rows.relation.name == "pg_indexes" { rows.amend(["indexdef": definitions.index(index, of: table)]) }
                }
            }
        case "pg_views":
            for view in views {
                rows.add(["schemaname": "public", "viewname": view.name, "viewowner": session.user, "definition": definitions.view(view)])
            }
        default: break
        }
    }

    /// PostgreSQL enforces foreign keys with triggers, and psql looks for foreign keys only if the table has some.
    func hasTriggers(_ table: CatalogTable) -> Bool {
        !catalog.children(of: table).isEmpty || catalog.constraints(of: table).contains { $0.foreignKey != nil }
    }
}

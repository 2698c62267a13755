/// Parses one DDL statement. It only delimits expressions, which SQLite checks later.
struct DDLParser {
    var tokens: DDLTokens
    /// The statement is a CREATE TABLE in `PostgresShorthand`.
    private(set) var isShorthand = false

    init(_ tokens: DDLTokens) { self.tokens = tokens }

    mutating func command() throws(DDLError) -> DDLStatement.Command {
        let command: DDLStatement.Command
        if tokens.take("CREATE") {
            command = try create()
        } else if tokens.take("DROP") {
            command = try drop()
        } else if tokens.take("ALTER") {
            command = try alter()
        } else {
            throw tokens.unexpected("CREATE, ALTER or DROP")
        }
        guard tokens.isAtEnd else { throw tokens.unexpected("the end of the statement") }
        return command
    }

    private func refusal(expecting expected: String) -> DDLError {
        switch tokens.peek()?.keyword {
        case "TEMP", "TEMPORARY":
            DDLError(.unsupported, "temporary objects are not supported, because clients share a connection: use a WITH clause or a table")
        case "VIEW": DDLError(.unsupported, "views are not replicated: put the view's query into a WITH clause")
        case "TRIGGER":
            DDLError(
                .unsupported, "triggers are not replicated, because each node would run them again: use one transaction for both writes")
        case "VIRTUAL":
            DDLError(.unsupported, "virtual tables are not replicated, because their rows cannot be merged: use an ordinary table")
        default: tokens.unexpected(expected)
        }
    }

    private mutating func create() throws(DDLError) -> DDLStatement.Command {
        if tokens.take("TABLE") {
            let ifNotExists = tokens.take("IF", "NOT", "EXISTS")
            return .createTable(try table(), ifNotExists: ifNotExists)
        }
        let isUnique = tokens.take("UNIQUE")
        guard tokens.take("INDEX") else { throw refusal(expecting: "TABLE or INDEX") }
        let ifNotExists = tokens.take("IF", "NOT", "EXISTS")
        let name = try tokens.qualifiedName("the name of the index")
        try tokens.expect("ON")
        var index = WrittenIndex(name: name, table: try tokens.qualifiedName("the name of a table"), terms: try terms(), isUnique: isUnique)
        if tokens.take("WHERE") { index.predicate = try tokens.expression(until: Self.isAtAnnotation) }
        try annotations(&index.annotations)
        return .createIndex(index, ifNotExists: ifNotExists)
    }

    private mutating func table() throws(DDLError) -> WrittenTable {
        var table = WrittenTable(name: try tokens.qualifiedName("the name of the table"))
        if tokens.isAt("AS") {
            throw DDLError(
                .unsupported, "CREATE TABLE AS SELECT is not supported: declare the columns, and then use INSERT INTO ... SELECT",
                table: table.name)
        }
        isShorthand = tokens.contains(PostgresShorthand.marker)
        try tokens.expect("(")
        repeat {
            // SQLite needs no comma between table constraints.
            if !isAtTableConstraint { table.columns.append(try column(&table.constraints)) }
            while isAtTableConstraint { table.constraints.append(try tableConstraint()) }
        } while tokens.take(",")
        try tokens.expect(")")
        while !tokens.isAtEnd {
            if tokens.take("STRICT") {
                table.isStrict = true
            } else if tokens.take("WITHOUT", "ROWID") {
                table.isWithoutRowid = true
            } else if Self.isAtAnnotation(tokens) {
                try annotations(&table.annotations)
            } else {
                throw tokens.unexpected("STRICT, WITHOUT ROWID or the end of the statement")
            }
            if tokens.peek(1) != nil { tokens.take(",") }
        }
        guard isShorthand else { return table }
        table.annotations[key: PostgresShorthand.marker.key] = nil
        for (place, written) in table.columns.enumerated() {
            table.columns[place].column = PostgresShorthand.expanded(written.column, table: table.name)
        }
        return table
    }

    private mutating func drop() throws(DDLError) -> DDLStatement.Command {
        let isTable = tokens.take("TABLE")
        guard isTable || tokens.take("INDEX") else { throw refusal(expecting: "TABLE or INDEX") }
        let ifExists = tokens.take("IF", "EXISTS")
        let name = try tokens.qualifiedName("a name")
        let cascades = cascade()
        return isTable ? .dropTable(name, ifExists: ifExists, cascades: cascades) : .dropIndex(name, ifExists: ifExists)
    }

    private mutating func cascade() -> Bool { !tokens.take("RESTRICT") && tokens.take("CASCADE") }

    private mutating func alter() throws(DDLError) -> DDLStatement.Command {
        let isTable = tokens.take("TABLE")
        guard isTable || tokens.take("INDEX") else { throw refusal(expecting: "TABLE or INDEX") }
        let ifExists = tokens.take("IF", "EXISTS")
        let name = try tokens.qualifiedName("a name")
        guard isTable else {
            if tokens.take("SET", "ANNOTATION") { return .annotateIndex(name, ifExists: ifExists, try annotationChange()) }
            try tokens.expect("RENAME", "TO")
            return .renameIndex(name, ifExists: ifExists, to: try tokens.name("the new name"))
        }
        var alterations: [TableAlteration] = []
        repeat { alterations.append(try alteration()) } while tokens.take(",")
        return .alterTable(name, ifExists: ifExists, alterations)
    }

    private mutating func alteration() throws(DDLError) -> TableAlteration {
        if tokens.take("RENAME") { return try rename() }
        if tokens.take("SET", "ANNOTATION") { return .annotate(try annotationChange()) }
        if tokens.take("ADD") {
            if isAtTableConstraint { return .addConstraint(try tableConstraint()) }
            tokens.take("COLUMN")
            let ifNotExists = tokens.take("IF", "NOT", "EXISTS")
            var constraints: [WrittenConstraint] = []
            let column = try column(&constraints)
            return .addColumn(column, constraints, ifNotExists: ifNotExists)
        }
        if tokens.take("DROP") {
            let isConstraint = tokens.take("CONSTRAINT")
            if !isConstraint { tokens.take("COLUMN") }
            let ifExists = tokens.take("IF", "EXISTS")
            let name = try tokens.name("a name")
            let cascades = cascade()
            return isConstraint ? .dropConstraint(name, ifExists: ifExists) : .dropColumn(name, ifExists: ifExists, cascades: cascades)
        }
        guard tokens.take("ALTER") else { throw tokens.unexpected("ADD, DROP, RENAME or ALTER") }
        if tokens.take("CONSTRAINT") {
            let name = try tokens.name("the name of a constraint")
            try tokens.expect("SET", "ANNOTATION")
            return .annotateConstraint(name, try annotationChange())
        }
        tokens.take("COLUMN")
        return .alterColumn(try tokens.name("the name of a column"), try columnAlteration())
    }

    private mutating func rename() throws(DDLError) -> TableAlteration {
        if tokens.take("TO") { return .rename(to: try tokens.name("the new name")) }
        let isConstraint = tokens.take("CONSTRAINT")
        if !isConstraint { tokens.take("COLUMN") }
        let old = try tokens.name("a name")
        try tokens.expect("TO")
        let new = try tokens.name("the new name")
        return isConstraint ? .renameConstraint(old, to: new) : .alterColumn(old, .rename(to: new))
    }

    private mutating func columnAlteration() throws(DDLError) -> ColumnAlteration {
        if tokens.take("SET", "NOT", "NULL") { return .notNull(true) }
        if tokens.take("DROP", "NOT", "NULL") { return .notNull(false) }
        if tokens.take("DROP", "DEFAULT") { return .defaultSQL(nil) }
        if tokens.take("SET", "DEFAULT") { return .defaultSQL(Self.defaultSQL(try tokens.expression())) }
        if tokens.take("SET", "ANNOTATION") { return .annotate(try annotationChange()) }
        guard tokens.take("TYPE") || tokens.take("SET", "DATA", "TYPE") else {
            throw tokens.unexpected("TYPE, SET DEFAULT, DROP DEFAULT, SET NOT NULL or DROP NOT NULL")
        }
        let type = try typeName()
        guard !type.isEmpty else { throw tokens.unexpected("a type") }
        let collation = tokens.take("COLLATE") ? try collation() : nil
        if tokens.isAt("USING") {
            throw DDLError(
                .unsupported,
                "USING is not supported, because each node would compute its own values: add a column, fill it with UPDATE, and drop "
                    + "the old one")
        }
        return .type(type, collation: collation)
    }

    private mutating func annotationChange() throws(DDLError) -> AnnotationChange {
        let key = try tokens.string("the annotation's key as a string")
        return AnnotationChange(key: key, value: tokens.take("NULL") ? nil : try tokens.string("a string or NULL"))
    }

    static func isAtAnnotation(_ tokens: DDLTokens) -> Bool { tokens.isAt("ANNOTATE") && tokens.peek(1)?.kind == .string }

    mutating func annotations(_ annotations: inout [Annotation]) throws(DDLError) {
        while Self.isAtAnnotation(tokens) {
            try tokens.expect("ANNOTATE")
            let change = try annotationChange()
            annotations[key: change.key] = change.value
        }
    }
}

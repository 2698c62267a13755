import PatinaCore

/// Encodes SQL statements as JSON for the HTTP API.
extension JSONWriter {
    /// A statement in the shortest form that `StatementDecoder` reads.
    public mutating func statement(_ statement: Statement) {
        switch statement.parameters {
        case .none:
            string(statement.sql)
        case .positional(let values):
            raw("[")
            string(statement.sql)
            raw(",")
            array(values) { $0.value($1) }
            raw("]")
        case .named(let values):
            raw("[")
            string(statement.sql)
            raw(",")
            object(of: values, blobs: .numbers)
            raw("]")
        }
    }

    mutating func object(of values: [Statement.NamedValue], blobs: BlobForm) {
        raw("{")
        for (index, value) in values.enumerated() {
            if index > 0 { raw(",") }
            string(value.name)
            raw(":")
            self.value(value.value, blobs: blobs)
        }
        raw("}")
    }
}

import PatinaCore

/// A column whose default SQLite reads wrongly from a record that lacks the column (`DefaultValues.suitsShortRecords`).
///
/// A schema change rebuilds such a table. Earlier releases only replaced its text, which left rows that differ from those of other nodes.
struct MisreadDefault {
    let shape: TableShape
    let column: String
    /// An SQL condition for the rows that show the misread value. Nil when only other SQLite versions misread it.
    let condition: String?

    /// The misread defaults of all replicated tables. Reads no rows.
    static func all(_ connection: Connection) throws(StoreError) -> [MisreadDefault] {
        let names = try connection.prepareUncached("SELECT name FROM __patina_tables WHERE name IS NOT NULL ORDER BY name")
        let (listing, defaults) = (try SchemaListing(connection), DefaultValues())
        var found: [MisreadDefault] = []
        while try names.step() {
            guard let shape = try listing.shape(of: names.text(0)) else { continue }
            for column in shape.replicatedColumns where try !defaults.suitsShortRecords(column, in: shape) {
                let (name, shown) = (quoted(column.name), try defaults.shortRecordValue(of: column, in: shape))
                // SQLite evaluates `IS NULL` as false for a NOT NULL column, and `=` would convert the values.
                let condition = "typeof(\(name)) = typeof(\(shown.literal)) AND quote(\(name)) = quote(\(shown.literal))"
                let isMisread = try !defaults.value(of: column, in: shape).value.isIdentical(to: shown)
                found.append(MisreadDefault(shape: shape, column: column.name, condition: isMisread ? condition : nil))
            }
        }
        return found
    }
}

import PatinaCore

/// The changes of ON UPDATE CASCADE for one set of changed parents, with one update for each row.
///
/// Several foreign keys can change the same row. After a first update, the row might have another identity, and its own children would
/// follow it only to that intermediate key.
struct CascadedUpdates {
    struct Row {
        /// The first foreign key that changes the row.
        let key: ConstraintRules.ForeignKey
        let identity: [Value]
        var columns: [String] = []
        var values: [Value] = []
    }

    private(set) var rows: [Row] = []
    /// The indices of `rows`, by table and identity.
    private var places: [[Value]: Int] = [:]

    mutating func assign(_ values: [Value], toChild identity: [Value], of key: ConstraintRules.ForeignKey) {
        let name: [Value] = [.integer(Int64(key.child.place))] + identity
        let place = places[name] ?? rows.count
        if place == rows.count {
            places[name] = place
            rows.append(Row(key: key, identity: identity))
        }
        for (column, value) in zip(key.rule.childColumns, values) {
            if let index = rows[place].columns.bytewiseIndex(of: column.name) {
                rows[place].values[index] = value
            } else {
                rows[place].columns.append(column.name)
                rows[place].values.append(value)
            }
        }
    }
}

import PatinaCore

/// An in-memory copy of a built-in table, which `CatalogueFeed` keeps in step with the database. A table that does not exist is empty.
package protocol TableMirror: Sendable {
    var table: String { get }
    /// The columns of the primary key, in its order.
    var keyColumns: [String] { get }
    var valueColumns: [String] { get }

    /// Replaces rows. All calls come from one task.
    ///
    /// - Parameters:
    ///   - keys: the keys that changed, or nil for the whole table. A key without a row has been deleted.
    ///   - rows: the key columns, followed by the value columns.
    func replace(_ keys: [[Value]]?, with rows: [[Value]])
}

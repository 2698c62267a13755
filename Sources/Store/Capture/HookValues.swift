import CSQLite
import PatinaCore

/// Reads the old and new values of the row for which the preupdate hook is running.
struct HookValues {
    let connection: OpaquePointer
    let exactValues: Unmanaged<ExactValues>
    let isDeletion: Bool
    /// The rowid before and after the change.
    let rowid: Int64
    let newRowid: Int64

    func old(_ index: HookIndexes) -> HookValue {
        if index.old < 0 { return index.isHidden ? hidden(isDeletion ? .deleted : .before) : .integer(rowid) }
        var value: OpaquePointer?
        guard sqlite3_preupdate_old(connection, index.old, &value) == SQLITE_OK else { return .null }
        return HookValue(value)
    }

    /// The value of a key column.
    func oldKey(_ index: HookIndexes) -> HookValue {
        let read = old(index)
        guard index.oldReadsAsReal, case .real = read else { return read }
        return exactValues._withUnsafeGuaranteedRef { $0.number(at: index.old, isDeletion: isDeletion) }.map { .integer($0) } ?? read
    }

    func inserted(_ index: HookIndexes) -> HookValue { new(index.inserted, .inserted) }
    func updated(_ index: HookIndexes) -> HookValue { new(index.updated, .after) }

    private func hidden(_ image: ExactValues.Image) -> HookValue { exactValues._withUnsafeGuaranteedRef { $0.hidden(image) } }

    @inline(__always)
    private func new(_ index: Int32, _ image: ExactValues.Image) -> HookValue {
        if index < 0 { return index == HookIndexes.hiddenIndex ? hidden(image) : .integer(newRowid) }
        var value: OpaquePointer?
        guard sqlite3_preupdate_new(connection, index, &value) == SQLITE_OK else { return .null }
        return HookValue(value)
    }

    func isKeyUnchanged(_ index: HookIndexes, _ affinity: Affinity) -> Bool {
        oldKey(index).normalized(affinity).isEqual(updated(index).normalized(affinity))
    }

    /// Whether an update changed a column, and the new value.
    func change(_ number: Int, of table: Table) -> (isChanged: Bool, value: HookValue) {
        let column = table.capture[number]
        let before = old(column.hook).normalized(column.affinity)
        let after = updated(column.hook).normalized(column.affinity)
        if column.hasDefault, case .null = before, isMissingFromOld(column.hook) {
            return (!after.isEqual(table.columns[number].shortRecordValue), after)
        }
        return (!(column.hook.oldReadsAsReal ? before.isSurelyEqual(after, column.affinity) : before.isEqual(after)), after)
    }
}

/// Handles short records. A short record is one that was stored before a column was added. The table shows the column's default for it, but
/// the hook shows NULL. Short records reach the hook as old rows, and as new rows when `INSERT INTO a SELECT * FROM b` copies records
/// unchanged.
extension HookValues {
    /// SQLite returns this one object wherever there is no value, and never for a stored NULL. `SQLiteProbe` verifies that.
    nonisolated(unsafe) static let missingValue: OpaquePointer? = sqlite3_column_value(nil, 0)

    func isMissingFromOld(_ index: HookIndexes) -> Bool {
        var value: OpaquePointer?
        return index.old >= 0 && sqlite3_preupdate_old(connection, index.old, &value) == SQLITE_OK && value == Self.missingValue
    }

    func isMissingFromInserted(_ index: HookIndexes) -> Bool {
        var value: OpaquePointer?
        return index.inserted >= 0 && sqlite3_preupdate_new(connection, index.inserted, &value) == SQLITE_OK && value == Self.missingValue
    }
}

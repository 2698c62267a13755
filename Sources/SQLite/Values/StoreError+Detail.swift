import CSQLite
import PatinaCore

/// The kind of a constraint violation or of a refused DDL statement, with the names of the objects concerned.
package struct StoreErrorDetail: Hashable, Sendable {
    package enum Kind: Int32, CaseIterable, Sendable {
        case syntax, unsupported, invalidDefinition
        case duplicateTable, duplicateColumn, duplicateIndex, duplicateConstraint
        case unknownTable, unknownColumn, unknownIndex, unknownConstraint, unknownChange
        case dependentObjects, limitExceeded
        /// DDL is valid but cannot run at present, for example because a member runs an older release.
        case notPossibleNow
        case uniqueViolation, foreignKeyViolation, notNullViolation, checkViolation
    }

    /// Precedes `table.column` in the name of a CHECK constraint that stands for NOT NULL.
    package static let notNullCheckPrefix = "NOT NULL: "

    package var kind: Kind
    package var table: String?
    /// The columns of a key are separated by ", ".
    package var column: String?
    /// The name of the index or constraint.
    package var constraint: String?

    package init(_ kind: Kind, table: String? = nil, column: String? = nil, constraint: String? = nil) {
        (self.kind, self.table, self.column, self.constraint) = (kind, table, column, constraint)
    }
}

/// The cases of `StoreError` are frozen. A detail therefore travels in `sqlite`: its kind in an extended result code that SQLite does not
/// use, and its names in place of the statement.
extension StoreError {
    private static let firstDetailCode: Int32 = 64

    package init(_ detail: StoreErrorDetail, _ message: String) {
        let primary = detail.kind.errorCode == .constraintFailed ? SQLITE_CONSTRAINT : SQLITE_ERROR
        let names = [detail.table, detail.column, detail.constraint].map { $0 ?? "" }.joined(separator: "\0")
        self = .sqlite(code: primary | (Self.firstDetailCode + detail.kind.rawValue) << 8, message: message, sql: names)
    }

    /// The detail of an error that was created with one, or of one of SQLite's own constraint violations.
    package var detail: StoreErrorDetail? {
        guard case .sqlite(let code, let message, let sql) = self else { return nil }
        guard let kind = Self.detailKind(ofResult: code) else { return Self.detail(ofConstraint: code, message) }
        let names = (sql ?? "").utf8.split(separator: 0, omittingEmptySubsequences: false).map { String(decoding: $0, as: UTF8.self) }
        func name(_ place: Int) -> String? { place < names.count && !names[place].isEmpty ? names[place] : nil }
        return StoreErrorDetail(kind, table: name(0), column: name(1), constraint: name(2))
    }

    static func detailKind(ofResult code: Int32) -> StoreErrorDetail.Kind? { StoreErrorDetail.Kind(rawValue: code >> 8 - firstDetailCode) }

    /// SQLite names the objects only in its message, as in `UNIQUE constraint failed: t.a, t.b`.
    private static func detail(ofConstraint code: Int32, _ message: String) -> StoreErrorDetail? {
        guard code & 0xFF == SQLITE_CONSTRAINT else { return nil }
        let subject = message.firstIndex(of: ":").map { String(message[$0...].dropFirst(2)) } ?? ""
        let kind: StoreErrorDetail.Kind
        // The extended codes CHECK, FOREIGNKEY, NOTNULL, and PRIMARYKEY, UNIQUE and ROWID.
        switch code >> 8 {
        case 1 where subject.hasPrefix(StoreErrorDetail.notNullCheckPrefix):
            return detail(ofConstraint: SQLITE_CONSTRAINT | 5 << 8, subject)
        case 1: return StoreErrorDetail(.checkViolation, constraint: subject.isEmpty ? nil : subject)
        case 3: return StoreErrorDetail(.foreignKeyViolation)
        case 5: kind = .notNullViolation
        case 6, 8, 10: kind = .uniqueViolation
        default: return nil
        }
        guard let dot = subject.firstIndex(of: ".") else { return StoreErrorDetail(kind) }
        let table = String(subject[..<dot])
        let columns = subject[dot...].dropFirst().split(separator: ", \(table).")
        return StoreErrorDetail(kind, table: table, column: columns.joined(separator: ", "))
    }
}

extension StoreErrorDetail.Kind {
    var errorCode: ErrorCode {
        switch self {
        case .syntax: .syntaxError
        case .unknownTable: .noSuchTable
        case .unknownColumn: .noSuchColumn
        case .limitExceeded: .limitExceeded
        case .notPossibleNow: .unavailable
        case .uniqueViolation, .foreignKeyViolation, .notNullViolation, .checkViolation: .constraintFailed
        case .unsupported, .invalidDefinition, .duplicateTable, .duplicateColumn, .duplicateIndex, .duplicateConstraint, .unknownIndex,
            .unknownConstraint, .unknownChange, .dependentObjects:
            .invalidStatement
        }
    }
}

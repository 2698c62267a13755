/// What audits, the row-by-row comparisons with other replicas, have found since the node started.
public struct AuditStatus: Hashable, Sendable {
    /// A row that differs between nodes, and that the audit cannot decide or repair.
    public struct Finding: Hashable, Sendable {
        /// The table's name in lower case.
        public var table: String
        /// The packed primary key.
        public var key: [UInt8]
        /// Why the row still differs.
        public internal(set) var cause = Cause.differs

        public enum Cause: String, Hashable, Sendable {
            /// The row's values differ, and neither a majority nor the row's writer decides between them, or the store refused the repair.
            case differs
            /// Other nodes have data that this node lost when the table or a column was dropped and recreated here.
            case dropped
            /// The row exists on some nodes but not on others, which have removed tombstones since it was written.
            case forgotten

            init(_ uncertainty: AuditUncertainty) {
                switch uncertainty {
                case .dropped: self = .dropped
                case .forgotten: self = .forgotten
                }
            }
        }

        init(table: String, key: [UInt8]) {
            self.table = table
            self.key = key
        }

        /// The values of the key, separated by commas.
        public var keyText: String {
            guard let values = try? PackedKey.decode(key) else { return "?" }
            return values.map { value in
                switch value {
                case .null: "NULL"
                case .integer(let number): "\(number)"
                case .real(let number): "\(number)"
                case .text(let text): String(decoding: text, as: UTF8.self)
                case .blob(let blob): "x'\(hexadecimalString(blob))'"
                }
            }.joined(separator: ", ")
        }
    }

    /// The number of rows compared.
    public internal(set) var rows: UInt64 = 0
    /// The table that was compared last.
    public internal(set) var table = ""
    /// The number of completed passes over all tables.
    public private(set) var passes: UInt64 = 0
    public private(set) var lastPass: Instant?
    /// The number of rows that differed from the majority and were repaired.
    public internal(set) var repaired: UInt64 = 0
    /// The number of such rows that could not be repaired. The next pass retries them.
    public internal(set) var refused: UInt64 = 0
    /// The number of rows in which another node differs from the majority. That node repairs them.
    public internal(set) var elsewhere: UInt64 = 0
    /// A lower bound on the differing rows that the current or last pass could not investigate. The next pass retries them.
    public internal(set) var left: UInt64 = 0
    /// The rows that the current or last pass could not decide or repair.
    public private(set) var unresolved: [Finding] = []
    private var found: [Finding] = []

    /// The maximum number of findings that are listed, apart from the first of each further cause.
    static let findingLimit = 64

    public init() {}

    /// Changes when the audit finds something.
    public var findings: UInt64 { repaired &+ refused &+ UInt64(unresolved.count) }

    /// Describes the findings that need an operator, and what to do about them; nil if there are none.
    public var openText: String? {
        var sentences: [String] = []
        if unresolved.contains(where: { $0.cause == .differs }) {
            sentences.append(
                "rows\(tables(.differs)) differ between nodes, and the audit cannot repair them: list "
                    + "them with `patina cluster audit`, then write them again with the correct values")
        }
        if unresolved.contains(where: { $0.cause == .dropped }) {
            sentences.append(
                "rows\(tables(.dropped)) are missing data that other nodes have, because the table or a column was dropped and "
                    + "recreated on this node: to restore the data, stop this node, move its database away, and let it rejoin")
        }
        if unresolved.contains(where: { $0.cause == .forgotten }) {
            sentences.append(
                "rows\(tables(.forgotten)) exist on some nodes but not on others, which may have removed their tombstones "
                    + "(db.tombstone_retention_secs): delete the rows or insert them again; a node that was away for more than half "
                    + "of the retention time, or was restored from an older backup, should rejoin with an empty database")
        }
        return sentences.isEmpty ? nil : sentences.joined(separator: "; ")
    }

    private func tables(_ cause: Finding.Cause) -> String {
        let names = Set(unresolved.filter { $0.cause == cause }.map(\.table)).sorted().joined(separator: ", ")
        return names.isEmpty ? "" : " of " + names
    }

    mutating func beginPass() { (found, left) = ([], 0) }

    mutating func endPass(at now: Instant) {
        passes += 1
        lastPass = now
        unresolved = found
    }

    mutating func add(_ finding: Finding) {
        Self.add(finding, to: &found)
        Self.add(finding, to: &unresolved)
    }

    /// Carries the open rows of a table, or one of them, into this pass, which could not tell whether they were corrected.
    mutating func keepOpen(table: String, key: [UInt8]? = nil) {
        for finding in unresolved where finding.table === table && (key == nil || finding.key == key) { add(finding) }
    }

    /// Leaves a differing row to the next pass.
    mutating func postpone(table: String, key: [UInt8]) {
        left += 1
        keepOpen(table: table, key: key)
    }

    private static func add(_ finding: Finding, to findings: inout [Finding]) {
        // Each cause has its own remedy, so a full list must not hide one.
        let hasRoom = findings.count < findingLimit || !findings.contains { $0.cause == finding.cause }
        if hasRoom, !findings.contains(finding) { findings.append(finding) }
    }
}

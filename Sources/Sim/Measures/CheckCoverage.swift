/// How often a check of a run had something to judge, and how often no exemption kept it from doing so.
///
/// A check of answers counts once a second for each host, and a check of writes counts each write.
package struct CheckCoverage: Hashable, Sendable {
    package var check: String
    package var occasions: UInt64
    package var judged: UInt64

    package init(check: String, occasions: UInt64 = 0, judged: UInt64 = 0) {
        (self.check, self.occasions, self.judged) = (check, occasions, judged)
    }
}

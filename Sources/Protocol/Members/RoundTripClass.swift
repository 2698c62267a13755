/// Classifies a member's round-trip time into six classes, with the limits of Corrosion's rings.
///
/// Each change is written to the members table, so the classification has hysteresis: a member leaves its class only when its mean
/// round-trip time is 20 % beyond the limit.
enum RoundTripClass {
    /// The class of a member that has not been measured.
    static let unknown: UInt8 = .max
    /// The mean round-trip times at which the classes 1 to 5 begin.
    static let limits: [Duration] = [6, 15, 50, 100, 200].map { .milliseconds($0) }

    /// The new class of a member that was in class `previous` and now has the round-trip time `mean`.
    static func next(after previous: UInt8, mean: Duration) -> UInt8 {
        let plain = UInt8(limits.count { mean >= $0 })
        guard previous != unknown, plain != previous else { return plain }
        let isBeyond = plain > previous ? mean >= limits[Int(previous)] * 6 / 5 : mean < limits[Int(previous) - 1] * 4 / 5
        return isBeyond ? plain : previous
    }
}

import CSQLite

/// Implements `timediff`, and the helper functions that `SQLRewriter` uses for newer date modifiers.
///
/// `timediff` and `partFunction` are needed before SQLite 3.43, `floorFunction` before 3.46. Stored schemas may still call the helpers.
enum CalendarFunctions {
    /// Adds months to a time in the format `%Y-%m-%d %H:%M:%f`, clamps the day to the month, and returns a Julian day.
    static let floorFunction = "patina_date_floor"
    /// Returns the months (0), days (1) or time (2) of a `timediff` result as a date modifier.
    static let partFunction = "patina_date_part"

    private static let day: Int64 = 86_400_000
    /// Milliseconds from the start of Julian days to 1970, and to the end of the year 9999.
    private static let (epoch, end): (Int64, Int64) = (210_866_760_000_000, 464_269_060_800_000)

    /// A time in the Gregorian calendar. The day may be past the end of the month.
    private struct CalendarTime {
        /// The number of months since January of the year 0.
        var month: Int64
        /// The day of the month, counting from 1.
        var day: Int64
        /// Milliseconds since midnight.
        var clock: Int64

        /// Days from 1970 to the first of a month.
        static func start(of month: Int64) -> Int64 {
            // A year that starts in March ends with its leap day. Negative years are shifted by whole 400-year cycles.
            let months = month - 2 + 12 * 40_000
            let (years, rest) = (months / 12, months % 12)
            return years * 365 + years / 4 - years / 100 + years / 400 + (153 * rest + 2) / 5 - 100 * 146_097 - 719_468
        }

        init(month: Int64, day: Int64, clock: Int64) { (self.month, self.day, self.clock) = (month, day, clock) }

        /// - Parameter instant: a non-negative Julian day, in milliseconds.
        init(_ instant: Int64) {
            let half = CalendarFunctions.day / 2
            let days = (instant + half) / CalendarFunctions.day - (epoch + half) / CalendarFunctions.day
            month = 1970 * 12 + days * 4_800 / 146_097 + 2
            while Self.start(of: month) > days { month -= 1 }
            (day, clock) = (days - Self.start(of: month) + 1, (instant + half) % CalendarFunctions.day)
        }

        var instant: Int64 { epoch + (Self.start(of: month) + day - 1) * CalendarFunctions.day + clock }
    }

    /// `timediff`: the amount to add to the second time to reach the first, such as `+0001-02-03 04:05:06.789`.
    static func difference(_ call: OpaquePointer?, _ arguments: SQLArguments) throws(CallFailure) {
        guard let target = try instant(arguments[0], call), let origin = try instant(arguments[1], call) else { return }
        let step: Int64 = target >= origin ? 1 : -1
        var moved = CalendarTime(origin)
        let first = moved.month
        moved.month = CalendarTime(target).month
        while (target - moved.instant) * step < 0 { moved.month -= step }
        let (months, rest) = ((moved.month - first) * step, (target - moved.instant) * step)
        func digits(_ number: Int64, _ count: Int) -> String {
            String(repeating: "0", count: max(0, count - "\(number)".count)) + "\(number)"
        }
        // SQLite formats the remainder as a day of January, even when it is 31 days long.
        let date = "\(digits(months / 12, 4))-\(digits(months % 12, 2))-\(digits(rest / day % 31, 2))"
        let clock = [rest / 3_600_000 % 24, rest / 60_000 % 60, rest / 1_000 % 60].map { digits($0, 2) }.joined(separator: ":")
        sqlite3_result_text(call, "\(step > 0 ? "+" : "-")\(date) \(clock).\(digits(rest % 1_000, 3))", -1, patina_sqlite3_transient())
    }

    /// Returns nil if the value is not a valid time.
    private static func instant(_ value: OpaquePointer?, _ call: OpaquePointer?) throws(CallFailure) -> Int64? {
        var days = sqlite3_value_double(value)
        if sqlite3_value_type(value) != SQLITE_FLOAT, sqlite3_value_type(value) != SQLITE_INTEGER {
            guard let text = try UnsafeRawBufferPointer.text(of: value) else { return nil }
            // Where the clock may be read, `SQLRewriter` has already made SQLite read it.
            if text.count < 10, case let word = folded(String(decoding: text, as: UTF8.self)),
                word == "now" || DateModifiers.isFraction(word)
            {
                throw .message(
                    "non-deterministic use of timediff(): to use the current time, write timediff(julianday('now'), …)")
            }
            days = try SideConnection.evaluate("ifnull(julianday(?1), -1)", for: call) { (evaluation) throws(CallFailure) in
                try evaluation.bind(1, .text(text))
                return sqlite3_value_double(try evaluation.answer())
            }
        }
        guard days >= 0, days < Double(end / day + 1) else { return nil }
        let instant = Int64(days * Double(day) + 0.5)
        return instant < end ? instant : nil
    }

    /// `partFunction`
    static func part(_ call: OpaquePointer?, _ arguments: SQLArguments) throws(CallFailure) {
        guard let text = try UnsafeRawBufferPointer.text(of: arguments[0]) else { return }
        let (modifier, number) = (String(decoding: text.prefix(100), as: UTF8.self), Int(sqlite3_value_int(arguments[1])))
        guard let shift = CalendarShift(modifier), shift.rest.count == 2, (0...2).contains(number) else {
            throw .message(DateModifiers().unknown(modifier))
        }
        sqlite3_result_text(call, number == 0 ? "\(shift.months) months" : shift.rest[number - 1], -1, patina_sqlite3_transient())
    }

    /// `floorFunction`
    static func floor(_ call: OpaquePointer?, _ arguments: SQLArguments) throws(CallFailure) {
        guard let text = try UnsafeRawBufferPointer.text(of: arguments[0]), text.count < 32 else { return }
        let parts = text.split { !$0.isDecimalDigit }.compactMap { Int32(String(decoding: $0, as: UTF8.self)).map(Int64.init) }
        guard parts.count == 7 else { return }
        let month = (text[0].equals("-") ? -parts[0] : parts[0]) * 12 + parts[1] - 1 + Int64(sqlite3_value_int(arguments[1]))
        guard (-4_713 * 12..<10_000 * 12).contains(month) else { return }
        let last = CalendarTime.start(of: month + 1) - CalendarTime.start(of: month)
        let clock = ((parts[3] * 60 + parts[4]) * 60 + parts[5]) * 1_000 + parts[6]
        sqlite3_result_double(call, Double(CalendarTime(month: month, day: min(parts[2], last), clock: clock).instant) / Double(day))
    }
}

/// A day of the proleptic Gregorian calendar. The year before 1 AD is 0.
struct CivilDate {
    var year: Int64
    var month: Int64
    var day: Int64

    static let microsecondsPerDay: Int64 = 86_400_000_000
    /// The seconds from 1970 to 2000, where PostgreSQL starts counting.
    static let unixOffset: Int64 = 946_684_800
    static let monthNames: [String] = "January February March April May June July August September October November December"
        .split(separator: " ").map(String.init)
    static let dayNames = ["Sunday", "Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday"]

    init(_ year: Int64, _ month: Int64, _ day: Int64) { (self.year, self.month, self.day) = (year, month, day) }

    /// `days` counts from 2000-01-01. The arithmetic uses years that start in March, so that the leap day comes last.
    init(days: Int64) {
        let (era, dayOfEra) = (days - 60).floored(by: 146_097)
        let leapDays: Int64 = dayOfEra / 1460 - dayOfEra / 36_524 + dayOfEra / 146_096
        let yearOfEra: Int64 = (dayOfEra - leapDays) / 365
        let dayOfYear: Int64 = dayOfEra - Self.daysBefore(yearOfEra)
        let shifted: Int64 = (5 * dayOfYear + 2) / 153
        month = shifted < 10 ? shifted + 3 : shifted - 9
        day = dayOfYear + 1 - Self.daysBefore(month: shifted)
        year = 2000 + era * 400 + yearOfEra
        if month <= 2 { year += 1 }
    }

    private static func daysBefore(_ yearOfEra: Int64) -> Int64 { yearOfEra * 365 + yearOfEra / 4 - yearOfEra / 100 }
    private static func daysBefore(month shifted: Int64) -> Int64 { (153 * shifted + 2) / 5 }

    var days: Int64 {
        let (era, yearOfEra) = (year - (month <= 2 ? 2001 : 2000)).floored(by: 400)
        let dayOfEra: Int64 = Self.daysBefore(yearOfEra) + Self.daysBefore(month: (month + 9) % 12) + day
        return era * 146_097 + dayOfEra + 59
    }

    var isLeapYear: Bool { year % 4 == 0 && (year % 100 != 0 || year % 400 == 0) }
    var daysInMonth: Int64 { month == 2 ? (isLeapYear ? 29 : 28) : [4, 6, 9, 11].contains(month) ? 30 : 31 }
    var isValid: Bool { (1...12).contains(month) && day >= 1 && (day <= 28 || day <= daysInMonth) }
    /// Sunday is 0.
    var weekday: Int64 { (days + 6).floored(by: 7).remainder }
    /// Monday is 1.
    var isoWeekday: Int64 { (weekday + 6) % 7 + 1 }
    var dayOfYear: Int64 { days - CivilDate(year, 1, 1).days + 1 }
    /// The year as it is printed, before `BC`.
    var yearOfEra: Int64 { year > 0 ? year : 1 - year }

    var isoWeek: (year: Int64, week: Int64) {
        let thursday = CivilDate(days: days + 4 - isoWeekday)
        return (thursday.year, (thursday.dayOfYear + 6) / 7)
    }
}

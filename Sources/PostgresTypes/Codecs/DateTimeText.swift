import PatinaCore

/// Reads and prints dates, times and timestamps.
struct DateTimeText {
    private var cursor: TextCursor
    /// The numbers of the date in the order of the text, with their lengths.
    private var numbers: [(value: Int64, digits: Int)] = []
    private var namedMonth: Int64?
    private var time: Int64?
    private var zone: PostgresTimeZone?
    private var isBeforeChrist = false
    private let type: PostgresType
    private var invalid: PostgresError {
        if hasUnsupportedForm { return .unsupported("the format of \"\(PostgresError.excerpt(cursor.bytes))\"", hint: "Use ISO 8601.") }
        return .invalidText(type == .timestamp ? "timestamp" : type == .time ? "time" : "\(type)", cursor.bytes, code: "22007")
    }

    /// Whether the text has a Julian day, labelled fields, a day of the year, or a relative day with a time, which PostgreSQL reads.
    private var hasUnsupportedForm: Bool {
        let shape = cursor.bytes.prefix(128).map { $0.isDigit ? 48 : $0 }.string.lowercased()
        return ["j0", "y0000m", "t000000", "0000.000"].contains(where: shape.hasPrefix)
            || shape.contains(" ") && shape.split(separator: " ").contains { ["today", "tomorrow", "yesterday"].contains($0) }
    }
    private var outOfRange: PostgresError {
        PostgresError("22008", "date/time field value out of range: \"\(PostgresError.excerpt(cursor.bytes))\"")
    }

    /// Parses a value of `type`. A stored value must start with YYYY-MM-DD, and must lose nothing by becoming a value of the type.
    static func parse(_ text: [UInt8], as type: PostgresType, _ context: FunctionContext?) throws -> Int64 {
        var parser = DateTimeText(cursor: TextCursor(text), type: type.base)
        guard text.count <= 128 else { throw parser.invalid }
        if !(text.first?.isDigit ?? false), let special = try parser.special(text.trimmed.string.lowercased(), context) { return special }
        // The translator compares the start of a stored text to use an index.
        let afterYear = text.drop(while: \.isDigit).prefix(6).map { $0.isDigit ? 48 : $0 }
        guard context != nil || type.kind == .time || text.prefix(4).allSatisfy(\.isDigit) && afterYear.elementsEqual("-00-00".utf8) else {
            throw parser.invalid
        }
        try parser.readFields()
        if type.kind == .time {
            guard let time = parser.time, context != nil || parser.numbers.isEmpty && parser.zone == nil else { throw parser.invalid }
            if !parser.numbers.isEmpty { _ = try parser.date(context) }
            return time
        }
        let date = try parser.date(context)
        if type.kind == .date {
            guard context != nil || parser.time ?? 0 == 0 else { throw parser.invalid }
            return try PostgresTime.checked(date: date)
        }
        let local = try PostgresTime.timestamp(date: date, time: parser.time ?? 0)
        guard type.kind == .timestamp else {
            return try PostgresTime.convert(local, in: parser.zone ?? context?.settings.timeZone ?? .utc, toLocal: false)
        }
        guard context != nil || parser.zone?.universal(local) ?? local == local else { throw parser.invalid }
        return local
    }

    private func special(_ word: String, _ context: FunctionContext?) throws -> Int64? {
        if type != .time, word == "infinity" || word == "-infinity" { return word == "infinity" ? .max : .min }
        guard let context else { return nil }
        let (zone, now) = (context.settings.timeZone, PostgresTime.fromUnix(context.transactionTime))
        if type == .time { return word == "now" ? PostgresTime.split(zone.local(now)).time : word == "allballs" ? 0 : nil }
        var result: Int64
        if word == "now" || word == "epoch" {
            result = word == "epoch" ? PostgresTime.fromUnix(0) : type == .timestamptz ? now : zone.local(now)
        } else if let index = ["yesterday", "today", "tomorrow"].firstIndex(of: word) {
            result = try PostgresTime.timestamp(date: PostgresTime.date(of: zone.local(now)) + Int64(index - 1))
            if type == .timestamptz { result = zone.universal(result) }
        } else {
            return nil
        }
        return type == .date ? PostgresTime.date(of: result) : result
    }

    private var hasDate: Bool { numbers.count + (namedMonth == nil ? 0 : 1) >= 3 }

    private mutating func readFields() throws {
        while true {
            while cursor.next.isBlank || cursor.next == ascii(",") { cursor.offset += 1 }
            if cursor.isAtEnd { return }
            if cursor.next.isDigit {
                try readNumber()
            } else if cursor.next.isLetter {
                try readWord()
            } else if cursor.next == ascii("+") || cursor.next == ascii("-") && (hasDate || time != nil) {
                try readOffset()
            } else if hasDate || numbers.isEmpty && namedMonth == nil || !(cursor.skip("-") || cursor.skip("/") || cursor.skip(".")) {
                throw invalid
            } else if !cursor.next.isDigit, !cursor.next.isLetter {
                throw invalid
            }
        }
    }

    private mutating func readNumber() throws {
        let start = cursor.offset
        let number = cursor.number() ?? 0
        let digits = cursor.offset - start
        if cursor.skip(":") {
            guard let minute = cursor.number(), let second = cursor.skip(":") ? cursor.number() : cursor.next == ascii(".") ? nil : 0 else {
                throw invalid
            }
            try setTime(number, minute, second)
        } else if hasDate || type == .time && numbers.isEmpty && cursor.next != ascii("-") {
            guard digits == 6 || digits == 4 else { throw invalid }
            let compact = digits == 4 ? number * 100 : number
            try setTime(compact / 10_000, compact / 100 % 100, compact % 100)
        } else if numbers.isEmpty, namedMonth == nil, digits == 8 || digits == 6, cursor.next != ascii("-") {
            guard digits == 8 else { throw PostgresError.unsupported("a date of six digits", hint: "Write the date as YYYY-MM-DD.") }
            numbers = [(number / 10_000, 4), (number / 100 % 100, 2), (number % 100, 2)]
        } else {
            numbers.append((number, digits))
        }
    }

    private mutating func setTime(_ hour: Int64, _ minute: Int64, _ second: Int64) throws {
        guard time == nil else { throw invalid }
        guard hour <= 24, minute < 60, second <= 60 else { throw outOfRange }
        let seconds: Int64 = hour * 3600 + minute * 60 + second
        let total = seconds * 1_000_000 + Int64((cursor.fraction() * 1e6).rounded(.toNearestOrEven))
        guard total <= PostgresTime.day else { throw outOfRange }
        time = total
    }

    private mutating func readOffset() throws {
        let sign = cursor.sign()
        let start = cursor.offset
        guard zone == nil, var hours = cursor.number() else { throw invalid }
        var (minutes, seconds): (Int64, Int64) = (0, 0)
        if cursor.skip(":") {
            minutes = cursor.number() ?? 0
            if cursor.skip(":") { seconds = cursor.number() ?? 0 }
        } else if cursor.offset - start > 2 {
            (hours, minutes) = hours.quotientAndRemainder(dividingBy: 100)
        }
        guard hours < 16, minutes < 60, seconds < 60 else {
            throw PostgresError("22009", "time zone displacement out of range: \"\(cursor.bytes.string)\"")
        }
        let offset: Int64 = hours * 3600 + minutes * 60 + seconds
        zone = offset == 0 ? .utc : .fixed(sign * offset)
    }

    private mutating func readWord() throws {
        var word = cursor.take(while: \.isLetter).string.lowercased()
        func names(_ name: String) -> Bool { word == name.lowercased() || word == name.prefix(3).lowercased() }
        if word == "t", hasDate, cursor.next.isDigit { return }
        if word == "z", zone == nil {
            zone = .utc
        } else if word == "am" || word == "pm" {
            guard let clock = time else { throw invalid }
            let half = PostgresTime.day / 2
            guard clock < half + half / 12 else { throw outOfRange }
            time = clock % half + (word == "pm" ? half : 0)
        } else if word == "bc" || word == "ad" {
            isBeforeChrist = word == "bc"
        } else if namedMonth == nil, let index = CivilDate.monthNames.firstIndex(where: names) {
            namedMonth = Int64(index + 1)
        } else if !CivilDate.dayNames.contains(where: names) {
            word += cursor.take { !$0.isBlank }.string
            guard zone == nil, hasDate || time != nil else { throw invalid }
            do { zone = try .inExpression(word) } catch { throw word.contains("/") ? error : invalid }
        }
    }

    private func date(_ context: FunctionContext?) throws -> Int64 {
        guard numbers.count == (namedMonth == nil ? 3 : 2) else { throw invalid }
        let isYearFirst = numbers[0].digits > 2
        let year = numbers[isYearFirst ? 0 : numbers.count - 1]
        var rest = (isYearFirst ? numbers.dropFirst() : numbers.dropLast()).map(\.value)
        if let namedMonth { rest.insert(namedMonth, at: 0) } else if !isYearFirst, context?.settings.isDayFirst == true { rest.reverse() }
        var date = CivilDate(year.value, rest[0], rest[1])
        if year.digits <= 2, !isBeforeChrist { date.year += date.year < 70 ? 2000 : 1900 }
        guard date.year > 0 else { throw outOfRange }
        if isBeforeChrist { date.year = 1 - date.year }
        guard date.isValid else { throw outOfRange }
        return date.days
    }

    /// Seconds and their fraction without trailing zeros.
    static func seconds(_ microseconds: Int64, width: Int = 2) -> String {
        var fraction = zeroPadded(microseconds % 1_000_000, 6)
        while fraction.last == "0" { fraction.removeLast() }
        return zeroPadded(microseconds / 1_000_000, width) + (fraction.isEmpty ? "" : "." + fraction)
    }

    /// A time that is not negative.
    static func clock(_ time: Int64) -> String {
        "\(zeroPadded(time / 3_600_000_000, 2)):\(zeroPadded(time / 60_000_000 % 60, 2)):\(seconds(time % 60_000_000))"
    }

    /// JSON and SQLite's date functions need the minutes of the offset, and JSON has a `T` before the time.
    static func print(
        _ value: Int64, as type: PostgresType, in zone: PostgresTimeZone, separator: String = " ", hasFullOffset: Bool = false
    ) -> [UInt8] {
        if type.kind == .time { return Array(clock(value).utf8) }
        guard PostgresTime.isFinite(value) else { return Array((value > 0 ? "infinity" : "-infinity").utf8) }
        let offset = type.kind == .timestamptz ? zone.period(at: value).offset : 0
        let (date, time) = type.kind == .date ? (CivilDate(days: value), 0) : PostgresTime.split(value + offset * 1_000_000)
        var text = "\(zeroPadded(date.yearOfEra, 4))-\(zeroPadded(date.month, 2))-\(zeroPadded(date.day, 2))"
        if type.kind != .date { text += separator + clock(time) }
        if type.kind == .timestamptz { text += PostgresTimeZone.offsetText(offset) + (hasFullOffset && offset % 3600 == 0 ? ":00" : "") }
        return Array((date.year > 0 ? text : text + " BC").utf8)
    }
}

import PatinaCore

/// The template of `to_char`, `to_timestamp` and `to_date`.
struct DateTemplate {
    private enum Part {
        /// A separator is a space or an ASCII sign outside of quotes.
        case literal(UInt8, isSeparator: Bool)
        /// `name` is in upper case, and `spelling` is as written. `isFilled` is false after `FM`.
        case field(name: String, spelling: String, isFilled: Bool, suffix: String?)
    }

    /// Longer names come before their prefixes.
    private static let names: [String] = """
        A.D. A.M. B.C. P.M. AD AM BC PM CC DAY DDD DD DY D FF1 FF2 FF3 FF4 FF5 FF6 FX HH24 HH12 HH IDDD ID IW IYYY IYY IY I J MI MM \
        MONTH MON MS OF Q RM SSSSS SSSS SS TM TZH TZM TZ US WW W Y,YYY YYYY YYY YY Y
        """.split(separator: " ").map(String.init)

    private var parts: [Part] = []

    static func add(to library: inout FunctionLibrary) {
        library.add("to_char(timestamp, text) text stable;to_char(timestamptz, text) text stable;to_char(interval, text) text stable") {
            try DateTemplate($0.bytes(1)).print($0)
        }
        library.add(
            "to_char(int4, text) text;to_char(int8, text) text;to_char(numeric, text) text;"
                + "to_char(float4, text) text;to_char(float8, text) text"
        ) {
            try number(PostgresNumeric(text: $0.printed(0)), $0.string(1), isExact: $0.types[0].kind != .float)
        }
        library.add("to_date(text, text) date stable") { .integer(try DateTemplate($0.bytes(1)).read($0.bytes(0)).date) }
        library.add("to_timestamp(text, text) timestamptz stable") { call in
            let (date, time, zone) = try DateTemplate(call.bytes(1)).read(call.bytes(0))
            return .integer(
                try PostgresTime.convert(
                    PostgresTime.timestamp(date: date, time: time), in: zone ?? call.context.settings.timeZone, toLocal: false))
        }
    }

    private init(_ text: [UInt8]) throws {
        guard text.count <= PostgresValueLimits.patternInstructions else { throw PostgresError("54000", "the template is too long") }
        var cursor = TextCursor(text)
        while !cursor.isAtEnd {
            let isFilled = !(cursor.skip(word: "FM") || cursor.skip(word: "fm"))
            let start = cursor.offset
            let capitalized = ["Day", "Dy", "Month", "Mon"].first { text[start...].starts(with: $0.utf8) }?.uppercased()
            let name =
                capitalized
                ?? (cursor.next.isLetter ? Self.names : []).first {
                    text[start...].starts(with: $0.utf8)
                        || !["OF", "TZH", "TZM"].contains($0) && text[start...].starts(with: $0.lowercased().utf8)
                }
            if let name {
                let spelling = try cursor.take(name.utf8.count).string
                parts.append(
                    .field(name: name, spelling: spelling, isFilled: isFilled, suffix: ["TH", "th"].first { cursor.skip(word: $0) }))
            } else if cursor.skip("\"") {
                while !cursor.isAtEnd, !cursor.skip("\"") {
                    if cursor.peek(1) != 0 { _ = cursor.skip("\\") }
                    parts.append(.literal(try cursor.bigEndian(UInt8.self), isSeparator: false))
                }
            } else if !cursor.isAtEnd {
                if cursor.peek(1) == 34 { _ = cursor.skip("\\") }
                let byte = try cursor.bigEndian(UInt8.self)
                parts.append(.literal(byte, isSeparator: Self.isSeparator(byte)))
            }
        }
    }

    private static func isSeparator(_ byte: UInt8) -> Bool { byte.isBlank || (33...126).contains(byte) && !byte.isLetter && !byte.isDigit }

    private static func unsupported(_ field: String) -> PostgresError { .unsupported("the template pattern \(field) in this call") }

    /// The value and the width of a field of the time of day.
    private static func number(_ name: String, time: Int64) -> (Int64, Int)? {
        switch name {
        case "HH24": return (time / 3_600_000_000, 2)
        case "HH12", "HH": return ((time / 3_600_000_000 + 11) % 12 + 1, 2)
        case "MI": return (time / 60_000_000 % 60, 2)
        case "SS": return (time / 1_000_000 % 60, 2)
        case "SSSS", "SSSSS": return (time / 1_000_000, 1)
        default: return nil
        }
    }

    private static func number(_ name: String, date: CivilDate) -> (Int64, Int)? {
        switch name {
        case "YYYY", "YYY", "YY", "Y", "IYYY", "IYY", "IY", "I":
            let year = name.first == "Y" ? date.yearOfEra : CivilDate(date.isoWeek.year, 1, 1).yearOfEra
            return (year % [10, 100, 1000, .max][name.count - 1], name.count)
        case "CC" where date.year > 0: return ((date.year + 99) / 100, 2)
        case "Q": return ((date.month + 2) / 3, 1)
        case "MM": return (date.month, 2)
        case "WW": return ((date.dayOfYear + 6) / 7, 2)
        case "IW": return (date.isoWeek.week, 2)
        case "W": return ((date.day + 6) / 7, 1)
        case "DDD": return (date.dayOfYear, 3)
        case "IDDD": return (date.isoWeek.week * 7 - 7 + date.isoWeekday, 3)
        case "DD": return (date.day, 2)
        case "D": return (date.weekday + 1, 1)
        case "ID": return (date.isoWeekday, 1)
        case "J": return (date.days + 2_451_545, 1)
        default: return nil
        }
    }

    private static func word(_ name: String, _ date: CivilDate, _ time: Int64, _ period: PostgresTimeZone.Period) -> String? {
        switch name {
        case "MONTH", "MON": String(CivilDate.monthNames[Int(date.month) - 1].prefix(name == "MON" ? 3 : 9))
        case "DAY", "DY": String(CivilDate.dayNames[Int(date.weekday)].prefix(name == "DY" ? 3 : 9))
        case "AM", "PM": time < PostgresTime.day / 2 ? "AM" : "PM"
        case "A.M.", "P.M.": time < PostgresTime.day / 2 ? "A.M." : "P.M."
        case "AD", "BC": date.year > 0 ? "AD" : "BC"
        case "A.D.", "B.C.": date.year > 0 ? "A.D." : "B.C."
        case "TZ": period.abbreviation
        case "OF": PostgresTimeZone.offsetText(period.offset / 60 * 60)
        case "TZH": String(PostgresTimeZone.offsetText(period.offset).prefix(3))
        case "TZM": zeroPadded(abs(period.offset) / 60 % 60, 2)
        case "FX": ""
        default: nil
        }
    }

    private func print(_ call: FunctionArguments) throws -> Value {
        let interval = call.types[0] == .interval ? try call.interval(0) : nil
        let value = interval == nil ? try call.integer(0) : 0
        guard PostgresTime.isFinite(value), !parts.isEmpty else { return .null }
        let period = call.types[0] == .timestamptz ? call.zone(of: 0).period(at: value) : .init(offset: 0, abbreviation: "")
        var (date, time) = PostgresTime.split(value + period.offset * 1_000_000)
        if let interval {
            guard min(interval.months, interval.days, interval.microseconds) >= 0 else {
                throw PostgresError.unsupported("to_char of a negative interval")
            }
            (date, time) = (CivilDate(1, interval.months % 12, interval.days), interval.microseconds)
        }
        var text: [UInt8] = []
        for part in parts {
            guard case .field(let name, let spelling, let isFilled, let suffix) = part else {
                if case .literal(let byte, _) = part { text.append(byte) }
                continue
            }
            let hasDate = interval == nil || name == "MM" || name == "DD"
            if let (number, width) = Self.number(name, time: time) ?? (hasDate ? Self.number(name, date: date) : nil) {
                let ending = number % 10 > 3 || number / 10 % 10 == 1 ? "th" : ["th", "st", "nd", "rd"][Int(max(0, number) % 10)]
                text +=
                    (zeroPadded(number, isFilled ? width : 1) + (suffix == "TH" ? ending.uppercased() : suffix == nil ? "" : ending)).utf8
            } else if let digits = name == "MS" ? 3 : name == "US" ? 6 : name.hasPrefix("FF") ? Int(name.dropFirst(2)) : nil, suffix == nil
            {
                text += zeroPadded(time % 1_000_000, 6).utf8.prefix(digits)
            } else if interval == nil, let word = Self.word(name, date, time, period), isFilled || name != "OF" {
                text += (spelling == name ? word.uppercased() : spelling.first?.isLowercase == true ? word.lowercased() : word).utf8
                if isFilled, name == "MONTH" || name == "DAY" { text += repeatElement(32, count: 9 - word.count) }
            } else {
                throw Self.unsupported(spelling)
            }
        }
        return .text(text)
    }

    private static let readableWidths = [
        "YYYY": 4, "YY": 2, "MM": 2, "DD": 2, "HH24": 2, "HH12": 2, "HH": 2, "MI": 2, "SS": 2, "MS": 3, "US": 6, "TZH": 2, "TZM": 2,
    ]

    private func read(_ text: [UInt8]) throws -> (date: Int64, time: Int64, zone: PostgresTimeZone?) {
        var cursor = TextCursor(text.map { $0.isLetter ? $0 | 32 : $0 })
        var fields: [String: Int64] = [:]
        // The blanks that were skipped without a part of the template. Each stands in for one of the literal characters that follow.
        var spareBlanks = cursor.take(while: \.isBlank).count
        for (index, part) in parts.enumerated() where !cursor.isAtEnd {
            guard case .field(let name, let spelling, let isFilled, let suffix) = part else {
                guard case .literal(let byte, let isSeparator) = part, !byte.isContinuation else { continue }
                if isSeparator ? Self.isSeparator(cursor.next) : spareBlanks <= 0 {
                    cursor.offset = text.offset(after: 1, from: cursor.offset)
                } else {
                    spareBlanks -= 1
                }
                continue
            }
            let invalid = PostgresError("22007", "invalid value for \"\(spelling)\" in \"\(PostgresError.excerpt(text))\"")
            func choose(_ words: [String], length: Int = 9) throws -> Int64 {
                guard let index = words.firstIndex(where: { cursor.skip(word: $0.prefix(length).lowercased()) }) else { throw invalid }
                return Int64(index)
            }
            cursor.skipBlanks()
            var (key, value): (String, Int64) = (name, 0)
            switch name {
            case "MONTH", "MON": (key, value) = ("MM", try choose(CivilDate.monthNames, length: name == "MON" ? 3 : 9) + 1)
            case "DAY", "DY": value = try choose(CivilDate.dayNames, length: name == "DY" ? 3 : 9)
            case "AM", "PM": (key, value) = ("PM", try choose(["am", "pm"]))
            default:
                guard let width = Self.readableWidths[name], suffix == nil else { throw Self.unsupported(spelling) }
                if name == "TZH" {
                    fields["sign"] = cursor.offset > 0 && text[cursor.offset - 1] == ascii("-") ? -cursor.sign() : cursor.sign()
                }
                var isAdjacent = false
                if isFilled, index + 1 < parts.count, case .field(let next, _, _, _) = parts[index + 1] {
                    isAdjacent = Self.readableWidths[next] != nil
                }
                let start = cursor.offset
                guard let number = cursor.number(digits: isAdjacent ? width : 9), !isAdjacent || cursor.offset - start == width else {
                    throw invalid
                }
                value = number
                if name == "MS" || name == "US" { for _ in min(width, cursor.offset - start)..<width { value *= 10 } }
                if name == "YY", cursor.offset - start < 4 { value += value < 70 ? 2000 : value < 100 ? 1900 : value < 520 ? 2000 : 1000 }
                key = name == "YY" ? "YYYY" : name == "HH" ? "HH12" : name
            }
            guard fields.updateValue(value, forKey: key) ?? value == value else {
                throw PostgresError("22007", "conflicting values for \"\(spelling)\"")
            }
            spareBlanks = cursor.take(while: \.isBlank).count
        }
        return try Self.assemble(fields, text)
    }

    private static func assemble(_ fields: [String: Int64], _ text: [UInt8]) throws -> (date: Int64, time: Int64, zone: PostgresTimeZone?) {
        func field(_ name: String) -> Int64 { fields[name] ?? 0 }
        let date = CivilDate(field("YYYY"), max(1, field("MM")), max(1, field("DD")))
        var hour = fields["HH12"] ?? field("HH24")
        if fields["HH12"] != nil || fields["PM"] != nil {
            guard (1...12).contains(hour) else { throw PostgresError("22007", "hour \"\(hour)\" is invalid for the 12-hour clock") }
            hour = hour % 12 + 12 * field("PM")
        }
        let fraction = field("MS") * 1000 + field("US")
        guard date.isValid, hour < 24, field("MI") < 60, field("SS") < 60, fraction < 1_000_000, field("TZH") < 16, field("TZM") < 60 else {
            throw PostgresError("22008", "date/time field value out of range: \"\(PostgresError.excerpt(text))\"")
        }
        let seconds: Int64 = hour * 3600 + field("MI") * 60 + field("SS")
        let offset: Int64 = field("TZH") * 3600 + field("TZM") * 60
        return (try PostgresTime.checked(date: date.days), seconds * 1_000_000 + fraction, fields["sign"].map { .fixed($0 * offset) })
    }

    /// `to_char` of a number, for templates of `FM`, `9`, `0`, a decimal point and group separators.
    private static func number(_ number: PostgresNumeric, _ template: String, isExact: Bool) throws -> Value {
        let isFilled = !template.uppercased().hasPrefix("FM")
        let pattern = template.uppercased().utf8.dropFirst(isFilled ? 0 : 2).map { $0 == ascii("D") ? 46 : $0 == ascii("G") ? 44 : $0 }
        let halves = pattern.split(separator: 46, omittingEmptySubsequences: false).map(Array.init)
        let (whole, fraction) = (halves[0], halves.count > 1 ? halves[1] : [])
        let places = whole.filter(\.isDigit)
        guard halves.count <= 2, pattern.allSatisfy({ "90,.".utf8.contains($0) }), !fraction.contains(44), whole.first?.isDigit == true,
            whole.last != 44,
            halves.count == 1 || !fraction.isEmpty, number.special == nil, pattern.count <= 100,
            isExact || number.scale <= fraction.count && fraction.count < 4
        else { throw unsupported(template) }
        let rounded = number.rounded(to: fraction.count)
        guard rounded.exponent <= places.count else { throw unsupported(template) }
        let all = rounded.magnitude.digits
        var digits = ([UInt8](repeating: 48, count: places.count + fraction.count - all.count) + all)[...]
        var text: [UInt8] = []
        for (index, symbol) in whole.enumerated() {
            let digit = symbol == 44 ? 44 : digits.removeFirst()
            let isLast = index == whole.count - 1 && (fraction.isEmpty || !isFilled && rounded.isZero && !fraction.contains(48))
            if !text.isEmpty || digit > 48 || symbol == 48 || isLast { text.append(digit) }
        }
        while !isFilled, digits.last == 48, !fraction[(digits.count - 1)...].contains(48) { digits.removeLast() }
        if rounded.isNegative { text.insert(ascii("-"), at: 0) }
        let padding = [UInt8](repeating: 32, count: isFilled ? whole.count + 1 - text.count : 0)
        return .text(padding + text + (fraction.isEmpty ? [] : [46] + Array(digits)))
    }
}

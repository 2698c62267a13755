/// The HCL tokenizer. It reads white space, comments, names, strings, heredocs and numbers, and never traps on any input.
struct HCLScanner {
    enum Token: Hashable {
        /// A name, or a word such as `true`.
        case word(String)
        case string(String)
        case integer(Int64)
        case real(Double)
        /// One of `{ } [ ] = ,`
        case mark(UInt8)
        case end
    }

    private let bytes: [UInt8]
    private var position = 0
    /// Where the token began that was read last.
    private(set) var start = 0
    /// Whether a line ended between that token and the one before.
    private(set) var isOnNewLine = true

    init(_ text: String) { bytes = Array(text.utf8) }

    func error(_ reason: String, at offset: Int? = nil) -> HCLError {
        let before = bytes[..<min(offset ?? start, bytes.count)]
        let line = before.reduce(1) { $1 == UInt8(ascii: "\n") ? $0 + 1 : $0 }
        let column = before.count - (before.lastIndex(of: UInt8(ascii: "\n")).map { $0 + 1 } ?? 0) + 1
        return HCLError(line: line, column: column, reason: reason)
    }

    private func peek(_ distance: Int = 0) -> UInt8? { position + distance < bytes.count ? bytes[position + distance] : nil }

    mutating func next() throws(HCLError) -> Token {
        try skipBlanks()
        start = position
        guard let first = peek() else { return .end }
        switch first {
        case UInt8(ascii: "{"), UInt8(ascii: "}"), UInt8(ascii: "["), UInt8(ascii: "]"), UInt8(ascii: "="), UInt8(ascii: ","):
            position += 1
            return .mark(first)
        case UInt8(ascii: "\""): return .string(try string())
        case UInt8(ascii: "<"): return .string(try heredoc())
        case UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "-"), UInt8(ascii: "+"), UInt8(ascii: "."): return try number()
        case _ where Self.isLetter(first):
            while let byte = peek(), Self.isPartOfWord(byte) { position += 1 }
            return .word(String(decoding: bytes[start..<position], as: UTF8.self))
        case UInt8(ascii: "'"): throw error("strings need double quotes, not single quotes")
        case UInt8(ascii: ":"): throw error("use '=' between a name and its value, not ':'")
        case UInt8(ascii: ";"): throw error("unexpected ';' after a value: remove it")
        default:
            let text = String(decoding: bytes[position...].prefix(4), as: UTF8.self).first.map { "'\($0)'" } ?? "this"
            throw error("unexpected \(text); strings need double quotes")
        }
    }

    private static func isLetter(_ byte: UInt8) -> Bool {
        UInt8(ascii: "a")...UInt8(ascii: "z") ~= byte | 0x20 || byte == UInt8(ascii: "_") || byte >= 0x80
    }

    private static func isDigit(_ byte: UInt8) -> Bool { UInt8(ascii: "0")...UInt8(ascii: "9") ~= byte }

    private static func isPartOfWord(_ byte: UInt8) -> Bool {
        isLetter(byte) || isDigit(byte) || byte == UInt8(ascii: "-") || byte == UInt8(ascii: ".")
    }

    // MARK: Between tokens

    private mutating func skipBlanks() throws(HCLError) {
        isOnNewLine = position == 0
        while let first = peek() {
            switch (first, peek(1)) {
            case (UInt8(ascii: "\n"), _):
                isOnNewLine = true
                position += 1
            case (0x20, _), (0x09, _), (0x0D, _): position += 1
            case (UInt8(ascii: "#"), _), (UInt8(ascii: "/"), UInt8(ascii: "/")):
                while let byte = peek(), byte != UInt8(ascii: "\n") { position += 1 }
            case (UInt8(ascii: "/"), UInt8(ascii: "*")):
                let opening = position
                position += 2
                while !(peek() == UInt8(ascii: "*") && peek(1) == UInt8(ascii: "/")) {
                    guard peek() != nil else { throw error("this comment is not closed: add */", at: opening) }
                    position += 1
                }
                position += 2
            default: return
            }
        }
    }

    // MARK: Texts

    private mutating func string() throws(HCLError) -> String {
        position += 1
        var text: [UInt8] = []
        // Everything between ${ and } is kept verbatim, including quotes.
        var depth = 0
        while let byte = peek(), byte != UInt8(ascii: "\n") || depth > 0 {
            switch byte {
            case UInt8(ascii: "\"") where depth == 0:
                position += 1
                return String(decoding: text, as: UTF8.self)
            case UInt8(ascii: "\\") where depth == 0:
                try escape(into: &text)
                continue
            case UInt8(ascii: "$") where peek(1) == UInt8(ascii: "{"):
                text.append(byte)
                position += 1
                depth += 1
            case UInt8(ascii: "{") where depth > 0: depth += 1
            case UInt8(ascii: "}") where depth > 0: depth -= 1
            default: break
            }
            text.append(bytes[position])
            position += 1
        }
        throw error("this string is not closed: add a double quote on the same line")
    }

    private mutating func escape(into text: inout [UInt8]) throws(HCLError) {
        let place = position
        let letter = peek(1)
        position += 2
        switch letter {
        case UInt8(ascii: "a"): text.append(0x07)
        case UInt8(ascii: "b"): text.append(0x08)
        case UInt8(ascii: "t"): text.append(0x09)
        case UInt8(ascii: "n"): text.append(0x0A)
        case UInt8(ascii: "v"): text.append(0x0B)
        case UInt8(ascii: "f"): text.append(0x0C)
        case UInt8(ascii: "r"): text.append(0x0D)
        case UInt8(ascii: "\""), UInt8(ascii: "\\"): text.append(letter ?? 0)
        case .some(UInt8(ascii: "0")...UInt8(ascii: "7")):
            position -= 1
            guard let byte = digits(3, radix: 8).flatMap(UInt8.init(exactly:)) else {
                throw error("\\ must be followed by the 3 octal digits of a byte, up to 377", at: place)
            }
            text.append(byte)
        case UInt8(ascii: "x"):
            guard let byte = digits(2, radix: 16).flatMap(UInt8.init(exactly:)) else {
                throw error("\\x must be followed by the 2 hexadecimal digits of a byte", at: place)
            }
            text.append(byte)
        case UInt8(ascii: "u"), UInt8(ascii: "U"):
            let count = letter == UInt8(ascii: "u") ? 4 : 8
            guard let scalar = digits(count, radix: 16).flatMap(Unicode.Scalar.init) else {
                throw error("\\\(count == 4 ? "u" : "U") must be followed by the \(count) hexadecimal digits of a character", at: place)
            }
            text += Array(String(Character(scalar)).utf8)
        default: throw error("a backslash must be followed by one of a b f n r t v x u \" \\; write \\\\ for a backslash", at: place)
        }
    }

    /// Consumes exactly `count` digits and returns their value, or nil if they are missing.
    private mutating func digits(_ count: Int, radix: Int) -> UInt32? {
        let digits = bytes[min(position, bytes.count)...].prefix(count)
        guard digits.count == count, digits.allSatisfy({ $0 != UInt8(ascii: "+") && $0 != UInt8(ascii: "-") }) else { return nil }
        position += count
        return UInt32(String(decoding: digits, as: UTF8.self), radix: radix)
    }

    /// Reads a heredoc. `<<END` includes the lines up to the `END` marker, and the marker's indentation. `<<-END` instead removes that
    /// indentation from each line, unless any line, even an empty one, has less.
    private mutating func heredoc() throws(HCLError) -> String {
        guard peek(1) == UInt8(ascii: "<") else { throw error("unexpected '<'; a multi-line string begins with <<END") }
        position += 2
        let isIndented = peek() == UInt8(ascii: "-")
        if isIndented { position += 1 }
        let name = takeLine().filter { $0 != 0x0D && $0 != 0x20 && $0 != 0x09 }
        guard !name.isEmpty, name.allSatisfy(Self.isPartOfWord) else {
            throw error("<< must be followed by a word, such as <<END; the string ends at a line with that word")
        }
        var lines: [ArraySlice<UInt8>] = []
        while position < bytes.count {
            let line = takeLine()
            let blanks = line.prefix(while: Self.isBlank)
            if line.dropFirst(blanks.count).filter({ $0 != 0x0D }) == name {
                // Leave the line ending for the next token.
                if bytes[position - 1] == UInt8(ascii: "\n") { position -= 1 }
                let taken = isIndented && lines.allSatisfy { $0.starts(with: blanks) } ? blanks.count : 0
                return String(decoding: lines.flatMap { $0.dropFirst(taken) + [0x0A] } + (isIndented ? [] : blanks), as: UTF8.self)
            }
            lines.append(line)
        }
        throw error("this string is not closed: add a line with \(String(decoding: name, as: UTF8.self))")
    }

    private static func isBlank(_ byte: UInt8) -> Bool { byte == 0x20 || byte == 0x09 }

    /// The rest of a line, without its end, which is passed over.
    private mutating func takeLine() -> ArraySlice<UInt8> {
        let rest = bytes[position...]
        let end = rest.firstIndex(of: UInt8(ascii: "\n")) ?? bytes.endIndex
        position = min(end + 1, bytes.count)
        return rest[..<end]
    }

    // MARK: Numbers

    private mutating func number() throws(HCLError) -> Token {
        while let byte = peek(), Self.isPartOfWord(byte) || byte == UInt8(ascii: "+") { position += 1 }
        let text = String(decoding: bytes[start..<position], as: UTF8.self)
        let digits = text.drop { $0 == "-" || $0 == "+" }
        let isNegative = text.hasPrefix("-")
        if digits.lowercased().hasPrefix("0x"), text.count - digits.count <= 1, let number = Int64(digits.dropFirst(2), radix: 16) {
            return .integer(isNegative ? -number : number)
        }
        if digits.count > 1, digits.hasPrefix("0"), digits.utf8.allSatisfy(Self.isDigit) {
            guard text.count - digits.count <= 1, let number = Int64(digits, radix: 8) else {
                throw error("'\(text)' is not a valid number: a leading 0 means octal, which allows only the digits 0 to 7")
            }
            return .integer(isNegative ? -number : number)
        }
        if let number = Int64(text) { return .integer(number) }
        if digits.first.map({ $0.isNumber || $0 == "." }) ?? false,
            digits.utf8.allSatisfy({ Self.isDigit($0) || "+-.eE".utf8.contains($0) }),
            let number = Double(text), number.isFinite
        {
            return .real(number)
        }
        throw error("'\(text)' is not a valid number; strings and durations such as \"10s\" need double quotes")
    }
}

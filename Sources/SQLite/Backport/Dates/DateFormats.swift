/// Validates `strftime` formats and translates newer specifiers. SQLite silently returns NULL for a specifier that it lacks.
///
/// The translation is needed before SQLite 3.44. The validation applies to every version.
enum DateFormats {
    /// The specifiers of every supported SQLite version.
    static let always = "%d %f %H %j %J %m %M %s %S %w %W %Y %%"

    /// The maximum length of a format in bytes. SQLite cannot be interrupted while it expands one.
    static let longest = 100_000

    enum Fitting: Equatable {
        /// An equivalent format that this SQLite supports.
        case format(String)
        /// The reason why there is no equivalent.
        case refused(String)
    }

    /// Why a format of this many bytes is refused; nil when it is not.
    static func refusal(ofLength count: Int) -> String? {
        count <= longest ? nil : "the strftime() format has \(count) bytes; the limit is \(longest)"
    }

    static func fit(_ format: String, _ modifiers: DateModifiers) -> Fitting {
        if let reason = refusal(ofLength: format.utf8.count) { return .refused(reason) }
        var text = ""
        // Not by characters: comparing one with thousands of combining marks takes quadratic time.
        var rest = format.unicodeScalars[...]
        while let place = rest.firstIndex(of: "%") {
            let letter = rest[place...].dropFirst().first.map { Character($0) }
            guard let letter, let part = part(letter, modifiers.version) else {
                return .refused(
                    "SQLite \(modifiers.versionText) does not support '%\(letter.map(String.init) ?? "")' in a strftime() "
                        + "format: use \(always)")
            }
            text += String(rest[..<place]) + part
            rest = rest[place...].dropFirst(2)
        }
        return .format(text + String(rest))
    }

    /// The specifier, or its equivalent in this SQLite version; nil if there is none.
    static func part(_ letter: Character, _ version: Int32) -> String? {
        let part = "%\(letter)"
        if letter != " ", always.contains(part) { return part }
        if "eFIklpPRTu".contains(letter), version >= 3_044_000 { return part }
        if "GgUV".contains(letter), version >= 3_046_000 { return part }
        return switch letter {
        case "F": "%Y-%m-%d"
        case "T": "%H:%M:%S"
        case "R": "%H:%M"
        default: nil
        }
    }
}

/// The keywords, operators and punctuation of the language.
enum ScriptSymbol: String {
    case leftBrace = "{"
    case rightBrace = "}"
    case leftParenthesis = "("
    case rightParenthesis = ")"
    case leftBracket = "["
    case rightBracket = "]"
    case unit = "()"
    case mapStart = "#{"
    case semicolon = ";"
    case colon = ":"
    case doubleColon = "::"
    case doubleArrow = "=>"
    case underscore = "_"
    case comma = ","
    case period = "."
    case optionalPeriod = "?."
    case optionalBracket = "?["
    case range = ".."
    case closedRange = "..="
    case plus = "+"
    case minus = "-"
    case multiply = "*"
    case divide = "/"
    case modulo = "%"
    case power = "**"
    case shiftLeft = "<<"
    case shiftRight = ">>"
    case equal = "=="
    case notEqual = "!="
    case less = "<"
    case lessOrEqual = "<="
    case greater = ">"
    case greaterOrEqual = ">="
    case not = "!"
    case and = "&&"
    case or = "||"
    case ampersand = "&"
    case pipe = "|"
    case caret = "^"
    case coalesce = "??"
    case assign = "="
    case plusAssign = "+="
    case minusAssign = "-="
    case multiplyAssign = "*="
    case divideAssign = "/="
    case moduloAssign = "%="
    case powerAssign = "**="
    case shiftLeftAssign = "<<="
    case shiftRightAssign = ">>="
    case andAssign = "&="
    case orAssign = "|="
    case xorAssign = "^="
    case `true`, `false`, `let`, const, `if`, `else`, `switch`, `do`, `while`, until, loop, `for`, `in`
    case notIn = "!in"
    case `continue`, `break`, `return`, `throw`, `try`, `catch`, fn, `private`, `import`, export, `as`

    /// The precedence as a binary operator, or 0 if it is not one.
    var precedence: Int {
        switch self {
        case .or, .caret, .pipe: 30
        case .and, .ampersand: 60
        case .equal, .notEqual: 90
        case .in, .notIn: 110
        case .less, .lessOrEqual, .greater, .greaterOrEqual: 130
        case .coalesce: 135
        case .range, .closedRange: 140
        case .plus, .minus: 150
        case .multiply, .divide, .modulo: 180
        case .power: 190
        case .shiftLeft, .shiftRight: 210
        default: 0
        }
    }

    /// True if a following plus or minus sign is part of a number.
    var startsOperand: Bool {
        switch self {
        case .semicolon, .colon, .comma, .coalesce, .range, .closedRange, .leftBrace, .leftParenthesis, .leftBracket, .optionalBracket,
            .plus, .minus, .multiply, .divide, .modulo, .power, .shiftLeft, .shiftRight, .assign, .equal, .notEqual, .less, .greater,
            .lessOrEqual, .greaterOrEqual, .not, .pipe, .ampersand, .and, .or, .caret, .if, .while, .until, .in, .notIn, .return, .throw:
            true
        default: assigned != nil
        }
    }

    var isKeyword: Bool { rawValue.first!.isLetter }
}

/// A token that the lexer passes to the parser.
enum ScriptToken {
    case end
    case integer(Int64)
    case float(Double)
    case character(Unicode.Scalar)
    case string(String)
    /// The part of a text in back-ticks before `${`. What is in the braces follows as tokens, then the next part.
    case interpolated(String)
    case identifier(String)
    /// A reserved word or symbol.
    case reserved(String)
    case symbol(ScriptSymbol)
    case fault(ScriptSyntaxError)
    /// Text of a template outside of its tags; the same before `${`.
    case text(String)
    case interpolatedText(String)
    /// `<%=` of a template, and the end of such a tag.
    case output
    case outputEnd

    var symbol: ScriptSymbol? {
        if case .symbol(let symbol) = self { return symbol }
        return nil
    }

    var startsOperand: Bool {
        switch self {
        case .symbol(let symbol): symbol.startsOperand
        case .fault, .text, .interpolatedText, .output: true
        default: false
        }
    }

    /// The spelling used in error messages.
    var spelling: String {
        switch self {
        case .end: "end of the script"
        case .integer(let value): String(value)
        case .float(let value): FloatText(value).display
        case .character(let value): String(Character(value))
        case .string(let value): "\"\(value)\""
        case .interpolated: "string"
        case .identifier(let name), .reserved(let name): name
        case .symbol(let symbol): symbol.rawValue
        case .fault(let fault): fault.text
        case .text, .interpolatedText: "text of the template"
        case .output: "<%="
        case .outputEnd: "%>"
        }
    }
}

/// The words and symbols that scripts cannot use as names.
enum ReservedWords {
    /// Words reserved for future use, and the names of keyword functions.
    static let all: Set<String> = functions.union([
        "async", "await", "case", "default", "go", "goto", "is", "match", "module", "new", "nil", "null", "package", "protected", "public",
        "shared", "spawn", "static", "super", "sync", "this", "thread", "use", "var", "void", "with", "yield",
    ])

    /// The reserved words that may be called as functions.
    static let functions: Set<String> = [
        "Fn", "call", "curry", "debug", "eval", "is_def_fn", "is_def_var", "is_shared", "print", "type_of",
    ]

    /// The reserved words that may be called after a dot.
    static let methods: Set<String> = ["call", "curry", "is_shared", "type_of"]

    /// Symbols from other languages, with a hint for each.
    static let advice: [String: String] = [
        "===": "'===' is not a valid operator. This is not JavaScript! Should it be '=='?",
        "!==": "'!==' is not a valid operator. This is not JavaScript! Should it be '!='?",
        "->": "'->' is not a valid symbol. This is not C or C++!",
        "<-": "'<-' is not a valid symbol. This is not Go! Should it be '<='?",
        ":=": "':=' is not a valid assignment operator. This is not Go or Pascal! Should it be simply '='?",
        ":;": "':;' is not a valid symbol. Should it be '::'?",
        "::<": "'::<>' is not a valid symbol. This is not Rust! Should it be '::'?",
        "(*": "'(* .. *)' is not a valid comment format. This is not Pascal! Should it be '/* .. */'?",
        "*)": "'(* .. *)' is not a valid comment format. This is not Pascal! Should it be '/* .. */'?",
        "# {": "'#' is not a valid symbol. Should it be '#{'?",
    ]

    /// Letters, digits and underscores, with a letter before the first digit.
    static func isIdentifier(_ text: String) -> Bool {
        var sawLetter = false
        for byte in text.utf8 {
            if isLetter(byte) { sawLetter = true } else if byte != UInt8(ascii: "_"), !(sawLetter && isDigit(byte)) { return false }
        }
        return sawLetter
    }

    /// Whether a function of a script may have this name.
    static func isFunctionName(_ text: String) -> Bool { isIdentifier(text) && !all.contains(text) && ScriptSymbol(rawValue: text) == nil }

    private static func isLetter(_ byte: UInt8) -> Bool { (byte | 0x20) >= UInt8(ascii: "a") && (byte | 0x20) <= UInt8(ascii: "z") }
    private static func isDigit(_ byte: UInt8) -> Bool { byte >= UInt8(ascii: "0") && byte <= UInt8(ascii: "9") }
}

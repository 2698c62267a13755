import CSQLite
import Glibc
import PatinaProtocol
import Testing

@testable import PatinaStore

/// Goal: the scanner finds the tokens that SQLite finds, in any text. Method: both read texts that are made of what is odd.
@Suite("SQL scanner")
struct SQLScannerTests {
    private typealias Tokenizer = @convention(c) (UnsafePointer<UInt8>, UnsafeMutablePointer<Int32>) -> Int32

    /// No part of SQLite's interface. Debian 12's library shows it.
    private static let tokenizer = dlsym(dlopen(nil, RTLD_NOW), "sqlite3GetToken").map { unsafeBitCast($0, to: Tokenizer.self) }

    private static let pieces =
        (#"' '' " ` [ ] x' X'0a' ? ?1 : :: @ # $ $a :a $a( ( ) -- - /* */ / * . 0 1 0x 0xf e E+ e- + _ a g x é < > = ! | , ;"#
        .split(separator: " ").map(String.init) + [" ", " ", "\n", "\t", "\u{B}", "\u{C}", "\r", "\u{FEFF}"]).map { Array($0.utf8) }

    private static func texts(_ count: Int, pieces most: Int) -> [[UInt8]] {
        var random = Random(seed: 38)
        return (0..<count).map { _ in (0...random.below(most)).flatMap { _ in pieces[random.below(pieces.count)] } }
    }

    private static func shown(_ bytes: some Collection<UInt8>) -> String { String(decoding: bytes, as: UTF8.self) }

    @Test(
        "scanner: tokens have the bounds and the kinds that SQLite's tokenizer gives them",
        .enabled(if: tokenizer != nil, "this SQLite does not export its tokenizer"))
    func besideTokenizer() throws {
        let tokenizer = try #require(Self.tokenizer)
        func tokens(_ text: [UInt8]) -> [(type: Int32, range: Range<Int>)] {
            (text + [0]).withUnsafeBufferPointer { bytes in
                var (found, start): ([(type: Int32, range: Range<Int>)], Int) = ([], 0)
                while start < text.count, let base = bytes.baseAddress {
                    var type: Int32 = 0
                    let end = start + Int(tokenizer(base + start, &type))
                    found.append((type, start..<end))
                    start = end
                }
                return found
            }
        }
        // Their numbers differ from version to version.
        func type(_ sample: String) -> Int32 { tokens(Array(sample.utf8))[0].type }
        let blanks = [type(" "), type("--")]
        let kinds: [Int32: SQLScanner.Kind] = [
            type("?"): .parameter, type("''"): .string, type("x''"): .blob, type("1"): .number, type("1.5"): .number,
        ]
        // Every byte, in every state in which the tokenizer can be.
        let beginnings = ["", " ", "a", "x", "x'", "1", "1.", "1e", "1e+", "0x", "0x1", "?", ":", "$a", "$a:", "$a(", "'", "[", "/*", "--"]
        var texts = Self.texts(30_000, pieces: 8)
        for first in beginnings + ["-", "<", ">", "=", "!", "|", "/", "."] {
            for byte in 1...UInt8.max {
                let text: [UInt8] = Array(first.utf8) + [byte]
                texts += [text, text + [UInt8(ascii: "1")]]
            }
        }
        var wrong: [String] = []
        for text in texts {
            let (theirs, ours) = (tokens(text).filter { !blanks.contains($0.type) }, SQLScanner.tokens(of: text))
            let agrees = theirs.elementsEqual(ours) { $0.range == $1.range && (kinds[$0.type] ?? $1.kind) == $1.kind }
            if !agrees { wrong.append(Self.shown(text).debugDescription) }
        }
        #expect(Array(wrong.prefix(10)) == [], "\(wrong.count) texts")
    }

    @Test("scanner: what SQLite names in an error is a token, and what it takes means the same with blanks between the tokens")
    func besideCompiler() throws {
        let connection = try Connection.scratch()
        defer { connection.close() }
        /// The names of the parameters and the number of columns, or the error.
        func compile(_ text: String) -> String {
            var statement: OpaquePointer?
            defer { sqlite3_finalize(statement) }
            guard sqlite3_prepare_v2(connection.handle, text, -1, &statement, nil) == SQLITE_OK else {
                return String(cString: sqlite3_errmsg(connection.handle))
            }
            let names = (0..<sqlite3_bind_parameter_count(statement)).map { sqlite3_bind_parameter_name(statement, $0 + 1) }
            return "takes \(names.map { $0.map { String(cString: $0) } }) and gives \(sqlite3_column_count(statement))"
        }
        var (taken, named, wrong) = (0, 0, [String]())
        for odd in Self.texts(20_000, pieces: 5) {
            let text = Array("SELECT ".utf8) + odd
            let (said, tokens) = (compile(Self.shown(text)), SQLScanner.tokens(of: text).map { Self.shown(text[$0.range]) })
            var agrees = true
            if said.hasPrefix("takes ") {
                taken += 1
                agrees = compile(tokens.joined(separator: " ")) == said
            } else if said.hasPrefix("near ") || said.hasPrefix("unrecognized token") {
                named += 1
                // A newer SQLite names a number in which it has found a misplaced underscore without some of them.
                agrees =
                    tokens.contains { ["near \"\($0)\": syntax error", "unrecognized token: \"\($0)\""].contains(said) }
                    || sqlite3_libversion_number() >= 3_046_000 && tokens.contains { $0.contains("_") } && said.hasPrefix("unrecognized")
            }
            if !agrees { wrong.append("\(Self.shown(text).debugDescription): \(said)") }
        }
        #expect(Array(wrong.prefix(10)) == [], "\(wrong.count) texts")
        #expect(taken > 1_000 && named > 1_000)
    }

    @Test("scanner: only letters of ASCII have capitals")
    func capitals() {
        #expect(SQLScanner.words(of: Array("select ſelect café".utf8)) == ["SELECT", "ſELECT", "CAFé"])
    }
}

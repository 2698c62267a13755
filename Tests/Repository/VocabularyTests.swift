// Goal: the sources and the documents use the terms of the glossary, not the words that those terms replaced.
// Method: every file is searched for the retired words, in identifiers, comments, strings and prose alike.

import Foundation
import Testing

enum Vocabulary {
    /// The retired words and their replacements. A word that also has an ordinary use here (copy, follow, room) cannot be listed.
    static let retired = [
        "anew": "again, restart or reset", "arrears": "replication lag", "attendant": "socket handoff", "door": "listener",
        "errand": "node command or relayed request", "giver": "snapshot sender", "goodbye": "graceful leave", "mend": "repair",
        "misdeed": "injected bug", "misfortune": "injected fault", "overseer": "cluster status collector",
        "somebody": "the client, the peer or the operator", "spoilt": "corrupted", "taker": "snapshot receiver",
        "wariness": "suspicion damping", "whoever": "the client, the peer or the operator",
    ]

    /// Names that keep a retired word: JSON keys, metrics, public API, an option, a mutant, a scenario and a sample of the wire format.
    static let exceptions: Set = [
        "mended", "not_mended", "mended_elsewhere", "misdeeds", "auditMendsNothing", "audit-mends-nothing", "spoilt-chunk",
        "broadcast-errand", "patina_audit_mended_total", "patina_audit_not_mended_total", "patina_audit_mended_elsewhere_total",
    ]

    private static let endings: Set = ["", "s", "ed", "ing"]

    static func check(_ file: RepositoryFile) -> [Violation] {
        let bytes = Array(file.text.utf8)
        var found: [(offset: Int, message: String)] = []
        for (word, term) in retired {
            // A capital starts a word inside an identifier too. A lower-case match must not follow a letter, as in "recommend".
            let lower = offsets(of: word, in: file.text).filter { $0 == 0 || !isLetter(bytes[$0 - 1]) }
            let capital = offsets(of: word.prefix(1).uppercased() + String(word.dropFirst()), in: file.text)
            for offset in lower + capital {
                let ending = bytes[(offset + word.utf8.count)...].prefix(while: isLowercase)
                let name = enclosingName(at: offset, in: bytes)
                guard endings.contains(String(decoding: ending, as: UTF8.self)), !exceptions.contains(name) else { continue }
                found.append((offset, "\(name) uses the retired word '\(word)': write \(term) (docs/reference/glossary.md)"))
            }
        }
        return found.sorted { $0.offset < $1.offset }.map { match in
            let newlines = bytes[..<match.offset].count(where: { $0 == UInt8(ascii: "\n") })
            return Violation(path: file.path, line: newlines + 1, message: match.message)
        }
    }

    /// The byte offsets of all occurrences. The C library searches, because a loop in Swift is very slow in a debug build.
    private static func offsets(of word: String, in text: String) -> [Int] {
        text.withCString { (start: UnsafePointer<CChar>) -> [Int] in
            var found: [Int] = []
            var next = start
            while let match = strstr(next, word) {
                let offset = start.distance(to: UnsafePointer(match))
                found.append(offset)
                next = start + offset + 1
            }
            return found
        }
    }

    /// The whole identifier, key or hyphenated name around a byte.
    private static func enclosingName(at offset: Int, in bytes: [UInt8]) -> String {
        var start = offset
        while start > 0, isInName(bytes[start - 1]) { start -= 1 }
        return String(decoding: bytes[start...].prefix(while: isInName), as: UTF8.self)
    }

    private static func isLowercase(_ byte: UInt8) -> Bool { byte >= UInt8(ascii: "a") && byte <= UInt8(ascii: "z") }
    private static func isLetter(_ byte: UInt8) -> Bool { isLowercase(byte | 0x20) }
    private static func isInName(_ byte: UInt8) -> Bool { isLetter(byte) || byte == UInt8(ascii: "_") || byte == UInt8(ascii: "-") }
}

@Suite struct VocabularyTests {
    @Test("repository: the sources use no retired word")
    func sources() {
        let files = Tree.files(below: "Sources", suffix: ".swift") + Tree.files(below: "Sources", suffix: ".h")
        #expect(files.count > 100)
        #expect(files.flatMap(Vocabulary.check) == [])
    }

    @Test("repository: the documents use no retired word")
    func documents() {
        let clients = ["clients/python/README.md", "clients/typescript/README.md"].compactMap(Tree.file)
        #expect(clients.count == 2)
        #expect((DocumentationTests.everyDocument + clients).flatMap(Vocabulary.check) == [])
    }

    @Test(
        "vocabulary: retired words are reported in identifiers, comments and strings, but not inside other words or in exceptions",
        arguments: [
            ("// Somebody begins anew.", 2), ("let apiDoors = 1", 1), ("var giverAddress: Address", 1), ("log(\"mending a row\")", 1),
            ("let rows_mended = 0", 1), ("// We recommend an amendment.", 0), ("let doorway = 1", 0), ("case auditMendsNothing", 0),
            ("`audit.mended` and `not_mended`", 0),
        ] as [(String, Int)])
    func samples(text: String, count: Int) {
        #expect(Vocabulary.check(RepositoryFile(path: "A.swift", text: text)).count == count)
    }

    @Test("vocabulary: a report gives the line and the standard term")
    func report() {
        let found = Vocabulary.check(RepositoryFile(path: "a.md", text: "# Title\n\nOpen the door.\n"))
        #expect(found.map(\.description) == ["a.md:3: door uses the retired word 'door': write listener (docs/reference/glossary.md)"])
    }
}

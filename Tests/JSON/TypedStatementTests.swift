import Foundation
import PatinaJSON
import PatinaProtocol
import Testing

@Suite("Typed statements")
struct TypedStatementTests {
    @Test("base64: as Foundation writes it, at every length; nothing else is read")
    func base64() {
        for count in 0..<260 {
            let bytes = (0..<count).map { UInt8(truncatingIfNeeded: $0 * 151 + count) }
            let text = Data(bytes).base64EncodedString()
            #expect(Base64.text(bytes) == text && Base64.decoded(Array(text.utf8)) == bytes)
        }
        for text in ["A", "AQ", "A===", "====", "AQ==AQ==", "AQ\n=", "-_-_", "A=A="] { #expect(Base64.decoded(Array(text.utf8)) == nil) }
    }

    @Test("typed: args are one statement, many are as many, in any order of the keys")
    func forms() throws {
        let body = #"[{"sql":"A","args":[{"base64":"AQID"},"AQID",true]},{"many":[[1],{":a":null}],"sql":"B"},{"sql":"C","many":[]}]"#
        let expected = [
            Statement("A", .positional([.blob([1, 2, 3]), .text(Array("AQID".utf8)), .integer(1)])),
            Statement("B", .positional([.integer(1)])), Statement("B", .named([.init(name: ":a", value: .null)])),
        ]
        #expect(try StatementDecoder.statements(Array(body.utf8)) == expected)
        #expect(try StatementDecoder.statements(Array(body.utf8), atMost: 2) == nil)
        var writer = JSONWriter()
        writer.array(expected) { $0.typed($1) }
        #expect(try StatementDecoder.statements(writer.bytes) == expected)
        // Beside "query" they mean nothing, as ever.
        #expect(try StatementDecoder.statement(Array(#"{"sql":1,"args":2,"query":"Q"}"#.utf8)) == Statement("Q"))
    }

    @Test(
        "typed: what could be misread is refused",
        arguments: [
            #"{"sql":"A"}"#, #"{"sql":"A","params":[1],"args":[]}"#, #"{"sql":"A","args":[],"args":[1]}"#, #"{"sql":"A","many":[[1]]}"#,
            #"{"sql":"A","args":[[1]]}"#, #"{"sql":"A","args":[{}]}"#, #"{"sql":"A","args":[{"base64":"A"}]}"#, #"{"sql":"A","args":1}"#,
            #"{"sql":"A","args":[{"base64":"","x":1}]}"#, #"{"sql":1,"args":[]}"#,
        ])
    func refusals(text: String) { #expect(throws: JSONError.self) { try StatementDecoder.statement(Array(text.utf8)) } }

    @Test("typed: a small body cannot stand for any amount of SQL")
    func bound() {
        let many = Array(repeating: "[]", count: 3_000).joined(separator: ",")
        let body = "[{\"sql\":\"\(String(repeating: "x", count: 100_000))\",\"many\":[\(many)]}]"
        #expect(throws: JSONError.self) { try StatementDecoder.statements(Array(body.utf8)) }
    }
}

// Goal: answers are read whole, however they are framed and cut, and nothing else passes for one.

import Testing

@testable import PatinaWeb

@Suite("answers") struct ResponseParserTests {
    /// Head and body of an answer, given whole and byte by byte.
    private static func parse(_ text: String, method: String = "GET", isClosed: Bool = false) throws -> (ResponseParser, String) {
        var whole = ResponseParser(method: method)
        var body: [UInt8] = []
        try feed(&whole, Array(text.utf8), &body)
        var pieces = ResponseParser(method: method)
        var pieceBody: [UInt8] = []
        for byte in text.utf8 { try feed(&pieces, [byte], &pieceBody) }
        if isClosed {
            try whole.end()
            try pieces.end()
        }
        #expect(pieces.head == whole.head)
        #expect(pieceBody == body)
        #expect(pieces.isDone == whole.isDone)
        #expect(pieces.isPersistent == whole.isPersistent)
        return (whole, String(decoding: body, as: UTF8.self))
    }

    private static func feed(_ parser: inout ResponseParser, _ bytes: [UInt8], _ body: inout [UInt8]) throws {
        let result = bytes.withUnsafeBytes { bytes in Result { try parser.receive(bytes, into: &body) } }
        try result.get()
    }

    @Test(
        "answers: where the body ends",
        arguments: [
            ("HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\nabc", "GET", false, true),
            ("HTTP/1.1 200\r\ncontent-length: 3\r\n\r\nabc", "GET", false, true),
            ("HTTP/1.1 200 OK\ncontent-length: 3\n\nabc", "GET", false, true),
            ("HTTP/1.1 200 OK\r\ncontent-length: 3\n\r\nabc", "GET", false, true), ("HTTP/1.0 200 OK\n\nabc", "GET", true, false),
            ("HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n2\r\nab\r\n1;x\r\nc\r\n0\r\n\r\n", "GET", false, true),
            ("HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\ncontent-length: 3\r\n\r\nabc", "GET", false, true),
            ("HTTP/1.1 200 OK\r\ncontent-length: 3\r\nConnection: Close\r\n\r\nabc", "GET", false, false),
            ("HTTP/1.0 200 OK\r\ncontent-length: 3\r\n\r\nabc", "GET", false, false), ("HTTP/1.1 200 OK\r\n\r\nabc", "GET", true, false),
            ("HTTP/1.1 200 OK\r\ncontent-length: 3\r\n\r\nabcd", "GET", false, false),
        ])
    func framing(text: String, method: String, isClosed: Bool, isPersistent: Bool) throws {
        let (parser, body) = try Self.parse(text, method: method, isClosed: isClosed)
        #expect(parser.head?.status == 200)
        #expect(body == "abc")
        #expect(parser.isDone)
        #expect(parser.isPersistent == isPersistent)
    }

    @Test(
        "answers: those without a body",
        arguments: [
            ("HTTP/1.1 200 OK\r\ncontent-length: 3\r\n\r\n", "HEAD"), ("HTTP/1.1 204 No Content\r\n\r\n", "GET"),
            ("HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n", "GET"),
        ])
    func empty(text: String, method: String) throws {
        let (parser, body) = try Self.parse(text, method: method)
        #expect(parser.isDone && parser.isPersistent)
        #expect(body == "")
    }

    @Test("answers: fields")
    func fields() throws {
        let (parser, _) = try Self.parse("HTTP/1.1 404 Not Found\r\nA: \t b c \r\nX-Y:\r\na: d\r\ncontent-length: 0\r\n\r\n")
        #expect(parser.head?.status == 404)
        #expect(parser.head?.value(of: "a") == "b c")
        #expect(parser.head?.value(of: "x-y") == "")
        #expect(parser.head?.value(of: "b") == nil)
        #expect(parser.head?.fields.map(\.name) == ["a", "x-y", "a", "content-length"])
        // Old servers go on in the next line.
        let (folded, body) = try Self.parse("HTTP/1.1 200 OK\r\nA: b;\r\n\t c\r\n  d \r\nX:\r\n y\r\ncontent-length:\r\n 2\r\n\r\nok")
        #expect(folded.head?.fields.map(\.value) == ["b; c d", "y", "2"])
        #expect(body == "ok")
    }

    @Test(
        "answers: what is none",
        arguments: [
            "SSH-2.0-x\r\n\r\n", "HTTP/2.0 200 OK\r\n\r\n", "HTTP/1.1 200 OK\r\n folded: 1\r\n\r\n", "HTTP/1.1 2000\r\n\r\n",
            "HTTP/1.1 200 OK\r\nno field\r\n\r\n",
            "HTTP/1.1 200 OK\r\ncontent-length: -1\r\n\r\n", "HTTP/1.1 200 OK\r\ntransfer-encoding: gzip\r\n\r\n",
            "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\nx\r\n", String(repeating: "a", count: 70_000),
        ])
    func malformed(text: String) {
        #expect {
            try Self.parse(text)
        } throws: {
            if case .malformed = $0 as? HTTPClientError { true } else { false }
        }
    }

    @Test(
        "answers: one that ends too early",
        arguments: [
            "HTTP/1.1 200 OK\r\n", "HTTP/1.1 200 OK\r\ncontent-length: 3\r\n\r\nab",
            "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n1\r\na\r\n",
        ])
    func cutOff(text: String) {
        #expect(throws: HTTPClientError.cutOff(reason: "the connection was closed")) { try Self.parse(text, isClosed: true) }
    }

    @Test("lines: whatever the pieces, within a limit")
    func lines() throws {
        let text = "a\n\nbcd\r\ne"
        for size in 1...10 {
            var cutter = LineSplitter()
            var lines: [String] = []
            var rest = Array(text.utf8)[...]
            while !rest.isEmpty {
                cutter.append(Array(rest.prefix(size)))
                rest = rest.dropFirst(size)
                while let line = try cutter.next(limit: 4) { lines.append(String(decoding: line, as: UTF8.self)) }
            }
            #expect(lines == ["a", "", "bcd\r"])
            #expect(cutter.rest() == [0x65])
            #expect(cutter.rest() == nil)
        }
        var cutter = LineSplitter()
        cutter.append([1, 2, 3])
        #expect(throws: HTTPClientError.tooLong(limit: 2)) { try cutter.next(limit: 2) }
        // What a server says while it has nothing to say is no line when the stream ends there.
        for (rest, line) in [("  ", nil), (" x", " x"), ("", nil)] as [(String, String?)] {
            var cutter = LineSplitter()
            cutter.append(Array("a\n\(rest)".utf8))
            #expect(try cutter.next(limit: 4) == [0x61])
            #expect(cutter.lastLine() == line.map { Array($0.utf8) })
        }
    }
}

// Goal: logging never waits for standard error, and no line is lost silently.
// Method: a pipe without a reader stands for a journal that hangs.

import Glibc
import Testing

@testable import PatinaLogging

@Suite("Line writer")
struct LineWriterTests {
    private struct Pipe {
        let reader: CInt
        let writer: CInt

        init() throws {
            var ends: [CInt] = [0, 0]
            try #require(pipe(&ends) == 0)
            (reader, writer) = (ends[0], ends[1])
        }

        /// Writes empty lines until nothing more goes in.
        func fill() throws {
            let flags = fcntl(writer, F_GETFL)
            try #require(fcntl(writer, F_SETFL, flags | O_NONBLOCK) == 0)
            let empty = [UInt8](repeating: UInt8(ascii: "\n"), count: 4_096)
            while write(writer, empty, empty.count) > 0 {}
            while write(writer, empty, 1) > 0 {}
            try #require(errno == EAGAIN && fcntl(writer, F_SETFL, flags) == 0)
        }

        /// All lines, without the empty ones, as soon as they are what is waited for.
        func lines(until isComplete: ([String]) -> Bool) throws -> [String] {
            var bytes: [UInt8] = []
            while true {
                var buffer = [UInt8](repeating: 0, count: 65_536)
                let count = read(reader, &buffer, buffer.count)
                try #require(count > 0)
                bytes += buffer[..<count]
                let lines = String(decoding: bytes, as: UTF8.self).split(separator: "\n").map(String.init)
                if bytes.last == UInt8(ascii: "\n"), isComplete(lines) { return lines }
            }
        }

        func close() {
            Glibc.close(reader)
            Glibc.close(writer)
        }
    }

    private func writer(_ pipe: Pipe, waitingBytes: Int) -> LineWriter {
        LineWriter(descriptor: pipe.writer, limits: .init(waitingBytes: waitingBytes, criticalBytes: 100)) { Array("lost \($0)\n".utf8) }
    }

    @Test("log: lines come in their order, whole")
    func order() throws {
        let pipe = try Pipe()
        defer { pipe.close() }
        let writer = writer(pipe, waitingBytes: 1 << 20)
        let lines = (0..<2_000).map { "\($0) " + String(repeating: "x", count: $0 % 50) }
        for line in lines { writer.write(Array("\(line)\n".utf8)) }
        writer.write(Array("end\n".utf8))
        #expect(try pipe.lines { $0.last == "end" } == lines + ["end"])
        #expect(writer.flush(atMost: .seconds(60)))
    }

    @Test("log: a blocked descriptor blocks no caller; lost lines are counted and reported")
    func blocked() throws {
        let pipe = try Pipe()
        defer { pipe.close() }
        try pipe.fill()
        let writer = writer(pipe, waitingBytes: 1_000)
        let count = 5_000
        // This would never end if it waited.
        for _ in 0..<count { writer.write(Array("line\n".utf8)) }
        // Ordinary lines no longer fit; the last lines of a failing agent do.
        writer.write(Array("critical\n".utf8), isCritical: true)
        #expect(!writer.flush(atMost: .milliseconds(1)))
        func lost(_ lines: [String]) -> Int { lines.compactMap { $0.hasPrefix("lost ") ? Int($0.dropFirst(5)) : nil }.reduce(0, +) }
        let lines = try pipe.lines { lines in lines.count { $0 == "line" } + lost(lines) == count }
        #expect(lost(lines) > 0 && lines.contains("critical"))
        writer.write(Array("again\n".utf8))
        #expect(try pipe.lines { !$0.isEmpty } == ["again"])
        #expect(writer.flush(atMost: .seconds(60)))
    }

    @Test("log: the line about missing lines looks like all others", arguments: AgentLog.Format.allCases)
    func lossLine(format: AgentLog.Format) {
        let line = String(decoding: LineLayout(format: format, usesColors: false).line(.lost(7)), as: UTF8.self)
        #expect(line.contains("patina.log") && line.contains("7") && line.contains("standard error was blocked") && line.hasSuffix("\n"))
    }
}

import PatinaProtocol
import TestSupport
import Testing

@testable import PatinaTracing

private let example = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"

/// The same random changes of a text in every run.
func mutations(of text: String, count: Int = 2_000) -> [String] {
    var random = Random(seed: 1)
    return (0..<count).map { _ in String(decoding: mutated(Array(text.utf8), &random), as: UTF8.self) }
}

@Suite struct SpanContextTests {
    @Test("traceparent: the rules of W3C Trace Context")
    func traceparent() {
        let expected = SpanContext(
            traceHigh: 0x4bf9_2f35_77b3_4da6, traceLow: 0xa3ce_929d_0e0e_4736, spanID: 0xf0_67aa_0ba9_02b7, isSampled: true)
        for text in [example, "cc\(example.dropFirst(2))-future", "\(example.dropLast())9"] {
            #expect(SpanContext(traceparent: text) == expected)
        }
        #expect(SpanContext(traceparent: "\(example.dropLast())2")?.isSampled == false)
        let zeros = String(repeating: "0", count: 16)
        for text in [
            "", example.uppercased(), "\(example)-more", "ff\(example.dropFirst(2))", "cc\(example.dropFirst(2))x",
            "00-\(zeros)\(zeros)-00f067aa0ba902b7-01", "\(example.prefix(36))\(zeros)-01",
        ] { #expect(SpanContext(traceparent: text) == nil, "\(text)") }
    }

    @Test("tracestate: it is normalized, cut between members, and dropped if it is invalid")
    func tracestate() {
        let long = "a=" + String(repeating: "x", count: 256)
        for (text, expected) in [(" a=1 ,, b@c=x y\t", "a=1,b@c=x y"), ("a=1,B=2", ""), ("a", ""), ("a=é", ""), ("\(long),b\(long)", long)]
        {
            #expect(SpanContext(traceparent: example, tracestate: text)?.state == expected)
        }
    }

    @Test("trace contexts: a mutated header is accepted only if it has the grammar's form")
    func mutatedHeaders() throws {
        let grammar = try Regex("[0-9a-f]{2}-[0-9a-f]{32}-[0-9a-f]{16}-[0-9a-f]{2}")
        for text in mutations(of: example) where SpanContext(traceparent: text) != nil { #expect(text.prefixMatch(of: grammar) != nil) }
        for text in mutations(of: "rojo=00f067aa, congo=t61rcWkgMzE") {
            let context = try #require(SpanContext(traceparent: example, tracestate: text))
            var writer = ByteWriter()
            context.write(to: &writer)
            var reader = ByteReader(writer.bytes)
            #expect(try SpanContext(from: &reader) == context)
        }
    }
}

@Suite struct SQLCommentTests {
    private let comment = "/*route='/a%20b',traceparent='\(example)',tracestate='a%3D1'*/"

    @Test("sqlcommenter: the text is the same for every context, and its tokens keep their positions")
    func removal() {
        let blank = String(repeating: " ", count: comment.count)
        for (text, query) in [("SELECT 'é' \(comment)", "SELECT 'é' "), ("END\(comment);\n", "END;\n"), ("\(comment)END", "\(blank)END")] {
            let found = SQLComment(in: text)
            #expect([found?.query, found?.traceparent, found?.tracestate] == [query, example, "a%3D1"])
        }
    }

    @Test("sqlcommenter: what only looks like the comment stays in the query")
    func literals() {
        for text in [
            "", "*/", "/*/", "/**/", "SELECT $$\(comment)$$", "SELECT 1 AS \"\(comment)\"", "/* \(comment) */ SELECT 1",
            "SELECT 1 /* \(comment) */", "SELECT $$/*traceparent='\(example)'$$ -- */", "SELECT 1 -- /*traceparent='\(example)'\n+ 1 /**/",
        ] { #expect(SQLComment(in: text)?.query ?? text == text) }
    }

    @Test("sqlcommenter: a mutated comment never changes the statement")
    func mutatedComments() {
        for text in mutations(of: comment) {
            #expect(SQLComment(in: "SELECT 1 \(text)")?.query.hasPrefix("SELECT 1 ") != false)
            #expect(SQLComment(in: "\(text) SELECT 1")?.query.hasSuffix(" SELECT 1") != false)
        }
    }
}

@Suite struct TracerTests {
    private func tracer(_ sampler: TraceSampler) -> Tracer {
        Tracer(sampler: sampler, queueSize: 10, seed: 1, now: { .zero }, wallClock: { 0 })
    }

    @Test("sampling: the ratio applies to new traces, and the parent decides for others")
    func sampling() {
        for (ratio, expected) in [(0, 0...0), (0.01, 70...130), (1, 10_000...10_000)] {
            let tracer = tracer(TraceSampler(ratio: ratio))
            let sampled = (0..<10_000).count { _ in tracer.start("a", .server, parent: nil) != nil }
            #expect(expected.contains(sampled))
            #expect(tracer.start("a", .server, parent: SpanContext(traceparent: example)) != nil)
            #expect(tracer.start("a", .server, parent: SpanContext(traceparent: "\(example.dropLast())0")) == nil)
        }
        #expect(tracer(TraceSampler(ratio: 0, isParentBased: false)).start("a", .server, parent: SpanContext(traceparent: example)) == nil)
    }

    @Test("tracing: the queue and the contexts of writes are bounded, and a span ends once")
    func bounds() {
        let tracer = tracer(TraceSampler())
        for version in 1...9_000 as ClosedRange<UInt64> {
            let span = tracer.start("commit", .producer, parent: nil)
            span?.wrote(ActorVersion(ActorID(high: 1, low: 1), version))
            for _ in 0..<2 { span?.end() }
        }
        let remembered = tracer.writes.withLock { $0.entries.count }
        #expect([tracer.queue.take(atMost: 99).count, tracer.queue.counters.overflowed, remembered] == [10, 8_990, TraceLimits.writes])
    }
}

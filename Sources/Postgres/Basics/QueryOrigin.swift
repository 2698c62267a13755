import PatinaCore
import PatinaIO
import PatinaTracing
import PatinaWeb

/// What a span needs to know of a query text: the client's trace context and the kind of statement.
final class QueryOrigin {
    private static let operations = Set(
        """
        ABORT ALTER ANALYZE BEGIN CLOSE COMMENT COMMIT COPY CREATE DEALLOCATE DECLARE DELETE DISCARD DROP END EXECUTE EXPLAIN FETCH INSERT \
        LISTEN LOCK MOVE NOTIFY PREPARE RELEASE REPLACE RESET ROLLBACK SAVEPOINT SELECT SET SHOW START TABLE TRUNCATE UNLISTEN UPDATE \
        VACUUM VALUES WITH
        """.split(separator: " "))
    private static let keywordBytes = 15

    private let text: String
    private var client: (context: SpanContext, expiry: Instant)?

    /// Removes the comment with the context from the text, so that the caches of plans recognize the query.
    init(extractingFrom text: inout String) {
        if let comment = SQLComment(in: text) {
            text = comment.query
            let context = SpanContext(traceparent: comment.traceparent, tracestate: QueryPairs.decoded(comment.tracestate[...]))
            client = context.map { ($0, .coarseNow + TraceLimits.contextLifetime) }
        }
        self.text = text
    }

    /// Only sampled requests pay for this.
    private var firstWord: String {
        var text = text
        return text.withUTF8 { bytes in
            var (rest, depth) = (bytes[...], 0)
            // Tools such as sqlc and Hibernate name each query in a leading comment.
            while let byte = rest.first {
                if rest.starts(with: "/*".utf8) {
                    (rest, depth) = (rest.dropFirst(2), depth + 1)
                } else if depth > 0, rest.starts(with: "*/".utf8) {
                    (rest, depth) = (rest.dropFirst(2), depth - 1)
                } else if depth > 0 || byte <= 0x20 || byte == UInt8(ascii: "(") {
                    rest = rest.dropFirst()
                } else if rest.starts(with: "--".utf8) {
                    rest = rest.drop { $0 != 0x0A }
                } else {
                    break
                }
            }
            return String(decoding: rest.prefix(Self.keywordBytes).prefix { ($0 | 0x20) &- UInt8(ascii: "a") < 26 }, as: UTF8.self)
        }
    }

    /// It expires, because a prepared statement can outlive the request that prepared it.
    var parent: SpanContext? { client.flatMap { Instant.coarseNow < $0.expiry ? $0.context : nil } }

    /// Only known keywords are exported, because a text that is not SQL could be anything.
    var operation: String? {
        let word = firstWord.uppercased()
        return Self.operations.contains(word[...]) ? word : nil
    }
}

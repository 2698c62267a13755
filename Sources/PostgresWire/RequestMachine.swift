import PatinaPostgresTypes

/// The protocol after authentication, as a pure state machine: bytes go in, and the messages that the session must act on come out.
///
/// It applies the rules that do not depend on SQL. After an error in the extended protocol, it discards messages up to the next Sync.
/// During COPY FROM it ignores Flush and Sync, and outside of it it ignores COPY's messages, which may follow a failed COPY.
package struct RequestMachine: Sendable {
    /// The errors are boxed, because they would make every event twice as large.
    package enum Event: Sendable {
        case needsInput
        case message(FrontendMessage)
        /// The session must report the error and call `fail()`.
        indirect case invalid(PostgresError)
        /// Message boundaries are lost, so the session must report the error and close the connection.
        indirect case fatal(PostgresError)
    }

    /// What follows the current message.
    package enum Lookahead: Hashable, Sendable {
        case sync
        case other
        /// Nothing has arrived yet. If `isFlushed`, the client has sent Flush and may be waiting for a response.
        case unknown(isFlushed: Bool)
    }

    private enum Phase {
        case ready, skippingToSync, copyingIn
    }

    private static let headerBytes = 5

    private var input = InputBuffer()
    private var phase = Phase.ready
    /// The current request belongs to the extended protocol, so only Sync ends it.
    private var isExtended = false
    /// The encoding of queries and names. The caller converts parameters and COPY data.
    package var isLatin1 = false

    package init() {}

    package var bufferedBytes: Int { input.count }

    package mutating func receive(_ bytes: some Collection<UInt8>) { input.append(bytes) }

    /// Other modules cannot specialise the generic form.
    package mutating func receive(_ bytes: UnsafeRawBufferPointer) { input.append(bytes) }

    package mutating func next() -> Event {
        while true {
            guard input.count >= Self.headerBytes else {
                input.compact()
                return .needsInput
            }
            let unread = input.unread
            let start = unread.startIndex
            guard let kind = FrontendKind(rawValue: unread[start]) else {
                return .fatal(.protocolViolation("invalid frontend message type \(unread[start])"))
            }
            let length = Int(unread.int32(at: start + 1))
            guard length >= 4 else { return .fatal(.protocolViolation("invalid message length")) }
            guard length <= kind.byteLimit else {
                return .fatal(PostgresError("54000", "a message of \(length) bytes exceeds the limit of \(kind.byteLimit) bytes"))
            }
            guard unread.count > length else { return .needsInput }
            input.skip(length + 1)
            if let event = event(kind, unread[(start + Self.headerBytes)..<(start + 1 + length)]) { return event }
        }
    }

    /// Nil for a message that is ignored.
    private mutating func event(_ kind: FrontendKind, _ body: ArraySlice<UInt8>) -> Event? {
        switch (phase, kind) {
        case (_, .terminate), (.copyingIn, .copyData): break
        case (.copyingIn, .copyDone), (.copyingIn, .copyFail): phase = .ready
        case (.copyingIn, .flush), (.copyingIn, .sync): return nil
        case (.copyingIn, _): return .fatal(.protocolViolation("unexpected message type \(kind.rawValue) during COPY from stdin"))
        case (_, .sync), (.ready, .query), (.ready, .functionCall): (phase, isExtended) = (.ready, false)
        case (.skippingToSync, _), (.ready, .copyData), (.ready, .copyDone), (.ready, .copyFail): return nil
        case (.ready, _): isExtended = true
        }
        do throws(PostgresError) { return .message(try kind.decode(body, isLatin1: isLatin1)) } catch { return .invalid(error) }
    }

    /// Records that the current request has failed. Returns true if ReadyForQuery is due now, and false if it is due at the next Sync.
    package mutating func fail() -> Bool {
        phase = isExtended ? .skippingToSync : .ready
        return !isExtended
    }

    package mutating func beginCopyIn() { phase = .copyingIn }

    /// Looks past any Flush messages, without consuming anything. A write that Sync follows is a whole transaction.
    package var lookahead: Lookahead {
        let unread = input.unread
        var index = unread.startIndex
        while unread.endIndex - index >= Self.headerBytes {
            guard unread.int32(at: index + 1) == 4 else { return .other }
            if unread[index] == FrontendKind.sync.rawValue { return .sync }
            guard unread[index] == FrontendKind.flush.rawValue, index - unread.startIndex < 4 * Self.headerBytes else { return .other }
            index += Self.headerBytes
        }
        return .unknown(isFlushed: index > unread.startIndex)
    }
}

import Glibc
import PatinaIO
import PatinaTOML
import PatinaTrust

/// Reads an invitation or a join token from a terminal, a pipe or a file.
package enum PastedText {
    /// The maximum input size. A real invitation has about two kilobytes.
    static let byteLimit = 256 * 1_024

    /// Stops at the end of an invitation or a token, so that pasting one needs no end of input.
    ///
    /// - Parameter what: for messages, such as "an invitation".
    package static func read(_ descriptor: CInt, expecting what: String) throws(SetupError) -> String {
        var bytes: [UInt8] = []
        var piece = [UInt8](repeating: 0, count: 4_096)
        while !bytes.contains(Invitation.lastLine.utf8), !endsToken(String(decoding: bytes, as: UTF8.self)) {
            let count = Glibc.read(descriptor, &piece, piece.count)
            if count == 0 { break }
            guard count > 0 || errno == EINTR else { throw SetupError("cannot read \(what): \(SystemError("read").reason)") }
            bytes += piece.prefix(max(0, count))
            guard bytes.count <= byteLimit else { throw SetupError("this is not \(what): it has more than \(byteLimit) bytes") }
        }
        do throws(SavedText.DecodingError) { return try SavedText.decode(bytes) } catch {
            throw SetupError("this is not \(what): \(error)")
        }
    }

    /// Whether the text has a join token, valid or not.
    package static func hasToken(_ text: String) -> Bool { parseError(text) != .absent }

    private static func endsToken(_ text: String) -> Bool { ![.absent, .incomplete].contains(parseError(text)) }

    private static func parseError(_ text: String) -> JoinToken.ParseError? {
        do throws(JoinToken.ParseError) { _ = try JoinToken(parsing: text) } catch { return error }
        return nil
    }
}

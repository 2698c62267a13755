import PatinaIO
import PatinaTOML

/// Reads template source files in any encoding that `SavedText` supports.
enum TextFile {
    /// The largest template, in bytes.
    static let limit = 64 << 20

    /// The text of a template or of a script that it imports; line ends stay as they are.
    static func read(_ path: String) throws(TemplateError) -> String {
        do {
            return try SavedText.decode(try Files.read(path, limit: limit), keepsLineEnds: true)
        } catch let error as SystemError {
            throw TemplateError("cannot read \(path): \(error.reason)")
        } catch {
            throw TemplateError("\(path): \(error)")
        }
    }
}

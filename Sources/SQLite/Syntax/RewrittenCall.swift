/// A function call in a client's SQL that was replaced before compilation, because this SQLite version cannot run it as written.
package struct RewrittenCall {
    package var new: String
    package var old: String

    /// Undoes the rewrites in a column name or a whole statement, so that the client sees its own text.
    package static func restore(_ text: String, _ calls: [RewrittenCall]) -> String {
        var text = text
        for call in calls where text.utf8.count >= call.new.utf8.count { text = text.replacing(call.new, with: call.old) }
        return text
    }
}

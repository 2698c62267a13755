/// A piece of HTML. Literal parts are markup and every interpolated string is escaped, so user data cannot be left unescaped by accident.
struct Fragment: ExpressibleByStringInterpolation, Hashable {
    private(set) var html: String

    /// - Parameter html: is not escaped.
    init(markup html: String) { self.html = html }
    init(stringLiteral html: String) { self.html = html }
    init(stringInterpolation: StringInterpolation) { html = stringInterpolation.html }

    struct StringInterpolation: StringInterpolationProtocol {
        fileprivate var html = ""

        init(literalCapacity: Int, interpolationCount: Int) {}

        mutating func appendLiteral(_ literal: String) { html += literal }
        mutating func appendInterpolation(_ text: String) { html += Markup.escape(text) }
        mutating func appendInterpolation(_ number: Int) { html += String(number) }
        mutating func appendInterpolation(_ fragment: Fragment) { html += fragment.html }
        mutating func appendInterpolation(_ fragments: [Fragment]) { for fragment in fragments { html += fragment.html } }
    }

    static func text(_ text: String) -> Fragment { Fragment(markup: Markup.escape(text)) }
    static func code(_ text: String) -> Fragment { "<code>\(text)</code>" }
    static func paragraph(_ text: String) -> Fragment { "<p>\(text)</p>\n" }
    static func block(_ text: String) -> Fragment { "<pre><code>\(text)</code></pre>\n" }

    /// A name with its meaning below.
    static func explained(_ name: String, _ meaning: String?) -> Fragment {
        guard let meaning else { return text(name) }
        return "\(name)<small>\(meaning)</small>"
    }

    /// A collapsed section.
    static func folded(_ title: String, _ content: Fragment) -> Fragment { "<details><summary>\(title)</summary>\(content)</details>\n" }

    /// The box at the head of a page; its first sentence is the verdict.
    ///
    /// - Parameter style: `valid`, `invalid`, `open` or `void`.
    static func headline(id: String, style: String, _ sentences: [String]) -> Fragment {
        "<div id=\"\(id)\" class=\"headline \(style)\">\(sentences.map(paragraph))</div>\n"
    }

    /// A self-contained page without external scripts, fonts or images.
    static func page(title: String, _ body: [Fragment]) -> Fragment {
        """
        <!DOCTYPE html>
        <html lang="en"><head><meta charset="utf-8"><meta name="viewport" content="width=device-width, initial-scale=1">
        <title>\(title)</title>
        <style>
        \(Fragment(markup: Stylesheet.text))
        </style></head><body>
        \(Fragment(markup: Stylesheet.patterns))
        \(body)</body></html>

        """
    }
}

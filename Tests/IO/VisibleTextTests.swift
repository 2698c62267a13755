// Goal: untrusted text reaches a terminal only as plain text, and everything else is unchanged.

import PatinaIO
import Testing

@Suite struct VisibleTextTests {
    @Test(
        "visible text: what a terminal would obey is shown",
        arguments: [
            ("plain é 日本 😀 ‘x’ שלום", "plain é 日本 😀 ‘x’ שלום"), ("\u{1B}[2J\u{7F}", "\\u{1b}[2J\\u{7f}"),
            ("\u{9B}31m\u{85}", "\\u{9b}31m\\u{85}"),
            ("a\u{202E}b\u{2066}\u{2028}", "a\\u{202e}b\\u{2066}\\u{2028}"), ("a\tb\nc\r\nd\re", "a\\u{9}b\\u{a}c\\u{d}\\u{a}d\\u{d}e"),
        ])
    func visible(text: String, shown: String) { #expect(VisibleText.escaped(text) == shown) }

    @Test("visible text: lines may stay, and JSON stays JSON")
    func forms() {
        #expect(VisibleText.escaped("a\tb\nc\r\nd\re\u{1B}", as: .json, keepsLines: true) == "a\tb\nc\r\nd\\u000de\\u001b")
    }
}
